//! The runbook actions of this procedure. They do no I/O.

mod briefing;
mod calls;
pub(crate) mod gate;
mod other_members;
pub mod v2_check;
pub mod v2_compare;
pub mod v2_copy;
pub mod v2_drop;
pub mod v2_restore;

use crate::step::ActionKind;

/// The actions of this directory, in the order of the reference.
pub(crate) const ACTIONS: &[ActionKind] =
    &[v2_check::KIND, v2_compare::KIND, v2_copy::KIND, v2_drop::KIND, v2_restore::KIND];
