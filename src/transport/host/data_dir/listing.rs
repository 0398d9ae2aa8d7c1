//! The files of a data directory.

use std::collections::BTreeMap;

use crate::etcd_files::wal::{SegmentName, SnapName};
use crate::transport::host::frame::Frame;

/// Files with their sizes in bytes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::transport::host) struct Listing {
    pub(super) segments: BTreeMap<SegmentName, u64>,
    pub(super) snaps: BTreeMap<SnapName, u64>,
    /// The content of the newest raft snapshot, if it is short.
    pub(super) newest_snap: Option<Vec<u8>>,
    /// Databases that a leader has sent: index → size.
    pub(super) received: BTreeMap<u64, u64>,
    pub(super) database: Option<u64>,
    /// The host's architecture, as `uname -m` prints it.
    pub(super) machine: String,
    /// Changes whenever the database does.
    pub(super) database_state: String,
    /// Changes whenever the log does.
    pub(super) log_state: String,
    /// When any of the files was last changed, in seconds since the epoch by the host's clock.
    pub(super) changed: Option<u64>,
    /// When etcd last ended.
    pub(super) ended: Option<u64>,
    /// The line in its log that says why.
    pub(super) exit_message: Option<String>,
    /// A second log in the data directory, besides the one that the unit names.
    pub(super) other_log: Option<String>,
    /// The service starts an etcd executable, directly or through a script.
    pub(super) has_executable: bool,
    pub(super) scratch_space: u64,
}

impl Listing {
    pub(in crate::transport::host) fn read(frame: &Frame) -> Self {
        let mut found = Self {
            database_state: frame.text("database_state").unwrap_or_default(),
            machine: frame.text("machine").unwrap_or_default(),
            log_state: frame.text("log_state").unwrap_or_default(),
            changed: frame.number("changed"),
            ended: frame.number("ended"),
            exit_message: frame.non_empty_text("why_ended"),
            other_log: frame.non_empty_text("other_log"),
            has_executable: frame.non_empty_text("executable").is_some(),
            scratch_space: frame.number("temporary_space").max(frame.number("data_space")).unwrap_or_default(),
            newest_snap: frame.all_bytes("newest_snap").first().cloned(),
            ..Self::default()
        };

        for (size, name) in files(frame, "log_files") {
            if let Ok(segment) = name.parse() {
                found.segments.insert(segment, size);
            }
        }
        for (size, name) in files(frame, "data_files") {
            if let Ok(snap) = name.parse() {
                found.snaps.insert(snap, size);
            } else if name == "db" {
                found.database = Some(size);
            } else if let Some(index) = name.strip_suffix(".snap.db") {
                found.received.extend(u64::from_str_radix(index, 16).map(|index| (index, size)));
            }
        }
        found
    }

    /// No log, no snapshot, no database.
    pub(super) fn is_nothing(&self) -> bool {
        self.segments.is_empty() && self.snaps.is_empty() && self.database.is_none()
    }

    /// Whether anything but the database shows that a member has used this directory.
    pub(super) fn has_raft_files(&self) -> bool {
        !self.segments.is_empty() || !self.snaps.is_empty() || !self.received.is_empty() || self.other_log.is_some()
    }
}

fn files(frame: &Frame, key: &str) -> Vec<(u64, String)> {
    let text = frame.text(key).unwrap_or_default();
    text.lines()
        .filter_map(|line| {
            let (size, name) = line.split_once(' ')?;
            Some((size.parse().ok()?, name.to_owned()))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_distinguished_by_their_names() {
        let response = "data_files:114\n20480 db\n9000 0000000000000002-00000000000186a1.snap\n12345 00000000000186a1.snap.db\n7 0000000000000000.snap.broken\nx\n\n\nlog_files:78\n64000000 0000000000000000-0000000000000000.wal\n64000000 0.tmp\n64000000 1.tmp  \n\nend N 0\n";
        let frame = Frame::parse(fixed(response).as_bytes(), "N").unwrap();
        let found = Listing::read(&frame);
        assert_eq!((found.segments.len(), found.snaps.len()), (1, 1));
        assert_eq!(found.database, Some(20480));
        assert_eq!(found.received, BTreeMap::from([(100_001, 12345)]));
        assert!(!found.is_nothing() && Listing::default().is_nothing());
    }

    /// The records with their true lengths.
    fn fixed(text: &str) -> String {
        let (data, log) = text.split_once("log_files:").unwrap();
        let body = |part: &str| part.split_once('\n').unwrap().1.trim_end().to_owned();
        let (data, log) = (body(data), body(log.strip_suffix("end N 0\n").unwrap()));
        format!("data_files:{}\n{data}\nlog_files:{}\n{log}\nend N 0\n", data.len(), log.len())
    }
}
