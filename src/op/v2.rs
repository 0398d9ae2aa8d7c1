//! Requests and results for etcd's v2 store, which etcd 3.6 has removed.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{CallError, HttpRequest, HttpResponse, RequestKind};
use crate::base::duration::Span;
use crate::base::humanize::{and_list, format_thousands};
use crate::etcd_files::wal::{V2Kind, V2Name, V2OnDisk, find_json_strings};

/// How long a command that only warns about v2 data waits for a disk.
pub const WARNING_TIMEOUT: Span = Span::seconds(10);
/// How long a command that depends on the v2 store waits for each response.
pub const READ_TIMEOUT: Span = Span::seconds(120);

const MAX_NAMES: usize = 5;

/// The GET request for a key, user or role. An empty name lists all of its kind.
pub fn build_request(endpoint: &str, name: &V2Name) -> HttpRequest {
    let directory = match name.kind {
        V2Kind::Key => "keys",
        V2Kind::User => "auth/users",
        V2Kind::Role => "auth/roles",
    };
    let encoded: String = url::form_urlencoded::byte_serialize(&name.name).collect();
    let path = format!("/v2/{directory}/{}", encoded.replace('+', "%20").replace("%2F", "/"));
    HttpRequest { kind: RequestKind::V2, ..HttpRequest::get(endpoint, &path) }
}

/// Whether the API reports that the name does not exist. A disabled API also responds with 404, but not in JSON.
pub fn is_not_found(response: &HttpResponse) -> bool {
    // Error 104 means that a parent is a key instead of a directory.
    response.status == 404 && response.body.starts_with('{') || response.body.starts_with("{\"errorCode\":104,")
}

/// A node in a response.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ListedNode {
    pub key: String,
    pub value: Option<String>,
    pub dir: bool,
    /// An overdue node has an expiration, but no positive TTL.
    pub expiration: Option<serde::de::IgnoredAny>,
    pub ttl: i64,
    pub modified_index: u64,
    pub nodes: Vec<ListedNode>,
}

impl ListedNode {
    pub fn parse(body: &str) -> serde_json::Result<Self> {
        #[derive(Deserialize)]
        struct Response {
            node: ListedNode,
        }
        serde_json::from_str(body).map(|response: Response| response.node)
    }
}

/// Where to look for v2 data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct V2Sources {
    pub endpoints: Vec<String>,
    /// The hosts whose disks are read.
    pub hosts: Vec<String>,
    pub timeout: Span,
}

/// The state of the v2 API. Of several members, the greatest one counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum V2Api {
    #[default]
    Unreachable,
    Disabled,
    Readable,
    /// v2 authentication is enabled, and hides some of the content.
    Denied,
}

impl V2Api {
    pub fn from_listing(response: &HttpResponse) -> Self {
        match response.status {
            200 => Self::Readable,
            401 => Self::Denied,
            404 => Self::Disabled,
            _ => Self::Unreachable,
        }
    }

    pub fn is_enabled(self) -> bool {
        self >= Self::Readable
    }
}

/// The top-level names, users and roles of the v2 store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct V2Content {
    pub api: V2Api,
    /// The names that the API serves.
    pub served: BTreeSet<V2Name>,
    /// The names on disk that the API has neither confirmed nor ruled out.
    pub unconfirmed: BTreeSet<V2Name>,
    pub disk: V2OnDisk,
    /// Set if none of the disks could be read. Hidden keys are then unknown.
    pub disk_error: Option<CallError>,
}

impl V2Content {
    /// Adds the response to a listing, which may be cut off.
    pub fn add_listing(&mut self, kind: V2Kind, response: &HttpResponse) {
        let api = V2Api::from_listing(response);
        self.api = self.api.max(api);
        if api != V2Api::Readable {
            return;
        }
        // The root role is built in, and the root directory may list itself.
        let (field, built_in) = match kind {
            V2Kind::Key => ("key", "/"),
            V2Kind::User => ("user", ""),
            V2Kind::Role => ("role", "root"),
        };
        let names = find_json_strings(response.body.as_bytes(), field).filter(|(_, name)| name != built_in);
        self.served.extend(names.map(|(_, name)| V2Name::new(kind, name)));
    }

    /// The error if neither the API nor the disk shows anything of the store.
    pub fn read_error(&self) -> Option<&CallError> {
        self.disk_error.as_ref().filter(|_| !self.api.is_enabled())
    }

    pub fn names(&self) -> impl Iterator<Item = &V2Name> {
        self.served.union(&self.unconfirmed)
    }

    /// What was found, such as `/app, user root`. `None` if nothing indicates v2 data.
    pub fn describe_names(&self) -> Option<String> {
        let (keys, accounts): (Vec<&V2Name>, Vec<&V2Name>) = self.names().partition(|name| name.kind == V2Kind::Key);
        let groups = [keys, accounts].into_iter().filter(|names| !names.is_empty());
        let mut parts: Vec<String> = groups.map(|names| names.iter().collect::<NameSample>().to_string()).collect();
        if self.api == V2Api::Denied {
            parts.push("the v2 API denies access".to_owned());
        }
        (!parts.is_empty()).then(|| parts.join("; "))
    }

    /// Like [`Self::describe`], but without the keys that the API serves, because snapshots have them.
    pub fn describe_unsaved(&self) -> Option<String> {
        if self.api != V2Api::Readable {
            return self.describe();
        }
        let accounts = self.served.iter().filter(|name| name.kind != V2Kind::Key).cloned().collect();
        Self { api: self.api, served: accounts, ..Self::default() }.describe()
    }

    /// The predicate of a sentence about the cluster, such as `has v2 data (/app)`. `None` if it has none.
    pub fn describe(&self) -> Option<String> {
        let found = self.describe_names().or_else(|| Some(format!("failed to {}", self.disk_error.as_ref()?)))?;
        Some(format!("{} v2 data ({found})", if self.served.is_empty() { "may have" } else { "has" }))
    }
}

/// A number of items, and the names of the first few.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NameSample {
    pub count: u64,
    names: Vec<String>,
}

impl NameSample {
    pub fn add(&mut self, name: &impl ToString) {
        self.count += 1;
        if self.names.len() < MAX_NAMES {
            self.names.push(name.to_string());
        }
    }
}

impl<T: ToString> FromIterator<T> for NameSample {
    fn from_iter<I: IntoIterator<Item = T>>(names: I) -> Self {
        let mut sample = Self::default();
        for name in names {
            sample.add(&name);
        }
        sample
    }
}

impl std::fmt::Display for NameSample {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.count - self.names.len() as u64 {
            0 => out.write_str(&and_list(&self.names)),
            more => write!(out, "{} and {} more", self.names.join(", "), format_thousands(more)),
        }
    }
}

/// A task on the v2 store of one member. The call's timeout applies to each response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct V2Op {
    pub host: String,
    pub endpoint: String,
    /// Selects the keys. Empty for [`V2Task::Drop`] and [`V2Task::Restore`].
    pub prefix: String,
    pub task: V2Task,
}

/// Each change verifies its own effect, and continues if it is repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum V2Task {
    Compare,
    Copy { planned: V2Mark, partial: bool },
    Drop { planned: V2Mark, others: Vec<V2Member> },
    Restore { backup: String, pauses_patroni: bool },
}

/// A member whose v2 store may differ from that of the member that is read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct V2Member {
    pub endpoint: String,
    /// `None`: it is not in the inventory, so only its API is read.
    pub host: Option<String>,
}

impl V2Member {
    /// The host, or else the endpoint.
    pub fn label(&self) -> &str {
        self.host.as_deref().unwrap_or(&self.endpoint)
    }

    pub fn to_sources(&self, timeout: Span) -> V2Sources {
        V2Sources { endpoints: vec![self.endpoint.clone()], hosts: self.host.iter().cloned().collect(), timeout }
    }
}

impl V2Op {
    pub fn description(&self) -> &'static str {
        match self.task {
            V2Task::Compare => "read the v2 keys",
            V2Task::Copy { .. } => "copy the v2 keys",
            V2Task::Drop { .. } => "delete the v2 data",
            V2Task::Restore { .. } => "restore the v2 keys",
        }
    }
}

/// A state of the v2 store, against which later writes are detected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct V2Mark {
    /// The highest modified index.
    pub index: u64,
    /// The number of keys that do not expire.
    pub permanent: u64,
    /// The users and roles.
    pub accounts: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyCounts {
    pub keys: u64,
    pub hidden: u64,
    pub expiring: u64,
}

/// The v2 keys of a backup, compared with the cluster after they were written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RestoredKeys {
    pub equal: u64,
    pub expired: u64,
    /// A client has written or deleted them.
    pub changed: u64,
}

/// The selected v2 keys, compared with v3.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct V2Report {
    pub content: V2Content,
    pub mark: V2Mark,
    pub by_top_level: BTreeMap<V2Name, KeyCounts>,
    /// The number of keys that have an equal v3 copy.
    pub equal: u64,
    /// The keys that do not exist in v3.
    pub missing: NameSample,
    pub missing_bytes: u64,
    /// The keys that have another value in v3, or that expire only there.
    pub conflicts: NameSample,
    pub empty_directories: NameSample,
    /// The keys with U+FFFD, which the v2 API returns in place of invalid UTF-8.
    pub not_utf8: NameSample,
    /// The directory of each Patroni cluster, and whether that cluster is paused.
    pub patroni: BTreeMap<String, bool>,
    /// The only result of [`V2Task::Restore`].
    pub restored: RestoredKeys,
}

impl V2Report {
    /// After a copy, the keys that have no equal v3 copy, with the reasons.
    pub fn describe_skipped(&self) -> Option<String> {
        let reasons = [
            (&self.conflicts, "different in v3"),
            (&self.missing, "larger than max-request-bytes, or deleted from v3"),
        ];
        let skipped = reasons.iter().filter(|(keys, _)| keys.count > 0);
        let parts: Vec<String> = skipped.map(|(keys, reason)| format!("{keys} ({reason})")).collect();
        (!parts.is_empty()).then(|| format!("skipped {}", parts.join(", ")))
    }
}
