//! How a host runs etcd: its settings, its service manager, systemd's file formats, and what an inspection found.
//! Does no I/O.

pub mod inspection;
pub mod misplaced;
pub mod service;
pub mod settings;
pub mod sightings;
pub mod systemd;
