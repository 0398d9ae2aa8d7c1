//! Checks of the repository: layers, docs and generated files.

mod action_names;
pub mod docs;
pub mod generated;
mod hints;
mod host_scripts;
mod layering;
mod layout;
mod public_names;
pub mod reference;
mod setup;
pub mod sources;
mod tiers;
mod versions;
