//! The hosts on which recorded runs have continued the cluster, and those that they have left behind.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::summary::RunSummary;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Id;
use crate::cluster::member_lookup::list_serving_spare_hosts;
use crate::cluster::observed::Observed;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The hosts on which a run has started a new or recovered member, or which an interrupted recovery has fenced.
    pub joined: BTreeSet<String>,
    /// The hosts that were fenced or declared dead, and have not joined since. Dead ones have their old member IDs.
    pub retired: BTreeMap<String, Vec<Id>>,
}

impl Placement {
    /// `runs` must be ordered from the oldest to the newest.
    pub fn from_runs<'r>(runs: impl Iterator<Item = &'r RunSummary>) -> Self {
        let mut placement = Self::default();
        for run in runs {
            let changes = &run.changes;
            let has_new_history = run.rewrites_history() && !changes.joined.is_empty();

            if has_new_history {
                for dead in &changes.unfenced {
                    placement.retired.entry(dead.host.clone()).or_default().extend(&dead.members);
                }
            }
            let fenced_hosts = if has_new_history { &changes.settled } else { &changes.departed };
            for fenced in fenced_hosts {
                placement.retired.entry(fenced.clone()).or_default();
            }

            if run.is_recovery() && !run.is_done() && !has_new_history {
                placement.joined.extend(changes.settled.iter().cloned());
            }
            placement.retired.retain(|host, _| !changes.joined.contains(host));
            placement.joined.retain(|host| !placement.retired.contains_key(host));
            placement.joined.extend(changes.joined.iter().cloned());
        }
        placement
    }

    /// Whether the observed cluster is only on spare hosts, and neither a run nor the last known ID confirms it.
    pub fn is_unconfirmed(&self, cluster: &ClusterConfig, observed: &Observed, last_id: Option<Id>) -> bool {
        let hosts = list_serving_spare_hosts(cluster, observed);
        observed.cluster_id != last_id && !hosts.is_empty() && hosts.iter().all(|host| !self.joined.contains(*host))
    }

    /// Whether the observed cluster is one that a recovery has left behind on dead hosts, while another one serves too.
    /// Its state must not be saved: the recovered cluster would look like a loss once the old one is fenced.
    pub fn has_replaced(&self, observed: &Observed) -> bool {
        observed.sides.len() > 1
            && observed.leader.is_some_and(|leader| self.retired.values().any(|members| members.contains(&leader)))
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
