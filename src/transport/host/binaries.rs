//! The versions of etcd's binaries on a host.

use super::frame::Frame;
use crate::host::service::requirements::read_unmet;

/// The smallest of etcd's binaries has several times as many bytes. A smaller file may be a script that calls another binary.
const MIN_BINARY_SIZE: u64 = 1 << 20;

/// The versions that etcd's binaries have reported: starting them takes longer than the rest of an inspection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct BinaryVersions {
    /// `SIZE DEVICE:INODE:MODIFIED:CHANGED PATH` of each binary, one per line. Empty: the binaries must be started.
    pub(super) files: String,
    pub(super) versions: String,
    /// The system tools have passed their probes, which need not run again.
    pub(super) meets_requirements: bool,
}

impl BinaryVersions {
    /// Valid while the files are unchanged. Nothing is kept if a file may be a script, which could report another version the next
    /// time.
    pub(super) fn read(frame: &Frame) -> Self {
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
