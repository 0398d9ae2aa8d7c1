//! Finds out why a cluster is slow or keeps electing leaders.
//!
//! - Commands: `diagnose`
//!
//! `collect` takes samples, `judge` identifies current causes, and `past` explains events in the logs. Only `collect`
//! does I/O. A diagnosis changes nothing, so it has no runbooks or steps.

pub mod archive;
pub mod collect;
pub mod events;
pub mod figures;
pub mod judge;
pub mod past;
pub mod report;
pub mod samples;
