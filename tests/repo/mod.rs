//! Checks of the repository: layers, docs and generated files.

mod action_names;
mod docs;
mod generated;
mod layering;
mod layout;
mod reference;
mod setup;
mod sources;
mod tiers;
