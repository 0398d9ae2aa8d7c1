//! Resolves etcd's default data directory, and finds the directories that a stopped unit lacks.

use std::collections::BTreeMap;

use super::super::frame::Frame;
use crate::base::sort::CollectMap;
use crate::cluster::host::{Host, ServiceKind};
use crate::host::service::{Directories, DirectoryObstacle, NewDirectory, ServiceState, strip_dir_prefix, titled};
use crate::host::settings::ConfigKind;
use crate::host::settings::unit_paths::UnitPaths;
use crate::host::systemd::specifier::Specifiers;

/// A smaller file named etcd is a script, which may choose another directory.
const MIN_BINARY: u64 = 1 << 20;

/// The directories in which the mount points of volumes usually are.
const FOR_VOLUMES: [&str; 2] = ["/mnt", "/media"];

/// The paths of the unit. `None`: etcd has no unit, or sees other paths than the host.
fn unit_paths(host: &Host, service: &ServiceState, frame: &Frame) -> Option<UnitPaths> {
    let has_unit = matches!(service.kind, ServiceKind::Systemd | ServiceKind::Container) && service.unit.exists;
    let machine = frame.text("hostname").unwrap_or_default();
    let specifiers = Specifiers { unit: host.service.unit.trim_end_matches(".service"), machine: machine.trim() };
    (has_unit && !frame.is_yes("private_paths")).then(|| UnitPaths::read(&service.config, specifiers))
}

/// The directory against which etcd resolves relative paths, if it is certain.
pub(super) fn working_directory(host: &Host, service: &ServiceState, frame: &Frame) -> Option<String> {
    let config = &service.config;
    let scripts = config.files.iter().filter(|file| file.kind == ConfigKind::Script);
    let mut texts = scripts.filter_map(|file| file.text.as_deref()).chain(config.command.as_deref());
    let changes_directory = texts.any(|text| {
        text.split(|c: char| c.is_whitespace() || "\"';&|(".contains(c))
            .any(|word| matches!(word, "cd" | "pushd" | "-C") || word.starts_with("--chdir"))
    });
    let starts_etcd = config.arguments.first().is_some_and(|program| program.rsplit('/').next() == Some("etcd"));
    let is_binary =
        service.software.installed.iter().any(|(path, size)| path.ends_with("/etcd") && *size >= MIN_BINARY);
    let is_understood =
        config.container.is_none() && config.doubt_about_start().is_none() && config.missing_files.is_empty();
    if changes_directory || !(starts_etcd && is_binary && is_understood) {
        return None;
    }
    unit_paths(host, service, frame)?.working
}

/// What exists of a path.
struct Place {
    /// The path without links.
    real: String,
    /// The path itself, or its nearest ancestor that exists.
    existing: String,
    /// The mount point of that ancestor.
    mount_point: String,
    /// The target, if `existing` is a dangling link.
    dangling: Option<String>,
}

fn places(frame: &Frame) -> BTreeMap<String, Place> {
    let place = |(path, text): (String, String)| {
        let mut lines = text.lines().map(str::to_owned);
        let real = lines.next()?;
        let existing = lines.next()?;
        let mount_point = lines.next().unwrap_or_default();
        Some((path, Place { real, existing, mount_point, dangling: lines.next().filter(|to| !to.is_empty()) }))
    };
    titled(frame, "place").into_iter().filter_map(place).collect_map()
}

fn is_within(path: &str, directory: &str) -> bool {
    path == directory || strip_dir_prefix(path, directory).is_some()
}

/// The directories that one stopped unit needs.
struct Needed<'a> {
    service: &'a ServiceState,
    frame: &'a Frame,
    unit: UnitPaths,
    /// The data directory as etcd is given it.
    data: Option<&'a str>,
    is_instance: bool,
}

impl<'a> Needed<'a> {
    fn of(host: &Host, service: &'a ServiceState, frame: &'a Frame) -> Option<Self> {
        let unit = unit_paths(host, service, frame).filter(|_| frame.is_yes("places_tested"))?;
        let data = service.storage.data_dir_link.as_deref().or(service.storage.data_dir.as_deref());
        Some(Self { service, frame, unit, data, is_instance: host.service.unit.contains('@') })
    }

    fn own(&self) -> impl Iterator<Item = &str> {
        self.data.into_iter().chain(self.service.storage.wal_dir.as_deref()).filter(|path| path.starts_with('/'))
    }

    /// The paths without which systemd cannot start the unit, or etcd cannot write its data.
    fn of_unit(&self) -> impl Iterator<Item = &str> {
        let holds_data = |path: &str| self.own().any(|own| is_within(own, path));
        let writable = self.unit.writable.iter().filter(move |one| !one.is_optional || holds_data(&one.path));
        let paths = self.unit.working.as_deref().into_iter().chain(writable.map(|one| one.path.as_str()));
        paths.filter(|path| *path != "/")
    }

    /// Whether etcd is known to be able to create this directory.
    fn etcd_creates(&self, path: &str) -> bool {
        let is_root = self.service.unit.user.as_deref().is_none_or(|user| matches!(user, "root" | "0"));
        let is_open =
            self.frame.is_yes("access_tested") && !self.frame.all_texts("closed").iter().any(|one| one == path);
        self.service.config.container.is_none() && (is_root || is_open)
    }

    /// The paths that must exist before the start. etcd creates its WAL next to the final place, and then renames it.
    fn targets(&self) -> Vec<(&str, &str)> {
        let data = self.data.filter(|data| data.starts_with('/') && !self.etcd_creates(data));
        let wal = self.service.storage.wal_dir.as_deref().filter(|wal| !self.etcd_creates(wal));
        let wal = wal.and_then(|wal| Some((wal.rsplit_once('/')?.0, wal)));
        let is_managed = |path: &str| {
            self.unit.managed.iter().any(|managed| is_within(managed, path))
                || self.unit.managed.iter().any(|managed| is_within(path, managed)) && self.own().any(|own| own == path)
        };
        let all = self.of_unit().chain(data).map(|path| (path, path)).chain(wal);
        all.filter(|(path, _)| !is_managed(path)).collect()
    }

    fn unmounted(&self, places: &BTreeMap<String, Place>) -> Option<DirectoryObstacle> {
        titled(self.frame, "unmounted").into_iter().find_map(|(source, mount_point)| {
            let is_on_it = |path: &&str| places.get(*path).is_some_and(|place| is_within(&place.real, &mount_point));
            let path = self.own().chain(self.unit.working.as_deref()).find(is_on_it)?.to_owned();
            Some(DirectoryObstacle::NotMounted { path, mount_point, source })
        })
    }

    /// Why a missing path is not created.
    fn obstacle(&self, path: &str, place: &Place) -> Option<DirectoryObstacle> {
        if let Some(target) = &place.dangling {
            return Some(DirectoryObstacle::DanglingLink { link: place.existing.clone(), target: target.clone() });
        }
        if place.mount_point == "/" && FOR_VOLUMES.iter().any(|top| is_within(&place.real, top)) {
            return Some(DirectoryObstacle::NoVolume { path: path.to_owned() });
        }
        self.may_be_file(path).then(|| DirectoryObstacle::UnknownKind { path: path.to_owned() })
    }

    fn may_be_file(&self, path: &str) -> bool {
        let is_directory = self.own().chain(self.unit.working.as_deref()).any(|own| is_within(own, path));
        !is_directory && path.rsplit('/').next().is_some_and(|name| name.contains('.'))
    }

    fn directories(&self) -> Directories {
        let places = places(self.frame);
        let mut obstacle = self.unmounted(&places);
        let mut missing: BTreeMap<&str, bool> = BTreeMap::new();

        // systemd alone knows the ID of a dynamic user.
        for (path, tested) in self.targets().into_iter().filter(|_| !self.unit.has_dynamic_user) {
            let Some(place) = places.get(tested) else { continue };
            // A restore creates the target of a linked data directory, and a join is refused without it.
            let is_data_link = self.service.storage.data_dir_link.as_ref() == Some(&place.existing);
            let exists = place.dangling.is_none() && place.existing.len() >= path.len();
            let is_left_to_unit = self.frame.is_yes("prepared") && self.may_be_file(path);
            if exists || is_left_to_unit || is_data_link && place.dangling.is_some() {
                continue;
            }

            obstacle = obstacle.or_else(|| self.obstacle(path, place));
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

pub(super) fn read(host: &Host, service: &ServiceState, frame: &Frame) -> Directories {
    Needed::of(host, service, frame).map(|needed| needed.directories()).unwrap_or_default()
}

/// The paths of the unit that the script has not reported, as requests for a second round.
pub(super) fn not_tested(host: &Host, service: &ServiceState, frame: &Frame) -> Vec<String> {
    let Some(needed) = Needed::of(host, service, frame) else { return Vec::new() };
    let tested = places(frame);
    let untested = needed.of_unit().filter(|path| !tested.contains_key(*path) && !path.contains('\n'));
    untested.map(|path| format!("m{path}")).collect()
}

#[cfg(test)]
mod tests;
