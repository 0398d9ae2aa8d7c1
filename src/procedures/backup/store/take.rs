//! Live snapshots, streamed from a member into the backup store.

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Duration;

use rustix::fs::OFlags;

use super::{BackupStore, SNAPSHOT, backup_list, disk_error, publish_backup, unreadable};
use crate::base::directory::{self, Entry};
use crate::cluster::member::Id;
use crate::etcd_files::v2_export::V2Export;
use crate::etcd_files::{
    BackupMethod, BackupSource, Damage, Form, Inspected, Manifest, WantedDigests, compute_blake3, inspect,
    inspect_archive,
};
use crate::op::backup_store::TakeSnapshot;
use crate::op::etcd::EndpointStatus;
use crate::op::{CallError, EtcdOp, EtcdResponse, Fault, ProgressSink};
use crate::transport::Transport;
use crate::transport::etcd::Etcd;

const WHAT: &str = "take a snapshot";

impl BackupStore {
    /// Streams the snapshot, reads it back, and only then gives the backup its name.
    pub(super) async fn take(
        &self,
        take: &TakeSnapshot,
        how: BackupMethod,
        etcd: &Etcd,
        transport: &dyn Transport,
        timeout: Duration,
        watch: &dyn ProgressSink,
    ) -> Result<(), CallError> {
        let (status, at_least) = current(take, how, etcd, timeout, watch).await?;
        let draft = self.begin_draft(&take.name, WHAT)?;
        let (path, hidden) = self.new_file(draft.dir(), SNAPSHOT, WHAT)?;

        let op = EtcdOp::Snapshot { path: path.display().to_string() };
        let (mut sha256, blake3) = match etcd.perform(&take.endpoint, &op, timeout, watch).await? {
            EtcdResponse::Snapshot { sha256, blake3, .. } => (sha256, blake3),
            other => return Err(unexpected_response(take, &other)),
        };

        watch.line("reads every page of it");
        // Both run in parallel. A file that will be encrypted need not be synced to the disk.
        let sync_to_disk = async {
            match &hidden {
                Some(_) => Ok(()),
                None => sync(&path).await,
            }
        };
        let (found, synced) = tokio::join!(read(&path, Form::Snapshot, WantedDigests::Blake3), sync_to_disk);
        synced?;
        let mut found = found?.map_err(|damage| unreadable(&path, damage))?;
        check_written(found.blake3 == blake3, WHAT, &path)?;

        let revision = found.content.store_revision();
        if revision < at_least {
            let reason = format!("its snapshot ends at revision {revision}, but {at_least} was acknowledged before");
            return Err(CallError::new(Fault::Refused, WHAT, &take.endpoint, reason));
        }

        // The snapshot is kept even if the v2 keys cannot be added.
        let added = match Box::pin(self.export_v2_keys(take, etcd, transport, timeout)).await {
            Ok(None) => None,
            Ok(Some(export)) => Some(tokio::task::block_in_place(|| append_v2_keys(&export, &path, hidden.as_ref()))),
            Err(error) => Some(Err(error)),
        };
        if added.is_some() {
            found =
                read(&path, Form::Snapshot, WantedDigests::Both).await?.map_err(|damage| unreadable(&path, damage))?;
            sha256 = found.sha256.clone().unwrap_or_default();
        }
        let v2_error = added.and_then(Result::err).map(|error| format!("failed to {error}"));

        let mut manifest = Manifest {
            step: take.step.clone(),
            sha256,
            source: BackupSource {
                cluster_id: Some(Id(status.cluster_id)),
                member_id: Some(Id(status.member_id)),
                host: take.host.clone(),
                version: status.version,
                agreement: take.agreement,
                possibly_behind: take.without_quorum,
                raft_index: take.without_quorum.then_some(status.raft_index),
                v2_error,
                ..BackupSource::default()
            },
            ..self.new_manifest(&take.name, how, take.run.as_ref(), SNAPSHOT, found)
        };
        manifest.taken_after = backup_list::list_dates_after(&self.dir, manifest.taken);
        if take.without_quorum {
            manifest.source.diverges_from = tokio::task::block_in_place(|| self.find_divergence(&manifest, &path));
        }
        if let Some(file) = &hidden {
            tokio::task::block_in_place(|| self.store(file, draft.dir(), &[], &mut manifest, WHAT, watch))?;
        }
        publish_backup(draft, manifest, WHAT).map(drop)
    }
}

/// `unnamed` is the file at `path` if it will be encrypted.
fn append_v2_keys(export: &V2Export, path: &Path, unnamed: Option<&File>) -> Result<(), CallError> {
    let appended = match unnamed {
        Some(file) => export.append_to(file),
        None => Entry::at(path).and_then(|entry| {
            let file = entry.open(OFlags::RDWR)?;
            export.append_to(&file).and(file.sync_all())
        }),
    };
    appended.map_err(|error| disk_error("save the v2 keys", path, &error))
}

/// The status of the member, and the present revision of the cluster, which the snapshot must contain. A history snapshot, or one without
/// quorum, needs only that of the member.
async fn current(
    take: &TakeSnapshot,
    how: BackupMethod,
    etcd: &Etcd,
    timeout: Duration,
    watch: &dyn ProgressSink,
) -> Result<(EndpointStatus, u64), CallError> {
    let read = match how {
        BackupMethod::History => None,
        _ if take.without_quorum => None,
        _ => Some(etcd.perform(&take.endpoint, &EtcdOp::LinearizableRead, timeout, watch).await?),
    };
    let status = match etcd.perform(&take.endpoint, &EtcdOp::Status, timeout, watch).await? {
        EtcdResponse::Status(status) => status,
        other => return Err(unexpected_response(take, &other)),
    };
    let revision = match read {
        Some(EtcdResponse::Read { revision, .. }) => revision,
        // The read went through the quorum before it was denied, and the status was requested after it: it is at least as new.
        Some(EtcdResponse::ReadDenied) | None => status.revision,
        Some(other) => return Err(unexpected_response(take, &other)),
    };
    Ok((status, revision))
}

fn unexpected_response(take: &TakeSnapshot, response: &EtcdResponse) -> CallError {
    let reason = format!("unexpected response: {response:?}");
    CallError::new(Fault::InvalidResponse, WHAT, &take.endpoint, reason)
}

/// Syncs the file to the disk, outside the threads of the async runtime.
async fn sync(path: &Path) -> Result<(), CallError> {
    let own = path.to_owned();
    let syncing = tokio::task::spawn_blocking(move || directory::open(&own)?.sync_all());
    let synced = syncing.await.unwrap_or_else(|error| Err(io::Error::other(error)));
    synced.map_err(|error| disk_error(WHAT, path, &error))
}

/// Reads a file of the backup store outside the threads of the async runtime. If it cannot be read now, that is an
/// error, and not damage.
pub(super) async fn read(
    path: &Path,
    form: Form,
    wanted: WantedDigests,
) -> Result<Result<Inspected, Damage>, CallError> {
    let inspected = move |file| match form {
        Form::Snapshot | Form::Database => inspect(file, wanted),
        Form::DataDir | Form::V2Backup => inspect_archive(file, wanted),
    };
    in_background(path, inspected).await
}

/// Computes the BLAKE3 digest of a stored file, outside the threads of the async runtime.
pub(super) async fn digest(path: &Path) -> Result<Result<String, Damage>, CallError> {
    in_background(path, |file| compute_blake3(&file)).await
}

async fn in_background<T: Send + 'static>(
    path: &Path,
    work: impl FnOnce(File) -> Result<T, Damage> + Send + 'static,
) -> Result<Result<T, Damage>, CallError> {
    let own = path.to_owned();
    let reading = tokio::task::spawn_blocking(move || match directory::open(&own) {
        Ok(file) => work(file),
        // The manifest exists without the file: this is permanent.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(Damage::file("the file is gone")),
        Err(error) => Err(Damage::from_read_error(None, &error)),
    });
    let ended = reading.await.map_err(|error| unreadable(path, format!("cannot be read: {error}")))?;
    match ended {
        Err(damage) if damage.unreadable => Err(unreadable(path, damage)),
        other => Ok(other),
    }
}

/// Fails if the file that was read back does not have the digest of what was written.
pub(super) fn check_written(same: bool, what: &str, path: &Path) -> Result<(), CallError> {
    if same {
        return Ok(());
    }
    let reason = "the disk does not hold what was written: the disk, or this machine's memory, is faulty";
    Err(CallError::new(Fault::Refused, what, path.display().to_string(), reason))
}

pub(super) fn to_json(manifest: &Manifest) -> Vec<u8> {
    let mut text = serde_json::to_vec_pretty(manifest).unwrap_or_default();
    text.push(b'\n');
    text
}
