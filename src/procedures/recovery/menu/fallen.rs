//! A cluster that serves without its former data: its members started again with empty disks, or it was restored. The old data may still exist.

use super::copies::{put_back, restored};
use super::{BackupFound, Choice, Choices, Findings};
use crate::base::quote::{join, quote};
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::Standing;
use crate::observe::record::LastKnown;
use crate::op::copy::CopySeen;
use crate::procedures::recovery::assess::text::list;
use crate::procedures::recovery::assess::{History, OtherLoss};

/// The size of the loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RevisionDrop {
    pub now: u64,
    pub highest: u64,
}

impl Findings {
    /// The cluster serves, and an earlier look or a stopped copy knows a later revision of it.
    pub fn revision_drop(&self, cluster: &ClusterConfig, record: Option<&LastKnown>) -> Option<RevisionDrop> {
        let observed = &self.evidence.observed;
        let leader = observed.by_id(observed.leader?)?;
        let (now, index) = (leader.revision?, leader.raft_index?);
        if !observed.quorum_proved {
            return None;
        }
        let record = record.filter(|record| record.cluster_id == observed.cluster_id);
        let recorded = record.and_then(|record| record.revision).unwrap_or_default();
        // After a rollback the cluster writes a log of its own, which may be longer than that of a stopped member.
        let is_ahead = |copy: &CopySeen| copy.committed() > index || !copy.running && copy.revision > now;
        let superseded = self.superseded(cluster);
        let current = self.find_unused_copies(None).filter(|(host, _)| superseded.iter().all(|(old, _)| old != host));
        let further = current.filter(|(_, copy)| copy.cluster == observed.cluster_id && is_ahead(copy));
        let in_copies = further.map(|(_, copy)| copy.reaches()).max().unwrap_or_default();
        let highest = recorded.max(in_copies);
        (highest > now).then_some(RevisionDrop { now, highest })
    }

    /// Copies that the cluster does not use: etcd is stopped, or runs without taking part in the cluster.
    ///
    /// After a drop, this includes a follower that still serves the revision that the leader has lost.
    fn find_unused_copies(&self, fallen: Option<RevisionDrop>) -> impl Iterator<Item = (&str, &CopySeen)> {
        let serves = move |host: &str| {
            let revision = self.evidence.observed.on_host(host).and_then(|seen| seen.revision);
            revision.is_some_and(|revision| fallen.is_none_or(|fallen| revision < fallen.highest))
        };
        let read = self.copies.iter().filter_map(|(host, copy)| Some((host.as_str(), copy.as_ref().ok()?)));
        read.filter(move |(host, copy)| copy.there && !(copy.running && serves(host)))
    }

    /// The ways to bring the old data back. Each replaces the data that the cluster serves now.
    pub fn ways_to_old_data(&self, fallen: RevisionDrop, cluster: &ClusterConfig, backups: &[BackupFound]) -> Choices {
        let mut later = backups.to_vec();
        later.retain(|backup| backup.revision.revision > fallen.now);
        let history = History::summarized(self.evidence.observed.cluster_id, fallen.highest);
        let assessment = self.assess(cluster, history.with_backups(later.iter().map(|backup| backup.revision)));
        let unused = self.find_unused_copies(Some(fallen));
        let further = unused.filter(|(_, copy)| copy.sound_database && copy.revision > fallen.now);
        let mut all: Vec<Choice> = further.map(|(host, copy)| restored(&assessment, host, copy)).collect();
        let serves = |host: &&str| self.evidence.observed.on_host(host).is_some_and(|seen| seen.revision.is_some());
        let stop_first = all.iter().filter_map(|choice| choice.from.as_deref()).find(serves).map(|host| {
            format!(
                "{host} has newer data than the leader and may fail to rejoin after a restart. Before you restore \
                 from its database, run: etcdops stop {}",
                quote(host)
            )
        });
        // An empty database is at revision 1.
        let since = (fallen.now > 1).then(|| OtherLoss::SinceBootstrap { revisions: fallen.now - 1 });
        for choice in &mut all {
            choice.loss.other.extend(since.clone());
        }
        all.extend(put_back(&assessment));
        all.extend(self.backup_choices(&assessment, cluster, &later, &self.known(None)));
        all.sort_by_key(Choice::order);
        let mute = assessment.copies().unread_hosts();
        Choices {
            all,
            full: None,
            // The cluster's newer writes would be lost, so the operator must decide.
            recommended: None,
            // etcd starts with its host, and would then replace its data with that of the others.
            better: (!mute.is_empty()).then(|| {
                let serving = self.evidence.observed.members.iter();
                let serving = serving.filter(|seen| seen.standing != Standing::Unreachable);
                let hosts: Vec<&str> = serving.filter_map(|seen| seen.host.as_deref()).collect();
                format!(
                    "{} may have the old data, and would overwrite it on joining. Before you power it on and repeat this command, run: \
                     etcdops stop {} --accept quorum",
                    list(&mute),
                    join(&hosts)
                )
            }).or(stop_first),
        }
    }
}
