//! How a host runs etcd: its settings, its service manager, and systemd's file formats. Does no I/O.

pub mod misplaced;
pub mod service;
pub mod settings;
pub mod sightings;
pub mod systemd;
