//! Finds a running etcd whose files on disk would not bring its data back.

use super::needs::{DataFiles, StrayFile};
use super::{Start, StartFault};
use crate::cluster::version::Version;
use crate::findings::Check;
use crate::findings::problem::Code;

pub(super) fn find_fault(start: &Start<'_>) -> Option<StartFault> {
    let files = start.environment.needs.stored.as_ref()?;
    let directory = start.environment.running_data_dir.as_deref()?;
    let wal_directory = start.environment.running_wal_dir.as_deref().unwrap_or(directory);
    let open = files.open.as_ref()?;
    let message = match (&open.stray_wal, &open.stray_db) {
        _ if !files.has_db && files.wal.is_empty() => format!("{directory} has neither the database nor the WAL"),
        _ if !files.has_db => format!("the database is missing from {directory}"),
        _ if files.wal.is_empty() => format!("the WAL is missing from {wal_directory}"),
        (Some(_), _) => format!("a WAL file in use is missing from {wal_directory}, or was replaced"),
        _ if !open.wal => format!("the WAL in {wal_directory} is not the one in use"),
        (None, Some(_)) if !open.db => format!("the database in {directory} is not the one in use"),
        _ => find_missing_file(files, start.environment.version)
            .map(|what| format!("{what} is missing from {directory}"))?,
    };
    let fault = StartFault::fatal(None, message, "take a backup, then replace the member. Do not restart it");
    Some(StartFault { code: Code::DataFilesLost, ..fault.with_check(Check::DataFiles) })
}

/// The numbers in the name of a WAL file.
struct Segment {
    sequence: u64,
    first_index: u64,
}

fn parse_segment_name(name: &str) -> Option<Segment> {
    let (sequence, index) = name.strip_suffix(".wal")?.split_once('-')?;
    Some(Segment {
        sequence: u64::from_str_radix(sequence, 16).ok()?,
        first_index: u64::from_str_radix(index, 16).ok()?,
    })
}

/// Checks the files that etcd does not keep open, but reads when it starts.
fn find_missing_file(files: &DataFiles, version: Option<Version>) -> Option<String> {
    let segments: Vec<Segment> = files.wal.iter().filter_map(|name| parse_segment_name(name)).collect();
    if let Some(pair) = segments.windows(2).find(|pair| pair[1].sequence.saturating_sub(pair[0].sequence) > 1) {
        return Some(format!("WAL segment {}", pair[0].sequence + 1));
    }

    // The WAL is replayed from the newest raft snapshot, or from its very beginning.
    let first_index = segments.first()?.first_index;
    let needs_snapshot = version.is_some_and(Version::needs_snap_files);
    (needs_snapshot && files.snapshot.unwrap_or(0) < first_index).then(|| "the newest raft snapshot".to_owned())
}

impl DataFiles {
    /// An open file that still exists elsewhere, so that the move or mount can be reverted.
    pub fn find_displaced(&self) -> Option<&StrayFile> {
        let open = self.open.as_ref()?;
        let strays = || open.stray_wal.iter().chain(open.stray_db.iter().filter(|_| !open.db));
        strays().next().filter(|_| strays().all(|file| !file.deleted))
    }
}
