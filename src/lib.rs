//! etcdops: whole procedures for ill etcd clusters, from a bastion, with a plan, consent, a journal and a resume.
//!
//! The folders have one order; a module names only lower ones or its own (`tests/layering.rs`).

#![cfg_attr(test, expect(clippy::disallowed_methods, reason = "unit tests write and delete their own files"))]

pub mod base;
pub mod cli;
pub mod cluster;
pub mod commands;
pub mod connect;
pub mod engine;
pub mod etcd_files;
pub mod host;
pub mod observe;
pub mod op;
pub mod playground;
pub mod procedures;
pub mod session;
pub mod step;
pub mod transport;
pub mod ui;
