//! Counts the differences that a comparison finds, and writes them to its list.

use std::collections::BTreeSet;

use super::MemberClient;
use super::list::{Difference, ListDraft};
use crate::base::printable::escape_key;
use crate::etcd_files::keys::{Selection, parse_namespace};
use crate::etcd_files::kubernetes::REGISTRY;
use crate::op::CallError;
use crate::op::keys::KeysCompared;

const NAMESPACES: &[u8] = b"/registry/namespaces/";
/// The most namespaces that are looked up in the cluster.
const MAX_NEEDED: usize = 1000;
/// The most restored namespaces that are remembered.
const MAX_RESTORED: usize = 100_000;

pub(super) struct Tally {
    draft: ListDraft,
    pub(super) found: KeysCompared,
    /// The keys of the namespaces in which objects are added, and of those that are added themselves.
    needed: BTreeSet<Vec<u8>>,
    restored: BTreeSet<Vec<u8>>,
}

impl Tally {
    pub(super) fn new(draft: ListDraft) -> Self {
        Self { draft, found: KeysCompared::default(), needed: BTreeSet::new(), restored: BTreeSet::new() }
    }

    /// `bytes` is the size of the value to write.
    pub(super) fn add(&mut self, difference: &Difference, bytes: u64) -> Result<(), CallError> {
        let key = &difference.key;
        match (difference.is_in_cluster(), difference.value) {
            (_, None) => self.found.removed += 1,
            (true, Some(_)) => self.found.changed += 1,
            (false, Some(_)) => {
                self.found.added += 1;
                let namespace = parse_namespace(key).filter(|_| self.needed.len() < MAX_NEEDED);
                self.needed.extend(namespace.map(|name| [NAMESPACES, name].concat()));
                if key.starts_with(NAMESPACES) && self.restored.len() < MAX_RESTORED {
                    self.restored.insert(key.clone());
                }
            }
        }
        self.found.bytes += bytes;
        self.found.kubernetes |= key.starts_with(REGISTRY.as_bytes());
        self.draft.add(difference)
    }

    /// Looks up the missing namespaces, except for those in `compared`, whose keys were all compared.
    pub(super) async fn finish(
        self,
        member: MemberClient<'_>,
        compared: Option<&Selection>,
        warnings: Vec<String>,
    ) -> Result<KeysCompared, CallError> {
        let list_digest = self.draft.finish()?;
        let needed = self.needed.difference(&self.restored);
        let mut missing: Vec<Vec<u8>> =
            needed.filter(|key| !compared.is_some_and(|keys| keys.contains(key))).cloned().collect();
        let existing = member.find_existing(missing.clone()).await?;
        missing.retain(|key| !existing.contains(key));
        let without_namespace = missing.iter().map(|key| escape_key(&key[NAMESPACES.len()..])).collect();
        Ok(KeysCompared { without_namespace, list_digest, warnings, ..self.found })
    }
}

/// The first keys of a list, and its length.
pub(super) struct Names {
    first: Vec<String>,
    limit: usize,
    pub(super) count: u64,
}

impl Names {
    pub(super) fn at_most(limit: usize) -> Self {
        Self { first: Vec::new(), limit, count: 0 }
    }

    pub(super) fn add(&mut self, key: &[u8]) {
        if self.first.len() < self.limit {
            self.first.push(escape_key(key));
        }
        self.count += 1;
    }

    /// `SUBJECT: a, b and 7 more.`, unless the list is empty.
    pub(super) fn warning(&self, subject: &str) -> Option<String> {
        let more = self.count - self.first.len() as u64;
        let rest = if more > 0 { format!(" and {more} more") } else { String::new() };
        (self.count > 0).then(|| format!("{subject}: {}{rest}.", self.first.join(", ")))
    }
}
