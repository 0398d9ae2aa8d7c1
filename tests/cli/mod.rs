//! Tests that need only the etcdops binary.

mod children;
mod config;
mod frame;
mod overrides;
mod oversized;
mod runbooks;
mod watch;
