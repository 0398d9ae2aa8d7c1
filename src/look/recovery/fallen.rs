//! A cluster that serves without its former data: its members started again with empty disks, or it was restored. The old data may still exist.

use super::copies::{put_back, restored};
use super::ways::list;
use super::{BackupFound, Choice, Choices, Findings, Way};
use crate::base::quote::join;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::Standing;
use crate::look::record::LastKnown;
use crate::op::copy::CopySeen;

/// The size of the loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RevisionDrop {
    pub now: u64,
    pub highest: u64,
}

impl Findings {
    /// The cluster serves, and an earlier look or a stopped copy knows a later revision of it.
    pub fn revision_drop(&self, record: Option<&LastKnown>) -> Option<RevisionDrop> {
        let observed = &self.evidence.observed;
        let leader = observed.by_id(observed.leader?)?;
        let (now, index) = (leader.revision?, leader.raft_index?);
        if !observed.quorum_proved {
            return None;
        }
        let record = record.filter(|record| record.cluster_id == observed.cluster_id);
        let recorded = record.and_then(|record| record.revision).unwrap_or_default();
        let further =
            self.not_serving().filter(|(_, copy)| copy.cluster == observed.cluster_id && copy.committed() > index);
        let in_copies = further.map(|(_, copy)| copy.reaches()).max().unwrap_or_default();
        let highest = recorded.max(in_copies);
        (highest > now).then_some(RevisionDrop { now, highest })
    }

    /// Copies that the cluster does not use: etcd is stopped, or runs without taking part in the cluster.
    fn not_serving(&self) -> impl Iterator<Item = (&str, &CopySeen)> {
        let serves = |host: &str| {
            let seen = self.evidence.observed.on_host(host);
            seen.is_some_and(|seen| seen.revision.is_some())
        };
        let read = self.copies.iter().filter_map(|(host, copy)| Some((host.as_str(), copy.as_ref().ok()?)));
        read.filter(move |(host, copy)| copy.there && !(copy.running && serves(host)))
    }

    /// The ways to bring the old data back. Each replaces the data that the cluster serves now.
    pub fn ways_to_old_data(&self, fallen: RevisionDrop, cluster: &ClusterConfig, backups: &[BackupFound]) -> Choices {
        let copies = self.copies();
        let further = self.not_serving().filter(|(_, copy)| copy.sound_database && copy.revision > fallen.now);
        let from_copies = further.map(|found| restored(&copies, found, cluster, fallen.highest, ""));
        let later = backups.iter().filter(|backup| backup.revision > fallen.now);
        let later: Vec<BackupFound> = later.cloned().collect();
        let known = self.choices(cluster, &later, None).all.into_iter();
        let from_backups = known.filter(|choice| choice.way == Way::FromBackup);
        let old_data = put_back(&copies, self.evidence.observed.cluster_id, fallen.highest);
        let mut all: Vec<Choice> = from_copies.chain(old_data).chain(from_backups).collect();
        all.sort_by_key(|choice| (choice.refused.is_some(), choice.loss));
        let mute: Vec<&str> = copies.blind.iter().map(|(host, _)| *host).collect();
        Choices {
            all,
            // The cluster's newer writes would be lost, so the operator must decide.
            recommended: None,
            // etcd starts with its host, and would then replace its data with that of the others.
            better: (!mute.is_empty()).then(|| {
                let serving = self.evidence.observed.members.iter();
                let serving = serving.filter(|seen| seen.standing != Standing::Unreachable);
                let hosts: Vec<&str> = serving.filter_map(|seen| seen.host.as_deref()).collect();
                format!(
                    "{} may have the old data: keep it switched off until etcd is stopped on the others: etcdops stop {} --accept quorum; then \
                     switch it on: etcdops recover",
                    list(&mute),
                    join(&hosts)
                )
            }),
        }
    }
}
