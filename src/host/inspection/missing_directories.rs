//! Resolves etcd's default data directory, and finds the directories that a stopped unit lacks.

use std::collections::BTreeMap;

use super::software::MIN_BINARY_SIZE;
use crate::base::frame::Frame;
use crate::base::sort::CollectMap;
use crate::cluster::host::{Host, ServiceKind};
use crate::host::service::{
    Directories, DirectoryObstacle, NewDirectory, ServiceState, list_titled_records, strip_dir_prefix,
};
use crate::host::settings::ConfigKind;
use crate::host::settings::unit_paths::UnitPaths;
use crate::host::systemd::specifier::Specifiers;

/// The directories in which the mount points of volumes usually are.
const VOLUME_PARENTS: [&str; 2] = ["/mnt", "/media"];

/// A unit with a private mount namespace sees other paths than the host, so its paths are of no use.
fn find_unit_paths(host: &Host, service: &ServiceState, frame: &Frame) -> Option<UnitPaths> {
    let has_unit = matches!(service.kind, ServiceKind::Systemd | ServiceKind::Container) && service.unit.exists;
    let machine = frame.text("hostname").unwrap_or_default();
    let specifiers = Specifiers { unit: host.service.unit.trim_end_matches(".service"), machine: machine.trim() };
    (has_unit && !frame.is_yes("private_paths")).then(|| UnitPaths::read(&service.config, specifiers))
}

/// The directory against which etcd resolves relative paths, if it is certain.
pub(super) fn find_working_directory(host: &Host, service: &ServiceState, frame: &Frame) -> Option<String> {
    let config = &service.config;
    let scripts = config.files.iter().filter(|file| file.kind == ConfigKind::Script);
    let mut texts = scripts.filter_map(|file| file.text.as_deref()).chain(config.command.as_deref());
    let changes_directory = texts.any(|text| {
        text.split(|c: char| c.is_whitespace() || "\"';&|(".contains(c))
            .any(|word| matches!(word, "cd" | "pushd" | "-C") || word.starts_with("--chdir"))
    });
    let starts_etcd = config.arguments.first().is_some_and(|program| program.rsplit('/').next() == Some("etcd"));
    // A script named etcd may choose another directory.
    let is_binary =
        service.software.installed.iter().any(|(path, size)| path.ends_with("/etcd") && *size >= MIN_BINARY_SIZE);
    let is_understood =
        config.container.is_none() && config.find_doubt_about_start().is_none() && config.missing_files.is_empty();
    if changes_directory || !(starts_etcd && is_binary && is_understood) {
        return None;
    }
    find_unit_paths(host, service, frame)?.working
}

/// What exists of a path.
struct PathState {
    /// The path without links.
    real: String,
    /// The path itself, or its nearest ancestor that exists.
    existing: String,
    /// The mount point of that ancestor.
    mount_point: String,
    /// The target, if `existing` is a dangling link.
    dangling: Option<String>,
}

fn parse_path_states(frame: &Frame) -> BTreeMap<String, PathState> {
    let place = |(path, text): (String, String)| {
        let mut lines = text.lines().map(str::to_owned);
        let real = lines.next()?;
        let existing = lines.next()?;
        let mount_point = lines.next().unwrap_or_default();
        Some((path, PathState { real, existing, mount_point, dangling: lines.next().filter(|to| !to.is_empty()) }))
    };
    list_titled_records(frame, "place").into_iter().filter_map(place).collect_map()
}

fn is_within(path: &str, directory: &str) -> bool {
    path == directory || strip_dir_prefix(path, directory).is_some()
}

/// A directory that must exist before the start.
struct Target<'a> {
    path: &'a str,
    /// The path that the host has examined. It may be below `path`.
    tested: &'a str,
}

/// The directories that one stopped unit needs.
struct UnitNeeds<'a> {
    service: &'a ServiceState,
    frame: &'a Frame,
    unit: UnitPaths,
    /// The data directory as etcd is given it.
    data: Option<&'a str>,
    is_instance: bool,
}

impl<'a> UnitNeeds<'a> {
    fn find(host: &Host, service: &'a ServiceState, frame: &'a Frame) -> Option<Self> {
        let unit = find_unit_paths(host, service, frame).filter(|_| frame.is_yes("places_tested"))?;
        let data = service.storage.data_dir_link.as_deref().or(service.storage.data_dir.as_deref());
        Some(Self { service, frame, unit, data, is_instance: host.service.unit.contains('@') })
    }

    fn own_directories(&self) -> impl Iterator<Item = &str> {
        self.data.into_iter().chain(self.service.storage.wal_dir.as_deref()).filter(|path| path.starts_with('/'))
    }

    /// The paths without which systemd cannot start the unit, or etcd cannot write its data.
    fn list_required_paths(&self) -> impl Iterator<Item = &str> {
        let holds_data = |path: &str| self.own_directories().any(|own| is_within(own, path));
        let writable = self.unit.writable.iter().filter(move |one| !one.is_optional || holds_data(&one.path));
        let paths = self.unit.working.as_deref().into_iter().chain(writable.map(|one| one.path.as_str()));
        paths.filter(|path| *path != "/")
    }

    /// Whether etcd is known to be able to create this directory.
    fn can_etcd_create(&self, path: &str) -> bool {
        let is_root = self.service.unit.user.as_deref().is_none_or(|user| matches!(user, "root" | "0"));
        let is_open =
            self.frame.is_yes("access_tested") && !self.frame.all_texts("closed").iter().any(|one| one == path);
        self.service.config.container.is_none() && (is_root || is_open)
    }

    fn list_targets(&self) -> Vec<Target<'_>> {
        let data = self.data.filter(|data| data.starts_with('/') && !self.can_etcd_create(data));
        let wal = self.service.storage.wal_dir.as_deref().filter(|wal| !self.can_etcd_create(wal));
        // etcd creates its WAL next to the final path, and then renames it.
        let wal = wal.and_then(|wal| Some(Target { path: wal.rsplit_once('/')?.0, tested: wal }));

        let is_managed = |path: &str| {
            self.unit.managed.iter().any(|managed| is_within(managed, path))
                || self.unit.managed.iter().any(|managed| is_within(path, managed))
                    && self.own_directories().any(|own| own == path)
        };
        let all = self.list_required_paths().chain(data).map(|path| Target { path, tested: path }).chain(wal);
        all.filter(|target| !is_managed(target.path)).collect()
    }

    fn find_unmounted_volume(&self, places: &BTreeMap<String, PathState>) -> Option<DirectoryObstacle> {
        list_titled_records(self.frame, "unmounted").into_iter().find_map(|(source, mount_point)| {
            let is_on_it = |path: &&str| places.get(*path).is_some_and(|place| is_within(&place.real, &mount_point));
            let path = self.own_directories().chain(self.unit.working.as_deref()).find(is_on_it)?.to_owned();
            Some(DirectoryObstacle::NotMounted { path, mount_point, source })
        })
    }

    /// Why a missing path is not created.
    fn find_obstacle(&self, path: &str, place: &PathState) -> Option<DirectoryObstacle> {
        if let Some(target) = &place.dangling {
            return Some(DirectoryObstacle::DanglingLink { link: place.existing.clone(), target: target.clone() });
        }
        if place.mount_point == "/" && VOLUME_PARENTS.iter().any(|top| is_within(&place.real, top)) {
            return Some(DirectoryObstacle::NoVolume { path: path.to_owned() });
        }
        self.may_be_file(path).then(|| DirectoryObstacle::UnknownKind { path: path.to_owned() })
    }

    fn may_be_file(&self, path: &str) -> bool {
        let is_directory = self.own_directories().chain(self.unit.working.as_deref()).any(|own| is_within(own, path));
        !is_directory && path.rsplit('/').next().is_some_and(|name| name.contains('.'))
    }

    fn find_missing(&self) -> Directories {
        let places = parse_path_states(self.frame);
        let mut obstacle = self.find_unmounted_volume(&places);
        let mut missing: BTreeMap<&str, bool> = BTreeMap::new();

        // systemd alone knows the ID of a dynamic user.
        for Target { path, tested } in self.list_targets().into_iter().filter(|_| !self.unit.has_dynamic_user) {
            let Some(place) = places.get(tested) else { continue };
            // A restore creates the target of a linked data directory, and a join is refused without it.
            let is_data_link = self.service.storage.data_dir_link.as_ref() == Some(&place.existing);
            let exists = place.dangling.is_none() && place.existing.len() >= path.len();
            let is_left_to_unit = self.frame.is_yes("prepared") && self.may_be_file(path);
            if exists || is_left_to_unit || is_data_link && place.dangling.is_some() {
                continue;
            }

            obstacle = obstacle.or_else(|| self.find_obstacle(path, place));
            let parents = path.match_indices('/').map(|(end, _)| &path[..end]);
            for parent in parents.filter(|parent| parent.len() > place.existing.len()) {
                // Instances may run as different users, and share /var/lib/etcd.
                let is_own = !self.is_instance && parent.rsplit('/').next().is_some_and(|name| name.contains("etcd"));
                missing.entry(parent).or_insert(is_own);
            }
            missing.insert(path, true);
        }

        let missing = missing.into_iter().map(|(path, is_private)| NewDirectory { path: path.to_owned(), is_private });
        Directories { missing: missing.collect(), group: self.unit.group.clone(), obstacle }
    }
}

pub(super) fn find_missing_directories(host: &Host, service: &ServiceState, frame: &Frame) -> Directories {
    UnitNeeds::find(host, service, frame).map_or_default(|needs| needs.find_missing())
}

/// The paths of the unit that the script has not reported, as requests for a second round.
pub(super) fn list_untested_paths(host: &Host, service: &ServiceState, frame: &Frame) -> Vec<String> {
    let Some(needs) = UnitNeeds::find(host, service, frame) else { return Vec::new() };
    let tested = parse_path_states(frame);
    let untested = needs.list_required_paths().filter(|path| !tested.contains_key(*path) && !path.contains('\n'));
    untested.map(|path| format!("m{path}")).collect()
}

#[cfg(test)]
mod tests;
