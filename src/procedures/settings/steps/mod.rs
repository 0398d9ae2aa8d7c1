//! The actions that change settings.

pub mod settings_apply;
pub mod settings_compare;
pub mod settings_inherit;
