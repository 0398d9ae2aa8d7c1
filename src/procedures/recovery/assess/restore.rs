//! Restores of all members: from a backup, from the database of one data directory, or from damaged data.

use super::backups::{BackupRevision, BackupStanding, LaterWrites};
use super::loss::{BackupGap, Loss, OtherLoss};
use super::{Assessment, Restorable, to_strings};
use crate::etcd_files::{Replayed, Rewound};
use crate::op::data_dir::DataDirState;

/// Why restoring all members from a data directory is better than starting etcd on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoreReason {
    /// The members dial these peer URLs, which no host has any more.
    PeerUrlsGone(Vec<String>),
    /// etcd cannot start from the data directory, but its database or its WAL has more than any intact data directory.
    DatabaseAhead,
}

/// The revisions that the restore of a backup loses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RevisionsLost {
    /// At least this many.
    pub count: u64,
    /// The highest known revision.
    pub highest: u64,
    pub gap: BackupGap,
}

/// The facts about a backup that determine what its restore loses.
#[derive(Clone, Debug)]
pub struct RestoredBackup {
    pub revision: BackupRevision,
    /// Its data, if that must be compared with the disks.
    pub data: Option<DataDirState>,
    /// The formatted age of the backup.
    pub age: String,
    /// Set if the backup was rewound to an earlier revision, whose age is unknown.
    pub rewound: Option<Rewound>,
    /// Set if the backup ends with a write that the follower has stored.
    pub replayed: Option<Replayed>,
    /// The hosts of voters on which no data was found.
    pub empty_hosts: Vec<String>,
    /// The cluster has data of the v2 API, and the backup does not.
    pub drops_v2_data: bool,
    /// How it falls short of a complete backup.
    pub gaps: Vec<String>,
    pub later: LaterWrites,
}

impl Assessment<'_> {
    /// What is lost if all members are restored from this backup.
    pub fn backup_loss(&self, backup: RestoredBackup) -> Loss {
        let own_revision = backup.revision.revision;
        let mut lost = self.revisions_lost_by(backup.revision);
        if backup.later.in_deltas > lost.highest {
            let highest = backup.later.in_deltas;
            lost = RevisionsLost { count: highest - own_revision, highest, gap: BackupGap::Counted };
        }

        let (revisions, writes) = match (backup.rewound, backup.replayed) {
            (Some(Rewound { revision, source_revision }), replayed) => {
                let written = replayed.and_then(|replayed| replayed.last_write);
                (
                    lost.count.max(source_revision.saturating_sub(revision)),
                    OtherLoss::AfterRevision { revision, written },
                )
            }
            (None, Some(replayed)) if lost.gap != BackupGap::AllData => {
                (lost.count, OtherLoss::SinceStoredWrite(replayed))
            }
            (None, _) => (lost.count, OtherLoss::SinceBackup { age: backup.age, gap: lost.gap }),
        };

        let mut other = vec![writes];
        other.extend(backup.later.diverging.map(OtherLoss::HistoryInBackup));
        // `lost` counts only the revisions that the cluster is known to have reached.
        if let Some(further) = backup.later.further.filter(|further| further.revision > lost.highest) {
            let revisions = further.revision - lost.highest;
            other.push(OtherLoss::OnlyInBackup { name: further.name, revisions, reason: further.reason });
        }
        if let Some(data) = &backup.data {
            // `lost` already counts the later revisions of these data directories.
            let is_counted =
                |data_dir: &DataDirState| data_dir.revision > data.revision && data_dir.revision <= lost.highest;
            other.extend(self.lost_histories(data, |_, data_dir| !is_counted(data_dir)));
        }
        if !backup.empty_hosts.is_empty() {
            other.push(OtherLoss::OnEmptyHosts(backup.empty_hosts));
        }
        if backup.drops_v2_data {
            other.push(OtherLoss::V2Data);
        }
        other.extend(backup.gaps.into_iter().map(OtherLoss::IncompleteBackup));

        Loss { revisions, entries: 0, other }
    }

    /// The revisions that are lost if this backup is restored.
    pub fn revisions_lost_by(&self, backup: BackupRevision) -> RevisionsLost {
        let highest = self.highest_revision_for(backup.cluster);
        if backup.standing == BackupStanding::Earlier && backup.revision > highest {
            return RevisionsLost { count: highest, highest, gap: BackupGap::AllData };
        }

        let count = highest.saturating_sub(backup.revision);
        let gap = if count == 0 && self.highest_revision() == 0 { BackupGap::Unknown } else { BackupGap::Counted };
        RevisionsLost { count, highest: highest.max(backup.revision), gap }
    }

    /// The data directory whose restore on all hosts loses least: the survivor, unless a damaged data directory has
    /// more in its database or in its WAL.
    pub fn data_dir_to_restore(&self) -> Option<(&str, &DataDirState)> {
        let best = self.find_best_database();
        let best_revision = best.and_then(|(_, best)| self.restorable_revision(best));

        let better_wal = self.candidates().most_advanced(|_, data_dir| {
            let is_related = best.is_none_or(|(_, best)| !best.is_separate_from(data_dir));
            data_dir.wal_span.is_some() && is_related && self.restorable_revision(data_dir) > best_revision
        });
        better_wal.or(best)
    }

    /// The survivor, unless its database is corrupt or another database has entries that it has not committed.
    fn find_best_database(&self) -> Option<(&str, &DataDirState)> {
        let newest_database = self.candidates().newest_intact_database();
        let Some((host, survivor)) = self.survivor() else { return newest_database };

        let is_behind = newest_database.is_some_and(|(_, newest)| survivor.committed() < newest.consistent_index);
        if survivor.database_intact && !is_behind { Some((host, survivor)) } else { newest_database }
    }

    /// The host of the survivor or of the newest database, if not all of its pages were read.
    pub fn unverified_source(&self) -> Option<String> {
        let mut databases = self.candidates().read;
        databases.retain(|(_, data_dir)| data_dir.database_intact || data_dir.unread_reason.is_some());
        let newest = databases.into_iter().rev().max_by_key(|(_, data_dir)| data_dir.consistent_index);

        let mut sources = self.survivor().into_iter().chain(newest);
        let (host, _) = sources.find(|(_, data_dir)| data_dir.unread_reason.is_some())?;
        Some(host.to_owned())
    }

    /// The database that has every acknowledged write, after etcd was shut down on these hosts. `None`: only a WAL can
    /// have them all.
    ///
    /// A member acknowledges a write after it has applied it, and flushes its database when it stops. Later WAL entries
    /// were therefore never acknowledged, unless by a member that had crashed before or cannot be read.
    pub fn database_after_shutdown(&self, shut_down: &[String]) -> Option<(&str, &DataDirState)> {
        let (_, survivor) = self.survivor()?;
        let mut members = self.candidates().read;
        members.retain(|(_, data_dir)| data_dir.has_data && data_dir.cluster == survivor.cluster);

        let is_flushed =
            |host: &str, data_dir: &DataDirState| data_dir.database_intact && shut_down.iter().any(|name| name == host);
        let flushed = members.iter().copied().rev().filter(|&(host, data_dir)| is_flushed(host, data_dir));
        let (newest_host, newest) =
            flushed.max_by_key(|(_, data_dir)| (data_dir.consistent_index, data_dir.committed()))?;

        for &(host, data_dir) in &members {
            let has_later_entries = !is_flushed(host, data_dir) && data_dir.last_index > newest.consistent_index;
            if data_dir.running || has_later_entries {
                return None;
            }
        }

        let has_read_all_voters = self.lost_with_other_voters(newest).is_empty();
        has_read_all_voters.then_some((newest_host, newest))
    }

    /// Why this data directory should be restored on all hosts. `None`: a start or a survivor keeps as much.
    pub fn reason_to_restore(&self, data_dir: &DataDirState) -> Option<RestoreReason> {
        let Some((_, survivor)) = self.survivor() else {
            return Some(RestoreReason::DatabaseAhead);
        };

        let data_dirs = self.data_dirs();
        if let Some(urls) = data_dirs.unreachable_peer_urls(survivor) {
            return Some(RestoreReason::PeerUrlsGone(to_strings(&urls)));
        }

        let is_ahead = survivor.committed() < data_dir.consistent_index || self.replays_more_than(data_dir, survivor);
        (is_ahead && data_dirs.quorum(survivor).is_none()).then_some(RestoreReason::DatabaseAhead)
    }

    /// Whether the WAL of a data directory that etcd cannot start from restores more than `survivor` does.
    pub fn replays_more_than(&self, data_dir: &DataDirState, survivor: &DataDirState) -> bool {
        data_dir.wal_span.is_some() && self.restorable_revision(data_dir) > self.restorable_revision(survivor)
    }

    /// The highest revision that a restore from this host's data can give, WAL replay included. `None`: nothing can be
    /// restored from it.
    pub fn restorable_revision(&self, data_dir: &DataDirState) -> Option<u64> {
        let revision = self.restorable(data_dir)?.revision();
        if data_dir.wal_span.is_none() {
            return Some(revision);
        }

        // Not every request creates a revision, so a replay must not outrank intact data that has the same entries.
        let mut complete = self.databases_related_to(data_dir);
        complete.retain(|(_, other)| has_all_entries_of(other, data_dir));
        let upper_bound = complete.iter().map(|(_, other)| other.revision.max(1) + other.unapplied).max();
        Some(upper_bound.map_or(revision, |bound| revision.min(bound)))
    }

    /// What is lost if all members are restored from this data directory.
    pub fn restore_loss(&self, data_dir: &DataDirState) -> Loss {
        let kept_revision = self.restorable_revision(data_dir).or(data_dir.store_revision()).unwrap_or_default();
        let restorable = self.restorable(data_dir);
        let replays_wal = restorable.as_ref().is_some_and(Restorable::replays_wal);
        let dropped_entries = if replays_wal { 0 } else { data_dir.unapplied + data_dir.count_purged_entries() };
        let kept = restorable.as_ref().map_or(data_dir, |restorable| &restorable.data);

        let revisions = self.highest_revision_for(kept.cluster).saturating_sub(kept_revision);
        // Entries that are known to have become revisions are counted only once.
        let entries = dropped_entries.saturating_sub(revisions);

        let mut other = self.lost_with_other_voters(kept);
        other.extend(self.lost_histories(kept, |_, _| true));
        other.extend(self.lost_in_unreadable_wals(kept));
        if replays_wal {
            other.extend(self.find_replay_obstacle(kept));
        }

        Loss { revisions, entries, other }
    }

    /// The host of any data that is intact, so that nothing has to be salvaged.
    pub fn host_with_intact_data(&self) -> Option<&str> {
        let data_dirs = self.candidates();
        data_dirs.newest().or_else(|| data_dirs.newest_intact_database()).map(|(host, _)| host)
    }

    /// What is lost if only the readable parts of damaged data are restored.
    pub fn salvage_loss(&self) -> Loss {
        let unread = to_strings(&self.data_dirs().unread_hosts());
        let mut other = vec![OtherLoss::UnreadablePages];
        if !unread.is_empty() {
            other.push(OtherLoss::OnUnreachableHosts(unread));
        }
        Loss { other, ..Loss::default() }
    }
}

/// Whether `other` has every entry of `data_dir`, in its own WAL or in its database.
fn has_all_entries_of(other: &DataDirState, data_dir: &DataDirState) -> bool {
    let in_wal = other.is_intact() && (other.last_term, other.last_index) >= (data_dir.last_term, data_dir.last_index);
    let in_database = other.consistent_index >= data_dir.last_index;
    other.revision >= data_dir.revision && (in_wal || in_database)
}
