//! The backups that matter for a recovery, and what their revisions say about the cluster.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::backup_list::{BackupList, Lineage, StoredBackup};
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Id;
use crate::cluster::observed::LastKnownState;
use crate::etcd_files::Manifest;
use crate::etcd_files::leased::Leased;
use crate::op::DataDirState;
use crate::procedures::backup::choice::{ClusterIdentity, doubt};

/// How a backup relates to the present cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupStanding {
    /// It is the newest backup of the present cluster.
    Current,
    /// It was taken before the cluster was bootstrapped again or rolled back under the same ID. Its revision does not
    /// count as seen, because the operator may have accepted that loss.
    Earlier,
    /// It may have the wrong data, or is dated before a backup with a lower revision. Its revision is no evidence of
    /// how far the cluster came.
    Doubted,
    /// It is an older backup, is from before a restore, or may belong to another cluster.
    Other,
}

/// How far a backup goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupRevision {
    pub cluster: Option<Id>,
    pub revision: u64,
    pub standing: BackupStanding,
    /// Set if a WAL can be replayed onto it.
    pub base: Option<BackupBase>,
}

/// What the preview of a replay needs to know about a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupBase {
    index: u64,
    size: u64,
    has_auth: bool,
    has_kubernetes: bool,
    has_leases: bool,
}

impl BackupRevision {
    /// A backup that is not among the candidates.
    pub fn other(backup: &StoredBackup, known: &LastKnownState) -> Self {
        let manifest = &backup.manifest;
        let revision = manifest.content.store_revision();
        let is_abandoned =
            known.accepted.is_some_and(|state| state.abandons(manifest.source.cluster_id, manifest.taken, revision));

        Self {
            cluster: manifest.source.cluster_id,
            revision,
            standing: if is_abandoned { BackupStanding::Earlier } else { BackupStanding::Other },
            base: manifest.replay_index().map(|index| BackupBase {
                index,
                size: manifest.content.database_size,
                has_auth: manifest.content.auth,
                has_kubernetes: manifest.client_data().kubernetes,
                has_leases: manifest.client_data().leased,
            }),
        }
    }

    /// The newest backup of each cluster ID. If no WAL can be replayed onto it, as with the result of a replay, the
    /// last backup that allows a replay follows it.
    pub(super) fn newest_of_each_cluster(store: &BackupList, known: &LastKnownState, now: Timestamp) -> Vec<Self> {
        let ids: BTreeSet<Id> = store.backups.iter().filter_map(|backup| backup.manifest.source.cluster_id).collect();

        let mut found = Vec::new();
        for id in ids {
            let Some(newest) = store.newest_of_any_form(Some(id), now) else { continue };
            let newest = Self::other(newest, known);
            found.push(newest);

            if newest.base.is_none() {
                let mut all = store.backups.iter().map(|backup| Self::other(backup, known));
                found.extend(all.find(|earlier| earlier.is_replay_base_up_to(newest)));
            }
        }
        found
    }

    /// Whether a WAL can be replayed onto this backup, and it is no newer than `newest` of the same cluster.
    fn is_replay_base_up_to(self, newest: Self) -> bool {
        self.base.is_some() && self.cluster == newest.cluster && self.revision <= newest.revision
    }

    pub(super) fn to_replay_base(self) -> Option<DataDirState> {
        let base = self.base?;
        Some(DataDirState {
            consistent_index: base.index,
            db_size: base.size,
            auth_enabled: base.has_auth,
            kubernetes: base.has_kubernetes,
            leased: Leased { unread: base.has_leases, ..Leased::default() },
            ..DataDirState::from_database(self.cluster, self.revision, Vec::new())
        })
    }
}

/// A verified backup that a recovery offers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupCandidate<'a> {
    pub kept: &'a StoredBackup,
    /// Why it may belong to another cluster.
    pub doubt: Option<String>,
    /// Why only the operator can choose it.
    pub passed_over: Option<&'static str>,
    revision: BackupRevision,
}

/// What the backup store shows of the writes that a backup lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LaterWrites {
    /// The last revision of the delta snapshots that another tool had stored next to it, or 0.
    pub(super) in_deltas: u64,
    /// The verified backup with the highest revision above its own.
    pub(super) further: Option<FurtherBackup>,
    /// The name of a later backup with another history.
    pub(super) diverging: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FurtherBackup {
    pub(super) name: String,
    pub(super) revision: u64,
    /// Why it is not used.
    pub(super) reason: &'static str,
}

impl LaterWrites {
    pub fn of(backup: &Manifest, store: &BackupList, lineage: &Lineage, now: Timestamp) -> Self {
        let others = store.list_with_more_writes(Some(backup), lineage).into_iter().map(|other| &other.manifest);
        let (diverging, further): (Vec<&Manifest>, Vec<&Manifest>) =
            others.partition(|other| other.source.diverges_from.as_ref() == Some(&backup.name));

        Self {
            in_deltas: backup.source.origin.delta_revision.unwrap_or_default(),
            further: further.first().map(|other| FurtherBackup {
                name: other.name.clone(),
                revision: other.content.store_revision(),
                reason: other.explain_skip(Some(backup), lineage, now),
            }),
            diverging: diverging.first().map(|other| other.name.clone()),
        }
    }
}

impl<'a> BackupCandidate<'a> {
    /// The backups to offer, in this order and without duplicates:
    ///
    /// 1. The newest backup with v2 data.
    /// 2. The newest snapshot of this cluster under any of its IDs. If the cluster has none, the newest of all.
    /// 3. If the cluster may have been rolled back or bootstrapped again, the last backup and the one with the highest
    ///    revision.
    /// 4. The backups that have more writes than the newest, but are not chosen by default.
    pub fn all(store: &'a BackupList, cluster: &ClusterConfig, known: &LastKnownState, now: Timestamp) -> Vec<Self> {
        let lineage = Lineage::of(store, cluster, known);
        let lineage_at_any_revision = Lineage::of(store, cluster, &LastKnownState { revision: 0, ..known.clone() });
        let newest = find_newest(store, &lineage, now);
        let last = find_newest(store, &lineage_at_any_revision, now);

        // A backup with a higher revision than the last one is from before a rollback or a new bootstrap.
        let newest_id = newest.and_then(|newest| newest.manifest.source.cluster_id);
        let furthest = find_furthest(store, [known.cluster_id, newest_id], now);
        let earlier = furthest.filter(|furthest| last.is_some_and(|last| revision_of(furthest) > revision_of(last)));

        let defaults: Vec<_> = [store.newest_v2(&lineage, now), newest, last, earlier].into_iter().flatten().collect();
        let baseline = newest.or(defaults.first().copied()).map(|backup| &backup.manifest);
        let passed_over = find_passed_over(store, baseline, &lineage);

        let mut offered = Vec::new();
        for &backup in defaults.iter().chain(&passed_over) {
            if !offered.contains(&backup) {
                offered.push(backup);
            }
        }

        let urls: Vec<String> = known.members.iter().flat_map(|member| member.peer_urls.clone()).collect();
        let ids: Vec<Id> = known.members.iter().map(|member| member.id).collect();
        let identity =
            ClusterIdentity { id: known.cluster_id, peer_urls: &urls, members: &ids, lineage: Some(&lineage) };
        // The revision of a backup from before a restore says nothing about the present cluster.
        let present_identity = ClusterIdentity { lineage: None, ..identity };

        let mut candidates = Vec::new();
        for kept in offered {
            let is_of_present_cluster = doubt(&kept.manifest, cluster, present_identity).is_none();
            let is_passed_over = !defaults.contains(&kept);

            let mut revision = BackupRevision::other(kept, known);
            if earlier == Some(kept) {
                revision.standing = BackupStanding::Earlier;
            } else if is_passed_over && is_doubted(&kept.manifest, baseline) {
                revision.standing = BackupStanding::Doubted;
            } else if is_of_present_cluster && revision.standing == BackupStanding::Other {
                revision.standing = BackupStanding::Current;
            }

            candidates.push(Self {
                kept,
                doubt: doubt(&kept.manifest, cluster, identity),
                passed_over: is_passed_over.then(|| kept.manifest.explain_skip(baseline, &lineage, now)),
                revision,
            });
        }
        candidates
    }

    pub fn revision(&self) -> BackupRevision {
        self.revision
    }
}

/// The newest backup of this lineage, or else the newest of all.
fn find_newest<'a>(store: &'a BackupList, lineage: &Lineage, now: Timestamp) -> Option<&'a StoredBackup> {
    store.newest_of_any_form(lineage, now).or_else(|| store.newest_of_any_form(None, now))
}

/// Of the backups with more writes than `newest`, the furthest credible one and the furthest doubted one.
fn find_passed_over<'a>(store: &'a BackupList, newest: Option<&Manifest>, lineage: &Lineage) -> Vec<&'a StoredBackup> {
    let (doubted, credible): (Vec<&StoredBackup>, Vec<&StoredBackup>) = store
        .list_with_more_writes(newest, lineage)
        .into_iter()
        .partition(|backup| is_doubted(&backup.manifest, newest));
    credible.first().into_iter().chain(doubted.first()).copied().collect()
}

fn is_doubted(backup: &Manifest, newest: Option<&Manifest>) -> bool {
    backup.may_have_wrong_data() || newest.is_some_and(|newest| !backup.is_newer_than(newest))
}

/// The backup with the highest revision under either of these cluster IDs.
fn find_furthest(store: &BackupList, ids: [Option<Id>; 2], now: Timestamp) -> Option<&StoredBackup> {
    let furthest = ids.into_iter().flatten().filter_map(|id| store.find_highest_revision_before(Some(id), now));
    furthest.filter(|backup| backup.manifest.source.cluster_id.is_some()).max_by_key(|backup| revision_of(backup))
}

fn revision_of(backup: &StoredBackup) -> u64 {
    backup.manifest.content.store_revision()
}
