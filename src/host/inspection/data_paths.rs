//! Where etcd's data and WAL are: as configured, and as found on the disk.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::{missing_directories, v2_requests};
use crate::base::frame::Frame;
use crate::base::sort::CollectMap;
use crate::cluster::host::Host;
use crate::cluster::member::{Id, MemberIds};
use crate::etcd_files::wal::{SegmentName, SegmentReader};
use crate::host::service::{ServiceState, list_titled_records};
use crate::host::settings::next_start::{ResolvedDir, StartEnvironment};
use crate::host::settings::unit_paths::resolve_path;

/// The names of the directories next to a path are derived from it.
fn trim_trailing_slashes(path: &str) -> &str {
    match path.trim_end_matches('/') {
        "" => path,
        bare => bare,
    }
}

/// The path itself, or a directory above it, may be a link.
fn resolve_links(path: &str, frame: &Frame) -> String {
    let links: BTreeMap<String, String> = list_titled_records(frame, "link").into_iter().collect_map();
    let resolved = links.iter().rev().find_map(|(link, to)| match path.strip_prefix(link)? {
        "" => Some(to.clone()),
        rest => rest.starts_with('/').then(|| format!("{to}{rest}")),
    });
    resolved.unwrap_or_else(|| path.to_owned())
}

/// etcd resolves a relative path against its working directory.
fn make_absolute(path: &str, working: Option<&str>) -> String {
    let resolved = resolve_path(working, path).filter(|_| !path.starts_with('/'));
    resolved.unwrap_or_else(|| path.to_owned())
}

/// The data directory of a member whose settings have none: the inventory's, or else etcd's default.
fn find_default_data_dir(host: &Host, name: Option<&str>, working: Option<&str>) -> Option<String> {
    let name = name.filter(|name| !name.is_empty()).unwrap_or("default");
    host.data_dir.clone().or_else(|| resolve_path(working, &format!("./{name}.etcd")))
}

/// Reads the paths of the data directory and the WAL directory, and what they contain.
pub(super) fn read_data_paths(host: &Host, service: &mut ServiceState, frame: &Frame) {
    let working = missing_directories::find_working_directory(host, service, frame);
    let working = working.as_deref();
    let configured = |key: &str, known: &Option<String>| {
        let set = service.setting(key).map(trim_trailing_slashes).filter(|path| !path.is_empty());
        set.map(|path| make_absolute(path, working)).or_else(|| known.clone())
    };

    // The file that the process has read may be gone, as after a temporary override. It may have set the directory.
    let has_same_file = service.setting("config-file") == service.config.value("config-file");
    let default = find_default_data_dir(host, service.setting("name"), working.filter(|_| has_same_file));
    let data = configured("data-dir", &default);
    let configured_wal = configured("wal-dir", &host.wal_dir);

    service.storage.data_dir = data.as_ref().map(|path| resolve_links(path, frame));
    service.storage.data_dir_link = data.clone().filter(|_| data != service.storage.data_dir);
    let default_wal = service.storage.data_dir.as_ref().map(|data| format!("{data}/member/wal"));
    service.storage.wal_dir =
        configured_wal.as_ref().map(|path| resolve_links(path, frame)).filter(|wal| Some(wal) != default_wal.as_ref());

    if let Some(path) = &service.storage.data_dir {
        service.storage.data_dir_exists = frame.all_texts("dir").contains(path);
        service.storage.data_dir_empty = frame.all_texts("dir_empty").contains(path);
        service.storage.data_dir_is_mount = frame.all_texts("dir_mount").contains(path);
    }
    service.storage.data_size = measure_data_size(service, frame);
    if let Some(path) = &service.storage.wal_dir {
        service.storage.wal_dir_is_mount = frame.all_texts("dir_mount").contains(path);
    }

    let separate_wal = configured_wal.filter(|_| service.storage.wal_dir.is_some());
    service.storage.directories = missing_directories::find_missing_directories(host, service, frame);
    service.storage.create_data_error = explain_create_failure(service, frame, separate_wal.as_ref());

    let ours = [service.storage.data_dir.as_ref(), service.storage.wal_dir.as_ref()];
    let holders = list_titled_records(frame, "holder").into_iter().filter(|(path, _)| ours.contains(&Some(path)));
    let holders: BTreeSet<String> = holders.map(|(_, holder)| holder.trim().to_owned()).collect();
    service.storage.holders = holders.into_iter().collect();

    service.storage.raft_snapshot = list_titled_records(frame, "raft_snapshot").into_iter().find_map(|(dir, name)| {
        let index = name.trim().strip_suffix(".snap")?.rsplit('-').next()?;
        let index = u64::from_str_radix(index, 16).ok()?;
        (service.storage.data_dir.as_ref() == Some(&dir)).then_some(index)
    });
    service.storage.has_v2_traces = frame.text("v2_traces").is_some();
    service.storage.ids = parse_member_ids(service, frame);
    service.start_environment = read_start_environment(host, service, frame, working);
}

fn parse_member_ids(service: &ServiceState, frame: &Frame) -> Option<MemberIds> {
    let on_disk = || {
        let directory = service
            .storage
            .wal_dir
            .clone()
            .or_else(|| Some(format!("{}/member/wal", service.storage.data_dir.as_ref()?)))?;
        frame.all_bytes("wal_head").iter().find_map(|record| record.strip_prefix(format!("{directory}\n").as_bytes()))
    };
    let mut reader = SegmentReader::new(0, 0);
    reader.open(SegmentName { seq: 0, index: 0 }, u64::MAX, true);
    let _later_records_do_not_matter = reader.feed(frame.bytes("open_wal_head").or_else(on_disk)?);
    reader.finish().identity.map(|(member, cluster)| MemberIds { cluster: Id(cluster), member: Id(member) })
}

/// What the next start will find: its data and WAL directories, and those that are in use now.
fn read_start_environment(
    host: &Host,
    service: &ServiceState,
    frame: &Frame,
    working: Option<&str>,
) -> StartEnvironment {
    let existing = frame.all_texts("dir");
    let empty = frame.all_texts("dir_empty");
    let dir = |key: &str, known: &Option<String>| {
        let set = service.config.value(key).map(trim_trailing_slashes).filter(|path| !path.is_empty());
        // The inventory counts only if there is no setting.
        let known = known.as_deref().filter(|_| !service.settings.contains_key(key));
        let path = resolve_links(&make_absolute(set.or(known)?, working), frame);
        let filled = existing.contains(&path) && !empty.contains(&path);
        Some(ResolvedDir { path, has_content: filled })
    };
    let data = dir("data-dir", &find_default_data_dir(host, service.config.value("name"), working));
    let default_wal = data.as_ref().map(|data| format!("{}/member/wal", data.path));
    let log = dir("wal-dir", &host.wal_dir).filter(|log| Some(&log.path) != default_wal.as_ref());

    // k3s runs etcd in its own process.
    let runs =
        (service.process.main_pid.is_some() || frame.bytes("held").is_some()) && service.process.read_error.is_none();
    // The script also reports the host's unrelated directory at the path that the data has in a container.
    let named = |path: &String| {
        let outside = service.config.mounts().and_then(|mounts| mounts.to_host_path(path));
        data.as_ref().is_some_and(|data| data.path == *path || outside.as_ref() == Some(&data.path))
    };

    StartEnvironment {
        running_data_dir: service.storage.data_dir.clone().filter(|_| runs),
        running_wal_dir: service.storage.wal_dir.clone().filter(|_| runs),
        other_data_dirs: frame.all_texts("dir_member").into_iter().filter(|path| !named(path)).collect(),
        version: service.software.version,
        addresses: parse_bindable_addresses(frame),
        v2_request: v2_requests::find_start_obstacle(service, frame),
        v2_before_upgrade: v2_requests::find_upgrade_obstacle(service, frame),
        data_dir: data,
        wal_dir: log,
        ..StartEnvironment::default()
    }
}

/// All addresses that etcd can listen on. They are unknown if the host allows binding to foreign addresses.
fn parse_bindable_addresses(frame: &Frame) -> Option<Vec<IpAddr>> {
    let text = frame.text("listen")?;
    if text.lines().any(|line| line == "any") {
        return None;
    }
    let address = |text: &str| -> Option<IpAddr> {
        let plain = || u128::from_str_radix(text, 16).ok().map(|bits| IpAddr::from(bits.to_be_bytes()));
        text.parse().ok().or_else(plain)
    };
    let found: Vec<IpAddr> = text.lines().filter_map(|line| address(line.strip_prefix("address ")?)).collect();
    (!found.is_empty()).then_some(found)
}

/// The size of etcd's files in the data directory and in a separate WAL directory.
fn measure_data_size(service: &ServiceState, frame: &Frame) -> Option<u64> {
    let sizes: BTreeMap<String, String> = list_titled_records(frame, "dir_size").into_iter().collect_map();
    let kibibytes = |path: &String| sizes.get(path)?.trim().parse::<u64>().ok();
    let data = service.storage.data_dir.as_ref().and_then(kibibytes)?;
    Some((data + service.storage.wal_dir.as_ref().and_then(kibibytes).unwrap_or(0)) * 1024)
}

/// Why etcd could not start without its present data. It creates a missing data directory, but not the target of a
/// link. It creates a new WAL next to the final path, and then renames it. `wal_dir` is the configured path.
fn explain_create_failure(service: &ServiceState, frame: &Frame, wal_dir: Option<&String>) -> Option<String> {
    let user = service.unit.user.as_deref().unwrap_or("root");
    let closed = |key: &str, path: &String| frame.all_texts(key).contains(path);

    if let Some(link) = service.storage.data_dir_link.as_ref().filter(|_| !service.storage.data_dir_exists) {
        let to = service.storage.data_dir.as_deref().unwrap_or_default();
        return Some(format!("{link} is a link to {to}, which does not exist, and etcd does not create it"));
    }

    if let Some(path) = service.storage.data_dir_link.as_ref().or(service.storage.data_dir.as_ref()) {
        let stays = service.storage.data_dir_empty
            || service.storage.data_dir_is_mount
            || service.storage.data_dir_link.is_some();
        let kept = service.storage.data_dir_exists && stays;
        if !service.storage.directories.lacks(path) && closed("closed", path) && (kept || closed("closed_around", path))
        {
            return Some(if service.storage.data_dir_exists {
                format!("{path} exists, but etcd runs as {user}, who may not write in it")
            } else {
                format!("{path} does not exist, and etcd runs as {user}, who may not create it")
            });
        }
    }

    let path = wal_dir?;
    if service.storage.wal_dir_is_mount {
        return Some(format!(
            "{path} is a mount point: etcd renames a new log to that name, which a mount point does not allow"
        ));
    }
    let gets_parent = path.rsplit_once('/').is_some_and(|(parent, _)| service.storage.directories.lacks(parent));
    (closed("closed_around", path) && !gets_parent).then(|| {
        format!("etcd creates a new log next to {path} and renames it, but runs as {user}, who may not do so there")
    })
}
