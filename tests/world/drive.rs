//! Carries a future through on one thread, until its end or until the world says that the program was killed.

use std::future::Future;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use super::World;

/// Polls without end mean a future that waits for something which never comes.
const POLLS: u32 = 5_000_000;

impl World {
    /// The future's output; `None` if the program was killed on the way (see [`super::Mishap::Killed`]). Its data is dropped.
    ///
    /// # Panics
    /// If the future waits for something outside the world.
    pub fn drive<F: Future>(&self, future: F) -> Option<F::Output> {
        let mut future = pin!(future);
        let mut context = Context::from_waker(Waker::noop());
        for _ in 0..POLLS {
            let polled = future.as_mut().poll(&mut context);
            if self.state().killed {
                return None;
            }
            if let Poll::Ready(output) = polled {
                return Some(output);
            }
        }
        panic!("the future waits for something that never happens in this world")
    }

    /// SIGKILL to the program: from now on it gets no responses.
    pub fn kill(&self) {
        self.state().killed = true;
    }

    pub fn is_killed(&self) -> bool {
        self.state().killed
    }

    /// A new process of the program may call again.
    pub fn revive(&self) {
        self.state().killed = false;
    }
}
