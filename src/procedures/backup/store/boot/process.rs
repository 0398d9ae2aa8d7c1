//! The temporary etcd: its data directory, its start and its end.

use std::fs::{DirBuilder, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use super::BootFailure;
use super::client::{self, ServedContent};
use super::tools::{RestoreMethod, Tools};
use crate::backup_list::StoredBackup;
use crate::base::directory;
use crate::etcd_files::source::FileSource;
use crate::etcd_files::{Form, archive};
use crate::procedures::backup::store::extract::part;
use crate::procedures::backup::store::local_etcd::{LocalEtcd, isolation_settings, last_line, read_log};
use crate::transport::process;

/// The time limits for the restore, and for etcd until it serves.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(3600);
const START_TIMEOUT: Duration = Duration::from_secs(600);
const ASK_EVERY: Duration = Duration::from_millis(100);

/// Restores the backup into the directory `data`.
pub(super) async fn restore(backup: &StoredBackup, dir: &Path, tools: &Tools) -> Result<(), BootFailure> {
    let data = dir.join("data");
    let binary = match &tools.restore {
        RestoreMethod::Binary(binary) => binary,
        RestoreMethod::Unpack(of) => {
            let from = backup.path.clone();
            let of = *of;
            let unpacking = tokio::task::spawn_blocking(move || unpack(Path::new(&from), of, &data));
            let unpacked = unpacking.await.map_err(io::Error::other).flatten();
            return unpacked
                .map_err(|error| BootFailure::failed(format!("{} cannot be unpacked: {error}", backup.path)));
        }
    };

    let data_dir = data.display().to_string();
    let mut argv = vec![binary.as_str(), "snapshot", "restore", &backup.path, "--data-dir", &data_dir];
    if backup.manifest.form == Form::Database {
        argv.push("--skip-hash-check");
    }
    // Only etcdctl reads it.
    let output = process::run(&argv, &[("ETCDCTL_API", "3")], RESTORE_TIMEOUT)
        .await
        .map_err(|error| BootFailure::failed(format!("{binary} cannot be started: {error}")))?;

    // A zero exit status does not guarantee success.
    if output.code == Some(0) && data.join("member/snap/db").exists() {
        return Ok(());
    }
    let last = output.stderr.lines().last().unwrap_or("no output");
    Err(BootFailure::from_output(&format!("{binary} cannot restore it"), &output.stderr, last))
}

/// Unpacks the data directory in the directory `of` of the archive.
fn unpack(from: &Path, of: &str, data: &Path) -> io::Result<()> {
    let source = FileSource::new(directory::open(from)?)?;
    let entries = archive::list_contiguous_files(&source).map_err(|damage| io::Error::other(damage.to_string()))?;
    // Only created here: if the caller stops waiting, it removes these directories, and no file may appear after that.
    for dir in ["member/snap", "member/wal"] {
        DirBuilder::new().recursive(true).mode(0o700).create(data.join(dir))?;
    }
    let inner = entries.iter().filter_map(|entry| Some((entry.path.strip_prefix(of)?, entry)));
    for (name, entry) in inner.filter(|(name, _)| name.starts_with("member/")) {
        let path = path_in(data, name)?;
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
        let copied = io::copy(&mut part(from, entry)?, &mut file)?;
        if copied != entry.size {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(())
}

/// The path of a file in the directory. A name in an archive must not lead out of it.
fn path_in(data: &Path, name: &str) -> io::Result<PathBuf> {
    let plain = Path::new(name).components().all(|part| matches!(part, Component::Normal(_)));
    if plain {
        return Ok(data.join(name));
    }
    Err(io::Error::other(format!("{name} leads out of the data directory")))
}

/// A running etcd.
pub(super) struct BootedEtcd<'a> {
    process: LocalEtcd,
    dir: &'a Path,
    tools: &'a Tools,
}

impl<'a> BootedEtcd<'a> {
    pub(super) fn from(dir: &'a Path, tools: &'a Tools) -> Result<Self, BootFailure> {
        let mut settings = isolation_settings();
        // The other members are not here, so it starts as a cluster of one.
        if matches!(tools.restore, RestoreMethod::Unpack(_)) {
            settings["force-new-cluster"] = true.into();
        }
        if tools.v2_data {
            settings["enable-v2"] = true.into();
        }
        let process = LocalEtcd::start(&tools.etcd, dir, &settings)
            .map_err(|error| BootFailure::failed(format!("etcd cannot be started: {error}")))?;
        Ok(Self { process, dir, tools })
    }

    /// Waits until etcd is the leader and serves its data.
    pub(super) async fn serves(&mut self) -> Result<ServedContent, BootFailure> {
        self.process.confirm_data_dir(self.dir).await.map_err(|error| BootFailure::failed(error.to_string()))?;

        let asked = async {
            loop {
                if let Ok(Some(status)) = self.process.child.try_wait() {
                    return Err(self.ended(&status.to_string()));
                }
                if let Some(served) = client::served(self.dir).await {
                    return Ok(served);
                }
                tokio::time::sleep(ASK_EVERY).await;
            }
        };
        tokio::time::timeout(START_TIMEOUT, asked).await.unwrap_or_else(|_| {
            let last = last_line(&read_log(self.dir));
            Err(BootFailure::failed(format!("etcd did not serve within {} s: {last}", START_TIMEOUT.as_secs())))
        })
    }

    fn ended(&self, status: &str) -> BootFailure {
        let log = read_log(self.dir);
        // The last writes may be only in the WAL, which only etcd reads completely.
        if log.contains("is lower than determined cluster version") {
            let version = self.tools.version;
            return BootFailure::NotTried(format!(
                "etcd {version} here is older than the backup's data, according to its log"
            ));
        }
        let what = format!("etcd {} ended at its start ({status})", self.tools.version);
        match BootFailure::from_output(&what, &log, &last_line(&log)) {
            BootFailure::Failed(error) if self.tools.is_foreign() && error.fault != crate::op::Fault::DiskFull => {
                BootFailure::NotTried(format!("{}; another version wrote the data", error.message))
            }
            halt => halt,
        }
    }
}
