//! The data that a plan gives up, as a value that a run can compare with the disks.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::cluster::member::Id;
use crate::cluster::observed::Observed;
use crate::etcd_files::wal::Position;
use crate::op::DataDirState;

/// For each host, the history that is given up and the point at which it ends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LossLimit(pub BTreeMap<String, DataMark>);

/// The end of the data on one host. The default stands for no readable data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataMark {
    pub cluster: Option<Id>,
    pub up_to: UpTo,
    pub revision: u64,
    /// The requests in the WAL that the database lacks. Each may be a write.
    pub unapplied: u64,
    pub last_entry: Position,
    pub intact: bool,
    /// Writes of the v2 API do not raise the revision.
    pub v2_data: bool,
}

/// The part of a [`DataMark`] that limits the loss.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum UpTo {
    /// The cluster has no quorum, so its WAL does not grow.
    #[default]
    LastEntry,
    /// The cluster serves, and its WAL grows even without writes.
    Revision,
    /// The operator replaces a serving cluster on purpose, with all writes until it is stopped.
    Stop,
}

impl DataMark {
    pub fn of(data_dir: &DataDirState) -> Self {
        Self {
            cluster: data_dir.cluster,
            up_to: UpTo::LastEntry,
            revision: data_dir.revision,
            unapplied: data_dir.unapplied,
            last_entry: Position { term: data_dir.last_term, index: data_dir.last_index },
            intact: data_dir.is_intact(),
            v2_data: data_dir.v2_data,
        }
    }

    /// Whether the data that ends at `now` has no write beyond this mark.
    fn covers(&self, now: &Self) -> bool {
        // The operator has not confirmed the replacement of a serving cluster.
        let has_begun_to_serve = now.up_to == UpTo::Stop && self.up_to != UpTo::Stop;
        if has_begun_to_serve {
            return false;
        }

        let has_no_writes = now.revision <= 1 && now.unapplied == 0 && !now.v2_data;
        if has_no_writes {
            return true;
        }

        let is_other_cluster = self.cluster.zip(now.cluster).is_some_and(|(then, now)| then != now);
        if is_other_cluster {
            return false;
        }

        let has_same_revision = now.revision.max(1) == self.revision.max(1);
        let is_damaged = !now.intact && now.last_entry.index <= self.last_entry.index;
        let has_no_new_entries = now.last_entry == self.last_entry || is_damaged;
        match self.up_to {
            UpTo::Stop => true,
            // etcd may have applied the requests that were in the WAL already.
            _ if has_no_new_entries => now.revision <= self.revision.max(1) + self.unapplied,
            UpTo::Revision => has_same_revision && !now.v2_data,
            // An election adds entries, but no write.
            UpTo::LastEntry => {
                has_same_revision && now.last_entry > self.last_entry && now.unapplied <= self.unapplied && !now.v2_data
            }
        }
    }

    /// Describes the writes beyond this mark, if the data that ends at `now` has any.
    pub fn excess(&self, host: &str, now: &Self) -> Option<String> {
        if self.covers(now) {
            return None;
        }

        Some(match (self.cluster, self.revision, now.revision) {
            (None, 0, revision) => format!("{host} has data at revision {revision}, which the plan did not find."),
            (_, then, now) if then != now => {
                format!("{host} is at revision {now}, but the plan was made at revision {then}.")
            }
            _ if now.up_to == UpTo::Stop => format!("{host} is a member of a serving cluster."),
            _ => format!("{host} may have accepted writes since the plan was made."),
        })
    }
}

impl LossLimit {
    /// Marks these hosts, each with its data if that is readable. `if_serving` applies to members of a serving cluster.
    pub fn of(data_dirs: &[(&str, Option<&DataDirState>)], observed: &Observed, if_serving: UpTo) -> Self {
        let mut marks = BTreeMap::new();
        for &(host, data_dir) in data_dirs {
            let mark = data_dir.map_or_default(DataMark::of);
            let up_to = if is_in_serving_cluster(host, observed) { if_serving } else { UpTo::LastEntry };
            marks.insert(host.to_owned(), DataMark { up_to, ..mark });
        }
        Self(marks)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The hosts whose writes the run does not check.
    pub fn list_unlimited_hosts(&self) -> Vec<&String> {
        let unlimited = self.0.iter().filter(|(_, mark)| mark.up_to == UpTo::Stop && mark.cluster.is_some());
        unlimited.map(|(host, _)| host).collect()
    }

    /// What a later plan gives up beyond this limit.
    pub fn excess(&self, later: &Self) -> Vec<String> {
        let mut found = Vec::new();
        for (host, now) in &later.0 {
            let confirmed = self.0.get(host).copied().unwrap_or_default();
            found.extend(confirmed.excess(host, now));
        }
        found
    }
}

/// Whether the member on this host receives new writes, now or as soon as it runs.
pub fn is_in_serving_cluster(host: &str, observed: &Observed) -> bool {
    // Without a valid login, `/health` confirms the quorum, but no member list says who belongs to it.
    let is_member = !observed.member_list_known || observed.on_host(host).is_some_and(|row| row.member.is_some());
    let is_on_a_side = observed.sides.iter().any(|side| side.places.iter().any(|place| place == host));
    (observed.is_serving() && is_member) || is_on_a_side
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mark(revision: u64, unapplied: u64, (term, index): (u64, u64)) -> DataMark {
        let last_entry = Position { term, index };
        DataMark { cluster: Some(Id(7)), revision, unapplied, last_entry, intact: true, ..DataMark::default() }
    }

    #[test]
    fn a_mark_covers_everything_but_new_writes() {
        let planned = mark(10, 2, (2, 20));
        for (case, now, expected) in [
            ("WAL applied", mark(12, 0, (2, 20)), true),
            ("election", mark(10, 0, (3, 22)), true),
            ("wiped", DataMark::default(), true),
            ("database damaged", DataMark { intact: false, ..mark(0, 15, (2, 20)) }, true),
            ("one write", mark(11, 0, (3, 22)), false),
            ("a write only in the WAL", mark(10, 3, (3, 22)), false),
            ("restored by hand", mark(5, 0, (1, 3)), false),
            ("v2 write", DataMark { v2_data: true, ..mark(10, 0, (3, 22)) }, false),
            ("another cluster", DataMark { cluster: Some(Id(8)), ..planned }, false),
            ("serves again", DataMark { up_to: UpTo::Stop, ..planned }, false),
        ] {
            assert_eq!(planned.covers(&now), expected, "{case}");
        }
        assert!(!DataMark::default().covers(&planned));
        assert!(DataMark { up_to: UpTo::Stop, ..planned }.covers(&mark(99, 0, (2, 120))));
    }
}
