//! What a plan promises about the cluster, and after which steps that is verified.
//!
//! The promises follow from the steps and their models, so a plan of any version has them.

use serde::{Deserialize, Serialize};

use super::impact::DataLoss;
use super::types::{HoldRole, Plan, PlannedCall, PlannedStep};
use crate::cluster::member::Id;
use crate::cluster::model::Model;
use crate::procedures::recovery::steps::etcd_restore;
use crate::step::api_server::ApiServer;
use crate::step::effects::{DataEffect, Replacement};
use crate::step::{Effects, Risk};

/// A kind of promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Promise {
    Data,
    Availability,
    Quorum,
    Clients,
}

/// A promise that is broken or could not be verified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnmetPromise {
    pub promise: Promise,
    /// Such as `no data loss`.
    pub promised: String,
    /// A sentence with the evidence.
    pub found: String,
}

/// The cluster before the first change. The problems in it do not fail the run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct InitialState {
    /// A revision that all responding voters had reached.
    pub revision: Option<u64>,
    /// Recorded if the plan has an outage, after which no other member can vouch for the data.
    pub content: Option<ContentDigest>,
    /// The error if `content` or its hash could not be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_error: Option<String>,
    /// The voters through which a test write failed.
    #[serde(skip_serializing_if = "FailedWrites::is_none")]
    pub failed_writes: FailedWrites,
    /// `None`: the hashes were not compared.
    pub hashes_agree: Option<bool>,
    /// The kinds of alarms, including a NOSPACE that the next write would raise. `None`: they are unknown.
    pub alarms: Option<Vec<String>>,
    /// The source and destination of each peer connection that was down.
    pub links_down: Vec<(String, String)>,
    /// The API servers that were ready.
    pub api_servers: Vec<ApiServer>,
    /// The hosts of API servers whose readiness is unknown.
    pub unknown_api_servers: Vec<String>,
    /// Recorded just before the step [`Promises::cold_start`].
    pub on_disk: Option<OnDiskState>,
}

/// The voters that did not accept writes before a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FailedWrites {
    #[default]
    None,
    Through(Vec<String>),
    /// Writes failed through every healthy voter, so a joining member is not expected to accept them either.
    All,
}

impl FailedWrites {
    fn is_none(&self) -> bool {
        *self == Self::None
    }

    pub fn includes(&self, host: &str) -> bool {
        match self {
            Self::None => false,
            Self::Through(hosts) => hosts.iter().any(|known| known == host),
            Self::All => true,
        }
    }
}

/// The data directories from which a cluster without quorum is started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OnDiskState {
    /// `None`: they belong to several clusters.
    pub cluster_id: Option<Id>,
    /// A revision of their databases that the cluster must reach.
    pub revision: u64,
}

/// The data at one revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentDigest {
    pub revision: u64,
    pub keys: u64,
    /// etcd's hash, and the compact revision for which it is valid.
    pub hash: Option<(u32, u64)>,
}

/// The data that the members must serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpectedData {
    /// Everything that the cluster had before.
    Kept,
    /// The same cluster, without the writes that the plan declares lost.
    Reduced,
    /// A backup, or the data directory of a survivor.
    Recovered { cluster_id: Option<Id>, revision: Option<u64>, keys: Option<u64> },
    /// The data of a new cluster.
    Bootstrapped,
    /// Other data directories. The plan does not know their cluster ID or their members.
    Swapped,
}

/// A point of the plan at which the promises are verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The index of the step after which it is due.
    pub after: usize,
    /// The index of the step that changed a member since the last checkpoint, if any.
    pub change: Option<usize>,
}

/// The promises of one plan.
#[derive(Clone, Debug)]
pub struct Promises {
    pub data: ExpectedData,
    /// A broken promise fails the run. Otherwise it is a warning.
    pub are_enforced: bool,
    /// In the order of the plan. A plan that changes neither the cluster nor a host has none.
    pub checkpoints: Vec<Checkpoint>,
    /// The index of the last step that replaces the data.
    pub replacement: Option<usize>,
    /// The index of the step that starts etcd on data whose state is not known from a running cluster or a backup
    /// manifest.
    pub cold_start: Option<usize>,
}

impl Promises {
    pub fn from_plan(plan: &Plan) -> Self {
        let (replacement, data) = match find_last_replacement(plan) {
            Some(Replaced { step, data }) => (Some(step), data),
            None => match plan.data_loss(&plan.pending_steps(|_| false)) {
                DataLoss::Lost(_) => (None, ExpectedData::Reduced),
                DataLoss::None | DataLoss::Unknown(_) | DataLoss::Unverified(_) => (None, ExpectedData::Kept),
            },
        };
        // The promises are about the data that the plan leaves, so steps before its replacement are not verified.
        let first_step = replacement.unwrap_or(0);

        // If the plan fences one side of a split cluster, the baseline may describe that side and cannot be compared.
        let is_comparable = plan.locks_hosts() && !plan.has_effect(Effects::fences_side);
        let checkpoints = if is_comparable { place_checkpoints(plan, first_step) } else { Vec::new() };

        let cold_start = if is_data_known(plan, data) { None } else { find_first_start(plan, first_step) };
        let are_enforced = plan.serves_command() || plan.summary.enforce;
        Self { data, are_enforced, checkpoints, replacement, cold_start }
    }

    pub fn changes_members(&self) -> bool {
        self.checkpoints.iter().any(|checkpoint| checkpoint.change.is_some())
    }
}

/// A step that replaces the data.
struct Replaced {
    /// The index of the step.
    step: usize,
    data: ExpectedData,
}

fn find_last_replacement(plan: &Plan) -> Option<Replaced> {
    for (index, step) in plan.steps.iter().enumerate().rev() {
        if let Some(data) = predict_replaced_data(plan, step) {
            return Some(Replaced { step: index, data });
        }
    }
    None
}

/// Whether the state of the data is known without reading the data directories.
fn is_data_known(plan: &Plan, data: ExpectedData) -> bool {
    match data {
        ExpectedData::Kept | ExpectedData::Reduced => plan.baseline.model.has_quorum(),
        ExpectedData::Recovered { cluster_id, keys, .. } => cluster_id.is_some() && keys.is_some(),
        ExpectedData::Bootstrapped => true,
        ExpectedData::Swapped => false,
    }
}

/// The index of the first step from `first` on that starts a member.
fn find_first_start(plan: &Plan, first: usize) -> Option<usize> {
    (first..plan.steps.len()).find(|index| plan.steps[*index].calls.iter().any(PlannedCall::starts_member))
}

/// Places a checkpoint after each member change from step `first` on, and one at the end.
fn place_checkpoints(plan: &Plan, first: usize) -> Vec<Checkpoint> {
    let steps = &plan.steps;
    let changes: Vec<usize> = (first..steps.len()).filter(|index| plan.changes_member(&steps[*index])).collect();

    let mut checkpoints = Vec::new();
    for (number, &change) in changes.iter().enumerate() {
        let next_change = changes.get(number + 1).copied().unwrap_or(steps.len());
        if is_unfinished_change(&steps[change], steps.get(next_change)) {
            continue;
        }

        // The runbook's own waits come first, because they follow the progress of a member and explain a failure.
        let waits = |index: &usize| steps[*index].calls.iter().any(|call| !call.expect.is_empty());
        let last_wait = (change..next_change).rfind(waits);
        checkpoints.push(Checkpoint { after: last_wait.unwrap_or(change), change: Some(change) });
    }

    if let Some(last_step) = steps.len().checked_sub(1)
        && checkpoints.last().is_none_or(|checkpoint| checkpoint.after != last_step)
    {
        checkpoints.push(Checkpoint { after: last_step, change: None });
    }
    checkpoints
}

/// Whether the step acquires a hold, or the next change starts or stops etcd on the same hosts.
fn is_unfinished_change(step: &PlannedStep, next_change: Option<&PlannedStep>) -> bool {
    if matches!(step.hold, Some(HoldRole::Acquire { .. })) {
        return true;
    }

    let has_service_hosts = step.service_hosts().next().is_some();
    has_service_hosts && next_change.is_some_and(|next| next.service_hosts().eq(step.service_hosts()))
}

/// The data after this step, if the step replaces it.
fn predict_replaced_data(plan: &Plan, step: &PlannedStep) -> Option<ExpectedData> {
    let call = step.calls.first()?;
    match plan.replacement(step, call)? {
        Replacement::Restore => Some(predict_restored_data(plan, step, call)),
        Replacement::Survivor => Some(ExpectedData::Recovered {
            cluster_id: step.model_after.as_ref().and_then(|model| model.cluster_id),
            revision: find_raised_revision(plan),
            keys: None,
        }),
        Replacement::Bootstrap if plan.has_effect(|effects| effects.replacement() == Some(Replacement::Restore)) => {
            None
        }
        Replacement::Bootstrap => Some(ExpectedData::Bootstrapped),
        Replacement::Swap => Some(ExpectedData::Swapped),
    }
}

fn find_raised_revision(plan: &Plan) -> Option<u64> {
    plan.calls().find_map(|(_, call)| match call.effects().data {
        Some(DataEffect::RaisesRevision { to }) => Some(to),
        _ => None,
    })
}

fn predict_restored_data(plan: &Plan, step: &PlannedStep, swap: &PlannedCall) -> ExpectedData {
    // An archive of a data directory keeps its IDs.
    let is_from_snapshot =
        plan.has_effect(|effects| matches!(effects.data, Some(DataEffect::Stages { is_snapshot: true, .. })));
    let members = match &swap.effects().data {
        Some(DataEffect::Restores { initial_cluster, .. }) if is_from_snapshot => Some(initial_cluster.as_str()),
        _ => None,
    };

    let mut expected = plan.calls().flat_map(|(_, call)| &call.expect);
    let backup_check = expected.find(|condition| condition.name == "content" && condition.with["backup"].is_string());
    ExpectedData::Recovered {
        cluster_id: members.and_then(|members| etcd_restore::cluster_id(&plan.context(step, swap), members)),
        // etcd starts an empty database at revision 1.
        revision: backup_check.and_then(|check| check.with["revision"].as_u64()).map(|revision| revision.max(1)),
        keys: backup_check.and_then(|check| check.with["keys"].as_u64()),
    }
}

impl Plan {
    /// Whether the step can affect how a member serves. A custom command may do anything.
    pub fn changes_member(&self, step: &PlannedStep) -> bool {
        if step.risk == Risk::ReadOnly {
            return false;
        }

        let starts_or_stops_member = step.service_hosts().any(|host| step.may_have_member_on(host));
        starts_or_stops_member || step.has_effect(Effects::alters_running_member) || self.is_opaque(step)
    }

    /// The cluster as it is expected after the step with this index.
    pub fn model_after(&self, index: usize) -> Model {
        let planned = self.steps.iter().take(index + 1).rev().find_map(|step| step.model_after.as_ref());
        planned.unwrap_or(&self.baseline.model).forecast()
    }
}

impl PlannedStep {
    /// The hosts on which the step starts or stops etcd.
    pub fn service_hosts(&self) -> impl Iterator<Item = &str> {
        let calls = self.calls.iter().filter(|call| call.takes_member_down || call.starts_member());
        calls.filter_map(|call| call.host.as_deref())
    }

    /// Whether the host has a member before or after the step. Without a member list, any host may have one.
    fn may_have_member_on(&self, host: &str) -> bool {
        let mut models = self.model_before.iter().chain(&self.model_after);
        models.any(|model| model.members.is_empty() || model.on_host(host).is_some())
    }

    /// Whether the plan expects quorum before, during and after the step.
    pub fn keeps_quorum(&self) -> bool {
        self.outage.is_none() && self.model_before.iter().chain(&self.model_after).all(Model::has_quorum)
    }
}
