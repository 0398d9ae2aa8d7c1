//! The last known state of a cluster. It is stored on the bastion, and used to detect losses and for shell completion.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::hashes::{AgreedHash, HashHistory};
use super::losses::{CurrentState, LossKind, UnexplainedLoss};
use crate::base::clock::rfc3339;
use crate::base::files::{FileError, create_private_dir, sanitize_file_name, write_private};
use crate::base::id::RunId;
use crate::base::ownership::{self, Kind};
use crate::cluster::doubt::{Doubt, KnownLoss};
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::{Id, Member};
use crate::cluster::observed::{AcceptedState, Authentication, FormerIds, LastKnownState, MemberHealth, Observed};
use crate::cluster::runs::summary::RunSummary;
use crate::op::comparison::is_started_voter;
use crate::transport::Transport;

/// The format of the file.
pub const SCHEMA: &str = "etcdops/record/v1";

/// A record that is older than this is written again, even without a change.
const REWRITE_INTERVAL: jiff::SignedDuration = jiff::SignedDuration::from_mins(1);

/// The maximum length of `applied_runs`. Older runs are excluded by their timestamp.
const MAX_APPLIED_RUNS: usize = 8;

/// Decides whether a loss between the record and the current state has a known cause.
pub type LossPredicate<'a> = &'a dyn Fn(&CurrentState<'_>, &LastKnown, &LossKind) -> bool;

/// The last known state. During an unexplained loss, the state before it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastKnown {
    pub schema: String,
    pub cluster: String,
    pub cluster_id: Option<Id>,
    /// RFC 3339.
    pub at: String,
    /// The highest revision observed under this cluster ID.
    pub revision: Option<u64>,
    /// The number of keys at the last count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<u64>,
    /// A lower bound on the number of keys without a lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub permanent_keys: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authentication: Option<Authentication>,
    pub members: Vec<Member>,
    pub hosts: Vec<String>,
    /// The unexplained losses since this state was recorded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<UnexplainedLoss>,
    #[serde(default, skip_serializing_if = "HashHistory::is_empty")]
    pub hashes: HashHistory,
    #[serde(default, skip_serializing_if = "FormerIds::is_empty")]
    pub earlier: FormerIds,
    /// Recent runs whose result is part of this state, so that they cannot explain a later loss.
    #[serde(rename = "seen_runs", default, skip_serializing_if = "Vec::is_empty")]
    pub applied_runs: Vec<RunId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted: Option<AcceptedState>,
}

impl LastKnown {
    /// Updates the record from the current state, ignoring losses for which `is_explained` returns true. Returns `None`
    /// if no member list was observed.
    ///
    /// The record is unchanged if the cluster ID is unknown. A member without quorum reports only a member list, and
    /// after a data loss that list comes from its configuration.
    pub fn updated(before: Option<&Self>, current: &CurrentState<'_>, is_explained: LossPredicate<'_>) -> Option<Self> {
        if !current.observed.member_list_known {
            return None;
        }
        // In a split brain, it is not known yet which side will be kept.
        if current.observed.is_forked() {
            return before.cloned();
        }
        let Some(before) = before else {
            return Some(Self::from_current(current));
        };
        if before.cluster_id.is_some() && current.observed.cluster_id.is_none() {
            return Some(before.clone());
        }

        let mut findings = current.unresolved_losses(before);
        let closed =
            findings.extract_if(.., |finding| is_explained(current, before, &finding.lost)).collect::<Vec<_>>();
        let now = before.carry_forward(current, &closed);
        if !findings.is_empty() {
            // If only members are missing, the others still have the data, and its revision continues to rise.
            let has_data = findings.iter().all(|finding| matches!(finding.lost, LossKind::Members { .. }));
            let revision = if closed.iter().any(UnexplainedLoss::is_revision_drop) {
                now.revision
            } else if has_data {
                now.revision.max(before.revision)
            } else {
                before.revision
            };
            let authentication = before.authentication.max(now.authentication);
            return Some(Self { findings, revision, authentication, hashes: now.hashes, ..before.clone() });
        }

        let is_same_cluster = before.cluster_id == now.cluster_id;
        // A lower revision without a loss is that of a lagging member, unless a run has restored older data.
        let revision_dropped = !before.findings.is_empty() || closed.iter().any(UnexplainedLoss::is_revision_drop);
        Some(Self {
            revision: if is_same_cluster && !revision_dropped {
                now.revision.max(before.revision)
            } else {
                now.revision
            },
            keys: now.keys.or(before.keys.filter(|_| is_same_cluster)),
            permanent_keys: now.permanent_keys.or(before.permanent_keys.filter(|_| is_same_cluster)),
            authentication: now.authentication.or(before.authentication.filter(|_| is_same_cluster)),
            ..now
        })
    }

    /// The record after the operator has accepted the observed state as correct.
    pub fn accepted(before: Option<&Self>, current: &CurrentState<'_>) -> Self {
        let mut now = match before {
            Some(before) => before.carry_forward(current, &current.unresolved_losses(before)),
            None => Self::from_current(current),
        };
        // Without quorum, the members that respond may only be behind.
        if let Some((cluster_id, revision)) =
            now.cluster_id.zip(now.revision).filter(|_| current.observed.quorum_verified)
        {
            now.accepted = Some(AcceptedState { cluster_id, at: current.now, revision });
        }

        if let Some(difference) = &mut now.hashes.difference {
            difference.accepted = true;
            // The operator has chosen the majority over the members that are back, but knows nothing about the others.
            let is_away = |host: &String| current.observed.on_host(host).is_some_and(|row| row.revision.is_none());
            now.hashes.closed_loss.take_if(|loss| !loss.away.iter().any(is_away));
        }
        now
    }

    /// Builds a record of the current state, keeping the history that still matters after the `closed` losses.
    fn carry_forward(&self, current: &CurrentState<'_>, closed: &[UnexplainedLoss]) -> Self {
        let hashes = self.hashes.clone();
        let earlier = self.earlier.clone();
        let applied_runs = self.applied_runs.clone();
        let mut now = Self { hashes, earlier, applied_runs, accepted: self.accepted, ..Self::from_current(current) };
        // A diverged minority may be ahead. Its revision would make that of the majority look like a loss.
        if self.hashes.difference.is_some() {
            now.revision = find_majority_revision(current.observed).or(now.revision);
        }
        if self.cluster_id.is_some() && self.cluster_id != now.cluster_id {
            now.earlier.add(self.cluster_id, &self.members);
            // Members with the old ID cannot return to this cluster.
            now.hashes = HashHistory { difference: now.hashes.difference.take(), ..HashHistory::default() };
        } else if let Some(loss) = closed.iter().find(|finding| finding.is_revision_drop()) {
            now.hashes.closed_loss = Some(loss.to_known_loss());
            now.hashes.agreed = None;
        }
        now
    }

    /// Stores the voters' hash, except during a loss. The hash from before it can verify that the data is back.
    pub fn keep_agreed_hash(&mut self, agreed: Option<AgreedHash>, observed: &Observed) {
        if observed.doubt.loss.is_none() && self.findings.is_empty() && self.cluster_id == observed.cluster_id {
            self.hashes.agreed = agreed.or(self.hashes.agreed);
        }
    }

    /// Notes that the result of a run is part of this state.
    pub fn mark_run_applied(&mut self, run: &RunId) {
        if !self.applied_runs.contains(run) {
            self.applied_runs.push(run.clone());
            self.applied_runs.drain(..self.applied_runs.len().saturating_sub(MAX_APPLIED_RUNS));
        }
    }

    /// The record after a recovery whose result cannot be observed. It keeps only the former cluster and member IDs.
    #[must_use]
    pub fn superseded_by(&self, by: &RunSummary) -> Self {
        let mut earlier = self.earlier.clone();
        earlier.add(self.cluster_id, &self.members);
        let at = rfc3339(by.last);
        let applied_runs = vec![by.run.clone()];
        Self { schema: SCHEMA.to_owned(), cluster: self.cluster.clone(), at, earlier, applied_runs, ..Self::default() }
    }

    /// The number of keys without a lease, or of all keys if leases were never counted.
    pub fn permanent_key_count(&self) -> Option<u64> {
        self.keys.map(|keys| self.permanent_keys.unwrap_or(keys).min(keys))
    }

    /// Whether data was lost, and new writes had passed the recorded revision when that was found.
    pub fn has_hidden_drop(&self) -> bool {
        self.findings
            .iter()
            .any(|finding| matches!(finding.lost, LossKind::Revision { to } if Some(to) >= self.revision))
    }

    /// The unresolved loss of the same kind as `lost`.
    pub fn find_loss(&self, lost: &LossKind) -> Option<&UnexplainedLoss> {
        self.findings.iter().find(|finding| finding.lost.is_same_kind(lost))
    }

    /// The reasons to doubt that the observed voters hold the same data. A drop of the revision counts even before it is recorded.
    pub fn doubt(&self, current: &CurrentState<'_>) -> Doubt {
        let findings =
            if current.observed.cluster_id.is_some() { current.unresolved_losses(self) } else { self.findings.clone() };
        let open = findings.iter().find(|finding| finding.is_revision_drop()).map(UnexplainedLoss::to_known_loss);
        let mut doubt = Doubt { loss: open, difference: self.hashes.difference.clone() };
        if doubt.loss.is_none() {
            let matters = |_: &KnownLoss| doubt.open_difference().is_some() || all_voters_respond(current.observed);
            doubt.loss = self.hashes.closed_loss.clone().filter(matters);
        }
        doubt
    }

    /// Creates a record without any history.
    pub fn from_current(current: &CurrentState<'_>) -> Self {
        let rows = &current.observed.members;
        Self {
            schema: SCHEMA.to_owned(),
            cluster: current.cluster.name.clone(),
            cluster_id: current.observed.cluster_id,
            at: rfc3339(current.now),
            revision: current.observed.highest_revision().max(current.observed.read_revision),
            keys: current.keys,
            permanent_keys: current.observed.permanent_keys.map(|keys| keys.at_least),
            authentication: current.observed.authentication,
            members: rows.iter().filter_map(|row| row.member.clone()).collect(),
            hosts: current.cluster.hosts.iter().map(|host| host.name.clone()).collect(),
            ..Self::default()
        }
    }

    /// The fields that planning needs.
    pub fn to_remembered(&self) -> LastKnownState {
        LastKnownState {
            cluster_id: self.cluster_id,
            revision: self.revision.unwrap_or_default(),
            members: self.members.clone(),
            earlier: self.earlier.clone(),
            authentication: self.authentication,
            accepted: self.accepted,
            ..LastKnownState::default()
        }
    }

    /// Whether only the timestamps differ, by less than `REWRITE_INTERVAL`. If so, the file need not be rewritten.
    pub fn is_equivalent_to(&self, before: &Self) -> bool {
        let time = |record: &Self| record.at.parse::<jiff::Timestamp>().ok();
        let recent = match (time(before), time(self)) {
            (Some(before), Some(now)) => now.duration_since(before).abs() < REWRITE_INTERVAL,
            _ => false,
        };
        let timeless = Self { at: before.at.clone(), ..self.clone() };
        recent && timeless == *before
    }

    /// Reads `CLUSTER.json` from `dir`. Returns `None` if it is missing or unreadable.
    pub fn read(dir: &Path, cluster: &str) -> Option<Self> {
        Self::parse(&std::fs::read(dir.join(file_name(cluster))).ok()?)
    }

    pub fn parse(text: &[u8]) -> Option<Self> {
        let mut record: Self = serde_json::from_slice(text).ok()?;
        // Earlier versions took a grpc-proxy for a cluster with ID 0.
        record.findings.retain(|finding| finding.lost != LossKind::Cluster { now: Id(0) });
        (record.schema == SCHEMA && record.cluster_id != Some(Id(0))).then_some(record)
    }

    /// The record of the cluster, if the transport keeps records.
    pub fn load(cluster: &ClusterConfig, transport: &dyn Transport) -> Option<Self> {
        Self::read(transport.records_dir()?, &cluster.name)
    }

    /// Whether the file exists, readable or not.
    pub fn is_stored(dir: &Path, cluster: &str) -> bool {
        dir.join(file_name(cluster)).exists()
    }

    /// Removes the file. An error is ignored: a file that stays is only compared with the next cluster of this name.
    pub fn remove(dir: &Path, cluster: &str) {
        let _ = ownership::delete(&dir.join(file_name(cluster)), Kind::ClusterRecord);
    }

    /// Writes the file, readable only by its owner.
    pub fn write(&self, dir: &Path) -> Result<(), FileError> {
        create_private_dir(dir)?;
        let text = serde_json::to_vec_pretty(self).expect("a record has text keys");
        write_private(&dir.join(file_name(&self.cluster)), &text)
    }
}

fn all_voters_respond(observed: &Observed) -> bool {
    observed
        .members
        .iter()
        .filter(|state| is_started_voter(state))
        .all(|state| state.standing != MemberHealth::Unreachable)
}

/// The highest revision that a majority of the voters has reached. `None`: too few of them respond.
fn find_majority_revision(observed: &Observed) -> Option<u64> {
    let mut revisions: Vec<_> =
        observed.members.iter().filter(|state| is_started_voter(state)).map(|state| state.revision).collect();
    revisions.sort_unstable();
    *revisions.iter().rev().nth(revisions.len() / 2)?
}

/// Sanitizes the cluster name, which may contain any character if it was derived from an endpoint.
pub(crate) fn file_name(cluster: &str) -> String {
    format!("{}.json", sanitize_file_name(cluster.trim_start_matches('.')))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(at: &str, revision: u64) -> LastKnown {
        LastKnown {
            schema: SCHEMA.to_owned(),
            cluster: "c".to_owned(),
            cluster_id: None,
            at: at.to_owned(),
            revision: Some(revision),
            ..LastKnown::default()
        }
    }

    #[test]
    fn record_is_rewritten_only_if_changed_or_old() {
        let before = record("2026-11-20T12:00:00Z", 7);
        assert!(record("2026-11-20T12:00:59Z", 7).is_equivalent_to(&before));
        assert!(!record("2026-11-20T12:01:00Z", 7).is_equivalent_to(&before));
        assert!(!record("2026-11-20T12:00:01Z", 8).is_equivalent_to(&before));
    }
}
