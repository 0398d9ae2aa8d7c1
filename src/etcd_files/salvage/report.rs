//! Reports the missing parts of a salvaged backup, as far as they are known.

use serde::{Deserialize, Serialize};

use crate::base::humanize::{format_count, format_thousands};
use crate::base::printable::escape_line;

/// The space for each list of names. A manifest of more than 1 MiB cannot be read.
const MAX_NAME_BYTES: usize = 400 << 10;
/// The most ranges that are recorded.
pub(super) const MAX_LISTED: usize = 200;
/// The number of names in a sentence.
const SHOWN: usize = 3;
/// The part that is missing if the log has changes of users and roles that no database has.
pub(super) const USER_CHANGES: &str = "the last changes of users and roles";

/// The origin of a backup from damaged databases, and the unreadable parts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Salvaged {
    /// The hosts whose replicas were read, or a path on this machine.
    pub from: Vec<String>,
    /// Damaged or missing pages of all replicas.
    pub pages: u64,
    /// The number of keys that are missing or outdated.
    pub missing: u64,
    /// `missing` is an estimate from the ranges around the gaps.
    pub estimated: bool,
    /// Ranges of revisions that no replica had, first and last; `None`: the end is unknown.
    pub revisions: Vec<(u64, Option<u64>)>,
    /// Names of keys that are known to be missing or outdated.
    pub keys: Vec<String>,
    /// The number of further keys whose last change is not certain: the log has a request, but not its result.
    #[serde(default)]
    pub uncertain: u64,
    /// Names of these keys.
    #[serde(default)]
    pub uncertain_keys: Vec<String>,
    /// The number of keys from the write-ahead log.
    pub from_log: u64,
    /// The number of WAL requests whose effect etcdops has estimated.
    #[serde(default)]
    pub replayed: u64,
    /// Why no etcd has applied them, if that was tried.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_error: Option<String>,
    /// Other missing parts, such as `users`, `leases`, `members`.
    pub parts: Vec<String>,
}

impl Salvaged {
    /// `37 keys missing`, for lists.
    pub fn summarize_loss(&self) -> String {
        let about = if self.estimated { "about " } else { "" };
        let more = if self.has_open_end() { " or more" } else { "" };
        let missing = match self.missing {
            0 if more.is_empty() => "no key missing".to_owned(),
            0 => "an unknown number of keys may be missing".to_owned(),
            number => format!("{about}{}{more} missing", format_count(number, "key", "keys")),
        };
        match self.uncertain {
            0 => missing,
            number => format!("{missing}, {} uncertain", format_thousands(number)),
        }
    }

    pub fn has_replay(&self) -> bool {
        self.replayed > 0 || self.from_log > 0
    }

    /// Whether nothing is known to be missing or uncertain.
    pub fn is_complete(&self) -> bool {
        (self.pages, self.missing, self.uncertain) == (0, 0, 0) && self.revisions.is_empty() && self.parts.is_empty()
    }

    /// Whether the end of the data is unknown.
    pub fn has_open_end(&self) -> bool {
        self.revisions.iter().any(|(_, last)| last.is_none())
    }

    /// A sentence for the question before it is restored.
    pub fn describe(&self) -> String {
        let mut text =
            format!("it was salvaged from damaged data ({}): {}", self.from.join(", "), self.summarize_loss());
        let ranges: Vec<String> = self.revisions.iter().take(SHOWN).map(format_range).collect();
        if !ranges.is_empty() {
            text.push_str(&format!("; unreadable: {}", ranges.join(", ")));
            text.push_str(&format_omitted_count(self.revisions.len()));
        }

        let uncertain = usize::try_from(self.uncertain).unwrap_or(usize::MAX);
        for (what, keys, count) in
            [("missing or outdated", &self.keys, self.keys.len()), ("uncertain", &self.uncertain_keys, uncertain)]
        {
            let names: Vec<String> = keys.iter().take(SHOWN).map(|key| escape_line(key)).collect();
            if !names.is_empty() {
                text.push_str(&format!("; {what}: {}", names.join(", ")));
                text.push_str(&format_omitted_count(count));
            }
        }

        if !self.parts.is_empty() {
            text.push_str(&format!("; {} could not be read", self.parts.join(", ")));
        }
        if self.parts.iter().any(|part| part == "users") {
            text.push_str(", so that the new cluster needs no log-in until you set users up again");
        }
        if self.has_replay() {
            text.push_str(". The WAL was replayed without etcd, so the latest writes are an estimate");
        }
        text
    }
}

/// As many names as fit into a manifest.
pub(super) fn list_names(keys: &[Vec<u8>]) -> Vec<String> {
    const INDENT_AND_SEPARATOR: usize = 8;
    let mut size = 0;
    let names = keys.iter().map(|key| String::from_utf8_lossy(key).into_owned());
    names
        .take_while(|name| {
            size += serde_json::Value::from(name.as_str()).to_string().len() + INDENT_AND_SEPARATOR;
            size <= MAX_NAME_BYTES
        })
        .collect()
}

fn format_range((first, last): &(u64, Option<u64>)) -> String {
    match last {
        Some(last) if last == first => format!("revision {first}"),
        Some(last) => format!("revisions {first} to {last}"),
        None => format!("whatever came after revision {}", first.saturating_sub(1)),
    }
}

fn format_omitted_count(total: usize) -> String {
    match total.saturating_sub(SHOWN) {
        0 => String::new(),
        more => format!(" and {} more", format_thousands(more as u64)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_listed_until_their_space_is_used() {
        let fitting = MAX_NAME_BYTES / 20;
        for count in [fitting, fitting + 1] {
            assert_eq!(list_names(&vec![b"0123456789".to_vec(); count]).len(), fitting);
        }
    }

    /// Backups of earlier versions.
    #[test]
    fn a_description_without_uncertain_keys_is_read() {
        let text = r#"{"from":["a"],"pages":1,"missing":2,"estimated":false,"revisions":[[3,null]],"keys":["k"],"from_log":0,"parts":[]}"#;
        let salvaged: Salvaged = serde_json::from_str(text).unwrap();
        assert_eq!((salvaged.missing, salvaged.uncertain), (2, 0));
    }

    #[test]
    fn the_missing_parts_are_described_in_one_sentence() {
        let mut salvaged = Salvaged { from: vec!["etcd-1".to_owned()], ..Salvaged::default() };
        assert_eq!(salvaged.summarize_loss(), "no key missing");
        salvaged.uncertain = 2;
        assert_eq!(salvaged.summarize_loss(), "no key missing, 2 uncertain");
        salvaged.revisions = vec![(90, None)];
        assert_eq!(salvaged.summarize_loss(), "an unknown number of keys may be missing, 2 uncertain");
        salvaged.uncertain_keys = vec!["b".to_owned(), "c".to_owned()];
        salvaged.missing = 1204;
        salvaged.estimated = true;
        salvaged.revisions = vec![(5, Some(5)), (7, Some(9)), (90, None)];
        salvaged.keys = vec!["a\u{1b}[31m".to_owned()];
        salvaged.parts = vec!["users".to_owned()];
        assert_eq!(
            salvaged.describe(),
            "it was salvaged from damaged data (etcd-1): about 1,204 keys or more missing, 2 uncertain; unreadable: revision 5, revisions 7 to 9, \
             whatever came after revision 89; missing or outdated: a\\u{1b}[31m; uncertain: b, c; users could not be read, so that the new cluster needs no \
             log-in until you set users up again"
        );
    }
}
