//! The one rule for which backup is the newest.
//!
//! A date comes from a clock that may be wrong, and a revision may be from before a rollback. The date therefore decides
//! unless there is evidence against it.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::backup_list::{BackupList, StoredBackup};
use super::lineage::ClusterFilter;
use super::manifest::Manifest;

impl Manifest {
    /// Whether it was taken later than `other`, even if a clock was wrong.
    pub fn is_newer_than(&self, other: &Self) -> bool {
        self.taken_after.contains(&other.taken) || self.taken > other.taken && !other.taken_after.contains(&self.taken)
    }

    /// Whether both have the same cluster ID, and this one has the higher revision.
    pub fn goes_beyond(&self, other: &Self) -> bool {
        self.source.cluster_id.is_some()
            && self.source.cluster_id == other.source.cluster_id
            && self.content.store_revision() > other.content.store_revision()
    }

    /// Whether it has holes, no history, no authentication, or only earlier revisions.
    fn is_incomplete(&self) -> bool {
        self.salvaged.is_some() || self.is_altered()
    }

    /// Whether it is restored as a snapshot, if necessary after its database is extracted.
    fn restores_as_snapshot(&self) -> bool {
        self.is_restorable() || self.is_cold()
    }
}

/// The dates of the backups that one of these is known to follow, although its own date is earlier.
fn collect_superseded<'b>(backups: impl Iterator<Item = &'b StoredBackup>) -> BTreeSet<Timestamp> {
    backups.flat_map(|backup| backup.manifest.taken_after.iter().copied()).collect()
}

impl BackupList {
    /// The backup that a restore uses if none is named.
    pub fn default_for_restore(&self, whose: impl ClusterFilter, now: Timestamp) -> Option<&StoredBackup> {
        let newest = self.newest(whose, now, |manifest| manifest.restores_as_snapshot() || manifest.is_v2_backup())?;

        // An extracted database has the date of its archive, but not the v2 data.
        let archive = self.newest_v2(whose, now).filter(|archive| archive.manifest.taken == newest.manifest.taken);
        archive.or(Some(newest))
    }

    /// The newest verified snapshot or database of this cluster, or of any cluster if the ID is unknown.
    pub fn newest_verified(&self, whose: impl ClusterFilter, now: Timestamp) -> Option<&StoredBackup> {
        self.newest(whose, now, Manifest::is_restorable)
    }

    /// Like `newest_verified`, but includes data directories without v2 data.
    pub fn newest_of_any_form(&self, whose: impl ClusterFilter, now: Timestamp) -> Option<&StoredBackup> {
        self.newest(whose, now, Manifest::restores_as_snapshot)
    }

    /// The newest verified backup of this cluster with v2 data, which snapshots do not have.
    pub fn newest_v2(&self, whose: impl ClusterFilter, now: Timestamp) -> Option<&StoredBackup> {
        self.newest(whose, now, Manifest::is_v2_backup)
    }

    /// The backup whose age a monitor reports. Only dates count, because no other backup has a known age that is lower.
    pub fn newest_for_monitoring(&self, whose: impl ClusterFilter, now: Timestamp) -> Option<&StoredBackup> {
        let candidates = self.list_candidates(whose, |_| true).into_iter();
        candidates.min_by_key(|backup| (backup.manifest.is_ahead(now), backup.manifest.source.cluster_id.is_none()))
    }

    /// The regular backup that was taken last, whatever its cluster and condition.
    pub fn last_taken(&self) -> Option<&StoredBackup> {
        let superseded = collect_superseded(self.regular());
        self.regular().min_by_key(|backup| superseded.contains(&backup.manifest.taken))
    }

    /// The verified backup of this cluster with the highest revision that is dated before `time`. A cluster that is
    /// bootstrapped again with the same settings gets the same ID, so the newest backup may be empty.
    pub fn furthest(&self, whose: impl ClusterFilter, time: Timestamp) -> Option<&StoredBackup> {
        let fits = |manifest: &Manifest| manifest.taken < time && manifest.restores_as_snapshot();
        let newest = self.newest(whose, time, fits)?;
        let id = newest.manifest.source.cluster_id;
        let is_intact = |manifest: &Manifest| manifest.is_good() && !manifest.is_incomplete() && !manifest.is_suspect();
        let same = self.regular().filter(|backup| id.is_some() && backup.manifest.source.cluster_id == id);
        let others = same.filter(|backup| fits(&backup.manifest) && is_intact(&backup.manifest));
        // The first of equal ones is the newest.
        std::iter::once(newest).chain(others).rev().max_by_key(|backup| backup.manifest.content.store_revision())
    }

    /// The backups that are newer than the chosen one, by the reason why a restore does not select them.
    pub fn newer_than(
        &self,
        chosen: &Manifest,
        whose: impl ClusterFilter,
        now: Timestamp,
    ) -> BTreeMap<&'static str, Vec<&str>> {
        let reason = |manifest: &Manifest| match manifest {
            _ if manifest.damage.is_some() => "damaged",
            _ if manifest.source.cluster_id.is_some_and(|id| !whose.includes(id)) => "of another cluster",
            _ if manifest.is_suspect() => manifest.mark(),
            _ if !manifest.is_good() => "not verified",
            _ if manifest.is_incomplete() => "salvaged or converted",
            _ if manifest.is_ahead(now) => "dated in the future",
            _ if !manifest.restores_as_snapshot() && !manifest.is_v2_backup() => "without v3 keys",
            _ if manifest.source.cluster_id.is_none() => "without a cluster ID",
            _ if chosen.goes_beyond(manifest) => "with a lower revision",
            _ => "usable, but you chose an older one",
        };

        let mut found: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for StoredBackup { manifest, .. } in self.regular().filter(|backup| backup.manifest.is_newer_than(chosen)) {
            found.entry(reason(manifest)).or_default().push(&manifest.name);
        }
        for (name, _) in &self.broken {
            found.entry("unreadable, so its age is unknown").or_default().push(name);
        }
        found
    }

    fn newest(
        &self,
        whose: impl ClusterFilter,
        now: Timestamp,
        fits: impl Fn(&Manifest) -> bool,
    ) -> Option<&StoredBackup> {
        let candidates = self.list_candidates(whose, fits);
        let superseded = collect_superseded(candidates.iter().copied());
        let is_superseded = |manifest: &Manifest| superseded.contains(&manifest.taken);

        // The first of equal ones has the latest date.
        let by_date = candidates.iter().copied().min_by_key(|StoredBackup { manifest, .. }| {
            (is_superseded(manifest), manifest.is_ahead(now), manifest.source.cluster_id.is_none())
        })?;

        // A higher revision alone proves nothing. It counts if the cluster was seen there, or if the date is later too.
        let further = candidates.into_iter().filter(|StoredBackup { manifest, .. }| {
            let is_dated_later = manifest.is_ahead(now) && !is_superseded(manifest);
            manifest.goes_beyond(&by_date.manifest) && (whose.has_reached(manifest) || is_dated_later)
        });
        further.rev().max_by_key(|backup| backup.manifest.content.store_revision()).or(Some(by_date))
    }

    /// The verified backups of this cluster that fit. Suspect and incomplete ones are included only if no better one fits.
    fn list_candidates(&self, whose: impl ClusterFilter, fits: impl Fn(&Manifest) -> bool) -> Vec<&StoredBackup> {
        let usable = self.regular().filter(|StoredBackup { manifest, .. }| {
            let is_own = manifest.source.cluster_id.is_none_or(|id| whose.includes(id));
            // A restore that opens the cluster to all clients must name its backup.
            is_own && manifest.is_good() && fits(manifest) && !manifest.has_auth_disabled()
        });
        let mut candidates: Vec<&StoredBackup> = usable.collect();

        let flaws = |backup: &StoredBackup| (backup.manifest.is_suspect(), backup.manifest.is_incomplete());
        let fewest = candidates.iter().copied().map(flaws).min();
        candidates.retain(|backup| Some(flaws(backup)) == fewest);
        candidates
    }
}

#[cfg(test)]
mod tests;
