//! What the remaining steps of a plan cost: downtime, client writes, and fault tolerance.

use super::types::{Plan, PlannedCall, PlannedStep};
use crate::cluster::model::Model;
use crate::step::effects::{BackupEffect, DataEffect, Pruning};
use crate::step::{Effects, Risk};

/// A step that has not been run yet, with its index in the plan.
pub type PendingStep<'p> = (usize, &'p PlannedStep);

/// Whether client writes are lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DataLoss {
    None,
    /// The steps with these indexes have effects that the planner cannot predict.
    Unknown(Vec<usize>),
    /// Some data could not be compared, for the reason in this clause.
    Unverified(String),
    /// A description of the lost writes.
    Lost(String),
}

/// When the cluster has no quorum. The numbers are indexes of steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Downtime {
    None,
    Between(usize, usize),
    /// The cluster is still down after the last step.
    From(usize),
    /// The cluster is down already.
    Until(usize),
    /// The cluster is down already, and stays down.
    Throughout,
}

impl Plan {
    /// Whether this is a plan of `backup` that changes no host and deletes nothing.
    pub fn only_adds_backup(&self) -> bool {
        let only_adds = |call: &PlannedCall| {
            matches!(
                call.effects().backups,
                Some(BackupEffect::TakesSnapshot | BackupEffect::Verifies(_) | BackupEffect::Prunes(Pruning::Nothing))
            )
        };
        self.runbook == "backup" && self.calls().all(|(_, call)| only_adds(call))
    }

    /// Whether a built-in runbook wrote the summary, which then covers everything that the steps put at risk.
    pub fn has_complete_summary(&self) -> bool {
        !self.summary.phases.is_empty() && self.is_built_in()
    }

    /// The steps for whose path `is_done` is false.
    pub fn pending_steps(&self, is_done: impl Fn(&String) -> bool) -> Vec<PendingStep<'_>> {
        self.steps.iter().enumerate().filter(|(_, step)| !is_done(&step.path)).collect()
    }

    /// The declared data loss, or else the loss that follows from the actions.
    pub fn data_loss(&self, pending: &[PendingStep<'_>]) -> DataLoss {
        if let Some(declared) = &self.summary.data_loss {
            return DataLoss::Lost(match &self.summary.unknown_loss {
                Some(reason) => format!("{declared}; otherwise unknown, {reason}"),
                None => declared.clone(),
            });
        }

        // The planner has compared the data of every member that the plan starts.
        let loss_of_starts = self.summary.unknown_loss.clone().map_or(DataLoss::None, DataLoss::Unverified);
        if self.has_complete_summary() {
            return loss_of_starts;
        }

        let mut calls = pending.iter().flat_map(|(_, step)| &step.calls);
        if let Some(lost) = calls.find_map(describe_lost_writes) {
            return DataLoss::Lost(lost);
        }

        let mut unpredictable = Vec::new();
        for (index, step) in pending {
            if self.is_opaque(step) || displaces_files_without_quorum(step) {
                unpredictable.push(*index);
            }
        }
        if unpredictable.is_empty() { loss_of_starts } else { DataLoss::Unknown(unpredictable) }
    }

    /// Whether the step makes a change with a script, a request or a manual step, whose effect is not known.
    pub fn is_opaque(&self, step: &PlannedStep) -> bool {
        !self.has_complete_summary() && step.risk > Risk::ReadOnly && step.has_effect(Effects::is_unpredictable)
    }
}

/// Changes to the files of some members lose no writes while a majority keeps serving.
fn displaces_files_without_quorum(step: &PlannedStep) -> bool {
    step.has_effect(Effects::displaces_files) && !step.has_quorum_before()
}

fn describe_lost_writes(call: &PlannedCall) -> Option<String> {
    match call.effects().data.as_ref()? {
        DataEffect::Restores { .. } => Some("any writes that are not in the restored data".to_owned()),
        DataEffect::KeepsSurvivor { .. } => Some(format!("any writes that {} did not receive", call.host.as_deref()?)),
        DataEffect::RestoresKeys { .. } | DataEffect::DropsV2Keys => call.loses.clone(),
        DataEffect::Stages { .. }
        | DataEffect::Bootstraps
        | DataEffect::SendsDataDir { .. }
        | DataEffect::DeletesDataDir
        | DataEffect::RaisesRevision { .. }
        | DataEffect::RevokesLeases
        | DataEffect::CopiesV2Keys => None,
    }
}

/// The downtime that the quorum model predicts for these steps, if the cluster is in the state `now` before them.
pub fn predict_downtime(now: &Model, pending: &[PendingStep<'_>]) -> Downtime {
    let serves_now = now.has_quorum() || now.is_quorum_unreachable();
    let mut down_from = if serves_now { None } else { Some(0) };
    let mut back_at = None;

    for (index, step) in pending {
        let Some(after) = step.model_after.as_ref().map(Model::forecast) else {
            continue;
        };

        // A quorum that only this machine cannot reach still serves its clients.
        let has_outage = (step.outage.is_some() || !after.has_quorum()) && !after.is_quorum_unreachable();
        if has_outage {
            down_from.get_or_insert(*index);
            back_at = None;
        }
        if down_from.is_some() && back_at.is_none() && after.has_quorum() {
            back_at = Some(*index);
        }
    }

    match (serves_now, down_from, back_at) {
        (true, None, _) => Downtime::None,
        (true, Some(from), Some(to)) => Downtime::Between(from, to),
        (true, Some(from), None) => Downtime::From(from),
        (false, _, Some(to)) => Downtime::Until(to),
        (false, _, None) => Downtime::Throughout,
    }
}
