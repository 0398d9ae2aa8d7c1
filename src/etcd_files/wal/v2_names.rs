//! The names in the v2 store of a data directory, from its Raft snapshot and the WAL after it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use memchr::memmem;
use serde::Deserialize;

use super::v2_keys::{KEYS, ROLES, USERS, V2Change, is_tracked};
use crate::base::printable::escape_key;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum V2Kind {
    /// A key or a directory.
    Key,
    User,
    Role,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct V2Name {
    pub kind: V2Kind,
    /// Without a leading slash. Empty for keys whose names the disk does not show.
    pub name: Vec<u8>,
}

impl V2Name {
    pub fn new(kind: V2Kind, name: impl AsRef<[u8]>) -> Self {
        let name = name.as_ref();
        Self { kind, name: name.strip_prefix(b"/").unwrap_or(name).to_vec() }
    }

    fn from_store_path(path: &[u8]) -> Option<Self> {
        let directories = [(KEYS, V2Kind::Key), (USERS, V2Kind::User), (ROLES, V2Kind::Role)];
        directories.into_iter().find_map(|(directory, kind)| Some(Self::new(kind, path.strip_prefix(directory)?)))
    }

    /// Whether the listing of its parent omits it.
    pub fn is_hidden(&self) -> bool {
        self.name.rsplit(|byte| *byte == b'/').next().is_some_and(|last| last.starts_with(b"_"))
    }

    /// The name as the API and Raft snapshots show it. They replace each byte that is not UTF-8 with U+FFFD.
    #[must_use]
    pub fn to_listed(&self) -> Self {
        let mut listed = String::new();
        for chunk in self.name.utf8_chunks() {
            listed.push_str(chunk.valid());
            listed.extend(chunk.invalid().iter().map(|_| char::REPLACEMENT_CHARACTER));
        }
        Self::new(self.kind, listed)
    }

    /// Whether it may stand for a name that is not UTF-8.
    pub fn has_replaced_bytes(&self) -> bool {
        self.name.utf8_chunks().any(|chunk| chunk.valid().contains(char::REPLACEMENT_CHARACTER))
    }

    #[must_use]
    pub fn top_level(&self) -> Self {
        Self::new(self.kind, self.name.split(|byte| *byte == b'/').next().unwrap_or_default())
    }
}

impl fmt::Display for V2Name {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix = match self.kind {
            V2Kind::Key if self.name.is_empty() => "keys with generated names",
            V2Kind::Key => "/",
            V2Kind::User => "user ",
            V2Kind::Role => "role ",
        };
        write!(out, "{prefix}{}", escape_key(&self.name))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NodeKind {
    Key,
    /// Also a node whose kind is unknown, because a directory is harder to delete.
    Directory,
}

/// The tracked paths of a Raft snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct V2Paths(BTreeMap<Vec<u8>, NodeKind>);

impl V2Paths {
    /// For a snapshot that is too large to read. Only v2 keys make a snapshot large.
    pub fn unread() -> Self {
        Self([(KEYS.to_vec(), NodeKind::Directory)].into())
    }
}

/// Every name that exists, and possibly some that have expired or were never created.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct V2OnDisk {
    /// The top-level names, users and roles.
    pub names: BTreeSet<V2Name>,
    /// The hidden keys and directories at any depth.
    pub hidden: Vec<V2Name>,
    /// The files mention client data, even if it was deleted. etcd 3.6 then needs a new Raft snapshot.
    pub has_traces: bool,
}

impl V2OnDisk {
    pub fn new(snapshot: Option<&V2Paths>, changes: &[V2Change]) -> Self {
        let mut paths = snapshot.cloned().unwrap_or_default().0;
        let has_traces = !paths.is_empty() || !changes.is_empty();
        for change in changes {
            if change.is_written {
                paths.insert(change.path.clone(), NodeKind::Directory);
            } else if change.deletes_directory || change.deletes_key && paths.get(&change.path) == Some(&NodeKind::Key)
            {
                paths.remove(&change.path);
            }
        }

        let all = || paths.keys().filter_map(|path| V2Name::from_store_path(path));
        let names: BTreeSet<V2Name> = all().filter(|name| *name == name.top_level()).collect();
        let hidden =
            all().filter(|name| name.kind == V2Kind::Key && name.is_hidden() && names.contains(&name.top_level()));
        Self { hidden: hidden.collect(), names, has_traces }
    }
}

/// Finds the string values of a field in etcd's compact JSON, each with its offset. The document may be cut off or
/// nested to any depth. Text inside a string never matches, because its quotes are escaped.
pub fn find_json_strings<'a>(json: &'a [u8], field: &str) -> impl Iterator<Item = (usize, String)> + use<'a> {
    let marker = format!("\"{field}\":\"");
    memmem::find_iter(json, &marker).into_owned().filter_map(move |at| {
        let mut value = serde_json::Deserializer::from_slice(&json[at + marker.len() - 1..]);
        Some((at, String::deserialize(&mut value).ok()?))
    })
}

/// The store is a tree in JSON. Each node has its `Path`, followed by `Children`, which is null for a key.
pub(super) fn scan_snapshot(store: &[u8]) -> V2Paths {
    const CHILDREN: &[u8] = b"\"Children\":";
    let tracked = find_json_strings(store, "Path").filter(|(_, path)| is_tracked(path.as_bytes()));
    let paths = tracked.map(|(at, path)| {
        let children = memmem::find(&store[at..], CHILDREN).map(|offset| &store[at + offset + CHILDREN.len()..]);
        let is_key = children.is_some_and(|children| children.starts_with(b"null"));
        (path.into_bytes(), if is_key { NodeKind::Key } else { NodeKind::Directory })
    });
    V2Paths(paths.collect())
}
