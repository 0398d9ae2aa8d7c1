//! The disk space that an upgrade needs on a host: for the new binaries, the replaced ones, and etcd's own writes.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::base::quote::quote;
use crate::cluster::upgrade::WantedVersion;
use crate::cluster::version::Version;
use crate::host::service::ServiceState;

/// etcd keeps the next file of its log ready, and makes it again at a start.
const LOG_FILE: u64 = 64 << 20;
/// What a run notes on a host.
const NOTES: u64 = 1 << 20;

/// A binary of etcd in a directory of this machine.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct LocalBinary {
    dir: String,
    name: String,
    size: u64,
}

/// The command that lists the binaries of etcd in a directory of this machine, with their sizes.
pub(super) fn list_command(dir: &str) -> String {
    format!(
        "find -L {} -maxdepth 2 -type f '(' -name etcd -o -name etcdctl -o -name etcdutl ')' -exec stat -L -c '%s %n' '{{}}' +",
        quote(dir)
    )
}

/// Parses its output: `26882210 /srv/etcd/3.5.35/etcd`.
pub(super) fn parse_binaries(listed: &str) -> Vec<LocalBinary> {
    let binary = |line: &str| {
        let (size, path) = line.split_once(' ')?;
        let (dir, name) = path.rsplit_once('/')?;
        Some(LocalBinary { dir: dir.to_owned(), name: name.to_owned(), size: size.parse().ok()? })
    };
    listed.lines().filter_map(binary).collect()
}

impl LocalBinary {
    /// The version in the name of its directory: `3.6.16`, `etcd-v3.6.16-linux-amd64`.
    fn version(&self) -> Option<Version> {
        self.dir.rsplit('/').next()?.split('-').find_map(|word| {
            let word = word.strip_prefix('v').unwrap_or(word);
            (word.split('.').count() == 3).then(|| word.parse().ok()).flatten()
        })
    }
}

/// The versions of which there is the server.
pub(super) fn versions(binaries: &[LocalBinary]) -> Vec<Version> {
    binaries.iter().filter(|binary| binary.name == "etcd").filter_map(LocalBinary::version).collect()
}

/// Whether the server is in this directory itself, which has no version in its name.
pub(super) fn is_bare(binaries: &[LocalBinary], dir: &str) -> bool {
    binaries.iter().any(|binary| binary.name == "etcd" && binary.dir == dir.trim_end_matches('/'))
}

/// The bytes of a version's binaries. A version may be there for several processors: the largest counts.
fn size_of(binaries: &[LocalBinary], wanted: WantedVersion) -> u64 {
    let mut sizes: BTreeMap<&str, u64> = BTreeMap::new();
    let named = binaries.iter().any(|binary| binary.version().is_some_and(|version| wanted.is_satisfied_by(version)));
    for binary in binaries {
        if binary.version().map_or(!named, |version| wanted.is_satisfied_by(version)) {
            *sizes.entry(&binary.dir).or_default() += binary.size;
        }
    }
    sizes.into_values().max().unwrap_or_default()
}

/// The bytes that each host needs, as the condition `disk` takes them.
#[derive(Debug, Serialize)]
pub(super) struct NeededSpace {
    /// In the state directory of etcdops.
    own: u64,
    /// In the directory of etcd's binaries.
    programs: u64,
    /// For etcd's own writes.
    etcd: u64,
}

/// The directories of a host in which the space is needed.
#[derive(Debug, Serialize)]
pub(super) struct HostDirectories {
    host: String,
    data_dir: Option<String>,
    wal_dir: Option<String>,
    program_dir: Option<String>,
}

/// The bytes that each host needs for these steps. `sent` has the local binaries, if they are uploaded.
///
/// All versions are uploaded before the first is installed. During an installation the old binaries exist twice: one
/// set is in use, and one is kept for a rollback.
pub(super) fn needed(
    units: &BTreeMap<&str, &ServiceState>,
    steps: &[WantedVersion],
    sent: Option<&[LocalBinary]>,
) -> NeededSpace {
    let installed = units.values().map(|unit| unit.software.installed.values().sum::<u64>()).max().unwrap_or_default();
    let (uploads, largest) = match sent {
        Some(binaries) => {
            let sizes = steps.iter().map(|step| size_of(binaries, *step));
            (sizes.clone().sum::<u64>(), sizes.max().unwrap_or_default())
        }
        // What the host fetches itself is about as large as what it has, and is there packed and unpacked.
        None => (0, 2 * installed),
    };
    let replaced = if sent.is_some() { installed.max(largest) } else { installed };
    NeededSpace { own: uploads + replaced + NOTES, programs: largest, etcd: LOG_FILE }
}

pub(super) fn places(units: &BTreeMap<&str, &ServiceState>) -> Vec<HostDirectories> {
    let mut places = Vec::new();
    for (&host, unit) in units {
        let program_dir = unit.software.installed.keys().find_map(|path| path.strip_suffix("/etcd"));
        places.push(HostDirectories {
            host: host.to_owned(),
            data_dir: unit.storage.data_dir.clone(),
            wal_dir: unit.storage.wal_dir.clone(),
            program_dir: program_dir.map(str::to_owned),
        });
    }
    places
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::{SoftwareState, StorageState};

    const LISTED: &str = "20 /srv/etcd/3.5.35/etcd\n10 /srv/etcd/3.5.35/etcdctl\n25 /srv/etcd/etcd-v3.6.16-linux-amd64/etcd\n\
                          24 /srv/etcd/etcd-v3.6.16-linux-arm64/etcd\n7 /srv/etcd/etcd\n7 /srv/etcd/old/etcd\n9 /srv/etcd/3.7.3/etcdctl\n";

    #[test]
    fn versions_and_sizes_are_read_from_dirs() {
        let found = parse_binaries(LISTED);
        let shown: Vec<String> = versions(&found).iter().map(ToString::to_string).collect();
        assert_eq!(shown, ["3.5.35", "3.6.16", "3.6.16"]);
        assert!(is_bare(&found, "/srv/etcd/") && !is_bare(&found, "/srv"));
        let size = |version: &str| size_of(&found, version.parse().unwrap());
        assert_eq!((size("3.5.35"), size("3.6.16")), (30, 25));
        assert_eq!(size("3.4.23"), 7, "from a folder without a version in its name");
    }

    #[test]
    fn space_is_needed_for_uploads_and_rollback() {
        let installed = BTreeMap::from([("/opt/bin/etcd".to_owned(), 28), ("/usr/bin/etcdctl".to_owned(), 12)]);
        let unit = ServiceState {
            software: SoftwareState { installed, ..SoftwareState::default() },
            storage: StorageState { data_dir: Some("/srv/data".to_owned()), ..StorageState::default() },
            ..ServiceState::default()
        };
        let units = BTreeMap::from([("etcd-1", &unit)]);
        let steps: Vec<WantedVersion> = ["3.5.35", "3.6.16"].iter().map(|step| step.parse().unwrap()).collect();
        let needs = |steps: &[WantedVersion], sent: Option<&[LocalBinary]>| {
            let needed = needed(&units, steps, sent);
            [needed.own, needed.programs, needed.etcd]
        };
        assert_eq!(needs(&steps, Some(&parse_binaries(LISTED))), [30 + 25 + 40 + NOTES, 30, LOG_FILE]);
        assert_eq!(needs(&steps, None), [40 + NOTES, 80, LOG_FILE]);
        assert_eq!(places(&units)[0].program_dir.as_deref(), Some("/opt/bin"));
    }
}
