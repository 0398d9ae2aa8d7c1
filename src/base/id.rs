//! Run IDs.

use std::fmt;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::str::FromStr;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Digits and letters that are not mistaken for one another.
const ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";
const EXAMPLE_ID: &str = "2026-11-20-1304-k3f9";

/// A run ID such as `2026-11-20-1304-k3f9`: the UTC minute of planning and four random characters. IDs sort
/// chronologically.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct RunId(String);

/// A failure to parse or resolve a run ID.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RunIdError {
    #[error("`{0}` is not the name of a run, which looks like `{EXAMPLE_ID}`")]
    Malformed(String),
    /// No run matches the prefix.
    #[error("no run is called `{0}`; `etcdops runs list` shows them")]
    Unknown(String),
    /// Several runs match the prefix.
    #[error("`{prefix}` is the beginning of several runs: {}", names.join(", "))]
    Ambiguous {
        prefix: String,
        /// The matching run IDs.
        names: Vec<String>,
    },
}

impl RunId {
    /// Generates an ID for a run that starts at `moment`.
    pub fn new(moment: Timestamp) -> Self {
        // `RandomState` is the only source of randomness in std.
        static NEXT: LazyLock<AtomicU64> = LazyLock::new(|| RandomState::new().build_hasher().finish().into());
        // `backup --all` starts many runs in one minute. An odd step repeats no suffix within a process.
        Self::from_parts(moment, NEXT.fetch_add(0x9_e377, Ordering::Relaxed))
    }

    /// Builds an ID deterministically from a timestamp and the low 20 bits of `random`.
    pub fn from_parts(moment: Timestamp, random: u64) -> Self {
        let mut name = moment.strftime("%Y-%m-%d-%H%M-").to_string();
        for position in 0..4 {
            let index = usize::try_from((random >> (5 * position)) & 31).unwrap_or_default();
            name.push(char::from(ALPHABET[index]));
        }
        Self(name)
    }

    /// The last second of the minute in the ID.
    pub fn latest_start_time(&self) -> Option<Timestamp> {
        let minute = self.0.get(..15)?;
        Timestamp::strptime("%Y-%m-%d-%H%M:%S %z", format!("{minute}:59 +0000")).ok()
    }

    /// The time from which its plan counts ages, so that they do not change when the plan is built again.
    pub fn reference_time(&self) -> Timestamp {
        self.latest_start_time().unwrap_or(Timestamp::MAX)
    }

    /// Whether `name` is a prefix of the ID, or its four-character suffix.
    pub fn is_named_by(&self, name: &str) -> bool {
        !name.is_empty() && (self.0.starts_with(name) || (name.len() == 4 && self.0.ends_with(name)))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Finds the only run whose ID starts with `prefix`. The four-character suffix is also accepted.
pub fn resolve<'a>(prefix: &str, runs: &'a [RunId]) -> Result<&'a RunId, RunIdError> {
    if let Some(exact) = runs.iter().find(|run| run.0 == prefix) {
        return Ok(exact);
    }
    let found: Vec<&RunId> = runs.iter().filter(|run| run.is_named_by(prefix)).collect();
    match found.as_slice() {
        [] => Err(RunIdError::Unknown(prefix.to_owned())),
        [one] => Ok(one),
        several => Err(RunIdError::Ambiguous {
            prefix: prefix.to_owned(),
            names: several.iter().map(ToString::to_string).collect(),
        }),
    }
}

impl FromStr for RunId {
    type Err = RunIdError;

    fn from_str(text: &str) -> Result<Self, RunIdError> {
        let fits = text.len() == EXAMPLE_ID.len()
            && text.bytes().zip(EXAMPLE_ID.bytes()).enumerate().all(|(position, (byte, model))| {
                match (position, model) {
                    (_, b'-') => byte == b'-',
                    (16.., _) => ALPHABET.contains(&byte),
                    _ => byte.is_ascii_digit(),
                }
            });
        if fits { Ok(Self(text.to_owned())) } else { Err(RunIdError::Malformed(text.to_owned())) }
    }
}

impl fmt::Display for RunId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl TryFrom<String> for RunId {
    type Error = RunIdError;

    fn try_from(text: String) -> Result<Self, RunIdError> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moment() -> Timestamp {
        "2026-11-20T13:04:59Z".parse().unwrap()
    }

    #[test]
    fn run_id_round_trips() {
        let run = RunId::new(moment());
        assert!(run.as_str().starts_with("2026-11-20-1304-"), "{run}");
        assert_eq!(run.latest_start_time(), Some(moment()));
        assert_eq!(run.as_str().parse(), Ok(run));
        assert_eq!(RunId::from_parts(moment(), 0).as_str(), "2026-11-20-1304-0000");
    }

    #[test]
    fn malformed_ids_are_rejected() {
        for text in [
            "",
            "x",
            "2026-11-20-1304-k3fi",
            "2026-11-20-1304-k3f9 ",
            "../../etc/passwd00000",
            "2026-11-20-13x4-k3f9",
            "2026_11-20-1304-k3f9",
            "é026-11-20-1304-k3f",
        ] {
            assert!(text.parse::<RunId>().is_err(), "{text}");
        }
        assert!(serde_json::from_str::<RunId>("\"..\"").is_err());
    }

    #[test]
    fn a_prefix_must_be_unique() {
        let runs: Vec<RunId> = ["2026-11-20-1304-k3f9", "2026-11-20-1305-aaaa", "2026-10-01-0000-bbbb"]
            .iter()
            .map(|text| text.parse().unwrap())
            .collect();
        assert_eq!(resolve("2026-10", &runs), Ok(&runs[2]));
        assert_eq!(resolve("k3f9", &runs), Ok(&runs[0]));
        assert!(matches!(resolve("2026-11", &runs), Err(RunIdError::Ambiguous { names, .. }) if names.len() == 2));
        assert!(matches!(resolve("", &runs), Err(RunIdError::Unknown(_))));
        assert!(matches!(resolve("zzz", &runs), Err(RunIdError::Unknown(_))));
    }
}
