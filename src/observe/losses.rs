//! Detects lost data, lost members or a replaced cluster by comparing the current state with the last known one.

use serde::{Deserialize, Serialize};

use super::record::LastKnown;
use crate::base::clock::rfc3339;
use crate::cluster::doubt::KnownLoss;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::{Id, Member};
use crate::cluster::member_lookup;
use crate::cluster::observed::{MemberHealth, MemberState, Observed};

/// A cluster with fewer keys than this can become empty in normal operation.
const MIN_KEYS_FOR_TOTAL_LOSS: u64 = 10;

/// With at least this many keys, losing 90% of them also counts as a loss.
const MIN_KEYS_FOR_PARTIAL_LOSS: u64 = 50;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "lost", rename_all = "kebab-case")]
pub enum LossKind {
    /// A cluster with a different ID responds.
    Cluster { now: Id },
    /// The revision decreased, which never happens in normal operation. If `to` is not below the recorded revision, new
    /// writes had already made up for the drop when it was found.
    Revision { to: u64 },
    /// The cluster has shrunk. `names` lists the removed members.
    Members { names: Vec<String> },
    /// All or nearly all keys are gone.
    Keys,
}

impl LossKind {
    /// Whether both are the same kind of loss.
    pub fn is_same_kind(&self, other: &Self) -> bool {
        std::mem::discriminant(self) == std::mem::discriminant(other)
    }
}

/// A loss that no run explains. It is reported until a run explains it or the operator accepts the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnexplainedLoss {
    #[serde(flatten)]
    pub lost: LossKind,
    /// When it was found, RFC 3339.
    pub found: String,
    /// The hosts that were not serving at that time. They may still have the old data.
    #[serde(default)]
    pub away: Vec<String>,
}

impl UnexplainedLoss {
    pub fn is_revision_drop(&self) -> bool {
        matches!(self.lost, LossKind::Revision { .. })
    }

    pub fn to_known_loss(&self) -> KnownLoss {
        KnownLoss { found: self.found.parse().unwrap_or_default(), away: self.away.clone() }
    }
}

/// Whether so many keys are gone that an accident, such as `del --prefix`, is likely.
fn is_key_loss(now: u64, before: u64) -> bool {
    now == 0 && before >= MIN_KEYS_FOR_TOTAL_LOSS || before >= MIN_KEYS_FOR_PARTIAL_LOSS && now <= before / 10
}

/// The state of a cluster as just observed, for comparison with [`LastKnown`].
#[derive(Clone, Copy, Debug)]
pub struct CurrentState<'a> {
    pub cluster: &'a ClusterConfig,
    pub observed: &'a Observed,
    /// The number of keys, if they were counted.
    pub keys: Option<u64>,
    pub now: jiff::Timestamp,
}

impl CurrentState<'_> {
    /// The new losses, and the earlier ones that have not been reverted.
    pub fn unresolved_losses(&self, before: &LastKnown) -> Vec<UnexplainedLoss> {
        let mut open: Vec<UnexplainedLoss> = before.findings.clone();
        open.retain(|finding| !self.is_undone(before, &finding.lost));
        for lost in self.new_losses(before) {
            if !open.iter().any(|known| known.lost.is_same_kind(&lost)) {
                let found = rfc3339(self.now);
                let away = self.absent_hosts(before);
                open.push(UnexplainedLoss { lost, found, away });
            }
        }
        // A replaced cluster implies different members and keys, so report only the replacement. Keep an earlier
        // revision drop in case the old cluster returns.
        if open.iter().any(|finding| matches!(finding.lost, LossKind::Cluster { .. })) {
            open.retain(|finding| matches!(finding.lost, LossKind::Cluster { .. } | LossKind::Revision { .. }));
        }
        // A revision drop already accounts for the missing keys.
        if open.iter().any(|finding| matches!(finding.lost, LossKind::Revision { .. })) {
            open.retain(|finding| finding.lost != LossKind::Keys);
        }
        open
    }

    fn is_same_cluster(&self, before: &LastKnown) -> bool {
        before.cluster_id.is_none() || self.observed.cluster_id == before.cluster_id
    }

    fn new_losses(&self, before: &LastKnown) -> Vec<LossKind> {
        if self.observed.is_forked() {
            return Vec::new();
        }
        if !self.is_same_cluster(before) {
            let other = self.observed.cluster_id.map(|now| LossKind::Cluster { now });
            return other.into_iter().collect();
        }
        let mut lost = Vec::new();
        // Use the revision of a linearizable read, because a lagging member reports an older one.
        let read = self.observed.read_revision;
        let reached = before.revision.min(self.observed.recorded_revision.or(before.revision));
        if let Some(to) = read
            && (Some(to) < reached || self.has_other_past(before))
        {
            lost.push(LossKind::Revision { to });
        }
        let names = self.missing_voters(before);
        if !names.is_empty() {
            lost.push(LossKind::Members { names });
        }
        let lasting = self.permanent_key_count(before).zip(before.permanent_key_count());
        let is_empty = self.keys == Some(0) && before.keys >= Some(MIN_KEYS_FOR_TOTAL_LOSS);
        if lasting.is_some_and(|(now, before)| is_key_loss(now, before) || is_empty && before > 0) {
            lost.push(LossKind::Keys);
        }
        lost
    }

    /// Whether the cluster does not continue the recorded one, whatever its revision is. Members that bootstrap again
    /// with the same settings get the same IDs.
    fn has_other_past(&self, before: &LastKnown) -> bool {
        let had_writes = before.revision > Some(1);
        let has_other_hash =
            before.hashes.agreed.is_some_and(|then| Some(then.revision) == self.observed.refuted_revision);

        had_writes && (has_other_hash || self.has_forgotten_member(before))
    }

    /// A member publishes its client URLs when it first joins, and etcd never removes them.
    fn has_forgotten_member(&self, before: &LastKnown) -> bool {
        let mut published = before.members.iter().filter(|old| !old.client_urls.is_empty());
        published.any(|old| {
            let now = self.observed.by_id(old.id).and_then(|state| state.member.as_ref());
            now.is_some_and(|member| member.client_urls.is_empty())
        })
    }

    fn is_undone(&self, before: &LastKnown, lost: &LossKind) -> bool {
        match lost {
            LossKind::Cluster { .. } => self.is_same_cluster(before),
            LossKind::Members { .. } => self.is_same_cluster(before) && self.missing_voters(before).is_empty(),
            // New writes can bring the revision and the number of keys back to any value. Only a hash proves that the data is back.
            LossKind::Revision { .. } | LossKind::Keys => false,
        }
    }

    /// The number of keys, without the leased ones if the record leaves them out too.
    fn permanent_key_count(&self, before: &LastKnown) -> Option<u64> {
        let permanent = self.observed.permanent_keys.filter(|_| before.permanent_keys.is_some());
        self.keys.map(|keys| permanent.map_or(keys, |permanent| permanent.at_most))
    }

    /// Whether at least half as many keys exist as in the record.
    pub fn has_most_keys(&self, before: &LastKnown) -> bool {
        self.permanent_key_count(before)
            .is_some_and(|keys| Some(keys) >= before.permanent_key_count().map(|keys| keys.div_ceil(2)))
    }

    /// Members of the record that are no longer members, if the number of voters fell.
    fn missing_voters(&self, before: &LastKnown) -> Vec<String> {
        let now: Vec<&Member> = self.observed.members.iter().filter_map(|state| state.member.as_ref()).collect();
        let is_voter = |member: &&Member| !member.learner;
        if now.iter().copied().filter(is_voter).count() >= before.members.iter().filter(is_voter).count() {
            return Vec::new();
        }
        let host_of = |member: &Member| member_lookup::find_observed_host(self.cluster, member, self.observed);
        let is_present = |old: &Member| {
            now.iter().any(|member| member.id == old.id || host_of(old).is_some() && host_of(old) == host_of(member))
        };
        let gone = before.members.iter().filter(|old| old.has_started() && !old.learner);
        gone.filter(|old| !is_present(old)).map(|old| old.name.clone()).collect()
    }

    /// The hosts that had a member but are not serving now. This includes hosts where etcd runs but has not joined the
    /// cluster.
    fn absent_hosts(&self, before: &LastKnown) -> Vec<String> {
        let serves = |state: &&MemberState| state.standing != MemberHealth::Unreachable && state.revision.is_some();
        let serving = self.observed.members.iter().filter(serves);
        let serving: Vec<&str> = serving.filter_map(|state| state.host.as_deref()).collect();
        let hosts =
            before.members.iter().filter_map(|old| member_lookup::find_observed_host(self.cluster, old, self.observed));
        hosts.filter(|host| !serving.contains(host)).map(str::to_owned).collect()
    }
}

#[cfg(test)]
mod tests;
