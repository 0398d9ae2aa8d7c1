//! The members, backups and data directories that may make an old data directory redundant.

use super::OldDataOnHost;
use super::history::History;
use crate::backup_list::BackupList;
use crate::base::duration::Span;
use crate::cluster::member::MemberIds;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::etcd_files::Manifest;
use crate::observe::lookups::{sample_backup, sample_data_dirs};
use crate::op;
use crate::op::data_dir::{DataDirState, Proof, Relation};
use crate::op::host::OldDataDir;
use crate::transport::{Transport, query_host};

pub struct Covers(Vec<Cover>);

struct Cover {
    name: String,
    source: Source,
    history: History,
    /// Empty until it is read.
    data: DataDirState,
}

enum Source {
    Member { host: Option<String>, ids: MemberIds },
    Backup(Box<Manifest>),
    DataDir,
}

/// Whether the data of a directory exists elsewhere. The text names that place.
pub(super) enum Coverage {
    Verified(String, #[expect(dead_code, reason = "a deletion must present it")] Proof),
    /// The Raft positions say so, but the keys cannot confirm it, usually because of a compaction.
    Likely(String),
    None,
}

impl Cover {
    /// Whether its Raft position is at or after that of the directory.
    fn reaches(&self, data_dir: &OldDataDir) -> bool {
        let Some(history) = History::from_data_dir(data_dir) else { return false };
        if let Source::Backup(manifest) = &self.source {
            if data_dir.contents.as_ref().is_some_and(|held| held.v2_data) && !manifest.form.is_archive() {
                return false;
            }
            // If etcd began again without its data, it has the same IDs and low indexes, but no earlier backup has its writes.
            if data_dir.modified > manifest.taken.as_second() {
                return self.history.is_same(&history);
            }
        }
        self.history.is_same(&history) || self.history.includes(&history)
    }
}

impl Covers {
    /// The healthy members and the verified backups.
    pub fn new(observed: &Observed, backup_list: &BackupList) -> Self {
        let healthy =
            observed.members.iter().filter(|state| observed.quorum_verified && state.standing == MemberHealth::Healthy);
        let members = healthy.filter_map(|state| {
            Some(Cover {
                name: format!("the member {}", state.member.as_ref()?.name),
                source: Source::Member { host: state.host.clone(), ids: observed.ids_of(state)? },
                history: History::of_member(state, observed)?,
                data: DataDirState::default(),
            })
        });

        // What was made from damaged data or from another backup may lack keys, or their history.
        let manifests = backup_list.backups.iter().map(|backup| &backup.manifest);
        let originals = manifests
            .filter(|manifest| manifest.is_good() && manifest.salvaged.is_none() && manifest.extracted.is_none());
        let backups = originals.filter_map(|manifest| {
            Some(Cover {
                name: format!("backup {}", manifest.name),
                source: Source::Backup(Box::new(manifest.clone())),
                history: History::of_backup(manifest)?,
                data: DataDirState::from_backup(manifest, Vec::new()),
            })
        });
        Self(members.chain(backups).collect())
    }

    /// Samples the keys of the old data directories, and of the covers that they need. A failed read gives no proof.
    pub async fn read(
        &mut self,
        found: &mut [OldDataOnHost],
        backup_list: &BackupList,
        transport: &dyn Transport,
        timeout: Span,
    ) {
        let mut data_dirs = Vec::new();
        for cover in &mut self.0 {
            let is_needed = list_entries(found).any(|data_dir| cover.reaches(data_dir));
            if let Source::Member { host: Some(host), ids } = &cover.source
                && is_needed
                && let Ok(data) = query_host(host, op::ReadCurrentData, transport, timeout).await
                && data.belongs_to(*ids)
            {
                cover.data = data;
                data_dirs.push((host.as_str(), &mut cover.data));
                break;
            }
        }

        for (host, list) in found.iter_mut() {
            let entries = list.iter_mut().flat_map(|list| &mut list.entries);
            let host = host.as_str();
            data_dirs.extend(entries.filter_map(|entry| Some((host, entry.contents.as_mut()?))));
        }
        sample_data_dirs(&mut data_dirs, transport).await;

        // Of the backups that reach a directory, the oldest is the least compacted.
        for data_dir in list_entries(found) {
            if matches!(self.find(data_dir), Coverage::Verified(..)) {
                continue;
            }
            if let Some(cover) = self.0.iter_mut().rfind(|cover| cover.reaches(data_dir))
                && let Source::Backup(manifest) = &cover.source
                && let Some((backup, held)) = backup_list.find(&manifest.name).zip(data_dir.contents.as_ref())
            {
                cover.data.samples.extend(sample_backup(backup, &[held], transport).await);
            }
        }
    }

    pub(super) fn add(&mut self, data_dir: &OldDataDir, name: String) {
        if let Some((history, data)) = History::from_data_dir(data_dir).zip(data_dir.contents.clone()) {
            self.0.push(Cover { name, source: Source::DataDir, history, data });
        }
    }

    pub(super) fn find(&self, data_dir: &OldDataDir) -> Coverage {
        let Some(held) = &data_dir.contents else { return Coverage::None };
        let mut likely = None;
        let mut has_diverged = false;

        for cover in self.0.iter().filter(|cover| cover.reaches(data_dir)) {
            match held.relation_to(&cover.data) {
                Relation::Contained(proof) => return Coverage::Verified(cover.name.clone(), proof),
                // The keys in the WAL of an offline backup are not compared.
                Relation::Unknown | Relation::Ahead => likely = likely.or(Some(&cover.name)),
                Relation::Diverged => has_diverged = true,
            }
        }

        // The backup that precedes the deletion has no v2 data.
        likely.filter(|_| !has_diverged && !held.v2_data).map_or(Coverage::None, |name| Coverage::Likely(name.clone()))
    }
}

fn list_entries(found: &[OldDataOnHost]) -> impl Iterator<Item = &OldDataDir> {
    found.iter().filter_map(|(_, list)| list.as_ref().ok()).flat_map(|list| &list.entries)
}
