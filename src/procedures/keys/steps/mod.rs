//! The runbook actions of this procedure. They do no I/O.

pub mod keys_compare;
pub mod keys_restore;

use crate::step::ActionKind;

/// The actions of this directory, in the order of the reference.
pub(crate) const ACTIONS: &[ActionKind] = &[keys_compare::KIND, keys_restore::KIND];
