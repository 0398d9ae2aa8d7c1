//! Reads the records of `inspect_storage.sh`.

use std::collections::BTreeMap;

use crate::base::frame::Frame;
use crate::base::sort::CollectMap;
use crate::cluster::description::{Directory, Mount};
use crate::cluster::version::Version;
use crate::host::service::{DiskState, DiskUsage, Inodes, ServiceState, StorageState, list_titled_records};

/// Measures the disks and the database of the directories that `data_paths` has found.
pub(super) fn read_disks(service: &mut ServiceState, frame: &Frame) {
    let storage = &service.storage;
    let (data_disk, data_usage) = storage.data_dir.as_ref().and_then(|path| read_disk(path, storage, frame)).unzip();
    let (wal_disk, wal_usage) = storage.wal_dir.as_ref().and_then(|path| read_disk(path, storage, frame)).unzip();
    let defrag_leftovers = list_leftovers("defrag_left", storage, frame);
    let snapshot_leftovers = list_leftovers("snapshot_left", storage, frame);

    let storage = &mut service.storage;
    storage.data_disk = data_disk;
    storage.data_usage = data_usage.unwrap_or_default();
    storage.wal_disk = wal_disk;
    storage.wal_usage = wal_usage.unwrap_or_default();
    storage.defrag_leftovers = defrag_leftovers;
    storage.snapshot_leftovers = snapshot_leftovers;
    let origins = list_titled_records(frame, "dir_origin").into_iter();
    storage.origins = origins.map(|(path, text)| (path, parse_origin(&text))).collect_map();

    let environment = &mut service.start_environment;
    let Some(data) = &environment.data_dir else { return };
    environment.data_version = find_record("db_version", &data.path, frame).and_then(|text| parse_data_version(&text));
    // The data has run on a version that rejects all v2 requests, so they are before the last Raft snapshot. Without a
    // `*.snap` file, the search for them cannot know that.
    if environment.data_version.is_some_and(|version| !version.replays_own_v2_requests()) {
        environment.v2_request = None;
    }
    environment.database_size = match parse_numbers(find_record("db_pages", &data.path, frame)).as_deref() {
        Some([page_size, pages]) => page_size.checked_mul(*pages),
        _ => None,
    };
}

/// Reads `TYPE SOURCE MOUNT_POINT`, and on the next line `USER:GROUP MODE` if the directory exists.
fn parse_origin(text: &str) -> Directory {
    let (mount, status) = text.split_once('\n').unwrap_or((text, ""));
    let mount = match mount.splitn(3, ' ').collect::<Vec<_>>()[..] {
        [file_system, source, point] => {
            Some(Mount { point: point.to_owned(), source: source.to_owned(), file_system: file_system.to_owned() })
        }
        _ => None,
    };
    let (owner, mode) = status.trim().rsplit_once(' ').unzip();
    Directory { link: None, mount, owner: owner.map(str::to_owned), mode: mode.map(str::to_owned) }
}

fn find_record(key: &str, directory: &str, frame: &Frame) -> Option<String> {
    list_titled_records(frame, key).into_iter().find(|(title, _)| title == directory).map(|(_, text)| text)
}

fn parse_numbers(text: Option<String>) -> Option<Vec<u64>> {
    text?.split_ascii_whitespace().map(|word| word.parse().ok()).collect()
}

fn read_disk(path: &str, storage: &StorageState, frame: &Frame) -> Option<(DiskState, DiskUsage)> {
    let [available, total, block, free, inodes, free_inodes] = parse_numbers(find_record("dir_disk", path, frame))?[..]
    else {
        return None;
    };
    let disk = DiskState { free: available.saturating_mul(block), total: total.saturating_mul(block), device: None };

    let used = list_used_space(path, storage, frame);
    let sum = |kind: &str| used.iter().filter(|(file, _)| file.kind == kind).map(|(_, bytes)| bytes).sum();
    let usage = DiskUsage {
        reserved: free.saturating_sub(available).saturating_mul(block),
        inodes: (inodes > 0).then_some(Inodes { free: free_inodes, total: inodes }),
        database: sum("database"),
        wal: sum("wal"),
        old_data: sum("old"),
    };
    Some((disk, usage))
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct UsedFile {
    /// `database`, `wal` or `old`.
    kind: String,
    path: String,
}

/// The bytes of the member's files and old data on the file system of `path`.
fn list_used_space(path: &str, storage: &StorageState, frame: &Frame) -> BTreeMap<UsedFile, u64> {
    let device = find_record("dir_device", path, frame);
    let own = [storage.data_dir.as_ref(), storage.wal_dir.as_ref()];

    let mut used = BTreeMap::new();
    for (directory, text) in list_titled_records(frame, "used") {
        let [kind, on_device, kibibytes, file] = text.splitn(4, ' ').collect::<Vec<_>>()[..] else { continue };
        if own.contains(&Some(&directory))
            && device.as_deref() == Some(on_device)
            && let Ok(kibibytes) = kibibytes.parse::<u64>()
        {
            used.insert(UsedFile { kind: kind.to_owned(), path: file.to_owned() }, kibibytes.saturating_mul(1024));
        }
    }
    used
}

/// The files next to the member's database that these records name, with their sizes. A name that etcd cannot have
/// chosen must not get into a command for the operator.
fn list_leftovers(key: &str, storage: &StorageState, frame: &Frame) -> BTreeMap<String, u64> {
    let Some(data) = &storage.data_dir else { return BTreeMap::new() };
    let directory = format!("{data}/member/snap/");
    let is_plain = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));

    let files = list_titled_records(frame, key)
        .into_iter()
        .filter(|(path, _)| path.strip_prefix(&directory).is_some_and(is_plain));
    files.filter_map(|(path, size)| Some((path, size.trim().parse().ok()?))).collect_map()
}

/// The cluster version, or the lower one that a downgrade allows.
fn parse_data_version(text: &str) -> Option<Version> {
    let cluster: Version = text.lines().next()?.strip_prefix("clusterVersion")?.parse().ok()?;
    let target =
        text.lines().find_map(|line| line.strip_prefix(r#""target-version":""#)?.split('"').next()?.parse().ok());
    Some(target.map_or(cluster, |target| cluster.min(target)))
}
