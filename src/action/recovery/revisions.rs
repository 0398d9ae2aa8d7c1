//! The revisions that a restore loses, and the one at which the cluster begins again.

use crate::cluster::observed::Remembered;
use crate::op::CopySeen;
use crate::snapshot::Manifest;

use super::remains::Remains;

/// The least amount by which `--bump-revision` raises the revision if it is given no number.
const LEAST_BUMP: u64 = 1_000_000_000;

pub(super) struct Revisions {
    /// That of the backup.
    restored: u64,
    /// The highest one of the backup's cluster: in backups, in data directories, and at the last look.
    pub(super) highest: u64,
    /// A host has exactly the revision of the backup.
    pub(super) is_on_a_host: bool,
    /// The number of later revisions that logs may contain.
    pub(super) in_logs: u64,
    /// The highest one under any cluster ID. Each restore changes the ID, but clients have seen all of them.
    ever: u64,
    /// The amount by which the restore raises the revision.
    pub(super) bump: u64,
    /// The revision after the restore.
    pub(super) after: u64,
}

impl Revisions {
    /// `bump`: as given, or 0. `raise`: choose one if none is given.
    pub(super) fn of(backup: &Manifest, remains: &Remains<'_>, known: &Remembered, bump: u64, raise: bool) -> Self {
        let restored = backup.content.store_revision();
        let cluster = backup.source.cluster_id.or(known.cluster_id);
        let copies = remains.copies().filter(|copy| cluster.is_none() || copy.cluster == cluster);
        let backups = remains.backups().iter().map(|kept| &kept.manifest);
        let in_backup = |manifest: &Manifest| manifest.content.store_revision();
        let own_backups = backups.clone().filter(|manifest| manifest.source.cluster_id == cluster);
        let on_hosts = copies.clone().map(|copy| copy.revision);
        let highest = on_hosts.clone().chain(own_backups.map(in_backup)).fold(restored, u64::max);
        let highest = highest.max(known.revision_of(cluster));
        // Without a quorum nothing adds to a log, and what it has beyond its database may be requests of clients.
        let reached = copies.map(CopySeen::reaches).fold(highest, u64::max);
        let all = remains.copies().map(|copy| copy.revision).chain(backups.map(in_backup));
        let ever = all.fold(restored.max(known.revision), u64::max);
        let bump = if bump == 0 && raise { LEAST_BUMP.max(ever.saturating_mul(2)) } else { bump };
        Self {
            restored,
            highest,
            is_on_a_host: on_hosts.clone().any(|revision| revision == restored),
            in_logs: if remains.model.has_quorum() { 0 } else { reached - highest },
            ever,
            bump,
            // A restore raises the last entry, which a compaction may have passed.
            after: restored.max(backup.content.revision.saturating_add(bump)),
        }
    }

    /// The least number of revisions that are lost.
    pub(super) fn lost(&self) -> u64 {
        self.highest - self.restored
    }

    /// Watching clients start over automatically, because the cluster begins above all that they have seen.
    pub(super) fn passes_clients(&self) -> bool {
        self.bump > 0 && self.after > self.ever
    }
}
