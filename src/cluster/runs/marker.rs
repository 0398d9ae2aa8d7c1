//! The marker of a run: while it is on a host, no other run works there.

use serde::{Deserialize, Serialize};

use crate::base::format;
use crate::base::id::RunId;

/// The active run on a host and its operator, as written to `/var/lib/etcdops/<cluster>.run`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marker {
    pub run: RunId,
    /// `user@bastion`.
    pub who: String,
    /// The bastion's machine ID. With the process ID it shows whether the run's process is still alive.
    pub machine: String,
    pub pid: u32,
    /// The start time of the process in clock ticks since boot, in case the process ID was reused.
    pub pid_started: u64,
    /// RFC 3339.
    pub since: String,
    pub doing: String,
    /// The unit of etcd on this host. Runs exclude each other by it, because inventories may name one cluster differently.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
}

/// The format of markers that this program writes, and the newest one that it reads.
const MARKER_FORMAT: u32 = 1;

impl Marker {
    /// The JSON text of the marker file: the format, the version of etcdops, then the marker's own fields.
    pub fn to_json(&self) -> Result<String, String> {
        #[derive(Serialize)]
        struct MarkerFile<'a> {
            schema: String,
            etcdops: &'static str,
            #[serde(flatten)]
            marker: &'a Marker,
        }
        let stored = MarkerFile {
            schema: format!("etcdops/marker/v{MARKER_FORMAT}"),
            etcdops: env!("CARGO_PKG_VERSION"),
            marker: self,
        };
        serde_json::to_string(&stored).map_err(|error| error.to_string())
    }

    /// Reads the text of a marker file of this version or an older one. If a newer version wrote it, the error names the version to install.
    pub fn parse(text: &str) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Header {
            schema: Option<String>,
            etcdops: Option<String>,
        }
        let describe_error = |error: serde_json::Error| format!("the run marker cannot be read: {error}");
        let header: Header = serde_json::from_str(text.trim()).map_err(describe_error)?;
        format::parse_format_version(header.schema.as_deref(), MARKER_FORMAT, header.etcdops.as_deref())
            .map_err(|reason| format!("the run marker there was written by a newer etcdops: {reason}"))?;
        serde_json::from_str(text.trim()).map_err(describe_error)
    }

    /// The process that wrote it.
    pub fn attempt(&self) -> RunAttempt {
        RunAttempt { machine: self.machine.clone(), pid: self.pid, pid_started: self.pid_started }
    }
}

/// One process of a run. Each `resume` starts another process, maybe on another bastion. The fields are those of [`Marker`], in the same
/// order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RunAttempt {
    pub machine: String,
    pub pid: u32,
    pub pid_started: u64,
}

/// Describes the run that holds the host, given the text of its marker file.
pub fn describe_marker_holder(marker: &str) -> String {
    match Marker::parse(marker) {
        Ok(marker) => {
            format!("run {} of {} holds this host since {} ({})", marker.run, marker.who, marker.since, marker.doing)
        }
        Err(reason) => reason,
    }
}

/// The text that only the marker of this attempt contains. Without an attempt it is empty, and matches every marker.
pub fn format_attempt_pattern(attempt: Option<&RunAttempt>) -> Result<String, String> {
    let Some(attempt) = attempt else {
        return Ok(String::new());
    };
    let text = serde_json::to_string(attempt).map_err(|error| error.to_string())?;
    Ok(format!("{},", text.trim_matches(['{', '}'])))
}

#[cfg(test)]
mod tests {
    use super::Marker;

    /// A marker of the first version.
    const FIRST: &str = r#"{"run":"2026-11-20-1304-k3f9","who":"o@b","machine":"m","pid":1,"pid_started":2,"since":"2026-11-20T13:04:05Z","doing":"x"}"#;

    #[test]
    fn an_old_marker_is_read_and_a_newer_marker_names_the_version_to_install() {
        let marker = Marker::parse(FIRST).unwrap();
        let stored = marker.to_json().unwrap();
        assert!(stored.contains(r#""schema":"etcdops/marker/v1""#), "{stored}");
        // Scripts on hosts find the process by these words.
        assert!(stored.contains(r#""machine":"m","pid":1,"pid_started":2,"#), "{stored}");
        assert_eq!(Marker::parse(&stored), Ok(marker));
        let newer = r#"{"schema":"etcdops/marker/v9","etcdops":"7.1.0","lock":"another shape"}"#;
        let refused = Marker::parse(newer).unwrap_err();
        assert!(refused.ends_with("install etcdops 7.1.0 or newer"), "{refused}");
    }
}
