//! Turns a runbook into a plan and runs it. The engine knows procedures only through `registry`.

pub mod event;
pub mod plan;
pub mod registry;
pub mod run;
pub mod runbook;
