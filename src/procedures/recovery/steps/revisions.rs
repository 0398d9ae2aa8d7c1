//! The revisions that a restore loses, and the one at which the cluster begins again.

use crate::etcd_files::StoredBackup;
use crate::op::CopySeen;
use crate::step::Site;

use super::recovery_from_backup::RecoveryFromBackup;
use super::remains::Remains;

/// The least amount by which `--bump-revision` raises the revision if it is given no number.
const LEAST_BUMP: u64 = 1_000_000_000;

pub(super) struct Revisions {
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
    pub(super) fn of(wanted: &RecoveryFromBackup, site: &Site<'_>, remains: &Remains<'_>, kept: &StoredBackup) -> Self {
        let (known, backup) = (&wanted.known, &kept.manifest);
        let revision = remains.revision_of(site, known, kept);
        let lost = remains.assess(site, known).revisions_lost_by(revision);

        let restored = revision.revision;
        let cluster = revision.cluster.or(known.cluster_id);
        // A salvage has replayed the logs of its hosts, and a corrupt copy has not grown since.
        let salvaged = backup.salvaged.as_ref().map_or(&[][..], |salvaged| salvaged.from.as_slice());
        let is_replayed = |name: &str, copy: &CopySeen| !copy.intact() && salvaged.iter().any(|from| from == name);
        let copies =
            remains.hosts.iter().filter_map(|host| host.copy.ok().filter(|copy| !is_replayed(host.name, copy)));
        let copies = copies.filter(|copy| cluster.is_none() || copy.cluster == cluster);
        // Without a quorum nothing adds to a log, and what it has beyond its database may be requests of clients.
        let reached = copies.map(CopySeen::reaches).fold(lost.highest, u64::max);
        let in_backups = remains.backups().iter().map(|other| other.manifest.content.store_revision());
        let all = remains.copies().map(|copy| copy.revision).chain(in_backups);
        let ever = all.fold(lost.highest.max(known.revision), u64::max);
        let bump = if wanted.bump == 0 && wanted.raise { LEAST_BUMP.max(ever.saturating_mul(2)) } else { wanted.bump };
        Self {
            in_logs: if remains.model.has_quorum() { 0 } else { reached - lost.highest },
            ever,
            bump,
            // A restore raises the last entry, which a compaction may have passed.
            after: restored.max(backup.content.revision.saturating_add(bump)),
        }
    }

    /// Watching clients start over automatically, because the cluster begins above all that they have seen.
    pub(super) fn passes_clients(&self) -> bool {
        self.bump > 0 && self.after > self.ever
    }
}
