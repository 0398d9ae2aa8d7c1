//! The runbook actions of this procedure. They do no I/O.

pub mod repair_rearm;

use crate::step::ActionKind;

/// The actions of this directory, in the order of the reference.
pub(crate) const ACTIONS: &[ActionKind] = &[repair_rearm::KIND];
