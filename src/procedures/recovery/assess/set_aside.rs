//! Data that was moved aside: which of it makes a quorum, and whether another cluster has newer data.

use std::cmp::Reverse;

use super::loss::{Loss, OtherLoss};
use super::{Assessment, DataDirs, to_strings};
use crate::base::sort::StableSort;
use crate::cluster::member::Id;
use crate::cluster::model;
use crate::op::data_dir::{DataDirState, SetAsideData};

/// Data directories of one cluster that restore its quorum if they are put back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OldData<'a> {
    pub cluster: Id,
    /// Each directory with its host.
    pub directories: Vec<(&'a str, &'a SetAsideData)>,
    /// Another cluster that may have newer data. Only the operator can then decide that this data returns.
    pub rival: Option<Id>,
    pub loss: Loss,
}

impl<'a> OldData<'a> {
    pub fn hosts(&self) -> Vec<&'a str> {
        self.directories.iter().map(|(host, _)| *host).collect()
    }

    /// Whether a voter that keeps its data has removed one of the members that would return, and would reject it.
    pub fn revives_removed_member(&self, data_dirs: &DataDirs<'_>) -> bool {
        let hosts = self.hosts();
        data_dirs.read.iter().any(|(host, kept)| {
            let is_kept_voter = kept.is_intact_voter() && kept.cluster == Some(self.cluster) && !hosts.contains(host);
            let mut returning = self.directories.iter().filter_map(|(_, old)| old.member);
            is_kept_voter && returning.any(|member| kept.removed.contains(&member))
        })
    }
}

impl Assessment<'_> {
    /// The old data that can be put back: that of the newest cluster, or of each cluster if their order is not certain.
    ///
    /// `only` is the cluster that the operator named. `may_return` selects the hosts whose old data may be taken.
    pub fn old_data(&self, only: Option<Id>, may_return: impl Fn(&str) -> bool) -> Vec<OldData<'_>> {
        let data_dirs = self.candidates();
        let clusters = match only {
            Some(cluster) => vec![cluster],
            None => data_dirs.list_set_aside_clusters(),
        };

        let mut all: Vec<OldData<'_>> = Vec::new();
        for cluster in clusters {
            let Some(directories) = data_dirs.find_quorum_to_put_back(cluster, &may_return) else { continue };
            let rival = data_dirs.find_rival_cluster(cluster, self.last_with_keys);
            let mut loss = self.put_back_loss(cluster, &directories);
            loss.other.extend(rival.map(OtherLoss::OnlyInCluster));

            let found = OldData { cluster, directories, rival, loss };
            if rival.is_none() {
                return vec![found];
            }
            all.push(found);
        }
        all
    }

    /// What is lost if these directories take the place of the data on their hosts.
    fn put_back_loss(&self, cluster: Id, directories: &[(&str, &SetAsideData)]) -> Loss {
        let data_dirs = self.data_dirs();
        let replaced = || directories.iter().filter_map(|(host, _)| data_dirs.on(host));
        let is_replaced = |host: &str| directories.iter().any(|(name, _)| *name == host);

        // An empty database is at revision 1.
        let kept = directories.iter().map(|(_, old)| old.revision).fold(1, u64::max);
        let mut loss = Loss::down_to(kept, self.highest_revision_for(Some(cluster)));

        // The writes since the cluster was bootstrapped again without this data.
        let served = replaced().filter(|data_dir| data_dir.is_intact() && data_dir.has_served());
        let revisions = served.map(DataDirState::revision_after_replay).fold(1, u64::max) - 1;
        if revisions > 0 {
            loss.other.push(OtherLoss::SinceBootstrap { revisions });
        }

        // `kept` counts each request in the old WALs as a write, which it may not be.
        let stored = directories.iter().map(|(_, old)| old.stored_revision()).fold(1, u64::max);
        let recorded = self.recorded_revision().max(self.history.backup_revision(cluster));
        let damaged = replaced().filter(|data_dir| !data_dir.is_intact());
        let observed = damaged.map(|data_dir| data_dir.revision).fold(recorded, u64::max);
        if loss.revisions == 0 && observed > stored {
            loss.other.push(OtherLoss::UnlessInWal { stored });
        }

        let restored = data_dirs.hosts(|host, data_dir| is_replaced(host) && data_dir.is_restored_by_hand());
        if !restored.is_empty() {
            loss.other.push(OtherLoss::StepBack(to_strings(&restored)));
        }

        // Damaged data that is replaced may belong to another history.
        if let Some((_, newest)) = directories.iter().max_by_key(|(_, old)| old.rank()) {
            // Its keys were sampled in the database, without the writes in its WAL.
            let data = DataDirState::from_database(newest.cluster, newest.stored_revision(), newest.samples.clone());
            loss.other.extend(self.lost_histories(&data, |host, data_dir| is_replaced(host) && !data_dir.is_intact()));
        }

        loss
    }
}

impl<'a> DataDirs<'a> {
    /// The directories of this cluster that were moved aside, each with its host, if moving them back restores a quorum
    /// together with the intact data directories.
    ///
    /// If the cluster was bootstrapped again without them and has a quorum, they must make a quorum on their own.
    /// `may_return` selects the hosts whose old data may be taken.
    fn find_quorum_to_put_back(
        &self,
        cluster: Id,
        may_return: impl Fn(&str) -> bool,
    ) -> Option<Vec<(&'a str, &'a SetAsideData)>> {
        // An interrupted restore has left its data on some hosts, and the old data on the others.
        let is_restore_unused = self.states().any(|data_dir| is_unused_restore(data_dir, cluster))
            && self.find_other_cluster_in_use(cluster).is_none();
        let has_quorum_in_place =
            !is_restore_unused && self.newest().is_some_and(|(_, newest)| self.quorum(newest).is_some());

        let mut directories = Vec::new();
        for &(host, data_dir) in &self.read {
            let is_replaceable = is_unused_restore(data_dir, cluster) || can_be_replaced(data_dir, has_quorum_in_place);
            if !may_return(host) || !is_replaceable {
                continue;
            }
            // The newest directory comes first.
            if let Some(old) = data_dir.set_aside.iter().find(|old| old.cluster == Some(cluster)) {
                directories.push((host, old));
            }
        }

        // The newest directory decides who the voters are.
        let (_, newest) = *directories.iter().max_by_key(|(_, old)| old.rank())?;
        let is_voter = |member: Option<Id>| member.is_some_and(|id| newest.voters.contains(&id));
        directories.retain(|(_, old)| is_voter(old.member));

        let keeps_data = |host: &str| directories.iter().all(|(replaced, _)| *replaced != host);
        let voters_in_place = self.hosts(|host, data_dir| {
            let can_start = data_dir.is_intact_voter() && data_dir.has_unit;
            can_start && data_dir.cluster == Some(cluster) && is_voter(data_dir.member) && keeps_data(host)
        });
        if directories.len() + voters_in_place.len() < model::quorum_size(newest.voters.len()) {
            return None;
        }

        // New and old data must not meet in one cluster.
        let mixes_histories = has_quorum_in_place && !voters_in_place.is_empty();
        // An empty cluster would keep running next to the one that returns.
        let leaves_empty_cluster =
            self.read.iter().any(|(host, data_dir)| data_dir.was_reinitialized && data_dir.running && keeps_data(host));
        if mixes_histories || leaves_empty_cluster {
            return None;
        }

        Some(directories)
    }

    /// The clusters of data that was moved aside. The most recently written comes first.
    fn list_set_aside_clusters(&self) -> Vec<Id> {
        let mut all: Vec<&SetAsideData> = self.old_data().collect();
        all.stable_sort_by_key(|old| Reverse(old.modified));

        let mut found = Vec::new();
        for id in all.into_iter().filter_map(|old| old.cluster) {
            if !found.contains(&id) {
                found.push(id);
            }
        }
        found
    }

    /// Another cluster that may have newer data than what was moved aside of this one. Revisions and indexes cannot
    /// show that, because after a restore they begin again with lower ones.
    fn find_rival_cluster(&self, cluster: Id, last_observed: Option<Id>) -> Option<Id> {
        if let Some(in_use) = self.find_other_cluster_in_use(cluster) {
            return Some(in_use);
        }

        // Another cluster was observed last, and none of its data is left to compare.
        if let Some(last) = last_observed
            && last != cluster
            && !self.list_set_aside_clusters().contains(&last)
        {
            return Some(last);
        }

        // A manual copy may carry the time at which it was copied, so all data of the other cluster must be older.
        let oldest_change = self.old_data().filter(|old| old.cluster == Some(cluster)).map(|old| old.modified).min();
        // A directory that a restore has only staged has no writes of its own.
        let mut used = self.old_data().filter(|old| !old.is_staged());
        let later = used.find(|old| old.cluster != Some(cluster) && Some(old.modified) >= oldest_change)?;
        later.cluster
    }

    /// The cluster with the newest data, if some was moved aside and its order is certain.
    pub(super) fn newest_cluster(&self, last_observed: Option<Id>) -> Option<Id> {
        let last_written = *self.list_set_aside_clusters().first()?;

        if let Some(in_use) = self.find_other_cluster_in_use(last_written) {
            return (last_observed == Some(in_use)).then_some(in_use);
        }

        let has_rival = self.find_rival_cluster(last_written, last_observed).is_some();
        (!has_rival).then_some(last_written)
    }

    /// The last observed cluster, unless etcd bootstrapped it without any key because it did not find its data.
    pub(super) fn last_with_keys(&self, last_observed: Option<Id>) -> Option<Id> {
        let last = last_observed?;
        let is_blank = self.states().any(|data_dir| data_dir.is_blank() && data_dir.cluster == Some(last));
        (!is_blank).then_some(last)
    }

    /// Another cluster whose data is in place on a host, and has been written to.
    fn find_other_cluster_in_use(&self, cluster: Id) -> Option<Id> {
        let in_use = self.states().filter(|data_dir| data_dir.has_served() && !data_dir.is_blank());
        in_use.filter_map(|data_dir| data_dir.cluster).find(|id| *id != cluster)
    }

    pub(super) fn old_data(&self) -> impl Iterator<Item = &'a SetAsideData> {
        self.read.iter().flat_map(|(_, data_dir)| &data_dir.set_aside)
    }
}

/// Whether etcdops has restored this data in place of that of `cluster`, and etcd has not served it.
fn is_unused_restore(data_dir: &DataDirState, cluster: Id) -> bool {
    let is_unused = data_dir.restored && !data_dir.has_served() && data_dir.fenced;
    is_unused && data_dir.has_unit && data_dir.cluster != Some(cluster)
}

/// Whether old data may take the place of this data directory.
fn can_be_replaced(data_dir: &DataDirState, has_quorum_in_place: bool) -> bool {
    if !data_dir.has_unit {
        return false;
    }

    // The cluster was bootstrapped again, and the data of its members is replaced as a whole.
    if has_quorum_in_place {
        return data_dir.is_intact();
    }

    let is_idle = !data_dir.running || data_dir.was_reinitialized;
    !data_dir.is_intact() && is_idle
}
