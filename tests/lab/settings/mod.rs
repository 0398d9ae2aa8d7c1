//! Changes of etcd's settings.

pub mod changes;
