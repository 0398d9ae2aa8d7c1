//! The files of a data directory.

use std::collections::BTreeMap;

use crate::base::frame::Frame;
use crate::etcd_files::wal::{SegmentName, SnapName};

/// Files with their sizes in bytes.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Listing {
    pub segments: BTreeMap<SegmentName, u64>,
    pub snaps: BTreeMap<SnapName, u64>,
    /// The content of the newest Raft snapshot, if it is short.
    pub newest_snap: Option<Vec<u8>>,
    /// Databases that a leader has sent: index → size.
    pub received: BTreeMap<u64, u64>,
    pub database: Option<u64>,
    /// The host's architecture, as `uname -m` prints it.
    pub machine: String,
    /// Changes whenever the database does.
    pub database_state: String,
    /// Changes whenever the WAL does.
    pub wal_state: String,
    /// When any of the files was last changed, in seconds since the epoch by the host's clock.
    pub changed: Option<u64>,
    /// When etcd last exited.
    pub ended: Option<u64>,
    /// The line in its log that says why.
    pub exit_message: Option<String>,
    /// A second WAL in the data directory, besides the one that the unit names.
    pub other_wal: Option<String>,
    /// The service starts an etcd executable, directly or through a script.
    pub has_executable: bool,
    pub scratch_space: u64,
}

impl Listing {
    pub fn parse(frame: &Frame) -> Self {
        let mut found = Self {
            database_state: frame.text("database_state").unwrap_or_default(),
            machine: frame.text("machine").unwrap_or_default(),
            wal_state: frame.text("log_state").unwrap_or_default(),
            changed: frame.number("changed"),
            ended: frame.number("ended"),
            exit_message: frame.non_empty_text("why_ended"),
            other_wal: frame.non_empty_text("other_log"),
            has_executable: frame.non_empty_text("executable").is_some(),
            scratch_space: frame.number("temporary_space").max(frame.number("data_space")).unwrap_or_default(),
            newest_snap: frame.all_bytes("newest_snap").first().cloned(),
            ..Self::default()
        };

        for (size, name) in parse_sizes_and_names(frame, "log_files") {
            if let Ok(segment) = name.parse() {
                found.segments.insert(segment, size);
            }
        }
        for (size, name) in parse_sizes_and_names(frame, "data_files") {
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

    pub fn has_no_files(&self) -> bool {
        self.segments.is_empty() && self.snaps.is_empty() && self.database.is_none()
    }

    /// For reading only the WAL. Without its state, no cached result of the database is used.
    #[must_use]
    pub fn without_database(self) -> Self {
        Self { database: None, database_state: String::new(), ..self }
    }

    /// Whether anything but the database shows that a member has used this directory.
    pub fn has_raft_files(&self) -> bool {
        !self.segments.is_empty() || !self.snaps.is_empty() || !self.received.is_empty() || self.other_wal.is_some()
    }
}

fn parse_sizes_and_names(frame: &Frame, key: &str) -> Vec<(u64, String)> {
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
        let frame = Frame::parse(with_true_lengths(response).as_bytes(), "N").unwrap();
        let found = Listing::parse(&frame);
        assert_eq!((found.segments.len(), found.snaps.len()), (1, 1));
        assert_eq!(found.database, Some(20480));
        assert_eq!(found.received, BTreeMap::from([(100_001, 12345)]));
        assert!(!found.has_no_files() && Listing::default().has_no_files());
    }

    fn with_true_lengths(text: &str) -> String {
        let (data, log) = text.split_once("log_files:").unwrap();
        let body = |part: &str| part.split_once('\n').unwrap().1.trim_end().to_owned();
        let (data, log) = (body(data), body(log.strip_suffix("end N 0\n").unwrap()));
        format!("data_files:{}\n{data}\nlog_files:{}\n{log}\nend N 0\n", data.len(), log.len())
    }
}
