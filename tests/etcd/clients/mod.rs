//! Tests with real clients of etcd on loopback. They run in `make test-pods`.

mod objects;
mod values;
