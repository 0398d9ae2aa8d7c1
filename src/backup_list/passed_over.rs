//! The backups that a restore does not use, although they are newer or have more writes.
//!
//! These functions see every backup, so that a rule for the choice cannot hide the evidence of a loss.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::lineage::ClusterFilter;
use super::{BackupList, StoredBackup};
use crate::base::sort::StableSort;
use crate::etcd_files::manifest::{BackupMethod, Manifest};

impl Manifest {
    fn has_writes_missing_from(&self, chosen: &Self) -> bool {
        // The restore of an archive applies its WAL, so it gets the same result as an earlier extraction.
        if self.extracted.as_ref().is_some_and(|made| made.from == chosen.name && made.replayed.is_none()) {
            return false;
        }

        let is_later = self.is_newer_than(chosen);
        let is_further = self.content.store_revision() > chosen.highest_seen_revision();
        if self.shares_log_with(chosen) {
            return is_further || is_later && self.source.diverges_from.as_ref() == Some(&chosen.name);
        }

        // Across a restore only the dates give the order, and old data is dated by its move to the store.
        self.source.cluster_id.is_some() && is_later && is_further && !self.may_have_wrong_data()
    }

    /// Why a restore uses `chosen` instead of this backup.
    pub fn explain_skip(&self, chosen: Option<&Self>, clusters: impl ClusterFilter, now: Timestamp) -> &'static str {
        match self.suspect_reason() {
            _ if self.damage.is_some() => "damaged",
            _ if self.source.cluster_id.is_some_and(|id| !clusters.includes(id)) => "of another cluster",
            _ if self.source.diverges_from.is_some() => "with another history",
            Some(reason) if self.may_have_wrong_data() => reason.label(),
            _ if !self.is_good() => "not verified",
            _ if self.how == BackupMethod::History => "saved to undo a change",
            _ if self.is_incomplete() => "salvaged or converted",
            _ if self.is_dated_in_future(now) => "dated in the future",
            _ if !self.restores_as_snapshot() && !self.is_v2_backup() => "without v3 keys",
            _ if chosen.is_some_and(|chosen| chosen.has_higher_revision_than(self)) => "with a lower revision",
            _ if chosen.is_some_and(|chosen| !self.is_newer_than(chosen)) => "dated earlier",
            Some(reason) => reason.label(),
            None if self.source.cluster_id.is_none() => "without a cluster ID",
            None => "usable, but you chose an older one",
        }
    }
}

impl BackupList {
    /// The verified backups of this cluster with writes that `chosen` lacks, from the highest revision down. Writes that
    /// the operator has abandoned do not count.
    pub fn list_with_more_writes(&self, chosen: Option<&Manifest>, clusters: impl ClusterFilter) -> Vec<&StoredBackup> {
        let mut further = Vec::new();
        for backup in &self.backups {
            let manifest = &backup.manifest;
            let is_own = manifest.source.cluster_id.is_none_or(|id| clusters.includes(id));
            let is_restorable = manifest.is_good() && (manifest.restores_as_snapshot() || manifest.is_v2_backup());
            let has_more = chosen.is_none_or(|chosen| manifest.has_writes_missing_from(chosen));
            if is_own && is_restorable && has_more && !clusters.has_abandoned(manifest) {
                further.push(backup);
            }
        }

        further.stable_sort_by_key(|StoredBackup { manifest, .. }| {
            (std::cmp::Reverse(manifest.content.store_revision()), manifest.is_incomplete())
        });
        further
    }

    /// The backups that are newer than the chosen one, by the reason why a restore does not select them.
    pub fn group_newer_by_skip_reason(
        &self,
        chosen: &Manifest,
        clusters: impl ClusterFilter,
        now: Timestamp,
    ) -> BTreeMap<&'static str, Vec<&str>> {
        let mut found: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for StoredBackup { manifest, .. } in &self.backups {
            if manifest.is_newer_than(chosen) && (manifest.is_regular() || manifest.has_writes_missing_from(chosen)) {
                found.entry(manifest.explain_skip(Some(chosen), clusters, now)).or_default().push(&manifest.name);
            }
        }
        for (name, _) in &self.broken {
            found.entry("unreadable, so its age is unknown").or_default().push(name);
        }
        found
    }
}
