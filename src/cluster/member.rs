//! Member IDs and the rows of etcd's member list.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A member or cluster ID. It is written in hex without padding, as etcd prints it, and never as a JSON number. Padded
/// IDs are accepted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Id(pub u64);

impl fmt::Display for Id {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:x}", self.0)
    }
}

impl fmt::Debug for Id {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Id({:x})", self.0)
    }
}

/// The IDs that identify an etcd and its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberIds {
    pub cluster: Id,
    pub member: Id,
}

impl fmt::Display for MemberIds {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "member {} of cluster {}", self.member, self.cluster)
    }
}

#[derive(Debug, thiserror::Error)]
#[error("`{0}` is not a member or cluster ID (expected up to 16 hex digits)")]
pub struct InvalidId(String);

impl FromStr for Id {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        let digits = text.trim().trim_start_matches("0x");
        if digits.is_empty() || digits.starts_with('+') {
            return Err(InvalidId(text.to_owned()));
        }
        u64::from_str_radix(digits, 16).map(Self).map_err(|_| InvalidId(text.to_owned()))
    }
}

/// A row of etcd's member list. An unstarted member has an empty name and no client URLs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub id: Id,
    pub name: String,
    pub peer_urls: Vec<String>,
    pub client_urls: Vec<String>,
    pub learner: bool,
}

/// A member in etcd's own JSON, in its database and on its peer port.
#[derive(Deserialize)]
pub struct EtcdMember {
    id: u64,
    #[serde(default, rename = "peerURLs")]
    peer_urls: Option<Vec<String>>,
    #[serde(default)]
    name: String,
    #[serde(default, rename = "clientURLs")]
    client_urls: Option<Vec<String>>,
    #[serde(default, rename = "isLearner")]
    learner: bool,
}

impl From<EtcdMember> for Member {
    fn from(member: EtcdMember) -> Self {
        Self {
            id: Id(member.id),
            name: member.name,
            peer_urls: member.peer_urls.unwrap_or_default(),
            client_urls: member.client_urls.unwrap_or_default(),
            learner: member.learner,
        }
    }
}

impl Member {
    /// Reads a member as etcd stores it.
    pub fn from_json(text: &[u8]) -> Result<Self, serde_json::Error> {
        serde_json::from_slice::<EtcdMember>(text).map(Self::from)
    }

    pub fn has_started(&self) -> bool {
        !self.name.is_empty()
    }
}
