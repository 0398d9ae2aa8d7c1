//! The one rule for which backup is the newest.
//!
//! A date comes from a clock that may be wrong, and a revision may be from before a rollback. The date therefore decides
//! unless there is evidence against it. A backup without quorum or without a cluster ID needs evidence in its favor.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::lineage::ClusterFilter;
use super::{BackupList, StoredBackup};
use crate::etcd_files::manifest::Manifest;
use crate::etcd_files::store_position::is_one_store;
use crate::etcd_files::suspect::Suspicion;

impl Manifest {
    /// Whether it was taken later than `other`, even if a clock was wrong.
    pub fn is_newer_than(&self, other: &Self) -> bool {
        self.taken_after.contains(&other.taken) || self.taken > other.taken && !other.taken_after.contains(&self.taken)
    }

    /// Whether both have the same cluster ID, and this one has the higher revision.
    pub fn has_higher_revision_than(&self, other: &Self) -> bool {
        self.source.cluster_id.is_some()
            && self.source.cluster_id == other.source.cluster_id
            && self.content.store_revision() > other.content.store_revision()
    }

    /// Whether both have the same cluster ID or, if one does not name its cluster, a common member ID.
    pub fn shares_log_with(&self, other: &Self) -> bool {
        if let Some((own, other)) = self.source.cluster_id.zip(other.source.cluster_id) {
            return own == other;
        }
        self.content.members.iter().any(|own| other.content.members.iter().any(|member| member.id == own.id))
    }

    /// Whether its data is a later state of the data in `earlier`.
    pub fn continues(&self, earlier: &Self) -> bool {
        if self.source.diverges_from.is_some() || !self.is_newer_than(earlier) {
            return false;
        }

        let now = self.content.store_position();
        let then = earlier.content.store_position();
        // A restore starts a new log.
        if self.source.cluster_id.is_some_and(|id| earlier.restored_as.contains(&id)) {
            return now.revision >= then.revision;
        }
        self.shares_log_with(earlier) && now > then && is_one_store(then, now)
    }

    /// Whether it is complete and has the right keys, but may be outdated or of another cluster.
    fn lacks_evidence(&self) -> bool {
        let is_in_doubt = self.suspect_reason() == Some(Suspicion::Behind) || self.source.cluster_id.is_none();
        is_in_doubt && !self.may_have_wrong_data() && !self.is_incomplete()
    }

    /// Whether it has holes, no history, no authentication, or only earlier revisions.
    pub(super) fn is_incomplete(&self) -> bool {
        self.salvaged.is_some() || self.is_altered()
    }

    /// Whether it is restored as a snapshot, if necessary after its database is extracted.
    pub(super) fn restores_as_snapshot(&self) -> bool {
        self.is_restorable() || self.is_cold()
    }
}

/// The dates of the backups that one of these is known to follow, although its own date is earlier.
fn collect_superseded<'b>(backups: impl Iterator<Item = &'b StoredBackup>) -> BTreeSet<Timestamp> {
    backups.flat_map(|backup| backup.manifest.taken_after.iter().copied()).collect()
}

impl BackupList {
    /// The backup that a restore uses if none is named.
    pub fn default_for_restore(&self, clusters: impl ClusterFilter, now: Timestamp) -> Option<&StoredBackup> {
        let newest =
            self.select_newest(clusters, now, |manifest| manifest.restores_as_snapshot() || manifest.is_v2_backup())?;

        // An extracted database has the date of its archive, but not the v2 data.
        let archive = self.newest_v2(clusters, now).filter(|archive| archive.manifest.taken == newest.manifest.taken);
        archive.or(Some(newest))
    }

    /// The newest verified snapshot or database of this cluster, or of any cluster if the ID is unknown.
    pub fn newest_verified(&self, clusters: impl ClusterFilter, now: Timestamp) -> Option<&StoredBackup> {
        self.select_newest(clusters, now, Manifest::is_restorable)
    }

    /// Like `newest_verified`, but includes data directories without v2 data.
    pub fn newest_of_any_form(&self, clusters: impl ClusterFilter, now: Timestamp) -> Option<&StoredBackup> {
        self.select_newest(clusters, now, Manifest::restores_as_snapshot)
    }

    /// The newest verified backup of this cluster that is a data directory with v2 data.
    pub fn newest_v2(&self, clusters: impl ClusterFilter, now: Timestamp) -> Option<&StoredBackup> {
        self.select_newest(clusters, now, Manifest::is_v2_backup)
    }

    /// The backup whose age a monitor reports. Only dates count, because no other backup has a known age that is lower.
    pub fn newest_for_monitoring(&self, clusters: impl ClusterFilter, now: Timestamp) -> Option<&StoredBackup> {
        let candidates = keep_least_flawed(&self.list_usable(clusters, |_| true)).into_iter();
        candidates
            .min_by_key(|backup| (backup.manifest.is_dated_in_future(now), backup.manifest.source.cluster_id.is_none()))
    }

    /// The regular backup that was taken last, whatever its cluster and condition.
    pub fn last_taken(&self) -> Option<&StoredBackup> {
        let superseded = collect_superseded(self.regular());
        self.regular().min_by_key(|backup| superseded.contains(&backup.manifest.taken))
    }

    /// The verified backup of this cluster with the highest revision that is dated before `time`. A cluster that is
    /// bootstrapped again with the same settings gets the same ID, so the newest backup may be empty.
    pub fn find_highest_revision_before(&self, clusters: impl ClusterFilter, time: Timestamp) -> Option<&StoredBackup> {
        let fits = |manifest: &Manifest| manifest.taken < time && manifest.restores_as_snapshot();
        let newest = self.select_newest(clusters, time, fits)?;
        let id = newest.manifest.source.cluster_id;
        let is_intact = |manifest: &Manifest| {
            manifest.is_good() && !manifest.is_incomplete() && manifest.suspect_reason().is_none()
        };
        let same = self.regular().filter(|backup| id.is_some() && backup.manifest.source.cluster_id == id);
        let others = same.filter(|backup| fits(&backup.manifest) && is_intact(&backup.manifest));
        // The first of equal ones is the newest.
        std::iter::once(newest).chain(others).rev().max_by_key(|backup| backup.manifest.content.store_revision())
    }

    fn select_newest(
        &self,
        clusters: impl ClusterFilter,
        now: Timestamp,
        fits: impl Fn(&Manifest) -> bool,
    ) -> Option<&StoredBackup> {
        let usable = self.list_usable(clusters, fits);
        let best = find_latest(keep_least_flawed(&usable), clusters, now)?;

        let later_states = usable.into_iter().filter(|StoredBackup { manifest, .. }| {
            manifest.lacks_evidence() && manifest.continues(&best.manifest) && !clusters.has_abandoned(manifest)
        });
        later_states.rev().max_by_key(|backup| backup.manifest.content.store_revision()).or(Some(best))
    }

    /// The verified backups of this cluster that fit, and that may be chosen by default.
    fn list_usable(&self, clusters: impl ClusterFilter, fits: impl Fn(&Manifest) -> bool) -> Vec<&StoredBackup> {
        let usable = self.regular().filter(|StoredBackup { manifest, .. }| {
            let is_own = manifest.source.cluster_id.is_none_or(|id| clusters.includes(id));
            // A restore that opens the cluster to all clients must name its backup.
            is_own && manifest.is_good() && fits(manifest) && !manifest.has_auth_disabled()
        });
        usable.collect()
    }
}

/// Keeps suspect and incomplete backups only if there is no better one.
fn keep_least_flawed<'b>(backups: &[&'b StoredBackup]) -> Vec<&'b StoredBackup> {
    let flaws = |StoredBackup { manifest, .. }: &StoredBackup| {
        (manifest.may_have_wrong_data(), manifest.suspect_reason().is_some(), manifest.is_incomplete())
    };
    let fewest = backups.iter().copied().map(flaws).min();
    backups.iter().copied().filter(|backup| Some(flaws(backup)) == fewest).collect()
}

/// The backup with the latest date, unless there is evidence that a clock was wrong.
fn find_latest(backups: Vec<&StoredBackup>, clusters: impl ClusterFilter, now: Timestamp) -> Option<&StoredBackup> {
    let superseded = collect_superseded(backups.iter().copied());
    let is_superseded = |manifest: &Manifest| superseded.contains(&manifest.taken);

    // The first of equal ones has the latest date.
    let by_date = backups.iter().copied().min_by_key(|StoredBackup { manifest, .. }| {
        (is_superseded(manifest), manifest.is_dated_in_future(now), manifest.source.cluster_id.is_none())
    })?;

    // A higher revision alone proves nothing. It counts if the cluster was seen there, or if the date is later too.
    let further = backups.into_iter().filter(|StoredBackup { manifest, .. }| {
        let is_dated_later = manifest.is_dated_in_future(now) && !is_superseded(manifest);
        manifest.has_higher_revision_than(&by_date.manifest) && (clusters.has_reached(manifest) || is_dated_later)
    });
    further.rev().max_by_key(|backup| backup.manifest.content.store_revision()).or(Some(by_date))
}

#[cfg(test)]
mod tests;
