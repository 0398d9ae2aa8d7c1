//! The clock of timeouts. It stops while a login waits for the operator, so that a person is never timed like a network.
//!
//! The clock belongs to the process, because every call may be waiting for that login, directly or through another call.

use std::ops::{Add, Sub};
use std::sync::LazyLock;
use std::time::{self, Duration};

use tokio::sync::watch;

/// A shorter stop delays a command no more than a slow query does.
const NEGLIGIBLE_STOP: Duration = Duration::from_secs(1);

static CLOCK: LazyLock<Clock> = LazyLock::new(Clock::new);

struct Clock {
    origin: time::Instant,
    state: watch::Sender<State>,
}

#[derive(Default)]
struct State {
    stop_count: usize,
    stopped_since: Option<time::Instant>,
    /// The length of the stops that have ended.
    stopped_before: Duration,
}

impl Clock {
    fn new() -> Self {
        Self { origin: time::Instant::now(), state: watch::Sender::default() }
    }

    fn stopped_time(&self) -> Duration {
        let state = self.state.borrow();
        state.stopped_before + state.stopped_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    fn now(&self) -> Instant {
        Instant(self.origin.elapsed().saturating_sub(self.stopped_time()))
    }

    fn stop(&self) -> Stop<'_> {
        self.state.send_modify(|state| {
            state.stop_count += 1;
            state.stopped_since.get_or_insert_with(time::Instant::now);
        });
        Stop(self)
    }

    async fn wait_until_running(&self) {
        // The sender outlives this call, so there is no error.
        let _ = self.state.subscribe().wait_for(|state| state.stop_count == 0).await;
    }

    async fn sleep_until(&self, deadline: Instant) {
        loop {
            tokio::time::sleep(deadline - self.now()).await;
            self.wait_until_running().await;
            if self.now() >= deadline {
                return;
            }
        }
    }
}

/// The clock runs again when the last of these is dropped.
pub struct Stop<'a>(&'a Clock);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.state.send_modify(|state| {
            state.stop_count -= 1;
            if state.stop_count == 0
                && let Some(since) = state.stopped_since.take()
            {
                state.stopped_before += since.elapsed();
            }
        });
    }
}

/// A reading of the clock of timeouts. Its arithmetic saturates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant(Duration);

impl Instant {
    pub fn now() -> Self {
        CLOCK.now()
    }

    pub fn elapsed(self) -> Duration {
        Self::now() - self
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(duration))
    }
}

impl Sub for Instant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

/// The cluster keeps changing while the clock is stopped, so an observation from before a stop may be minutes old.
#[derive(Clone, Copy, Debug)]
pub struct Freshness(Duration);

impl Freshness {
    pub fn start() -> Self {
        Self(stopped_time())
    }

    pub fn is_lost(self) -> bool {
        stopped_time().saturating_sub(self.0) > NEGLIGIBLE_STOP
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct Elapsed;

pub fn stop() -> Stop<'static> {
    CLOCK.stop()
}

/// The total length of all stops so far.
pub fn stopped_time() -> Duration {
    CLOCK.stopped_time()
}

pub fn is_stopped() -> bool {
    CLOCK.state.borrow().stop_count > 0
}

pub async fn wait_until_running() {
    CLOCK.wait_until_running().await;
}

/// Returns only after the open logins. If they have waited for the operator, it observes again.
pub async fn observe_after_logins<F: Future>(observe: impl Fn() -> F) -> F::Output {
    let freshness = Freshness::start();
    let observed = Box::pin(observe()).await;

    wait_until_running().await;
    if freshness.is_lost() { Box::pin(observe()).await } else { observed }
}

/// As in tokio, the time counts from this call, and not from the first poll.
pub fn sleep(duration: Duration) -> impl Future<Output = ()> {
    CLOCK.sleep_until(Instant::now() + duration)
}

pub fn timeout<T>(duration: Duration, work: impl Future<Output = T>) -> impl Future<Output = Result<T, Elapsed>> {
    // The block below would otherwise reserve the size of the work twice.
    let work = Box::pin(work);
    let deadline = Instant::now() + duration;

    async move {
        tokio::select! {
            biased;
            result = work => Ok(result),
            () = CLOCK.sleep_until(deadline) => Err(Elapsed),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    #[tokio::test]
    async fn a_sleep_lasts_until_the_last_stop_has_ended() {
        let clock = Clock::new();
        let length = Duration::from_millis(20);
        let stops = [clock.stop(), clock.stop()];
        let mut sleep = pin!(clock.sleep_until(clock.now() + length));

        for stop in stops {
            assert!(tokio::time::timeout(length * 3, &mut sleep).await.is_err());
            drop(stop);
        }
        assert!(tokio::time::timeout(Duration::from_mins(1), sleep).await.is_ok());
        assert!(clock.stopped_time() >= length * 6);
    }
}
