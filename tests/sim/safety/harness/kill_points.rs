//! The points at which the attempts of a run have been killed.

use std::collections::HashSet;
use std::mem::{Discriminant, discriminant};
use std::sync::{Mutex, PoisonError};

use crate::world::World;
use etcdops::engine::event::EventKind;

/// Identifies a record across attempts, by its kind, step and host.
type KillPoint = (Discriminant<EventKind>, Option<String>, Option<String>);

/// Kills each attempt at the first record at which no earlier attempt was killed.
pub struct KillPoints {
    world: World,
    points: Mutex<HashSet<KillPoint>>,
}

impl KillPoints {
    pub fn new(world: &World) -> Self {
        Self { world: world.clone(), points: Mutex::default() }
    }

    pub fn count(&self) -> usize {
        self.points.lock().unwrap_or_else(PoisonError::into_inner).len()
    }

    /// Kills the process if this record is a new kill point. Returns whether the process is dead.
    pub(super) fn kill_if_new(&self, kind: &EventKind) -> bool {
        if self.world.is_killed() {
            return true;
        }

        let mut points = self.points.lock().unwrap_or_else(PoisonError::into_inner);
        let is_new = points.insert(kill_point(kind));
        if is_new {
            self.world.kill();
        }
        is_new
    }
}

fn kill_point(kind: &EventKind) -> KillPoint {
    let (step, host) = match kind {
        EventKind::StepStarted { step } | EventKind::StepEnded { step, .. } => (Some(step), None),
        EventKind::CallStarted { step, host, .. }
        | EventKind::CallEnded { step, host, .. }
        | EventKind::HoldLost { step, host, .. } => (Some(step), host.as_ref()),
        EventKind::HookStarted { hook, .. } | EventKind::HookEnded { hook, .. } => (Some(hook), None),
        _ => (None, None),
    };
    (discriminant(kind), step.cloned(), host.cloned())
}
