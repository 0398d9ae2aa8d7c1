//! Tests that run in the simulated world.

mod engine;
mod health_report;
mod health_timeout;
mod hints;
mod recorded_plans;
mod recovery_plans;
pub mod safety;
mod sequences;
mod simulated;
