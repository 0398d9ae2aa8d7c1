//! Data that was moved aside: which of it makes a quorum, and whether another cluster has newer data.

use std::cmp::Reverse;

use super::loss::{Loss, OtherLoss};
use super::{Assessment, DataDirs, to_strings};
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
}

impl Assessment<'_> {
    /// The old data that can be put back: that of the newest cluster, or of each cluster if their order is not certain. `only`: the cluster
    /// that the operator named. `may_return`: the hosts whose old data may be taken.
    pub fn old_data(&self, only: Option<Id>, may_return: impl Fn(&str) -> bool) -> Vec<OldData<'_>> {
        let data_dirs = self.candidates();
        let clusters = only.map_or_else(|| data_dirs.clusters_put_aside(), |only| vec![only]);
        let mut all: Vec<OldData<'_>> = Vec::new();
        for cluster in clusters {
            let Some(directories) = data_dirs.put_aside(cluster, &may_return) else { continue };
            let rival = data_dirs.rival(cluster, self.last_with_keys);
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

    fn put_back_loss(&self, cluster: Id, directories: &[(&str, &SetAsideData)]) -> Loss {
        let data_dirs = self.data_dirs();
        // An empty database is at revision 1.
        let kept = directories.iter().map(|(_, old)| old.revision).fold(1, u64::max);
        let replaced = directories.iter().filter_map(|(host, _)| data_dirs.on(host));
        let written = replaced
            .filter(|data_dir| data_dir.is_intact() && data_dir.has_served())
            .map(DataDirState::revision_after_replay);
        let revisions = written.fold(1, u64::max) - 1;
        let mut loss = Loss::down_to(kept, self.highest_revision_for(Some(cluster)));
        loss.other.extend((revisions > 0).then_some(OtherLoss::SinceBootstrap { revisions }));
        let stored = directories.iter().map(|(_, old)| old.stored_revision()).fold(1, u64::max);
        let in_place = directories.iter().filter_map(|(host, _)| data_dirs.on(host));
        let in_damaged = in_place.filter(|data_dir| !data_dir.is_intact()).map(|data_dir| data_dir.revision);
        let observed = in_damaged.fold(self.recorded_revision().max(self.history.backup_revision(cluster)), u64::max);
        loss.other.extend((loss.revisions == 0 && observed > stored).then_some(OtherLoss::UnlessInWal { stored }));
        let is_replaced = |host: &str| directories.iter().any(|(name, _)| *name == host);
        let restored = data_dirs.hosts(|host, data_dir| is_replaced(host) && data_dir.is_restored_by_hand());
        loss.other.extend((!restored.is_empty()).then(|| OtherLoss::StepBack(to_strings(&restored))));
        if let Some((_, newest)) = directories.iter().max_by_key(|(_, old)| old.rank()) {
            // Its keys were sampled in the database, without the writes in its WAL.
            let data = DataDirState::from_database(newest.cluster, newest.stored_revision(), newest.samples.clone());
            let is_unnamed = |host: &str, data_dir: &DataDirState| is_replaced(host) && !data_dir.is_intact();
            loss.other.extend(self.lost_histories(&data, is_unnamed));
        }
        loss
    }
}

impl<'a> DataDirs<'a> {
    /// Data directories of this cluster that were moved aside, each with its host, if moving them back restores a
    /// quorum together with the intact data directories. Also if the cluster began again without them, and every host
    /// has its own: new and old data must not meet. `may_return`: the hosts whose old data may be taken.
    fn put_aside(&self, of: Id, may_return: impl Fn(&str) -> bool) -> Option<Vec<(&'a str, &'a SetAsideData)>> {
        let quorum = self.newest().is_some_and(|(_, chosen)| self.quorum(chosen).is_some());
        let usable = self.read.iter().filter(|(host, data_dir)| {
            let is_idle = !data_dir.running || data_dir.was_reinitialized;
            may_return(host) && data_dir.has_unit && data_dir.is_intact() == quorum && (quorum || is_idle)
        });
        // They are sorted.
        let newest = |data_dir: &'a DataDirState| data_dir.set_aside.iter().find(|old| old.cluster == Some(of));
        let found: Vec<(&str, &SetAsideData)> =
            usable.filter_map(|(host, data_dir)| Some((*host, newest(data_dir)?))).collect();
        let (_, best) = *found.iter().max_by_key(|(_, old)| old.rank())?;
        let votes = |member: Option<Id>| member.is_some_and(|id| best.voters.contains(&id));
        let fitting: Vec<(&str, &SetAsideData)> = found.into_iter().filter(|(_, old)| votes(old.member)).collect();
        let stays = |host: &str| fitting.iter().all(|(other, _)| *other != host);
        let ready = |(host, data_dir): &&(&str, &DataDirState)| {
            data_dir.is_intact_voter()
                && data_dir.has_unit
                && data_dir.cluster == Some(of)
                && votes(data_dir.member)
                && stays(host)
        };
        let ready = self.read.iter().filter(ready).count();
        let serves_on =
            self.read.iter().any(|(host, data_dir)| data_dir.was_reinitialized && data_dir.running && stays(host));
        let together = fitting.len() + ready;
        (together >= model::quorum_size(best.voters.len()) && !(quorum && ready > 0) && !serves_on).then_some(fitting)
    }

    /// The clusters of data that was moved aside, the one that was written to last first.
    fn clusters_put_aside(&self) -> Vec<Id> {
        let mut all: Vec<&SetAsideData> = self.old_data().collect();
        all.sort_by_key(|old| Reverse(old.modified));
        let mut found = Vec::new();
        for id in all.into_iter().filter_map(|old| old.cluster) {
            if !found.contains(&id) {
                found.push(id);
            }
        }
        found
    }

    /// Another cluster that may have newer data than what was moved aside of this one. Revisions and indexes cannot
    /// show that: after a restore they begin again with lower ones. `last`: the cluster that was last observed.
    fn rival(&self, of: Id, last: Option<Id>) -> Option<Id> {
        let known = self.clusters_put_aside();
        let vanished = last.filter(|last| *last != of && !known.contains(last));
        let first_change = self.old_data().filter(|old| old.cluster == Some(of)).map(|old| old.modified).min();
        // A manual copy may carry the time at which it was copied, so all data of the other cluster must be older.
        let mut others = self.old_data().filter(|old| old.cluster != Some(of));
        let later = others.find(|old| Some(old.modified) >= first_change);
        self.other_in_use(of).or(vanished).or_else(|| later?.cluster)
    }

    /// The cluster with the newest data, if some was moved aside and its order is certain. `last`: the cluster that was
    /// last observed.
    pub(super) fn newest_cluster(&self, last: Option<Id>) -> Option<Id> {
        let first = *self.clusters_put_aside().first()?;
        match self.other_in_use(first) {
            Some(other) => last.filter(|last| *last == other),
            None => self.rival(first, last).is_none().then_some(first),
        }
    }

    /// The cluster that was last observed, unless etcd founded it without any key because it did not find its data.
    pub(super) fn last_with_keys(&self, last: Option<Id>) -> Option<Id> {
        let is_blank =
            |id: &Id| self.read.iter().any(|(_, data_dir)| data_dir.is_blank() && data_dir.cluster == Some(*id));
        last.filter(|last| !is_blank(last))
    }

    /// Another cluster whose data is in its place on a host, and has been written to.
    fn other_in_use(&self, of: Id) -> Option<Id> {
        let in_use = self.read.iter().filter(|(_, data_dir)| data_dir.has_served() && !data_dir.is_blank());
        let mut in_use = in_use.filter_map(|(_, data_dir)| data_dir.cluster);
        in_use.find(|id| *id != of)
    }

    pub(super) fn old_data(&self) -> impl Iterator<Item = &'a SetAsideData> {
        self.read.iter().flat_map(|(_, data_dir)| &data_dir.set_aside)
    }
}
