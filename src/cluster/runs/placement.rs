//! The hosts on which recorded runs have continued the cluster, and those that they have left behind.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::summary::RunSummary;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Id;
use crate::cluster::member_lookup::spare_hosts_serving;
use crate::cluster::observed::Observed;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The hosts on which a run has started a new or recovered member.
    pub joined: BTreeSet<String>,
    /// The hosts that were fenced or declared dead, and have not joined since. Dead ones have their old member IDs.
    pub retired: BTreeMap<String, Vec<Id>>,
}

impl Placement {
    /// The result of these runs, the oldest first.
    pub fn after<'r>(runs: impl Iterator<Item = &'r RunSummary>) -> Self {
        let mut placement = Self::default();
        for run in runs {
            let changes = &run.changes;
            let has_new_history = run.rewrites_history() && !changes.joined.is_empty();
            for dead in changes.unfenced.iter().filter(|_| has_new_history) {
                placement.retired.entry(dead.host.clone()).or_default().extend(&dead.members);
            }
            for fenced in if has_new_history { &changes.settled } else { &changes.departed } {
                placement.retired.entry(fenced.clone()).or_default();
            }
            placement.retired.retain(|host, _| !changes.joined.contains(host));
            placement.joined.retain(|host| !placement.retired.contains_key(host));
            placement.joined.extend(changes.joined.iter().cloned());
        }
        placement
    }

    /// Whether the observed cluster is only on spare hosts, and neither a run nor the last known ID confirms it.
    pub fn is_unconfirmed(&self, cluster: &ClusterConfig, observed: &Observed, last_id: Option<Id>) -> bool {
        let hosts = spare_hosts_serving(cluster, observed);
        observed.cluster_id != last_id && !hosts.is_empty() && hosts.iter().all(|host| !self.joined.contains(*host))
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
