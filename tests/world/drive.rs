//! A single-threaded executor, which polls a future until it completes or etcdops is killed.

use std::future::Future;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use super::World;

/// A future that needs more polls than this is considered stuck.
const MAX_POLLS: u32 = 5_000_000;

impl World {
    /// Returns the future's output. If etcdops is killed first (see [`super::InjectedFault::Killed`]), drops the future
    /// and returns `None`.
    ///
    /// # Panics
    /// If the future waits for something outside the world.
    pub fn drive<F: Future>(&self, future: F) -> Option<F::Output> {
        let mut future = pin!(future);
        let mut context = Context::from_waker(Waker::noop());
        for _ in 0..MAX_POLLS {
            let polled = future.as_mut().poll(&mut context);
            if self.state().killed {
                return None;
            }
            if let Poll::Ready(output) = polled {
                return Some(output);
            }
        }
        panic!("the future waits for something outside the simulation")
    }

    /// Simulates SIGKILL of etcdops. Its calls get no more responses.
    pub fn kill(&self) {
        self.state().killed = true;
    }

    pub fn is_killed(&self) -> bool {
        self.state().killed
    }

    /// Lets a new etcdops process make calls after a kill.
    pub fn clear_kill(&self) {
        self.state().killed = false;
    }
}
