//! Reads the facts about the keys of a backup that its manifest omits, because manifests are not encrypted.

use std::path::Path;

use super::{BackupStore, backup_list, unreadable};
use crate::backup_list::StoredBackup;
use crate::base::clock;
use crate::base::sort::StableSort;
use crate::etcd_files::key_sample::KeySample;
use crate::etcd_files::keys::{DatabasePart, KeptHistory};
use crate::etcd_files::leased::Leased;
use crate::etcd_files::summary::read_samples;
use crate::etcd_files::{Damage, Manifest};
use crate::op::data_dir::Relation;
use crate::op::{CallError, DataDirState};

impl BackupStore {
    pub(super) async fn leased_keys(&self, backup: &StoredBackup) -> Result<Leased, CallError> {
        self.read_database(backup, Leased::read).await
    }

    pub(super) async fn sample_keys(
        &self,
        backup: &StoredBackup,
        revisions: Vec<u64>,
    ) -> Result<Vec<KeySample>, CallError> {
        self.read_database(backup, move |source| read_samples(source, &revisions)).await
    }

    /// The name of the present default backup, if a new one with this plain file has the keys of another history.
    ///
    /// A cluster that is bootstrapped again repeats its IDs and Raft indexes, so the manifests cannot show that. A
    /// backup that cannot be read or decrypted is no evidence.
    pub(super) fn find_divergence(&self, new: &Manifest, file: &Path) -> Option<String> {
        let stored = backup_list::list(&self.dir).ok()?;
        let default = stored.default_for_restore(new.source.cluster_id, clock::now())?;
        if !new.is_newer_than(&default.manifest) || !new.shares_log_with(&default.manifest) {
            return None;
        }

        let default_file = self.plain(default).ok()?;
        let mut both = [(new, file), (&default.manifest, default_file.path())];
        both.stable_sort_by_key(|(manifest, _)| manifest.content.store_revision());
        let mut revisions = both.map(|(manifest, _)| manifest.content.store_revision()).to_vec();
        revisions.dedup();

        let sample = |(manifest, file): (&Manifest, &Path), revisions: &[u64]| {
            let samples = read_samples(&DatabasePart::open(file).ok()?, revisions).ok()?;
            Some(DataDirState::from_backup(manifest, samples))
        };
        let [lower, higher] = both;
        let relation = sample(lower, &revisions[..1])?.relation_to(&sample(higher, &revisions)?);
        (relation == Relation::Diverged).then(|| default.manifest.name.clone())
    }

    async fn read_database<T: Send + 'static>(
        &self,
        kept: &StoredBackup,
        parse: impl FnOnce(&DatabasePart) -> Result<T, Damage> + Send + 'static,
    ) -> Result<T, CallError> {
        let backup_store = self.clone();
        let backup = kept.clone();
        let read = move || {
            // The preview of a chain's end must show the same as the backup that a restore makes of it.
            let plain = backup_store.plain_with(&backup, KeptHistory::Recent)?;
            DatabasePart::open(plain.path())
                .and_then(|source| parse(&source))
                .map_err(|damage| unreadable(Path::new(&backup.path), damage))
        };
        tokio::task::spawn_blocking(read).await.map_err(|error| unreadable(Path::new(&kept.path), error))?
    }
}
