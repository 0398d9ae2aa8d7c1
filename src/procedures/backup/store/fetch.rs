//! Copies the archive of a data directory from a host into the backup store.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use super::take::{check_written, digest, read};
use super::{ARCHIVE, BackupStore, backup_list, disk_error, publish_backup, unreadable};
use crate::backup_list::StoredBackup;
use crate::base::clock;
use crate::base::directory;
use crate::base::draft::DirDraft;
use crate::base::hash::{Blake3Writer, Sha256Writer};
use crate::cluster::member::Id;
use crate::etcd_files::{BackupMethod, BackupSource, Inspected, Manifest, WantedDigests};
use crate::op::backup_store::Fetch;
use crate::op::host::FilePart;
use crate::op::{CallError, Fault, ProgressSink};
use crate::transport::host::Hosts;

/// The number of bytes that are requested from a host at a time, and the time limit for them.
pub(super) const PART: u64 = 16 << 20;
pub(super) const PART_TIMEOUT: Duration = Duration::from_secs(120);

impl BackupStore {
    pub(super) async fn fetch(&self, fetch: &Fetch, hosts: &Hosts, watch: &dyn ProgressSink) -> Result<(), CallError> {
        let what = format!("fetch {} from {}", fetch.path, fetch.host);
        let draft = self.begin_draft(&fetch.name, &what)?;
        let (path, hidden) = self.new_file(draft.dir(), ARCHIVE, &what)?;

        let (sha256, blake3) = download(fetch, &path, hosts, watch).await?;
        if sha256 != fetch.sha256 {
            let reason = format!("its SHA-256 is {sha256}, on the host it was {}", fetch.sha256);
            return Err(CallError::new(Fault::Refused, what, &fetch.host, reason));
        }

        let manifest = self.inspect_download(fetch, &path, &blake3, &what).await?;
        self.publish_download(draft, hidden.as_ref(), manifest, &what, watch).map(drop)
    }

    /// Reads a downloaded file back, and returns its manifest. `blake3` is the digest of what was written.
    pub(super) async fn inspect_download(
        &self,
        fetch: &Fetch,
        path: &Path,
        blake3: &str,
        what: &str,
    ) -> Result<Manifest, CallError> {
        let (found, damage) = match read(path, fetch.form, WantedDigests::Blake3).await? {
            Ok(found) => (found, None),
            Err(damage) if fetch.keep_damaged => {
                let size = path.metadata().map_err(|error| unreadable(path, error))?.len();
                let stored = digest(path).await?.map_err(|damage| unreadable(path, damage))?;
                (Inspected::unread(fetch.form, size, stored), Some(damage.to_string()))
            }
            Err(damage) => return Err(unreadable(path, damage)),
        };
        check_written(found.blake3 == blake3, what, path)?;

        let now = clock::now();
        let mut manifest = Manifest {
            // A run may be resumed much later, and a host's clock may be ahead.
            taken: fetch.taken.map_or(now, |taken| taken.min(now)),
            step: fetch.step.clone(),
            sha256: fetch.sha256.clone(),
            source: with_identity(&fetch.source, found.identity),
            ..self.new_manifest(&fetch.name, BackupMethod::Cold, fetch.run.as_ref(), ARCHIVE, found)
        };
        // Outside of a run, the data may be much older than its download.
        if fetch.run.is_some() {
            manifest.taken_after = backup_list::list_dates_after(&self.dir, now);
        }
        if damage.is_some() {
            // Without `reader`, a later verification reads the content again instead of trusting the digest.
            manifest = Manifest { damage, verified: None, reader: None, ..manifest };
        }
        Ok(manifest)
    }

    /// `hidden`: the downloaded file, if it has yet to be encrypted.
    pub(super) fn publish_download(
        &self,
        draft: DirDraft,
        hidden: Option<&File>,
        mut manifest: Manifest,
        what: &str,
        watch: &dyn ProgressSink,
    ) -> Result<StoredBackup, CallError> {
        if let Some(file) = hidden {
            tokio::task::block_in_place(|| self.store(file, draft.dir(), &[], &mut manifest, what, watch))?;
        }
        publish_backup(draft, manifest, what)
    }
}

/// The source of a backup. What it lacks is taken from the log.
pub(super) fn with_identity(source: &BackupSource, identity: Option<(Id, Id)>) -> BackupSource {
    BackupSource {
        member_id: source.member_id.or(identity.map(|(member, _)| member)),
        cluster_id: source.cluster_id.or(identity.map(|(_, cluster)| cluster)),
        ..source.clone()
    }
}

/// Downloads the archive in parts, each over a connection that may be a new one. Returns its SHA-256 and BLAKE3.
async fn download(
    fetch: &Fetch,
    to: &Path,
    hosts: &Hosts,
    watch: &dyn ProgressSink,
) -> Result<(String, String), CallError> {
    let failed = |error: io::Error| disk_error("fetch a backup", to, &error);
    let file = directory::create(to).map_err(failed)?;
    let mut writer = Sha256Writer::new(Blake3Writer::new(file));
    let mut done = 0;

    loop {
        let part = hosts.read_part(&fetch.host, &fetch.path, done, PART, PART_TIMEOUT, watch);
        let FilePart { bytes, size } = Box::pin(part).await?;
        writer.write_all(&bytes).map_err(failed)?;
        done += bytes.len() as u64;
        watch.bytes(done, Some(size));
        if done >= size {
            break;
        }
    }

    let (writer, sha256) = writer.finish();
    let (file, blake3) = writer.finish();
    file.sync_all().map_err(failed)?;
    Ok((sha256, blake3))
}
