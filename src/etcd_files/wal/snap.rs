//! Reads raft snapshots (`.snap`): the members, and whether the v2 store has keys.

use prost::Message;

use super::super::voters::Voters;
use super::replay::Position;

/// The outer form of a `.snap` file (`snappb`).
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct SnapFile {
    #[prost(uint32, tag = "1")]
    pub(super) crc: u32,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) data: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct SnapMessage {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) data: Vec<u8>,
    #[prost(message, optional, tag = "2")]
    pub(super) metadata: Option<RaftSnapshotMetadata>,
}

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
    /// It has keys of the v2 API.
    pub v2_keys: bool,
}

/// Reads a whole `.snap` file.
pub fn read_snap(bytes: &[u8]) -> Result<Snap, String> {
    let odd = |error: prost::DecodeError| format!("it is not a raft snapshot: {error}");
    let file = SnapFile::decode(bytes).map_err(odd)?;
    if file.data.is_empty() || file.crc == 0 {
        return Err("it is empty".to_owned());
    }
    let found = crc32c::crc32c(&file.data);
    if found != file.crc {
        return Err(format!("its checksum is {found:08x}, and it says {:08x}", file.crc));
    }
    let snapshot = SnapMessage::decode(file.data.as_slice()).map_err(odd)?;
    let metadata = snapshot.metadata.unwrap_or_default();
    Ok(Snap {
        at: Position { term: metadata.term, index: metadata.index },
        members: metadata.conf_state.as_ref().map(ConfState::members).unwrap_or_default(),
        v2_keys: holds_v2_keys(&snapshot.data),
    })
}

/// The v2 store is a tree in JSON; users' keys are under `/1`.
fn holds_v2_keys(store: &[u8]) -> bool {
    #[derive(serde::Deserialize)]
    struct V2Store {
        #[serde(rename = "Root")]
        root: V2Node,
    }
    #[derive(Default, serde::Deserialize)]
    struct V2Node {
        #[serde(rename = "Children", default)]
        children: Option<std::collections::BTreeMap<String, Branch>>,
    }
    #[derive(serde::Deserialize)]
    #[expect(clippy::zero_sized_map_values, reason = "only the names of a JSON object are wanted")]
    struct Branch {
        #[serde(rename = "Children", default)]
        children: Option<std::collections::BTreeMap<String, serde::de::IgnoredAny>>,
    }
    let Ok(store) = serde_json::from_slice::<V2Store>(store) else {
        return false;
    };
    let top = store.root.children.unwrap_or_default();
    top.get("1").is_some_and(|keys| keys.children.as_ref().is_some_and(|keys| !keys.is_empty()))
}
