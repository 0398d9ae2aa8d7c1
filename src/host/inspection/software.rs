//! The binaries that a host has, and their versions.

use std::collections::BTreeMap;
use std::env::consts::{ARCH, OS};

use crate::base::frame::Frame;
use crate::base::sort::CollectMap;
use crate::cluster::version::Version;
use crate::host::service::requirements::read_unmet;
use crate::host::service::{ServiceState, list_titled_records};

/// The smallest of etcd's binaries has several times as many bytes. A smaller file may be a script that calls another binary.
pub(super) const MIN_BINARY_SIZE: u64 = 1 << 20;

/// The versions that etcd's binaries have reported: starting them takes longer than the rest of an inspection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BinaryVersions {
    /// `SIZE DEVICE:INODE:MODIFIED:CHANGED PATH` of each binary, one per line. If it is empty, the next inspection
    /// starts the binaries.
    pub files: String,
    pub versions: String,
    /// The system tools have passed their probes, which need not run again.
    pub meets_requirements: bool,
}

impl BinaryVersions {
    /// Valid while the files are unchanged. Nothing is kept if a file may be a script, which could report another version the next
    /// time.
    pub fn parse(frame: &Frame) -> Self {
        let meets_requirements = read_unmet(frame).is_empty();
        let found = Self {
            meets_requirements,
            files: frame.text("programs_now").unwrap_or_default(),
            versions: frame.text("versions").unwrap_or_default(),
        };
        let is_binary = |line: &str| line.split(' ').next().and_then(|size| size.parse().ok()) >= Some(MIN_BINARY_SIZE);
        let is_complete = found.files.lines().count() == found.versions.lines().count();
        if is_complete && found.files.lines().all(is_binary) {
            found
        } else {
            Self { meets_requirements, ..Self::default() }
        }
    }
}

pub(super) fn read_software(service: &mut ServiceState, frame: &Frame) {
    let software = &mut service.software;
    software.unmet_requirements = read_unmet(frame);
    software.utilities = frame.all_texts("program");
    software.tool_paths = list_titled_records(frame, "tool_path").into_iter().collect();
    software.installed = parse_file_sizes(&frame.text("programs_now").unwrap_or_default());

    let is_noexec =
        frame.text("state_mount").is_some_and(|options| options.split([',', '\n']).any(|one| one == "noexec"));
    let is_foreign = frame.non_empty_text("machine").is_some_and(|machine| (OS, ARCH) != ("linux", machine.trim()));
    software.cannot_run_uploads = is_noexec || is_foreign;

    for (binary, version) in frame.text("versions").unwrap_or_default().lines().filter_map(parse_binary_and_version) {
        if binary == "etcd" {
            software.version = Some(version);
        } else {
            software.tools.insert(binary, version);
        }
    }
}

/// Parses lines such as `26882210 8:1:… /usr/bin/etcd`.
fn parse_file_sizes(files: &str) -> BTreeMap<String, u64> {
    let parse_line = |line: &str| {
        let mut words = line.splitn(3, ' ');
        let size = words.next()?.parse().ok()?;
        Some((words.nth(1)?.to_owned(), size))
    };
    files.lines().filter_map(parse_line).collect_map()
}

fn parse_binary_and_version(line: &str) -> Option<(String, Version)> {
    // etcd 2.0 and etcdctl before 3.1 print no colon.
    let (title, version) = line.split_once(':').or_else(|| line.split_once(" version "))?;
    let binary = title.split_ascii_whitespace().next()?.to_ascii_lowercase();
    Some((binary, version.trim().parse().ok()?))
}
