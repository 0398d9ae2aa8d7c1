//! Finds the local binaries that can boot a backup.

use std::env;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::backup_list::StoredBackup;
use crate::cluster::version::ALLOW_ARM64;
use crate::cluster::version::Version;
use crate::cluster::version::table::V3_3;
use crate::etcd_files::Form;
use crate::etcd_files::data_dir::V2_DIR;
use crate::procedures::backup::store::check_executable;
use crate::transport::process;

/// Older versions are not known to run with sockets alone.
const OLDEST: Version = V3_3;
/// The data directory is at the top of the archive.
const OWN: &str = "";

pub(super) struct Tools {
    /// The path of etcd.
    pub(super) etcd: String,
    pub(super) version: Version,
    pub(super) restore: RestoreMethod,
    /// The version of the etcd that wrote a data directory; `None`: unknown.
    pub(super) of_data: Option<(u16, u16)>,
    pub(super) v2_data: bool,
}

/// How the data directory is made.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum RestoreMethod {
    /// By `snapshot restore` of this binary.
    Binary(String),
    /// It is in this directory of the archive.
    Unpack(&'static str),
}

impl Tools {
    /// Whether the data was written by another version of etcd than the one here.
    pub(super) fn is_foreign(&self) -> bool {
        self.of_data != Some(self.version.series())
    }
}

/// Finds the binaries for this backup, preferring those in `dir`. The error explains why it cannot be booted.
pub(super) async fn find(backup: &StoredBackup, dir: Option<&Path>) -> Result<Tools, String> {
    let manifest = &backup.manifest;
    let etcd = find_etcd(dir)?.display().to_string();
    let version = version_of(&[&etcd, "--version"]).await.ok_or("no etcd here")?;
    if version < OLDEST {
        return Err(format!("etcd {version} here is too old to be shut off from others"));
    }

    let is_data_dir = matches!(manifest.form, Form::DataDir | Form::V2Backup);
    let parsed = |text: Option<&str>| text?.parse::<Version>().ok();
    let stored = parsed(manifest.content.storage_version.as_deref());
    let of_cluster = parsed(manifest.content.cluster_version.as_deref());
    let of_data = manifest.source.version.or(stored).or(of_cluster).filter(|_| is_data_dir);
    let newer = [stored, of_data].into_iter().flatten().find(|written| version.series() < written.series());
    if let Some(newer) = newer {
        return Err(format!("etcd {version} here is older than the backup's data, {newer}"));
    }

    if !is_data_dir {
        let restore = RestoreMethod::Binary(restorer(dir).await?);
        return Ok(Tools { etcd, version, restore, of_data: Some(version.series()), v2_data: false });
    }

    if manifest.v2_data && !version.has_v2_api() {
        return Err(format!("etcd {version} here reads no v2 data"));
    }
    // A recovery starts from the same directory.
    let dir = if manifest.is_etcdctl_backup() { V2_DIR } else { OWN };
    Ok(Tools {
        etcd,
        version,
        restore: RestoreMethod::Unpack(dir),
        of_data: of_data.map(Version::series),
        v2_data: manifest.v2_data,
    })
}

async fn restorer(dir: Option<&Path>) -> Result<String, String> {
    if let Some(etcdutl) = find_binary("etcdutl", dir)
        && version_of(&[&etcdutl, "version"]).await.is_some()
    {
        return Ok(etcdutl);
    }
    let etcdctl = find_binary("etcdctl", dir).ok_or("no etcdutl here")?;
    match version_of(&[&etcdctl, "version"]).await {
        Some(tool) if tool.etcdctl_can_restore() => Ok(etcdctl),
        _ => Err("no etcdutl here".to_owned()),
    }
}

/// The etcd executable in `dir`, or else on `$PATH`.
pub(in crate::procedures::backup::store) fn find_etcd(dir: Option<&Path>) -> Result<PathBuf, String> {
    let mut reason = "no etcd here".to_owned();
    for path in list_etcd_files(dir) {
        match check_executable(&path) {
            Ok(()) => return Ok(path),
            Err(refusal) => reason = refusal,
        }
    }
    Err(reason)
}

/// The files named etcd in `dir` and on `$PATH`. Some may be scripts.
pub(in crate::procedures::backup::store) fn list_etcd_files(dir: Option<&Path>) -> Vec<PathBuf> {
    let in_dir = dir.and_then(|dir| place("etcd", Some(dir)));
    in_dir.into_iter().chain(list_on_path("etcd")).collect()
}

/// The path of a binary in `dir`, or else on `$PATH`.
fn find_binary(name: &str, dir: Option<&Path>) -> Option<String> {
    let found = dir.and_then(|dir| place(name, Some(dir))).or_else(|| place(name, None));
    found.map(|path| path.display().to_string())
}

/// The first version that a binary prints.
pub(in crate::procedures::backup::store) async fn version_of(argv: &[&str]) -> Option<Version> {
    let ended = process::run(argv, &[("ETCDCTL_API", "3"), ALLOW_ARM64], Duration::from_secs(10)).await.ok()?;
    let mut lines = ended.stdout.lines();
    lines.find_map(|line| line.rsplit(' ').next()?.trim().parse().ok())
}

pub(crate) fn place(name: &str, dir: Option<&Path>) -> Option<PathBuf> {
    if let Some(dir) = dir {
        // Binaries are also started in other directories.
        return std::path::absolute(dir.join(name)).ok().filter(|path| path.is_file());
    }
    list_on_path(name).into_iter().next()
}

fn list_on_path(name: &str) -> Vec<PathBuf> {
    let dirs = env::var_os("PATH").unwrap_or_default();
    let places = env::split_paths(&dirs).map(|dir| dir.join(name));
    places.filter(|path| path.is_absolute() && path.is_file()).collect()
}
