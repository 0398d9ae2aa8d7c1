//! etcd's binaries on this machine. Hosts without `etcdutl`, such as those of Kubernetes, get it from here for a
//! restore.

use std::fs::File;
use std::path::Path;

use super::boot::tools::{find_etcd, place, version_of};
use super::unreadable;
use crate::base::hash::sha256_reader;
use crate::op::CallError;
use crate::op::backup_store::LocalTool;

/// The binary with this name in `dir`, or else on `$PATH`, if it runs and reports its version.
pub(super) async fn find(name: &str, dir: Option<&Path>) -> Result<Option<LocalTool>, CallError> {
    let (path, argument) =
        if name == "etcd" { (find_etcd(dir).ok(), "--version") } else { (place(name, dir), "version") };
    let Some(path) = path else {
        return Ok(None);
    };
    let shown = path.display().to_string();
    let Some(version) = version_of(&[&shown, argument]).await else {
        return Ok(None);
    };
    let read = tokio::task::block_in_place(|| File::open(&path).and_then(sha256_reader));
    let (sha256, _) = read.map_err(|error| unreadable(&path, error))?;
    Ok(Some(LocalTool { path: shown, sha256, version }))
}
