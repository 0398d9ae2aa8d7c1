//! Tests that need only the etcdops binary.

mod children;
mod config;
mod create_cluster;
mod frame;
mod internal_names;
mod old_data_to;
mod overrides;
mod oversized;
mod runbooks;
mod team_runbooks;
mod watch;
