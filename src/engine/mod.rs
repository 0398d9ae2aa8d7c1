//! Turns a runbook into a plan and runs it. The engine knows procedures only through `registry`.

pub mod registry;
