//! The order in which logins ask. They run in parallel, but the operator types codes faster in a known order.
//!
//! The times here are real, because a login that waits here has stopped the clock of timeouts.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use super::Need;
use crate::transport::lock;

/// A login that has neither asked nor ended after this time may be to a dead host, and no longer delays the others.
const MAX_WAIT_FOR_QUESTION: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::transport::host) enum LoginStage {
    Ssh,
    Sudo,
}

/// The place of one running login. It is given up when it is dropped.
pub(super) struct Place {
    /// Optional logins come last, because they can only reuse the passwords of the others.
    rank: (Need, LoginStage, String),
    started: Instant,
    is_ready: AtomicBool,
}

#[derive(Default)]
pub(super) struct Queue(Mutex<Vec<Weak<Place>>>);

impl Queue {
    pub(super) fn enter(&self, host: &str, stage: LoginStage, need: Need) -> Arc<Place> {
        let rank = (need, stage, host.to_owned());
        let place = Arc::new(Place { rank, started: Instant::now(), is_ready: AtomicBool::new(false) });

        let mut places = lock(&self.0);
        places.retain(|other| other.strong_count() > 0);
        places.push(Arc::downgrade(&place));
        place
    }

    /// Marks the login as ready to ask, and returns whether no other one comes before it.
    pub(super) fn is_next(&self, place: &Place) -> bool {
        place.is_ready.store(true, Ordering::Relaxed);

        let places = lock(&self.0);
        let mut earlier = places.iter().filter_map(Weak::upgrade).filter(|other| other.rank < place.rank);
        !earlier.any(|other| other.is_ready.load(Ordering::Relaxed) || other.started.elapsed() < MAX_WAIT_FOR_QUESTION)
    }
}
