//! The result of comparing the members' data by hash.

use std::cmp::Reverse;

use super::{StoreState, StoreStates};
use crate::base::sort::StableSort;
use crate::cluster::observed::MemberState;

/// The alarm that etcd raises when the hashes of two members differ.
pub const CORRUPT: &str = "CORRUPT";

/// A member's name in a comparison: its host, or its endpoint if the inventory has no host for it.
pub fn host_or_endpoint(state: &MemberState) -> String {
    match (&state.host, &state.member) {
        (Some(host), _) => host.clone(),
        // A member that has never started has no client URL.
        (None, Some(member)) if state.endpoint.is_empty() => member.id.to_string(),
        (None, _) => state.endpoint.clone(),
    }
}

/// Whether the member's data counts toward a majority. A member that has never started has none.
pub fn is_started_voter(state: &MemberState) -> bool {
    state.member.as_ref().is_some_and(|member| member.has_started() && !member.learner)
}

/// A group of members with identical data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EqualMembers {
    /// Hosts; endpoints if the inventory has no host for them.
    pub names: Vec<String>,
    pub store: StoreState,
}

/// The members, grouped by their data at one revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Comparison {
    pub revision: u64,
    /// The largest group first.
    pub groups: Vec<EqualMembers>,
    /// Members that could not be compared, and why.
    pub unknown: Vec<(String, String)>,
    /// The hashes at `revision` are equal, but the members have different revisions at the same applied index.
    pub grouped_by_revision: bool,
    /// The members that were matched only by key count, because their compact revision differs.
    pub matched_by_count: Vec<String>,
}

impl Comparison {
    /// Groups the members by their content.
    pub fn from_stores(revision: u64, stores: StoreStates) -> Self {
        let mut found = Self { revision, ..Self::default() };
        let mut known = Vec::new();
        for (name, store) in stores {
            match store {
                Ok(store) => known.push((name, store)),
                Err(reason) => found.unknown.push((name, reason)),
            }
        }

        // A hash covers only what compaction has left. The members at the most common compact revision form the groups.
        let compactions: Vec<u64> = known.iter().map(|(_, store)| store.compacted).collect();
        known.stable_sort_by_key(|(_, store)| Reverse(compactions.iter().filter(|at| **at == store.compacted).count()));
        for (name, store) in known {
            let fits = |other: &StoreState| {
                other.keys == store.keys && (other.hash == store.hash || other.compacted != store.compacted)
            };
            let Some(group) = found.groups.iter_mut().find(|group| fits(&group.store)) else {
                found.groups.push(EqualMembers { names: vec![name], store });
                continue;
            };
            if group.store.compacted != store.compacted {
                found.matched_by_count.push(name.clone());
            }
            group.names.push(name);
        }

        found.groups.stable_sort_by_key(|group| Reverse(group.names.len()));
        found
    }

    /// Restricts the comparison to the named members. Those whose hash was not compared move to `unknown`.
    #[must_use]
    pub fn verified_among(&self, names: &[String]) -> Self {
        let mut groups = self.groups.clone();
        for group in &mut groups {
            group.names.retain(|name| names.contains(name) && !self.matched_by_count.contains(name));
        }
        groups.retain(|group| !group.names.is_empty());
        groups.stable_sort_by_key(|group| Reverse(group.names.len()));
        let missing = names.iter().filter(|name| !groups.iter().any(|group| group.names.contains(name)));
        let unknown = missing.map(|name| (name.clone(), self.unknown_reason(name).to_owned())).collect();
        Self { groups, unknown, matched_by_count: Vec::new(), ..*self }
    }

    fn unknown_reason(&self, name: &String) -> &str {
        match self.unknown.iter().find(|(unknown, _)| unknown == name) {
            Some((_, reason)) => reason,
            None if self.matched_by_count.contains(name) => "it is compacted up to a different revision",
            None => "it reported no hash",
        }
    }

    pub fn differs(&self) -> bool {
        self.groups.len() > 1
    }

    /// The content that more than half of all members share, and the groups with other content. `None`: there is no majority.
    pub fn majority(&self) -> Option<(&EqualMembers, &[EqualMembers])> {
        let (first, others) = self.groups.split_first()?;
        let compared: usize = self.groups.iter().map(|group| group.names.len()).sum();
        (first.names.len() * 2 > compared + self.unknown.len()).then_some((first, others))
    }

    /// The members that have more keys than the majority.
    pub fn members_with_extra_keys(&self) -> Vec<&String> {
        let Some((majority, others)) = self.majority() else {
            return Vec::new();
        };
        let more = others.iter().filter(|group| group.store.keys > majority.store.keys);
        more.flat_map(|group| &group.names).collect()
    }
}
