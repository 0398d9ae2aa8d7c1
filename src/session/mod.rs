//! What all commands share: settings, credentials, the flow from plan to run, and the state kept on this machine.

pub(crate) mod abandon;
pub(crate) mod accepted;
pub mod act;
pub mod act_options;
pub(crate) mod adopt;
pub(crate) mod calls;
mod catch_up;
pub(crate) mod choose;
pub mod closing;
pub(crate) mod confirm;
pub(crate) mod connect;
pub mod context;
pub mod dirs;
pub(crate) mod failed_starts;
pub mod failure;
pub(crate) mod inventory_change;
pub(crate) mod manual;
pub(crate) mod misplaced;
pub(crate) mod new_host;
pub(crate) mod other_stores;
pub(crate) mod pins;
mod private_key;
pub mod refusal;
pub(crate) mod remembered;
pub mod restored_keys;
pub(super) mod run_retention;
pub(crate) mod runs;
pub(crate) mod secrets;
pub mod settings;
pub(crate) mod signals;
pub(crate) mod takeover;
pub mod timer;

pub use context::Context;
pub use failure::{Exit, Failure};
