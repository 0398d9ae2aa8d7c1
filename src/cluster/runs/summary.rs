//! The state of a run in one line. It is derived from the journal, and stored next to each copy of the journal, so that
//! one SSH round trip can read many runs.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::marker::RunAttempt;
use crate::base::id::RunId;
use crate::cluster::description::Aspect;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Id;

/// The format of a summary on a host.
pub const SCHEMA: &str = "etcdops/run-summary/v1";

/// The runbooks of `converge --repair`, whose runs decide whether automatic repair has stopped.
pub const REPAIR_RUNBOOK: &str = "repair-member";
pub const REARM_RUNBOOK: &str = "rearm-repair";

/// The operator of a run, and its process, so that others can check whether it is still alive.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operator {
    /// `user@bastion`.
    pub who: String,
    pub machine: String,
    pub pid: u32,
    pub pid_started: u64,
}

impl Operator {
    pub fn attempt(&self) -> RunAttempt {
        RunAttempt { machine: self.machine.clone(), pid: self.pid, pid_started: self.pid_started }
    }
}

/// The state of a run at its end, or the reason for its interruption.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RunOutcome {
    Done,
    /// Done, but a hold could not be released.
    DoneUncleanly,
    Failed,
    InDoubt,
    /// Stopped by the operator or by a timeout, and resumable.
    Stopped,
    /// Refused before any change.
    Refused,
}

/// The effect of a call on the cluster's data and members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    /// A restore, old data that is put back, or a new cluster. The operator has chosen the data.
    ReplacesData,
    /// `force-new-cluster`, which continues this cluster ID with the data of one member.
    KeepsSurvivor {
        cluster: String,
    },
    /// Contains the member, if it was known when the plan was made.
    RemovesMember(Option<String>),
    RestoresKeys {
        deletes: bool,
    },
}

impl Effect {
    pub fn rewrites_history(&self) -> bool {
        matches!(self, Self::ReplacesData | Self::KeepsSurvivor { .. })
    }
}

/// A host that a run took out of the cluster and could not fence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnfencedHost {
    pub host: String,
    /// The members that it had, if they were known. If it serves as one of them, it has its old data.
    pub members: Vec<Id>,
    /// Its member was removed while the host was unreachable. Otherwise a recovery declared the host dead.
    pub removed: bool,
}

/// A backup in the backup store of a run's operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunBackup {
    pub name: String,
    pub path: String,
}

/// How far a run is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Progress {
    pub ended: Option<RunOutcome>,
    pub abandoned: bool,
    pub steps: usize,
    pub steps_done: usize,
    /// A call was started that may have changed something.
    pub changes_began: bool,
    /// The run has reverted a stop that broke its promises.
    pub reverted_stop: bool,
    /// Why other runs must wait for it.
    pub holds: Vec<String>,
    /// The temporary changes and fences that it has not reverted.
    pub left: Vec<String>,
    /// The files and old data that it has left on hosts.
    pub data: Vec<String>,
    /// Set if the operator has interrupted the restore of a cluster that was serving.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revert: Option<RestoreRevert>,
}

/// What brings a cluster back to its state before an interrupted restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RestoreRevert {
    /// The members and their clients still run.
    Abandon,
    /// The old data is still in place.
    Start,
    /// The old data of this cluster may have been moved aside.
    PutBack { cluster: Id },
    /// The restored cluster may have served, so the old data can return only as a backup.
    SaveOldData,
    /// The old data was moved off the hosts.
    RestoreOldData,
}

/// What a run has changed, or may have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Changes {
    pub effects: Vec<Effect>,
    /// The backup that replaced the data.
    pub restored: Option<String>,
    /// The last backup that the run took.
    pub backup: Option<RunBackup>,
    pub unfenced: Vec<UnfencedHost>,
    /// The hosts on which it started a new or recovered member.
    pub joined: Vec<String>,
    /// The hosts whose old member cannot return: they are fenced, empty, or confirmed to be gone for good.
    pub settled: Vec<String>,
    /// The hosts that have left the cluster, and are meant to stay fenced.
    pub departed: Vec<String>,
    /// The host whose member an automatic repair has begun to restart or replace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repaired: Option<String>,
    /// The automatic repairs that no longer keep `converge --repair` from acting.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rearmed: Vec<RunId>,
    /// The parts of each host's description that it may have changed. Read it with [`RunSummary::may_have_changed`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rewritten: Option<BTreeMap<String, BTreeSet<Aspect>>>,
}

/// What a run is for, as its effects show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RunKind {
    /// If it succeeds, it supersedes earlier runs. If it fails, `recover` takes it over.
    pub is_recovery: bool,
    /// It only fences the cluster or saves a data directory, as the first run of a longer recovery does.
    pub prepares_recovery: bool,
    /// It does no more than start or restart etcd.
    pub only_starts: bool,
    /// Its runbook is an operator's file, which may have the name of a built-in one.
    pub is_custom: bool,
}

impl RunKind {
    /// The kind of a built-in runbook, and of any run that was recorded before 0.6.0.
    pub fn from_name(runbook: &str) -> Self {
        Self {
            is_recovery: runbook.starts_with("recover-"),
            prepares_recovery: ["fence-members", "backup-database", "backup-offline", "salvage"].contains(&runbook),
            only_starts: ["start", "restart", "recover-start"].contains(&runbook),
            is_custom: false,
        }
    }
}

/// One run. A summary that comes from a host is untrusted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunSummary {
    pub schema: String,
    pub run: RunId,
    /// The number of journal records that it covers.
    pub records: u64,
    /// The cluster's name in the operator's inventory.
    pub cluster: String,
    pub endpoints: Vec<String>,
    pub runbook: String,
    /// Absent in the records of earlier releases. Read it with [`Self::kind`].
    #[serde(default, rename = "kind", skip_serializing_if = "Option::is_none")]
    pub recorded_kind: Option<RunKind>,
    pub title: String,
    pub began: Timestamp,
    /// The time of the last record.
    pub last: Timestamp,
    /// Who ran it last.
    pub operator: Operator,
    /// It changes the cluster or a host. Otherwise it only reads, or fills the backup store.
    pub locks_hosts: bool,
    /// The hosts that it has steps on.
    pub hosts: Vec<String>,
    /// It cannot be resumed while one of these hosts is down.
    pub needed_hosts: Vec<String>,
    pub progress: Progress,
    pub changes: Changes,
}

impl RunSummary {
    /// Parses one line from a host, unless it is corrupt or has a newer format.
    pub fn parse(line: &str) -> Option<Self> {
        serde_json::from_str(line).ok().filter(|summary: &Self| summary.schema == SCHEMA)
    }

    /// Whether it is done or abandoned, so that no later summary of it can exist.
    pub fn is_closed(&self) -> bool {
        self.progress.abandoned || self.is_done()
    }

    pub fn is_done(&self) -> bool {
        self.progress.ended == Some(RunOutcome::Done)
    }

    pub fn kind(&self) -> RunKind {
        self.recorded_kind.unwrap_or_else(|| RunKind::from_name(&self.runbook))
    }

    pub fn is_recovery(&self) -> bool {
        self.kind().is_recovery
    }

    /// Whether both runs are of the same runbook. An override is not the runbook whose name it has.
    pub fn has_runbook_of(&self, other: &Self) -> bool {
        let kinds = self.recorded_kind.zip(other.recorded_kind);
        self.runbook == other.runbook && kinds.is_none_or(|(own, others)| own.is_custom == others.is_custom)
    }

    /// Whether this later run makes it pointless to resume `earlier`.
    pub fn supersedes(&self, earlier: &Self) -> bool {
        self.is_done() && (self.is_recovery() || self.rewrites_history() || self.has_runbook_of(earlier))
    }

    /// Whether a later recovery has replaced the cluster that this run was planned for, so that it cannot be resumed.
    pub fn predates_recovery<'a>(&self, runs: impl IntoIterator<Item = &'a Self>) -> bool {
        let mut later = runs.into_iter().filter(|run| run.cluster == self.cluster && run.began > self.began);
        later.any(|run| run.is_recovery() && run.rewrites_history())
    }

    /// Compares two summaries of one run. The journal of a killed run may continue for a few records that no host has
    /// received.
    pub fn is_later_than(&self, other: &Self) -> bool {
        let order = |summary: &Self| (summary.is_closed(), summary.last, summary.records);
        order(self) > order(other)
    }

    /// Clusters can share a host, and inventories can have different names for one cluster.
    pub fn belongs_to(&self, cluster: &ClusterConfig) -> bool {
        let common = self.endpoints.iter().filter(|url| cluster.endpoints.contains(url)).count();
        common * 2 > self.endpoints.len() || self.cluster == cluster.name
    }

    pub fn rewrites_history(&self) -> bool {
        self.changes.effects.iter().any(Effect::rewrites_history)
    }

    /// A summary of an earlier release names only the hosts.
    pub fn may_have_changed(&self, host: &str, aspect: Aspect) -> bool {
        match &self.changes.rewritten {
            Some(rewritten) => rewritten.get(host).is_some_and(|aspects| aspects.contains(&aspect)),
            None => self.locks_hosts && self.hosts.iter().any(|own| own == host),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A finished run of the cluster `lab`, which began and ended in this minute after the epoch.
    pub(crate) fn sample(minute: i64, runbook: &str) -> RunSummary {
        let at = Timestamp::from_second(minute * 60).unwrap();
        RunSummary {
            recorded_kind: None,
            schema: SCHEMA.to_owned(),
            run: RunId::from_parts(at, 0),
            records: 9,
            cluster: "lab".to_owned(),
            endpoints: Vec::new(),
            runbook: runbook.to_owned(),
            title: runbook.to_owned(),
            began: at,
            last: at,
            operator: Operator { who: "ops@bastion".to_owned(), ..Operator::default() },
            locks_hosts: true,
            hosts: Vec::new(),
            needed_hosts: Vec::new(),
            progress: Progress { ended: Some(RunOutcome::Done), changes_began: true, ..Progress::default() },
            changes: Changes::default(),
        }
    }

    #[test]
    fn invalid_summaries_are_rejected() {
        let summary = sample(1, "restart");
        let line = serde_json::to_string(&summary).unwrap();
        assert_eq!(RunSummary::parse(&line).as_ref(), Some(&summary));
        let injected = line.replace(summary.run.as_str(), "x; rm -r /");
        for wrong in [&line[..line.len() - 1], &line.replace("/v1", "/v2"), &injected, "", "[]"] {
            assert_eq!(RunSummary::parse(wrong), None, "{wrong}");
        }
    }
}
