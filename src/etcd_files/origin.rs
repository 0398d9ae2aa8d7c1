//! What other tools record about a snapshot outside of it: in its name, and in the files next to it.

use jiff::Timestamp;
use jiff::fmt::strtime::BrokenDownTime;
use jiff::tz::Offset;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The file in which kOps describes the snapshot next to it.
pub const KOPS_METADATA: &str = "_etcd_backup.meta";

/// The dates in the names of RKE, kOps, kubespray, OpenShift and Bitnami. Each format comes before its own prefixes.
const DATE_FORMATS: [&str; 7] = [
    "%Y-%m-%dT%H:%M:%S%:z",
    "%Y-%m-%dT%H:%M:%S",
    "%Y-%m-%dT%H-%M-%S",
    "%Y-%m-%d_%H:%M:%S",
    "%Y-%m-%d_%H-%M-%S",
    "%Y-%m-%d_%H-%M",
    "%Y-%m-%d_%H%M%S",
];

/// etcd 3 was released in 2016, so a smaller number in a name is not a Unix time.
const EARLIEST_UNIX_TIME: i64 = 1_450_000_000;

/// Where an imported backup was found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Origin {
    /// Its path in the directory or archive.
    pub file: Option<String>,
    /// The other backups there.
    pub skipped: Vec<Skipped>,
    /// The name or the metadata file that gave the date. `None`: the modification time did.
    pub dated_by: Option<String>,
    /// The revision that the delta snapshots next to it reach.
    pub delta_revision: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Skipped {
    pub file: String,
    /// As in `revision 12` or `no v3 keys`.
    pub reason: String,
    /// It has v2 data or could not be read.
    pub may_have_more: bool,
}

impl Origin {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Says which of several backups was used.
    pub fn describe_choice(&self) -> Option<String> {
        let file = self.file.as_ref().filter(|_| !self.skipped.is_empty())?;
        let skipped: Vec<String> =
            self.skipped.iter().map(|skipped| format!("{} ({})", skipped.file, skipped.reason)).collect();
        Some(format!("Used {file}, and skipped {}.", skipped.join(", ")))
    }

    /// The data that was found next to the backup, and is not in it.
    pub fn list_omissions(&self) -> Vec<String> {
        let mut omissions = Vec::new();
        for Skipped { file, reason, .. } in self.skipped.iter().filter(|skipped| skipped.may_have_more) {
            omissions.push(format!("the backup does not include {file} ({reason})"));
        }
        if let Some(revision) = self.delta_revision {
            omissions.push(format!(
                "the backup lacks gardener's delta snapshots, which reach revision {revision}. To keep them, run \
                 `etcdbrctl restore` and use the data directory that it writes"
            ));
        }
        omissions
    }
}

/// When a snapshot was taken, according to the tool that took it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordedDate {
    pub at: Timestamp,
    /// The name of the file or directory that has the date.
    pub source: String,
}

impl RecordedDate {
    /// The date in the name of a file. If the tool gives all snapshots the same name, that of its directory counts.
    pub fn from_path(path: &str) -> Option<Self> {
        let mut names = path.rsplit('/');
        let file = names.next()?;
        let name = if file == "snapshot.db" || is_kops_snapshot(file) { names.next()? } else { file };

        let at = parse_date(name).or_else(|| parse_unix_time(name))?;
        Some(Self { at, source: name.to_owned() })
    }

    /// kOps writes the Unix time as a JSON string.
    pub fn from_kops_metadata(content: &[u8]) -> Option<Self> {
        let metadata: Value = serde_json::from_slice(content).ok()?;
        let time = &metadata["timestamp"];
        let seconds = time.as_i64().or_else(|| time.as_str()?.parse().ok())?;
        Some(Self { at: from_unix_time(seconds)?, source: KOPS_METADATA.to_owned() })
    }
}

pub fn is_kops_snapshot(name: &str) -> bool {
    name.starts_with("etcd.backup")
}

/// A date without an offset counts as UTC.
fn parse_date(name: &str) -> Option<Timestamp> {
    let starts = name.match_indices("20").map(|(start, _)| &name[start..]);
    let mut attempts = starts.flat_map(|text| DATE_FORMATS.map(|format| BrokenDownTime::parse_prefix(format, text)));
    let (time, _) = attempts.find_map(Result::ok)?;
    time.offset().unwrap_or(Offset::UTC).to_timestamp(time.to_datetime().ok()?).ok()
}

/// gardener, RKE2 and k3s end a name with the Unix time, before any extension.
fn parse_unix_time(name: &str) -> Option<Timestamp> {
    let (_, last) = name.rsplit_once('-')?;
    let digits = last.split('.').next().filter(|digits| digits.len() == 10)?;
    from_unix_time(digits.parse().ok()?)
}

fn from_unix_time(seconds: i64) -> Option<Timestamp> {
    if seconds < EARLIEST_UNIX_TIME {
        return None;
    }
    Timestamp::from_second(seconds).ok()
}

/// The last revision of a full snapshot of gardener, which is named `Full-FIRST-LAST-TIME`.
pub fn parse_full_revision(name: &str) -> Option<u64> {
    parse_last_revision(name.strip_prefix("Full-")?)
}

/// The same for a delta snapshot.
pub fn parse_delta_revision(name: &str) -> Option<u64> {
    parse_last_revision(name.strip_prefix("Incr-")?)
}

fn parse_last_revision(numbers: &str) -> Option<u64> {
    numbers.split('-').nth(1)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn date_of(path: &str) -> Option<String> {
        RecordedDate::from_path(path).map(|date| date.at.to_string())
    }

    #[test]
    fn the_names_of_each_tool_give_the_date() {
        for path in [
            "main/2026-05-01T10:20:00Z-000123/etcd.backup.gz",
            "etcd-2026-05-01_10:20:00/snapshot.db",
            "snapshot_2026-05-01_102000__POSSIBLY_DIRTY__.db",
            "v2/Full-00000000-00000031-1777630800.gz.final",
            "snapshots/db-2026-05-01_10-20",
            "c-20abc-rl-2gd4z_2026-05-01T10-20-00Z.zip",
            "rke_etcd_snapshot_2026-05-01T12:20:00+02:00.zip",
            "etcd-snapshot-node-1.example.test-1777630800.zip",
        ] {
            assert_eq!(date_of(path).as_deref(), Some("2026-05-01T10:20:00Z"), "{path}");
        }
    }

    #[test]
    fn other_numbers_and_directories_give_no_date() {
        for path in
            ["snapshot.db", "2026-05-01_10-20/nightly.db", "db-2026-13-01_10-20", "db-0000000012", "db-2026", "20é"]
        {
            assert_eq!(date_of(path), None, "{path}");
        }
    }
}
