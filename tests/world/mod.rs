//! A world of hosts, units, disks and etcd's own rules, in memory: it shows the safety of every runbook.
//!
//! It is deterministic and responds at once. Time passes only in [`Transport::pause`] and [`World::pass`]. If it differs from real hosts,
//! the world is wrong and is corrected.

mod accidents;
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
mod disk;
mod drive;
mod etcd;
mod fault;
mod fault_schedule;
mod files;
mod histories;
mod hostops;
mod keys;
mod latent;
mod leases;
mod library;
mod log;
mod machine;
mod membership;
mod next_start;
mod old_data;
mod peer_links;
mod pod;
mod promises;
mod raft;
mod raise;
mod reconfigure;
mod restore;
mod service;
mod shared;
mod state;
mod test_actions;
mod test_queries;
mod trace;
mod traffic;
mod upgrade;
mod v2;
mod web;

use std::collections::BTreeSet;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use etcdops::op::{Call, CallTarget, ProgressSink};
use etcdops::transport::{FutureReply, Transport};

pub use build::Builder;
pub use fault::{Mishap, When};
pub use library::OFF_SITE;
pub use next_start::DataFile;
pub use promises::Ending;
use state::State;
pub use upgrade::BINARY_DIR;

/// The world; clones share it. [`World::fork`] makes an independent copy.
#[derive(Clone, Debug)]
pub struct World {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    sleepers: Mutex<Sleepers>,
}

/// The waiting tasks and their wake-up times; the clock moves on when everyone waits.
#[derive(Debug, Default)]
struct Sleepers {
    due: BTreeSet<(u64, u64)>,
    next: u64,
}

impl Sleepers {
    /// The earliest one, and until when the next one waits.
    fn earliest(&self) -> (Option<(u64, u64)>, Option<u64>) {
        let mut due = self.due.iter().copied();
        (due.next(), due.next().map(|(at, _)| at))
    }
}

impl World {
    fn with(state: State) -> Self {
        Self { shared: Arc::new(Shared { state: Mutex::new(state), sleepers: Mutex::new(Sleepers::default()) }) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // A panic in a test must not hide the world from its report.
        self.shared.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn sleepers(&self) -> MutexGuard<'_, Sleepers> {
        self.shared.sleepers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// An independent copy of the present world.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self::with(self.state().clone())
    }

    /// Lets time pass.
    pub fn pass(&self, how_long: Duration) {
        self.state().pass(milliseconds(how_long));
    }

    /// From now on, waits continue until the next event in this world, for some seconds at most. In between every query would see the same,
    /// apart from the progress of active work and the clients' writes.
    pub fn leap(&self) {
        self.state().leaps = true;
    }
}

impl Transport for World {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> FutureReply<'a> {
        Box::pin(async move {
            let (killed, slow) = {
                let state = self.state();
                (state.killed, state.slow_of(call))
            };
            if killed {
                return std::future::pending().await;
            }
            if let Some(slow) = slow {
                if let CallTarget::Host { op, .. } = &call.to {
                    watch.line(&format!("{} takes {slow:?}", op.description()));
                }
                return Box::pin(self.perform_slowly(call, slow)).await;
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

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        Box::pin(Pause { world: self, ticket: None, length: milliseconds(how_long).max(1), polls: 0 })
    }
}

/// Ends when the world's clock has reached its time. The task with the earliest time moves the clock, after all others had a turn.
struct Pause<'a> {
    world: &'a World,
    ticket: Option<(u64, u64)>,
    length: u64,
    polls: u32,
}

/// A pause that was set aside and is polled no more must not stop the clock for ever.
const MAX_POLLS: u32 = 200;

impl Future for Pause<'_> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let now = self.world.state().now;
        let Some(ticket) = self.ticket else {
            let mut sleepers = self.world.sleepers();
            let ticket = (now + self.length, sleepers.next);
            sleepers.next += 1;
            sleepers.due.insert(ticket);
            drop(sleepers);
            self.ticket = Some(ticket);
            context.waker().wake_by_ref();
            return Poll::Pending;
        };
        self.polls += 1;
        if ticket.0 <= now || self.polls > MAX_POLLS {
            self.world.state().pass(ticket.0.saturating_sub(now));
            return Poll::Ready(());
        }
        let (first, other) = self.world.sleepers().earliest();
        if first == Some(ticket) {
            let mut state = self.world.state();
            let until = state.wakes_at(ticket.0, other);
            state.pass(until - now);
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

fn milliseconds(length: Duration) -> u64 {
    u64::try_from(length.as_millis()).unwrap_or(u64::MAX / 4)
}
