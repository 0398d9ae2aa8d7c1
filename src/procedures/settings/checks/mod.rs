//! The conditions of a change of settings.

pub mod settings_valid;
