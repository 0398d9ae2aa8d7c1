//! The runbook actions of this procedure. They do no I/O.

pub mod backup_copy;
pub mod backup_fetch;
pub mod backup_offline;
pub mod backup_prune;
pub mod backup_salvage;
pub mod backup_salvage_sources;
pub mod backup_send;
pub mod backup_take;
pub mod backup_verify;
mod stopped_member;

use crate::step::ActionKind;

/// The actions of this directory, in the order of the reference.
pub(crate) const ACTIONS: &[ActionKind] = &[
    backup_take::KIND,
    backup_offline::KIND,
    backup_copy::KIND,
    backup_fetch::KIND,
    backup_salvage_sources::KIND,
    backup_salvage::KIND,
    backup_verify::KIND,
    backup_prune::KIND,
    backup_send::KIND,
];
