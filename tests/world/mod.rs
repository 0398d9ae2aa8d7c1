//! An in-memory simulation of hosts, systemd units, disks and etcd, on which the tests run every runbook.
//!
//! It is deterministic, and responds instantly. Time passes only in [`Transport::pause`] and [`World::advance`]. Where
//! it differs from real hosts, fix the simulation.

mod accidents;
mod backup_store;
mod boot;
mod build;
mod certificates;
mod change;
mod clean;
mod clock;
mod container;
mod control_plane;
mod corruption;
mod data;
mod data_dir;
mod described;
mod disk;
mod drive;
mod etcd;
mod facts;
mod fault;
mod fault_schedule;
mod files;
mod histories;
mod hostops;
mod http;
mod invariants;
mod keys;
mod latent;
mod leases;
pub mod local;
mod log;
mod machine;
mod membership;
mod next_start;
mod old_data;
mod peer_links;
mod pod;
mod raft;
mod reconfigure;
mod restore;
mod revision;
mod service;
mod shared;
mod state;
mod test_actions;
mod test_queries;
mod trace;
mod traffic;
mod upgrade;
mod uplink;
mod v2;
mod wal;

use std::collections::BTreeSet;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use etcdops::op::{Call, CallTarget, ProgressSink};
use etcdops::transport::{FutureReply, Transport};

pub use backup_store::OFF_SITE;
pub use build::Builder;
pub use fault::{InjectedFault, When};
pub use invariants::RunStatus;
pub use local::LocalBehavior;
pub use next_start::DataFile;
use state::State;
pub use upgrade::BINARY_DIR;
pub use uplink::Uplink;

/// A handle to the simulated world. Clones share their state, and [`World::fork`] makes an independent copy.
#[derive(Clone, Debug)]
pub struct World {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    state: Mutex<State>,
    sleepers: Mutex<Sleepers>,
}

/// The wake-up times of the sleeping tasks. The clock advances once all tasks sleep.
#[derive(Debug, Default)]
struct Sleepers {
    due: BTreeSet<(u64, u64)>,
    next: u64,
}

impl Sleepers {
    /// Returns the earliest ticket, and the wake-up time of the one after it.
    fn earliest_ticket(&self) -> (Option<(u64, u64)>, Option<u64>) {
        let mut due = self.due.iter().copied();
        (due.next(), due.next().map(|(at, _)| at))
    }
}

impl World {
    fn from_state(state: State) -> Self {
        Self { inner: Arc::new(Inner { state: Mutex::new(state), sleepers: Mutex::new(Sleepers::default()) }) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // Ignore poisoning, so that a failing test can still report the state.
        self.inner.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn sleepers(&self) -> MutexGuard<'_, Sleepers> {
        self.inner.sleepers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// An independent copy of the current state.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self::from_state(self.state().clone())
    }

    /// Advances the clock, and processes the events that become due.
    pub fn advance(&self, duration: Duration) {
        self.state().advance(milliseconds(duration));
    }

    /// Extends every later pause towards the next event, by a few seconds. Polling in between would see only the
    /// progress of running work and the clients' writes.
    pub fn skip_idle_time(&self) {
        self.state().skips_idle_time = true;
    }
}

impl Transport for World {
    fn perform<'a>(&'a self, call: &'a Call, progress: &'a dyn ProgressSink) -> FutureReply<'a> {
        Box::pin(async move {
            let (killed, slow_duration) = {
                let state = self.state();
                (state.killed, state.slow_change_duration(call))
            };
            if killed {
                return std::future::pending().await;
            }

            if let Some(slow_duration) = slow_duration {
                if let CallTarget::Host { op, .. } = &call.to {
                    progress.line(&format!("{} takes {slow_duration:?}", op.description()));
                }
                return Box::pin(self.perform_slowly(call, slow_duration)).await;
            }

            let (reply, killed) = {
                let mut state = self.state();
                (state.respond(call), state.killed)
            };
            if killed {
                return std::future::pending().await;
            }
            reply.map_err(etcdops::transport::rejection::classify)
        })
    }

    fn now(&self) -> jiff::Timestamp {
        self.state().bastion_time()
    }

    fn pause<'a>(&'a self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        Box::pin(Pause { world: self, ticket: None, millis: milliseconds(duration).max(1), polls: 0 })
    }
}

/// Completes when the clock reaches its wake-up time. The earliest sleeper advances the clock, after all other tasks
/// have been polled.
struct Pause<'a> {
    world: &'a World,
    ticket: Option<(u64, u64)>,
    millis: u64,
    polls: u32,
}

/// Keeps a pause that is no longer polled from blocking the clock forever.
const MAX_POLLS: u32 = 200;

impl Future for Pause<'_> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let now = self.world.state().now;
        let Some(ticket) = self.ticket else {
            let mut sleepers = self.world.sleepers();
            let ticket = (now + self.millis, sleepers.next);
            sleepers.next += 1;
            sleepers.due.insert(ticket);
            drop(sleepers);
            self.ticket = Some(ticket);
            context.waker().wake_by_ref();
            return Poll::Pending;
        };

        self.polls += 1;
        if ticket.0 <= now || self.polls > MAX_POLLS {
            self.world.state().advance(ticket.0.saturating_sub(now));
            return Poll::Ready(());
        }

        let (first, next_due) = self.world.sleepers().earliest_ticket();
        if first == Some(ticket) {
            let mut state = self.world.state();
            let until = state.wake_time(ticket.0, next_due);
            state.advance(until - now);
            return Poll::Ready(());
        }

        context.waker().wake_by_ref();
        Poll::Pending
    }
}

impl Drop for Pause<'_> {
    fn drop(&mut self) {
        if let Some(ticket) = self.ticket {
            self.world.sleepers().due.remove(&ticket);
        }
    }
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX / 4)
}
