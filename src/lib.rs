//! Runs etcd maintenance and recovery procedures over SSH.
//!
//! This library exists for the `etcdops` binary and its tests. It is not a public API, and anything in it may change in
//! any release. `docs/development/architecture.md` describes the modules.

// The proof that a call is `Send` descends through all futures of the transport, from a request down to ssh.
#![recursion_limit = "256"]
#![doc(hidden)]
#![cfg_attr(test, expect(clippy::disallowed_methods, reason = "unit tests write and delete their own files"))]

pub mod backup_list;
pub mod base;
pub mod cli;
pub mod cluster;
pub mod commands;
pub mod connect;
pub mod engine;
pub mod etcd_files;
pub mod findings;
pub mod host;
pub mod observe;
pub mod op;
pub mod playground;
pub mod procedures;
pub mod retired;
pub mod session;
pub mod step;
pub mod transport;
pub mod ui;
