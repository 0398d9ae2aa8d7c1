//! The local backup store. Each `STORE/CLUSTER/BACKUP/` directory contains a backup file, its `manifest.json`,
//! the attachments that the manifest lists, and the change files of a follower.
//!
//! A backup is written to a hidden directory and renamed once it is on disk, so every visible backup is complete.
//! Directories have mode 0700 and files 0600, unless a group shares the store.

mod apply_wal;
mod attachments;
mod aws;
mod backup_list;
mod boot;
mod bucket;
mod chain;
mod chain_copies;
mod check;
mod container;
mod contents;
mod copy;
mod data_dir;
mod derived;
mod describe;
mod disable_auth;
mod encrypted;
mod extract;
mod fetch;
mod follow;
mod hung;
mod in_use;
mod intact_attachments;
mod intake;
mod jobs;
mod local_etcd;
mod off_site;
mod old_data;
mod outside;
mod pack;
mod pins;
pub mod place;
mod preview;
mod remove;
mod replay;
mod rewind;
mod rewrite;
mod salvage;
mod search;
mod select;
mod sharing;
mod space;
mod take;
mod tool;
mod undo_records;
mod unnamed_file;
mod unpack;
mod v2_keys;

pub use backup_list::{find, list};
pub use check::note_restore;
pub use data_dir::with_archive;
pub(crate) use describe::{Bastion, Survey};
pub(crate) use encrypted::Plain;
pub use follow::{Follower, FollowerEvent, FollowerLock, read_follower_record};
pub use hung::{CHECK_FILE_SERVER, STORE_TIMEOUT};
pub use in_use::release_used_backups;
pub use jobs::list_jobs;
pub use local_etcd::check_executable;
pub use off_site::sent;
pub use outside::is_path;
pub use pins::Pin;
pub use preview::PreviewTransport;
pub use search::list_backups_in;
pub use sharing::{link_or_copy, register, workspace};
pub(crate) use undo_records::{KEY_LIST_PREFIX, KEY_RECORD_AGE};

use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::task::block_in_place;

use crate::backup_list::StoredBackup;
use crate::base::clock;
use crate::base::draft::{self, DirDraft};
use crate::base::files::{FileError, free_space, write_private};
use crate::base::id::RunId;
use crate::cluster::host::{ClusterConfig, Encrypt, Keep, OffSite};
use crate::etcd_files::manifest::attachments::Attachments;
use crate::etcd_files::manifest::{HISTORY_SCHEMA, SCHEMA};
use crate::etcd_files::{BackupMethod, BackupSource, DigestAlgorithm, Inspected, Manifest, READER_VERSION, Verified};
use crate::op::{BackupStoreOp, BackupStoreResponse, CallError, Fault, ProgressSink, THIS_MACHINE};

use crate::transport::Transport;
use crate::transport::etcd::Etcd;
use crate::transport::host::Hosts;

/// The file of a backup: a database, or the archive of a data directory.
const SNAPSHOT: &str = "snapshot.db";
const ARCHIVE: &str = "data.tar";
/// The number of bytes copied at a time.
const CHUNK_SIZE: usize = 1 << 20;

/// The backup store of one cluster.
#[derive(Clone, Debug)]
pub struct BackupStore {
    dir: PathBuf,
    /// The cluster's name in the inventory.
    cluster: String,
    /// The Unix group that shares the store.
    group: Option<String>,
    encryption: Encrypt,
    /// The keys of the host files, where they differ from `encryption`.
    file_encryption: Encrypt,
    decrypted: encrypted::Decrypted,
    files: outside::OpenFiles,
    /// The directory with the etcd binaries, if the inventory sets one.
    tools: Option<PathBuf>,
    /// The retention policy.
    keep: Keep,
    off_site: Vec<OffSite>,
}

impl BackupStore {
    /// Returns `None` if the inventory configures no store. Nothing is created until the first backup.
    pub fn for_cluster(cluster: &ClusterConfig) -> Option<Self> {
        Some(Self {
            dir: register(cluster)?,
            cluster: cluster.name.clone(),
            group: cluster.backups.group.clone(),
            encryption: cluster.backups.encrypt.clone(),
            file_encryption: cluster.backups.files.as_ref().map_or_default(|files| files.encrypt.clone()),
            decrypted: encrypted::Decrypted::default(),
            files: outside::OpenFiles::default(),
            tools: cluster.tools.clone(),
            keep: cluster.backups.keep,
            off_site: cluster.backups.copies.clone(),
        })
    }

    /// Performs one query or change. `timeout` applies to each response, so a stream times out only if it stalls.
    pub async fn perform(
        &self,
        op: &BackupStoreOp,
        etcd: &Etcd,
        hosts: Option<&Hosts>,
        transport: &dyn Transport,
        timeout: Duration,
        watch: &dyn ProgressSink,
    ) -> Result<BackupStoreResponse, CallError> {
        let response = self.dispatch(op, etcd, hosts, transport, timeout, watch).await;
        if op.is_change() {
            self.share_own_entries();
        }
        if let Ok(BackupStoreResponse::Found(Some(backup))) = &response {
            in_use::hold(&self.dir.join(&backup.manifest.name));
        }
        response
    }

    async fn dispatch(
        &self,
        op: &BackupStoreOp,
        etcd: &Etcd,
        hosts: Option<&Hosts>,
        transport: &dyn Transport,
        timeout: Duration,
        watch: &dyn ProgressSink,
    ) -> Result<BackupStoreResponse, CallError> {
        let found = |backup| BackupStoreResponse::Found(Some(Box::new(backup)));
        let done = |()| BackupStoreResponse::Done;

        match op {
            BackupStoreOp::List => {
                draft::remove_stale_drafts(&self.dir);
                self.list_for_retention().map(BackupStoreResponse::BackupList)
            }
            BackupStoreOp::Find { name } | BackupStoreOp::Check { name } => {
                let mut found = match op {
                    BackupStoreOp::Check { .. } => self.find_checked(name).await?,
                    _ => backup_list::find(&self.dir, name)?,
                };
                if let Some(backup) = &mut found {
                    backup.undecryptable = self.can_decrypt(backup).err().map(|error| error.message);
                }
                Ok(BackupStoreResponse::Found(found.map(Box::new)))
            }
            BackupStoreOp::SampleKeys { backup, revisions } => {
                Ok(BackupStoreResponse::KeySamples(self.sample_keys(backup, revisions.clone()).await?.into()))
            }
            BackupStoreOp::LeasedKeys(backup) => {
                self.leased_keys(backup).await.map(Box::new).map(BackupStoreResponse::Leased)
            }
            BackupStoreOp::ReadDescription(backup) => {
                Box::pin(self.read_description(backup)).await.map(Box::new).map(BackupStoreResponse::Description)
            }
            BackupStoreOp::ListHostFiles(backup) => {
                Box::pin(self.list_host_files(backup)).await.map(BackupStoreResponse::HostFiles)
            }
            BackupStoreOp::FreeSpace => free_space(&self.dir)
                .map(BackupStoreResponse::FreeSpace)
                .map_err(|error| file_error(&op.description(), &error)),
            BackupStoreOp::Tool { name } => {
                tool::find(name, self.tools.as_deref()).await.map(BackupStoreResponse::Tool)
            }
            BackupStoreOp::UploadRecord => Ok(BackupStoreResponse::UploadRecord(sent(&self.dir))),
            BackupStoreOp::OffSiteCopies => Ok(BackupStoreResponse::OffSiteCopies(self.copies(timeout).await)),
            BackupStoreOp::SyncOffSite { only } => self.send(only.as_ref(), watch).await.map(done),
            BackupStoreOp::Download { name } => self.bring(name, watch).await.map(found),
            BackupStoreOp::Take(take) => {
                self.take(take, BackupMethod::Live, etcd, transport, timeout, watch).await.map(done)
            }
            BackupStoreOp::SaveHistory(take) => {
                self.take(take, BackupMethod::History, etcd, transport, timeout, watch).await.map(done)
            }
            BackupStoreOp::Rewind { from, revision, name } => {
                self.rewind(from, *revision, name, watch).await.map(found)
            }
            BackupStoreOp::Verify { name, boot, run } => self.verify(name, *boot, run.as_ref(), watch).await.map(done),
            BackupStoreOp::Add(add) => block_in_place(|| self.add(add, watch)).map(found),
            BackupStoreOp::Salvage(salvage) => Box::pin(self.salvage(salvage, hosts, watch)).await.map(found),
            BackupStoreOp::Extract { from, name } => Box::pin(self.extract(from, name, watch)).await.map(found),
            BackupStoreOp::Rewrite { from, name } => block_in_place(|| self.rewrite(from, name, watch)).map(found),
            BackupStoreOp::DisableAuth { from, name } => {
                block_in_place(|| self.disable_auth(from, name, watch)).map(found)
            }
            BackupStoreOp::Copy { name, to } => block_in_place(|| self.copy(name, to, watch)).map(done),
            BackupStoreOp::Remove { names } => self.remove(names).map(done),
            BackupStoreOp::CompareKeys(_) | BackupStoreOp::RestoreKeys(_) => Err(CallError::new(
                Fault::Unsupported,
                op.description(),
                THIS_MACHINE,
                "not an operation of the backup store",
            )),
            BackupStoreOp::MoveOldData { data, name } => {
                let hosts = hosts.ok_or_else(|| no_host_transport_error(&op.description(), &data.host))?;
                let moved = Box::pin(self.move_old_data(data, name, hosts, watch)).await?;
                Ok(BackupStoreResponse::Found(moved.map(Box::new)))
            }
            BackupStoreOp::Fetch(fetch) => match hosts {
                Some(hosts) => self.fetch(fetch, hosts, watch).await.map(done),
                None => Err(no_host_transport_error(&op.description(), &fetch.host)),
            },
        }
    }

    fn label(&self) -> String {
        describe_store(&self.dir)
    }

    /// Creates the hidden directory to which a new backup is written.
    fn begin_draft(&self, name: &str, what: &str) -> Result<DirDraft, CallError> {
        draft::remove_stale_drafts(&self.dir);
        let group = self.create(what)?;
        DirDraft::begin(&self.dir, name).map(|draft| draft.shared_with(group)).map_err(|error| file_error(what, &error))
    }

    /// The manifest of a new backup whose file has just been read.
    fn new_manifest(
        &self,
        name: &str,
        how: BackupMethod,
        run: Option<&RunId>,
        file: &str,
        found: Inspected,
    ) -> Manifest {
        let now = clock::now();
        let compared = if found.sha256.is_some() { DigestAlgorithm::Sha256 } else { DigestAlgorithm::Blake3 };
        Manifest {
            schema: SCHEMA.to_owned(),
            made_by: None,
            name: name.to_owned(),
            cluster: self.cluster.clone(),
            taken: now,
            how,
            form: found.form,
            run: run.cloned(),
            step: None,
            file: file.to_owned(),
            size: found.size,
            sha256: found.sha256.unwrap_or_default(),
            blake3: Some(found.blake3),
            reader: Some(READER_VERSION),
            source: BackupSource::default(),
            content: found.content,
            v2_data: found.v2_data,
            forced: found.forced,
            extracted: None,
            encrypted: None,
            salvaged: None,
            moved_from: None,
            restored_as: Vec::new(),
            chain_mismatch: None,
            attachments: Attachments::default(),
            taken_after: Vec::new(),
            verified: Some(Verified { at: now, run: run.cloned(), digest: Some(compared), boot: None }),
            damage: None,
        }
    }
}

/// Writes the manifest and renames the draft to its final name.
fn publish_backup(draft: DirDraft, mut manifest: Manifest, what: &str) -> Result<StoredBackup, CallError> {
    if !manifest.is_regular() {
        HISTORY_SCHEMA.clone_into(&mut manifest.schema);
        manifest.made_by = Some(env!("CARGO_PKG_VERSION").to_owned());
    }
    write_private(&draft.dir().join(backup_list::MANIFEST), &take::to_json(&manifest))
        .map_err(|error| file_error("write the manifest", &error))?;
    let dir = draft.finish().map_err(|error| file_error(what, &error))?;
    let path = dir.join(&manifest.file).display().to_string();
    Ok(StoredBackup::new(manifest, path))
}

/// The SHA-256 of the file as it is stored.
fn stored_sha256(manifest: &Manifest) -> &str {
    let encrypted = manifest.encrypted.as_ref();
    encrypted.map_or(&manifest.sha256, |encrypted| &encrypted.sha256)
}

/// Names the store in error messages.
fn describe_store(dir: &Path) -> String {
    format!("the backup store {}", dir.display())
}

fn file_error(what: &str, error: &FileError) -> CallError {
    let fault = if error.is_disk_full() { Fault::DiskFull } else { Fault::Refused };
    CallError::new(fault, what, THIS_MACHINE, error.to_string())
}

fn disk_error(what: &str, path: &Path, error: &std::io::Error) -> CallError {
    let message = format!("{}: {error}", path.display());
    CallError::new(Fault::from_disk_error(error), what, THIS_MACHINE, message)
}

pub(in crate::procedures) fn refused(what: &str, reason: impl std::fmt::Display) -> CallError {
    CallError::new(Fault::Refused, what, THIS_MACHINE, reason.to_string())
}

fn no_host_transport_error(what: &str, host: &str) -> CallError {
    CallError::new(Fault::Unsupported, what, host, "hosts cannot be reached from here")
}

fn unreadable(path: &Path, reason: impl std::fmt::Display) -> CallError {
    CallError::new(Fault::Refused, "read the backup", path.display().to_string(), reason.to_string())
}

#[cfg(test)]
mod tests;
