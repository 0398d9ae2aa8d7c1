//! Copies of backups away from this machine: what is known about them, and which have to be sent or removed.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::retention;
use super::shelf::{Shelf, StoredBackup};
use crate::cluster::host::Keep;

/// Format of the record of copies.
pub const SENT_SCHEMA: &str = "etcdops/copies/v1";
/// The newest format that is read.
pub const SENT_FORMAT: u32 = 1;

/// The last known state of the copies, by place. With it, `health` does not need to query the places.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sent {
    pub schema: String,
    #[serde(default)]
    pub places: BTreeMap<String, SentTo>,
}

/// The copies at one place.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentTo {
    /// The names of the intact copies.
    pub backups: Vec<String>,
    /// The time at which the newest of them was taken.
    pub newest: Option<Timestamp>,
    /// The last attempt, if it failed.
    pub failed: Option<Failed>,
    /// The names of the copies that the last attempt deleted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deleted: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failed {
    pub at: Timestamp,
    pub why: String,
}

impl SentTo {
    /// The state after a successful attempt.
    pub fn of(there: &[StoredBackup]) -> Self {
        let whole = || there.iter().filter(|kept| kept.manifest.damage.is_none());
        Self {
            backups: whole().map(|kept| kept.manifest.name.clone()).collect(),
            newest: whole().map(|kept| kept.manifest.taken).max(),
            ..Self::default()
        }
    }
}

/// The copies at a place, or why it could not be queried.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffSiteCopies {
    pub to: String,
    pub found: Result<Shelf, String>,
    /// The names of uploads of etcdops that were interrupted long enough ago to be deleted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub abandoned: Vec<String>,
}

/// The names of off-site copies to delete, by place.
pub type Deletions = BTreeMap<String, Vec<String>>;

/// The backups to send to a place, and the copies to remove there, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Due {
    /// Verified backups that the rules keep and that have no intact copy there. The newest, which matters most, comes first.
    pub send: Vec<String>,
    /// Copies that the rules no longer keep once those are sent.
    pub remove: Vec<String>,
}

impl Due {
    /// The expired copies, and the abandoned uploads that are not about to be repeated.
    pub fn deletions(&self, abandoned: &[String]) -> Vec<String> {
        self.remove.iter().chain(abandoned.iter().filter(|name| !self.send.contains(name))).cloned().collect()
    }
}

pub fn due(library: &[StoredBackup], there: &[StoredBackup], keep: &Keep, now: Timestamp) -> Due {
    let whole = || there.iter().filter(|copy| copy.manifest.damage.is_none());
    let is_there = |kept: &StoredBackup| whole().any(|copy| copy.manifest.name == kept.manifest.name);
    let missing = || library.iter().filter(|kept| !is_there(kept));
    let mut all: Vec<StoredBackup> = missing().chain(whole()).cloned().collect();
    newest_first(&mut all);
    let fates = retention::decide(&all, keep, now);
    let is_wanted = |kept: &&StoredBackup| {
        let name = &kept.manifest.name;
        kept.manifest.is_good() && fates.iter().any(|fate| fate.keep && fate.name == *name)
    };
    let send: Vec<String> = missing().filter(is_wanted).map(|kept| kept.manifest.name.clone()).collect();
    all.retain(|kept| is_there(kept) || send.contains(&kept.manifest.name));
    Due { remove: retention::leaving(&all, keep, now), send }
}

/// Sorts backups as a library lists them.
pub fn newest_first(backups: &mut [StoredBackup]) {
    backups.sort_by(|one, other| {
        (other.manifest.taken, &other.manifest.name).cmp(&(one.manifest.taken, &one.manifest.name))
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot::manifest::tests::{keep_last, sample};

    #[test]
    fn missing_copies_that_the_rules_keep_are_sent() {
        let at = |hour: i64| Timestamp::from_second(hour * 3600).unwrap();
        let backup = |hour: i64| sample(&format!("b{hour}"), at(hour));
        let names = |hours: &[i64]| hours.iter().map(|hour| format!("b{hour}")).collect::<Vec<_>>();
        let mut library: Vec<StoredBackup> = [9, 8, 7, 6].map(backup).into();
        library[1].manifest.damage = Some("page 3".to_owned());
        let mut there: Vec<StoredBackup> = [7, 2].map(backup).into();
        let all = Keep::default();
        let three = keep_last(3);
        let due = |there: &[StoredBackup], keep: &Keep| {
            let due = due(&library, there, keep, at(10));
            (due.send, due.remove)
        };
        assert_eq!(due(&there, &all), (names(&[9, 6]), names(&[])), "a damaged one stays here");
        assert_eq!(due(&[], &three), (names(&[9, 7, 6]), names(&[])));
        assert_eq!(due(&there, &three), (names(&[9, 6]), names(&[2])));
        there[0].manifest.damage = Some("it has 512 bytes".to_owned());
        assert_eq!(due(&there, &all).0, names(&[9, 7, 6]), "what was cut off goes again");
        let known = SentTo::of(&there);
        assert_eq!((known.backups, known.newest), (names(&[2]), Some(at(2))));
    }
}
