//! Decides whether a restore uploads the backup to each member, or to one from which the others get it when they join.
//!
//! A serving cluster keeps serving during the uploads, so one upload would not shorten its downtime. Before etcd 3.4
//! there are no learners, and writes would stop again during the first join.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::backup_list::StoredBackup;
use crate::op::{self, Observations};

/// etcd accepts the next member only after the last one has been connected for this long.
const JOIN_DELAY: Duration = Duration::from_secs(5);
/// The bytes per second that are assumed between members. etcd does not compress a snapshot.
const PEER_RATE: u64 = 100_000_000;
/// Less is within the error of the estimate.
const MIN_SAVING: Duration = Duration::from_secs(10);
/// The bytes per second below which a small backup would need a measurement too.
const SLOWEST_RATE: u64 = 1_000_000;
/// The second probe corrects one that was delayed, by slow start or by other queries.
const PARALLEL_PROBES: u32 = 2;

/// How often the backup is uploaded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Upload {
    Auto,
    Once,
    /// The default, because only a runbook that joins the other members can use another value.
    #[default]
    Each,
}

/// The upload of a backup to all of `members`, compared with its upload to `first` alone.
pub(super) struct Comparison<'a> {
    pub(super) backup: &'a StoredBackup,
    pub(super) members: &'a [String],
    pub(super) first: &'a str,
}

impl Comparison<'_> {
    /// How much sooner a single upload ends, if the joins are expected to take less than that. The whole restore is
    /// then no slower, and writes work earlier.
    ///
    /// A failed measurement gives `None`, and the plan names it.
    pub(super) fn find_clear_saving(&self, observations: &Observations) -> Option<Duration> {
        let size = self.backup.manifest.size;
        let joiner_count = u32::try_from(self.members.len().saturating_sub(1)).ok()?;
        let required = compute_required_saving(size, joiner_count);
        if time_at_rate(size, SLOWEST_RATE) * joiner_count < required {
            return None;
        }

        let all: Vec<&str> = self.members.iter().map(String::as_str).collect();
        let mut to_each = Duration::ZERO;
        for probe_count in 1..=PARALLEL_PROBES {
            to_each = self.estimate_upload(observations, &all, probe_count)?;
            if to_each < required {
                return None;
            }
        }

        // If each host has a slow link of its own, one upload takes as long as all of them.
        let to_first = self.estimate_upload(observations, &[self.first], PARALLEL_PROBES + 1)?;
        let saving = to_each.saturating_sub(to_first);
        (saving >= required).then_some(saving)
    }

    /// The time until all of these hosts have the backup.
    fn estimate_upload(&self, observations: &Observations, hosts: &[&str], probe_count: u32) -> Option<Duration> {
        let StoredBackup { manifest, path, is_forecast, .. } = self.backup;
        let can_be_sampled = !is_forecast && manifest.encrypted.is_none();
        let query = op::EstimateUpload {
            sampled_file: can_be_sampled.then(|| path.clone()),
            size: manifest.size,
            probe_count,
            max_speedup: u32::try_from(self.members.len() / hosts.len()).ok()?,
        };

        let mut longest = Duration::ZERO;
        for (_, estimate) in observations.query_hosts(hosts.iter().copied(), &query) {
            longest = longest.max(estimate.ok()?.duration);
        }
        Some(longest)
    }
}

/// The expected time of the joins, which run one after another.
fn compute_required_saving(size: u64, joiner_count: u32) -> Duration {
    let joins = (JOIN_DELAY + time_at_rate(size, PEER_RATE)) * joiner_count;
    joins.max(MIN_SAVING)
}

fn time_at_rate(bytes: u64, rate: u64) -> Duration {
    Duration::from_millis(bytes.saturating_mul(1000) / rate)
}
