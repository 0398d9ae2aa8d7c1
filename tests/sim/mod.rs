//! Tests that run in the simulated world.

mod engine;
mod recovery_plans;
mod safety;
mod simulated;
