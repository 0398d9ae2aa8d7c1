//! The points at which a run was already killed, over all its lives.

use std::collections::HashSet;
use std::mem::{Discriminant, discriminant};
use std::sync::{Mutex, PoisonError};

use crate::world::World;
use etcdops::engine::event::EventKind;

/// A record but for what differs from life to life: its kind, its step, its host.
type Place = (Discriminant<EventKind>, Option<String>, Option<String>);

/// Kills each life at the first record at which none was killed before.
pub struct Deaths {
    world: World,
    places: Mutex<HashSet<Place>>,
}

impl Deaths {
    pub fn on(world: &World) -> Self {
        Self { world: world.clone(), places: Mutex::default() }
    }

    pub fn count(&self) -> usize {
        self.places.lock().unwrap_or_else(PoisonError::into_inner).len()
    }

    /// Whether this life is over: it was before, or is from now on.
    pub(super) fn strike(&self, kind: &EventKind) -> bool {
        if self.world.is_killed() {
            return true;
        }
        let mut places = self.places.lock().unwrap_or_else(PoisonError::into_inner);
        let new = places.insert(place(kind));
        if new {
            self.world.kill();
        }
        new
    }
}

fn place(kind: &EventKind) -> Place {
    let (step, host) = match kind {
        EventKind::StepStarted { step } | EventKind::StepEnded { step, .. } => (Some(step), None),
        EventKind::CallStarted { step, host, .. }
        | EventKind::CallEnded { step, host, .. }
        | EventKind::HoldLost { step, host, .. } => (Some(step), host.as_ref()),
        _ => (None, None),
    };
    (discriminant(kind), step.cloned(), host.cloned())
}
