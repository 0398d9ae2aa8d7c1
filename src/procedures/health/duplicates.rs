//! Finds inventory entries that lead to the same cluster.

use std::collections::BTreeMap;

use crate::base::sort::CollectMap;
use crate::cluster::member::Id;
use crate::cluster::metrics::START_TIME;
use crate::findings::problem::{Code, Problem, warning};
use crate::observe::Evidence;

/// What distinguishes a running cluster from others. Its ID is not enough, because etcd derives it from the peer URLs,
/// which are the same in every installation of a chart.
pub struct Identity {
    entry: String,
    cluster: Id,
    /// The leader and its term.
    leadership: (Option<Id>, Option<u64>),
    /// The start time of each member's process, as the bits of the metric.
    starts: BTreeMap<Id, u64>,
}

impl Identity {
    pub fn from_evidence(entry: &str, evidence: &Evidence) -> Option<Self> {
        let observed = &evidence.observed;
        let starts = observed.members.iter().filter_map(|state| {
            Some((state.id()?, evidence.metrics.get(&state.endpoint)?.value(START_TIME)?.to_bits()))
        });
        Some(Self {
            entry: entry.to_owned(),
            cluster: observed.cluster_id?,
            leadership: (observed.leader, observed.members.iter().filter_map(|state| state.raft_term).max()),
            starts: starts.collect_map(),
        })
    }

    pub fn find_duplicates<'a>(&self, all: impl Iterator<Item = &'a Self>) -> Option<Problem> {
        let others = all.filter(|other| other.entry != self.entry && self.is_same_cluster(other));
        let names: Vec<&String> = others.map(|other| &other.entry).collect();
        let first = names.iter().min()?;
        let more = if names.len() > 1 { format!(" and {} more", names.len() - 1) } else { String::new() };
        Some(warning(
            Code::DuplicateCluster,
            format!("Same cluster as {first}{more} (ID {}).", self.cluster),
            "Correct or remove one of the entries. The cluster that it was meant for is neither checked nor backed up.",
        ))
    }

    fn is_same_cluster(&self, other: &Self) -> bool {
        let mut common = self.starts.iter().filter_map(|(id, start)| Some(other.starts.get(id)? == start));
        // Through a load balancer, the entries may have reached different members.
        self.cluster == other.cluster && common.next().unwrap_or(self.leadership == other.leadership)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_ids_are_a_duplicate_only_for_the_same_processes() {
        let identity = |entry: &str, member, start| Identity {
            entry: entry.to_owned(),
            cluster: Id(7),
            leadership: (Some(Id(1)), Some(2)),
            starts: [(Id(member), start)].into(),
        };
        let is_duplicate = |other: Identity| identity("a", 1, 100).find_duplicates([other].iter()).is_some();
        assert!(is_duplicate(identity("b", 1, 100)) && is_duplicate(identity("b", 2, 300)));
        assert!(!is_duplicate(identity("b", 1, 300)) && !is_duplicate(identity("a", 1, 100)));
    }
}
