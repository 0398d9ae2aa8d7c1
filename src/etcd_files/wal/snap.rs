//! Reads raft snapshots (`.snap`): the members, and the names in the v2 store.

use prost::Message;

use super::super::proto::{read_bytes, read_number};
use super::super::voters::Voters;
use super::replay::{Position, ReplayedLog};
use super::v2_names::{V2Paths, scan_snapshot};

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct RaftSnapshotMetadata {
    #[prost(message, optional, tag = "1")]
    pub(super) conf_state: Option<ConfState>,
    #[prost(uint64, tag = "2")]
    pub(super) index: u64,
    #[prost(uint64, tag = "3")]
    pub(super) term: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ConfState {
    #[prost(uint64, repeated, tag = "1")]
    pub(super) voters: Vec<u64>,
    #[prost(uint64, repeated, tag = "2")]
    pub(super) learners: Vec<u64>,
}

impl ConfState {
    fn members(&self) -> Voters {
        Voters { voters: self.voters.iter().copied().collect(), learners: self.learners.iter().copied().collect() }
    }
}

/// The content of a raft snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snap {
    pub at: Position,
    pub members: Voters,
    pub v2: V2Paths,
}

impl Snap {
    /// The raft snapshot that etcd 3.7 and later start from. These versions have no v2 store, so the v2 requests of earlier
    /// versions are dropped from `log`.
    pub fn take_from_log(log: &mut ReplayedLog) -> Option<Self> {
        let record = log.committed_snapshot.take()?;
        log.v2_changes.clear();

        let members =
            Voters { voters: record.voters.into_iter().collect(), learners: record.learners.into_iter().collect() };
        Some(Self { at: record.at, members, v2: V2Paths::default() })
    }
}

/// Reads a whole `.snap` file.
pub fn read_snap(bytes: &[u8]) -> Result<Snap, String> {
    // The v2 store can be large, so the outer messages are read without copying.
    const INVALID: &str = "it is not a raft snapshot";
    let (crc, snapshot) = read_number(bytes, 1).zip(read_bytes(bytes, 2)).ok_or(INVALID)?;
    if snapshot.is_empty() || crc == 0 {
        return Err("it is empty".to_owned());
    }
    let found = u64::from(crc32c::crc32c(snapshot));
    if found != crc {
        return Err(format!("its checksum is {found:08x}, and it says {crc:08x}"));
    }
    let (store, metadata) = read_bytes(snapshot, 1).zip(read_bytes(snapshot, 2)).ok_or(INVALID)?;
    let metadata = RaftSnapshotMetadata::decode(metadata).map_err(|error| format!("{INVALID}: {error}"))?;
    Ok(Snap {
        at: Position { term: metadata.term, index: metadata.index },
        members: metadata.conf_state.as_ref().map_or_default(ConfState::members),
        v2: scan_snapshot(store),
    })
}
