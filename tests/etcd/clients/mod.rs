//! Tests with real clients of etcd on loopback.

mod objects;
mod undo;
mod values;
