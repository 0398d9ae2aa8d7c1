//! Tests that need only the etcdops binary.

mod children;
mod config;
mod frame;
mod runbooks;
mod watch;
