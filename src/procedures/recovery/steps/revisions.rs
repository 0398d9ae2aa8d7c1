//! The revisions that a restore loses, and the one at which the cluster begins again.

use crate::backup_list::StoredBackup;
use crate::cluster::member::Id;
use crate::cluster::observed::LastKnownState;
use crate::procedures::recovery::assess::MIN_BUMP;
use crate::step::StepContext;

use super::recovery_from_backup::RecoveryFromBackup;
use super::remains::Remains;

/// The most by which a bump exceeds the highest known revision. Doubling alone would overflow after 20 recoveries.
const MAX_HEADROOM: u64 = 1000 * MIN_BUMP;

/// The highest revision under any cluster ID. Each restore changes the ID, but clients have seen all of them.
fn highest_ever(remains: &Remains<'_>, known: &LastKnownState, at_least: u64) -> u64 {
    let on_hosts = remains.data_dirs().map(|data_dir| data_dir.revision);
    let in_backups = remains.backups().iter().map(|other| other.manifest.highest_seen_revision());
    on_hosts.chain(in_backups).fold(at_least.max(known.revision), u64::max)
}

/// The highest revision that a host of this cluster reaches when it replays its WAL, or 0.
fn highest_after_replay(remains: &Remains<'_>, backup: &StoredBackup, cluster: Option<Id>) -> u64 {
    let salvaged_hosts = backup.manifest.salvaged.as_ref().map_or(&[][..], |salvaged| salvaged.from.as_slice());

    let mut highest = 0;
    for host in &remains.hosts {
        let Ok(data_dir) = host.data_dir else { continue };

        // A salvage has replayed the WALs of its hosts, and a corrupt data directory has not grown since.
        let is_replayed = !data_dir.is_intact() && salvaged_hosts.iter().any(|name| name == host.name);
        let is_same_cluster = cluster.is_none() || data_dir.cluster == cluster;
        if is_same_cluster && !is_replayed {
            highest = highest.max(data_dir.revision_after_replay());
        }
    }
    highest
}

/// The bump if the operator gives no number. `ever`: the highest known revision.
fn default_bump(ever: u64) -> u64 {
    MIN_BUMP.max(ever.saturating_add(ever.min(MAX_HEADROOM)))
}

/// The revision to which a data directory at `revision` is raised. `highest`: the highest known one of its cluster.
pub(super) fn raised(revision: u64, highest: u64, remains: &Remains<'_>, known: &LastKnownState) -> u64 {
    revision.saturating_add(default_bump(highest_ever(remains, known, highest.max(revision))))
}

pub(super) struct Revisions {
    /// The number of later revisions that WALs may contain.
    pub(super) in_logs: u64,
    /// The highest revision under any cluster ID.
    ever: u64,
    /// The amount by which the restore raises the revision.
    pub(super) bump: u64,
    /// The revision after the restore.
    pub(super) after: u64,
}

impl Revisions {
    pub(super) fn of(
        wanted: &RecoveryFromBackup,
        context: &StepContext<'_>,
        remains: &Remains<'_>,
        kept: &StoredBackup,
        raises_by_default: bool,
    ) -> Self {
        let known = &wanted.known;
        let backup = &kept.manifest;
        let revision = remains.revision_of(context, known, kept);
        let lost = remains.assess(context, known).revisions_lost_by(revision);

        // Without a quorum nothing adds to a WAL, and what it has beyond its database may be requests of clients.
        let reached = highest_after_replay(remains, kept, revision.cluster.or(known.cluster_id));
        let in_logs = if remains.is_serving { 0 } else { reached.saturating_sub(lost.highest) };

        let ever = highest_ever(remains, known, lost.highest);
        let raise = wanted.options.raise.unwrap_or(raises_by_default);
        let bump = if wanted.options.bump == 0 && raise { default_bump(ever) } else { wanted.options.bump };

        // A restore raises the last entry, which a compaction may have passed.
        let after = revision.revision.max(backup.content.revision.saturating_add(bump));
        Self { in_logs, ever, bump, after }
    }

    /// The cluster begins above every revision that clients have seen, so etcd cancels their watches.
    pub(super) fn passes_clients(&self) -> bool {
        self.bump > 0 && self.after > self.ever
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_restores_pass_the_last_revision_and_do_not_overflow() {
        let (mut ever, mut count) = (3000, 0);
        while count < 1000 {
            let after = 3000 + default_bump(ever);
            assert!(after >= ever + MIN_BUMP && i64::try_from(after).is_ok(), "restore {count}: {after}");
            (ever, count) = (after, count + 1);
        }
    }
}
