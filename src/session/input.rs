//! What the operator supplies: the flags that several commands share, and the answers to prompts.

pub mod act_options;
pub(crate) mod cert_args;
pub(crate) mod choose;
pub(crate) mod confirm;
pub(crate) mod hosts;
pub(crate) mod install_options;
pub(crate) mod parameters;
pub(crate) mod secrets;
