//! The actions that change settings.

pub mod settings_apply;
pub mod settings_compare;
pub mod settings_inherit;

use crate::step::ActionKind;

/// The actions of this directory, in the order of the reference.
pub(crate) const ACTIONS: &[ActionKind] = &[settings_compare::KIND, settings_inherit::KIND, settings_apply::KIND];
