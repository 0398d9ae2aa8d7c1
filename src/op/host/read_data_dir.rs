//! Reads the WAL, the Raft snapshots and some database pages, even while etcd is running.

use super::{HostQuery, Op};
use crate::etcd_files::key_sample::KeySample;
use crate::etcd_files::wal::{EntryId, V2OnDisk};
use crate::op::DataDirState;

#[derive(Clone, Debug, PartialEq)]
pub struct ReadDataDir;

impl Op for ReadDataDir {
    fn description(&self) -> String {
        "read the data directory".to_owned()
    }
}

impl HostQuery for ReadDataDir {
    type Response = DataDirState;
}

/// Like [`ReadDataDir`], but does not search the host for data that was moved aside.
#[derive(Clone, Debug, PartialEq)]
pub struct ReadCurrentData;

impl Op for ReadCurrentData {
    fn description(&self) -> String {
        ReadDataDir.description()
    }
}

impl HostQuery for ReadCurrentData {
    type Response = DataDirState;
}

/// Like [`ReadDataDir`], but verifies every page. If the reader cannot run on the host, the database is downloaded.
#[derive(Clone, Debug, PartialEq)]
pub struct VerifyDataDir;

impl Op for VerifyDataDir {
    fn description(&self) -> String {
        "verify the database".to_owned()
    }
}

impl HostQuery for VerifyDataDir {
    type Response = DataDirState;
}

/// Reads the names of v2 keys, users and roles from the Raft snapshot and the WAL.
#[derive(Clone, Debug, PartialEq)]
pub struct ReadV2Names;

impl Op for ReadV2Names {
    fn description(&self) -> String {
        "read the v2 store".to_owned()
    }
}

impl HostQuery for ReadV2Names {
    type Response = V2OnDisk;
}

/// Samples the database of a data directory at earlier revisions.
#[derive(Clone, Debug, PartialEq)]
pub struct SampleKeys {
    pub data_dir: String,
    pub revisions: Vec<u64>,
}

impl Op for SampleKeys {
    fn description(&self) -> String {
        format!("look up earlier revisions in {}", self.data_dir)
    }
}

impl HostQuery for SampleKeys {
    type Response = Vec<KeySample>;
}

/// Looks up entries in all segments of a WAL, including those before the last Raft snapshot.
#[derive(Clone, Debug, PartialEq)]
pub struct LookUpEntries {
    pub data_dir: String,
    pub wal_dir: Option<String>,
    pub indexes: Vec<u64>,
}

impl Op for LookUpEntries {
    fn description(&self) -> String {
        format!("look up earlier WAL entries of {}", self.data_dir)
    }
}

impl HostQuery for LookUpEntries {
    type Response = Vec<EntryId>;
}
