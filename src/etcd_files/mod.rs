//! Readers for etcd's snapshots, databases and logs, and the manifest next to each backup. The files are untrusted and never written to.

pub mod archive;
pub mod bolt;
pub mod changes;
pub mod client_data;
pub mod content;
mod crc;
pub mod damage;
pub mod data_dir;
pub mod digests;
pub mod disable_auth;
pub mod file;
pub mod form;
pub mod hash_kv;
pub mod host_files;
pub mod judge;
pub mod key_sample;
pub mod key_value;
pub mod keys;
pub mod kubernetes;
pub mod leased;
mod live_keys;
pub mod manifest;
pub mod origin;
pub mod packing;
mod proto;
pub mod raise_in_place;
pub mod ranges;
pub mod restore;
pub mod revocation;
mod rewound;
pub mod salvage;
pub mod source;
pub mod store_position;
pub mod summary;
pub(crate) mod suspect;
pub mod v2_export;
pub mod voters;
pub mod wal;

pub use client_data::ClientData;
pub use damage::Damage;
pub use digests::WantedDigests;
pub use file::{Inspected, READER_VERSION, compute_blake3, inspect, inspect_any, inspect_archive};
pub use manifest::{
    BackupContent, BackupMethod, BackupSource, BootVerification, DigestAlgorithm, Encrypted, Extracted, ForcedIds,
    Form, Manifest, Verified,
};
pub use origin::Origin;
pub use rewound::{ChainMismatch, Replayed, Rewound};
pub use suspect::{Agreement, Suspicion};
