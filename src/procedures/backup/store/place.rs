//! Finds backups without an inventory. A place is a store, the directory of a cluster in it, or one backup, on this
//! machine or in a bucket.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::aws::read_environment;
use super::backup_list::{self, MANIFEST};
use super::bucket::{IDLE_TIMEOUT, ObjectBucket};
use super::{BackupStore, refused};
use crate::backup_list::BackupList;
use crate::base::files::scratch_dir;
use crate::cluster::host::OffSite;
use crate::cluster::inventory::parse_bucket_url;
use crate::op::{CallError, Fault};

const FIND: &str = "find the backups";

/// What contains the directories of clusters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Root {
    Store(PathBuf),
    Bucket(OffSite),
}

/// A directory with the backups of one cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterDirectory {
    pub root: Root,
    pub name: String,
    /// Set if the place is one backup.
    pub backup: Option<String>,
}

impl ClusterDirectory {
    /// All its backups, or only the one that the place names.
    pub async fn list_backups(&self) -> Result<BackupList, CallError> {
        let backups = match (&self.root, &self.backup) {
            (Root::Store(store), None) => return backup_list::list(&store.join(&self.name)),
            (Root::Store(store), Some(backup)) => backup_list::find(&store.join(&self.name), backup)?,
            (Root::Bucket(place), backup) => {
                let bucket = Box::pin(ObjectBucket::open(place, &self.name)).await?;
                let Some(backup) = backup else {
                    return Ok(Box::pin(bucket.list(IDLE_TIMEOUT)).await?.backup_list);
                };
                Box::pin(bucket.find(backup, IDLE_TIMEOUT)).await?
            }
        };
        Ok(BackupList { backups: backups.into_iter().collect(), broken: Vec::new() })
    }

    /// A store that is only for reading the attachments of its backups.
    pub fn open_store(&self, identity: Option<PathBuf>) -> BackupStore {
        let mut store = BackupStore::for_files(identity, None);
        match &self.root {
            Root::Store(path) => store.dir = path.join(&self.name),
            Root::Bucket(place) => {
                store.dir = scratch_dir().join(&self.name);
                store.off_site = vec![place.clone()];
            }
        }
        store
    }
}

/// The directories of clusters that a path or an `s3://` URL leads to. Only a store has several.
pub async fn find_clusters(place: &str) -> Result<Vec<ClusterDirectory>, CallError> {
    if place.starts_with("s3://") { Box::pin(find_in_bucket(place)).await } else { find_on_disk(Path::new(place)) }
}

fn find_on_disk(place: &Path) -> Result<Vec<ClusterDirectory>, CallError> {
    let failed = |error: std::io::Error| refused(FIND, format!("{}: {error}", place.display()));
    let mut path = std::path::absolute(place).map_err(failed)?;
    // `..` is not the name of a directory.
    if path.components().any(|part| part == std::path::Component::ParentDir) {
        path = path.canonicalize().map_err(failed)?;
    }
    if !path.metadata().map_err(failed)?.is_dir() {
        path.pop();
        if !path.join(MANIFEST).exists() {
            return Ok(Vec::new());
        }
    }

    if path.join(MANIFEST).exists() {
        let backup = path.file_name().map(|name| name.to_string_lossy().into_owned());
        path.pop();
        return Ok(vec![locate_on_disk(&path, backup)]);
    }
    if has_backups(&path) {
        return Ok(vec![locate_on_disk(&path, None)]);
    }

    let mut directories = BTreeSet::new();
    for entry in std::fs::read_dir(&path).map_err(failed)? {
        directories.insert(entry.map_err(failed)?.path());
    }
    Ok(directories.iter().filter(|path| has_backups(path)).map(|path| locate_on_disk(path, None)).collect())
}

/// A store may contain anything else, such as an unreadable `lost+found`.
fn has_backups(directory: &Path) -> bool {
    let mut entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries.any(|entry| entry.path().join(MANIFEST).exists())
}

fn locate_on_disk(directory: &Path, backup: Option<String>) -> ClusterDirectory {
    ClusterDirectory {
        root: Root::Store(directory.parent().unwrap_or(directory).to_owned()),
        name: directory.file_name().unwrap_or_default().to_string_lossy().into_owned(),
        backup,
    }
}

async fn find_in_bucket(url: &str) -> Result<Vec<ClusterDirectory>, CallError> {
    // An invalid URL may contain credentials, so it is not shown.
    let url = parse_bucket_url(url).map_err(|error| CallError::new(Fault::Refused, FIND, "S3", error.message))?;
    let place = OffSite { to: strip_file(&url).to_owned(), endpoint: read_endpoint_variable(), ..OffSite::default() };

    let manifests = ObjectBucket::list_manifests(&place).await?;
    Ok(locate_in_bucket(&place, &manifests))
}

/// The URL of the directory, if this is the URL of a file in a copy. Those are all encrypted or JSON.
fn strip_file(url: &str) -> &str {
    match split_last_segment(url) {
        Some((directory, file)) if matches!(file.rsplit_once('.'), Some((_, "age" | "json"))) => directory,
        _ => url,
    }
}

/// Returns `None` for the URL of a whole bucket.
fn split_last_segment(url: &str) -> Option<(&str, &str)> {
    url.rsplit_once('/').filter(|(parent, _)| *parent != "s3:/")
}

/// Later commands, and above all timers, may run without this variable.
fn read_endpoint_variable() -> Option<String> {
    let variables = read_environment().envs;
    let mut values = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"].into_iter().filter_map(|name| variables.get(name));
    values.find(|value| !value.is_empty()).cloned()
}

/// The manifests that are nearest to the URL show which level it names.
fn locate_in_bucket(place: &OffSite, manifests: &[String]) -> Vec<ClusterDirectory> {
    let count_levels = |key: &str| key.matches('/').count();
    let Some(levels) = manifests.iter().map(|key| count_levels(key)).min().filter(|levels| *levels <= 2) else {
        return Vec::new();
    };

    let mut found: Vec<ClusterDirectory> = Vec::new();
    for key in manifests.iter().filter(|key| count_levels(key) == levels) {
        if let Some(directory) = locate_manifest(place, key, levels == 0)
            && !found.contains(&directory)
        {
            found.push(directory);
        }
    }
    found
}

fn locate_manifest(place: &OffSite, key: &str, is_one_backup: bool) -> Option<ClusterDirectory> {
    let url = format!("{}/{key}", place.to);
    let (of_backup, _) = split_last_segment(&url)?;
    let (of_cluster, backup) = split_last_segment(of_backup)?;
    let (root, name) = split_last_segment(of_cluster)?;
    Some(ClusterDirectory {
        root: Root::Bucket(OffSite { to: root.to_owned(), ..place.clone() }),
        name: name.to_owned(),
        backup: is_one_backup.then(|| backup.to_owned()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn locate(url: &str, manifests: &[&str]) -> Vec<String> {
        let place = OffSite { to: strip_file(url).to_owned(), ..OffSite::default() };
        let manifests: Vec<String> = manifests.iter().map(ToString::to_string).collect();
        let describe = |found: ClusterDirectory| {
            let Root::Bucket(root) = found.root else { panic!("not a bucket") };
            format!("{} {} {}", root.to, found.name, found.backup.unwrap_or_default())
        };
        locate_in_bucket(&place, &manifests).into_iter().map(describe).collect()
    }

    #[test]
    fn the_depth_of_the_manifests_gives_the_level_of_a_url() {
        let store = ["a/1/manifest.json", "a/2/manifest.json", "b/1/manifest.json", "x/y/z/manifest.json"];
        assert_eq!(locate("s3://top", &store), ["s3://top a ", "s3://top b "]);
        assert_eq!(locate("s3://top/p/a", &["1/manifest.json"]), ["s3://top/p a "]);
        assert_eq!(locate("s3://top/p/a/1", &["manifest.json"]), ["s3://top/p a 1"]);
        assert_eq!(locate("s3://top/a/1/snapshot.db.zst.age", &["manifest.json"]), ["s3://top a 1"]);
        assert!(locate("s3://top", &["1/manifest.json"]).is_empty());
        assert!(locate("s3://top", &["x/y/z/manifest.json"]).is_empty());
    }
}
