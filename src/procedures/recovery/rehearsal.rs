//! The last rehearsal of a recovery: what `health` says of it, and the file that this machine keeps.

use std::path::Path;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::base::duration::format_elapsed;
use crate::base::files::{FileError, create_private_dir, sanitize_file_name, write_private};
use crate::base::hint::etcdops;
use crate::base::humanize::format_seconds;
use crate::cluster::version::Version;
use crate::findings::problem::{Code, Problem, notice, warning};
use crate::procedures::backup::rebuild::Gap;

/// The format of the file.
pub const SCHEMA: &str = "etcdops/rehearsal/v1";

/// Rehearsals usually run more often than this, so a timer has probably stopped.
const LONG_AGO: SignedDuration = SignedDuration::from_hours(40 * 24);

/// The result of a recovery on a temporary cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rehearsal {
    pub schema: String,
    pub cluster: String,
    pub at: Timestamp,
    pub backup: String,
    pub backup_taken: Timestamp,
    pub members: usize,
    pub etcd: Version,
    /// The whole recovery.
    pub took_ms: u64,
    /// The part of it without service: from the first stop until clients could return.
    pub without_service_ms: Option<u64>,
    /// `None`: it succeeded.
    pub failure: Option<String>,
    /// What would differ in a real recovery.
    pub differs: Vec<String>,
    /// What a rebuild from nothing would lack. `None`: it was not checked.
    #[serde(default)]
    pub gaps: Option<Vec<Gap>>,
}

fn format_milliseconds(milliseconds: u64) -> String {
    format_elapsed(std::time::Duration::from_millis(milliseconds))
}

impl Rehearsal {
    /// `41 s, 9 s of them without service`.
    pub fn times(&self) -> String {
        let total = format_milliseconds(self.took_ms);
        match self.without_service_ms {
            Some(without) => format!("{total}, {} of them without service", format_milliseconds(without)),
            None => total,
        }
    }

    fn age(&self, now: Timestamp) -> String {
        format_seconds(now.duration_since(self.at).as_secs().max(0))
    }

    /// When it was, for `health`.
    pub fn describe(&self, now: Timestamp) -> String {
        let age = self.age(now);
        match &self.failure {
            Some(_) => format!("The last rehearsal of a recovery was {age} ago, and failed."),
            None => format!("A recovery was last rehearsed {age} ago: {}.", self.times()),
        }
    }

    /// Reports a rehearsal that has failed or is too old.
    pub fn problems(&self, now: Timestamp) -> Vec<Problem> {
        let command = etcdops("rehearse");
        if let Some(reason) = &self.failure {
            let text = format!("The last recovery rehearsal failed {} ago: {reason}", self.age(now));
            return vec![warning(Code::RehearsalFailed, text, command)];
        }
        if now.duration_since(self.at) > LONG_AGO {
            let text = format!("The last recovery rehearsal was {} ago.", self.age(now));
            return vec![notice(Code::RehearsalOld, text, command)];
        }
        Vec::new()
    }

    /// `None`: no rehearsal has run on this machine, or the file is unreadable.
    pub fn read(dir: &Path, cluster: &str) -> Option<Self> {
        let text = std::fs::read(dir.join(file_name(cluster))).ok()?;
        let found: Self = serde_json::from_slice(&text).ok()?;
        (found.schema == SCHEMA).then_some(found)
    }

    /// Whether the file exists, readable or not.
    pub fn is_stored(dir: &Path, cluster: &str) -> bool {
        dir.join(file_name(cluster)).exists()
    }

    /// Writes the file, and replaces an earlier one.
    pub fn write(&self, dir: &Path) -> Result<(), FileError> {
        create_private_dir(dir)?;
        let text = serde_json::to_vec_pretty(self).expect("a rehearsal has text keys");
        write_private(&dir.join(file_name(&self.cluster)), &text)
    }
}

fn file_name(cluster: &str) -> String {
    format!("{}.json", sanitize_file_name(cluster))
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::findings::problem::Severity;

    pub fn sample(at: Timestamp) -> Rehearsal {
        Rehearsal {
            schema: SCHEMA.to_owned(),
            cluster: "prod".to_owned(),
            at,
            backup: "nightly".to_owned(),
            backup_taken: at,
            members: 3,
            etcd: Version::new(3, 5, 30),
            took_ms: 41_000,
            without_service_ms: Some(9_200),
            failure: None,
            differs: Vec::new(),
            gaps: None,
        }
    }

    #[test]
    fn a_good_one_is_a_line_and_a_bad_or_old_one_a_warning() {
        let now: Timestamp = "2026-11-20T12:00:00Z".parse().unwrap();
        let ago = |days: i64| sample(now - SignedDuration::from_hours(24 * days));
        assert_eq!(
            ago(6).describe(now),
            "A recovery was last rehearsed 6 days ago: 41 s, 9.2 s of them without service."
        );
        assert_eq!(ago(6).problems(now), []);
        let old = ago(41).problems(now);
        assert_eq!(
            (old[0].severity, old[0].text.as_str()),
            (Severity::Notice, "The last recovery rehearsal was 41 days ago.")
        );
        let failed = Rehearsal { failure: Some("no room".to_owned()), ..ago(2) };
        let found = failed.problems(now);
        assert_eq!(
            (found[0].severity, found[0].text.as_str()),
            (Severity::Warning, "The last recovery rehearsal failed 2 days ago: no room")
        );
    }

    #[test]
    fn what_is_written_is_read_and_other_formats_are_not() {
        let dir = tempfile::tempdir().unwrap();
        let one = sample(Timestamp::UNIX_EPOCH);
        assert_eq!(Rehearsal::read(dir.path(), "prod"), None);
        one.write(dir.path()).unwrap();
        assert_eq!(Rehearsal::read(dir.path(), "prod"), Some(one.clone()));
        let newer = Rehearsal { schema: "etcdops/rehearsal/v9".to_owned(), ..one };
        newer.write(dir.path()).unwrap();
        assert_eq!(Rehearsal::read(dir.path(), "prod"), None);
    }
}
