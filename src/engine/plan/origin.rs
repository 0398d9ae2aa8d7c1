//! Where the steps of a plan come from, and what kind of run they make. Only built-in runbooks are trusted to describe
//! themselves. All others are judged by their effects.

use serde::{Deserialize, Serialize};

use super::types::{Plan, PlannedCall, PlannedStep};
use crate::cluster::runs::summary::RunKind;
use crate::engine::runbook::embedded;
use crate::engine::runbook::types::{Allow, Source, SourceKind};
use crate::step::effects::{BackupEffect, ChangeLevel, Replacement};
use crate::step::{Effects, Risk};

/// The files from which a plan was made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    #[serde(flatten)]
    pub source: Source,
    /// The files of the included runbooks that are not built in.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub includes: Vec<String>,
}

impl Origin {
    /// Whether all steps come from built-in runbooks.
    pub fn is_built_in(&self) -> bool {
        self.source.kind == SourceKind::BuiltIn && self.includes.is_empty()
    }

    /// Whether this is a runbook of `recover`. Some of them only finish a recovery, which their effects do not show.
    pub(super) fn is_built_in_recovery(&self, name: &str) -> bool {
        self.source.kind == SourceKind::BuiltIn && RunKind::from_name(name).is_recovery
    }
}

impl Plan {
    /// Whether all steps come from built-in runbooks. A plan without an origin keeps the meaning of its name.
    pub fn is_built_in(&self) -> bool {
        match &self.origin {
            Some(origin) => origin.is_built_in(),
            None => embedded::is_built_in(&self.runbook),
        }
    }

    /// Whether the runbook is built in or overrides a built-in one. Use it only to be stricter.
    pub fn serves_command(&self) -> bool {
        match &self.origin {
            Some(origin) => origin.source.kind != SourceKind::Custom,
            None => embedded::is_built_in(&self.runbook),
        }
    }

    /// How the call replaces the cluster's data, if it does.
    pub fn replacement(&self, step: &PlannedStep, call: &PlannedCall) -> Option<Replacement> {
        if let Some(replacement) = call.effects().replacement() {
            return Some(replacement);
        }
        // While a majority serves, a swap on some members does not replace the cluster's data.
        if self.swaps_data_dir(call) && !step.has_quorum_before() {
            return Some(Replacement::Swap);
        }
        None
    }

    fn swaps_data_dir(&self, call: &PlannedCall) -> bool {
        if !call.effects().swaps_directory() {
            return false;
        }

        // Plans from before 0.5.0 do not record the data directories, so every swap counts in them.
        let lacks_data_dirs = self.targets.is_empty() && self.origin.is_none();
        lacks_data_dirs || self.targets.change_level(call) == ChangeLevel::History
    }

    pub fn is_recovery(&self) -> bool {
        self.kind().unwrap_or_else(|| RunKind::from_name(&self.runbook)).is_recovery
    }

    /// `None`: the plan has no origin, so its name decides.
    pub fn kind(&self) -> Option<RunKind> {
        let origin = self.origin.as_ref()?;
        let restores_data = self
            .calls()
            .any(|(step, call)| self.replacement(step, call).is_some_and(|how| how != Replacement::Bootstrap));

        Some(RunKind {
            is_recovery: restores_data || origin.is_built_in_recovery(&self.runbook),
            prepares_recovery: self.only_stops_and_copies(),
            only_starts: self.only_starts(),
            is_custom: origin.source.kind != SourceKind::BuiltIn,
        })
    }

    fn changes(&self) -> impl Iterator<Item = &Effects> {
        let steps = self.steps.iter().filter(|step| step.risk > Risk::ReadOnly);
        steps.flat_map(|step| &step.calls).map(PlannedCall::effects)
    }

    /// Whether the plan fences the cluster or saves a data directory, and changes neither data nor members.
    fn only_stops_and_copies(&self) -> bool {
        let saves_data_dir = self
            .changes()
            .any(|effects| matches!(effects.backups, Some(BackupEffect::Fetches | BackupEffect::Salvages { .. })));
        let fences_cluster = self.steps.iter().any(PlannedStep::fences_cluster);
        (saves_data_dir || fences_cluster) && self.changes().all(Effects::preserves_cluster)
    }

    /// Whether the plan starts etcd, and touches neither data, members nor backups.
    fn only_starts(&self) -> bool {
        self.changes().any(Effects::is_plain_start)
            && self.changes().all(|effects| effects.preserves_cluster() && effects.backups.is_none())
    }
}

impl PlannedStep {
    /// Whether the step fences members regardless of the quorum, as a recovery does first.
    pub fn fences_cluster(&self) -> bool {
        self.allow.contains(&Allow::QuorumLoss) && self.has_effect(Effects::fences_member)
    }
}
