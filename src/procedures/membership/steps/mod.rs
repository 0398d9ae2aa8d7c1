//! The runbook actions of this procedure. They do no I/O.

pub mod member_add;
pub mod member_advice;
pub mod member_joining;
mod member_order;
pub mod member_promote;
pub mod member_removal;
pub mod member_remove;
pub mod member_replacement;
pub mod member_update;
pub mod members_resizing;
pub mod members_tell;
pub mod planned_member;
pub mod service_listen;
pub mod service_unused;

use crate::step::ActionKind;

/// The actions of this directory, in the order of the reference.
pub(crate) const ACTIONS: &[ActionKind] = &[
    member_add::KIND,
    member_remove::KIND,
    member_promote::KIND,
    member_update::KIND,
    member_replacement::KIND,
    member_advice::KIND,
    member_removal::KIND,
    member_joining::KIND,
    members_resizing::KIND,
    members_tell::KIND,
    service_listen::KIND,
];
