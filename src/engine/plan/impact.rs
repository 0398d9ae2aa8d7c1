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
        self.runbook == "backup"
            && self.calls().all(|(_, call)| {
                matches!(
                    call.effects().backups,
                    Some(
                        BackupEffect::TakesSnapshot
                            | BackupEffect::Verifies(_)
                            | BackupEffect::Prunes(Pruning::Nothing)
                    )
                )
            })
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
    pub fn data_loss(&self, open: &[PendingStep<'_>]) -> DataLoss {
        let mut calls = open.iter().flat_map(|(_, step)| &step.calls);
        let derived = || calls.find_map(describe_lost_writes).filter(|_| !self.has_complete_summary());
        if let Some(lost) = self.summary.data_loss.clone().or_else(derived) {
            return DataLoss::Lost(lost);
        }
        // Changes to the files of some members lose no writes while a majority keeps serving.
        let serves = |step: &PlannedStep| step.model_before.as_ref().is_some_and(Model::has_quorum);
        let moves_data = |step: &PlannedStep| {
            !self.has_complete_summary() && !serves(step) && step.has_effect(Effects::displaces_files)
        };
        let unknown = open.iter().filter(|(_, step)| self.is_opaque(step) || moves_data(step));
        let unknown: Vec<usize> = unknown.map(|(index, _)| *index).collect();
        if unknown.is_empty() { DataLoss::None } else { DataLoss::Unknown(unknown) }
    }

    /// Whether the step makes a change with a script, a request or a manual step, whose effect is not known.
    pub fn is_opaque(&self, step: &PlannedStep) -> bool {
        !self.has_complete_summary()
            && step.risk > Risk::ReadOnly
            && step.has_effect(|effects| effects.opaque.is_some())
    }
}

fn describe_lost_writes(call: &PlannedCall) -> Option<String> {
    match call.effects().data.as_ref()? {
        DataEffect::Restores { .. } => Some("any writes that are not in the restored data".to_owned()),
        DataEffect::KeepsSurvivor { .. } => Some(format!("any writes that {} did not receive", call.host.as_deref()?)),
        DataEffect::RestoresKeys { .. } | DataEffect::DropsV2Keys => call.loses.clone(),
        DataEffect::Stages { .. }
        | DataEffect::Bootstraps
        | DataEffect::SendsDataDir
        | DataEffect::DeletesDataDir
        | DataEffect::RaisesRevision { .. }
        | DataEffect::RevokesLeases
        | DataEffect::CopiesV2Keys => None,
    }
}

/// The downtime that the quorum model predicts for these steps, if the cluster is in the state `now` before them.
pub fn predict_downtime(now: &Model, open: &[PendingStep<'_>]) -> Downtime {
    let serves_now = now.has_quorum() || now.is_quorum_unreachable();
    let mut down = (!serves_now).then_some(0);
    let mut back = None;
    for (index, step) in open {
        let Some(after) = step.model_after.as_ref().map(Model::forecast) else {
            continue;
        };
        if (step.outage.is_some() || !after.has_quorum()) && !after.is_quorum_unreachable() {
            down = down.or(Some(*index));
            back = None;
        }
        if down.is_some() && after.has_quorum() && back.is_none() {
            back = Some(*index);
        }
    }
    match (serves_now, down, back) {
        (true, None, _) => Downtime::None,
        (true, Some(from), Some(to)) => Downtime::Between(from, to),
        (true, Some(from), None) => Downtime::From(from),
        (false, _, Some(to)) => Downtime::Until(to),
        (false, _, None) => Downtime::Throughout,
    }
}
