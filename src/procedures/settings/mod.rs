//! Shows and changes the settings of etcd on all members.
//!
//! - Commands: `settings`, `settings set`, `settings unset`
//! - Runbooks: `change-settings`
//! - Actions: `settings.apply`, `settings.compare`, `settings.inherit`
//! - Conditions: `settings_valid`

pub mod change;
pub mod checks;
mod described;
pub mod effective;
pub(super) mod member;
mod rules;
pub mod steps;
