//! One short plan for a command that consists of several runs.
//!
//! The plans that this module returns are only for display. The work of another run is a phase without steps.

use super::warnings::{self, QuestionText};
use crate::engine::plan::summary::Phase;
use crate::engine::plan::types::Plan;

/// The runs that follow the first one, if they cannot be planned before it has finished.
#[derive(Clone, Debug, Default)]
pub struct Sequel {
    /// The title of the whole command.
    pub title: String,
    pub phases: Vec<String>,
    /// Replaces the downtime of the first run.
    pub downtime: Option<&'static str>,
    /// Replaces the data loss of the first run.
    pub data_loss: Option<&'static str>,
}

/// The plan of the first run, continued by the work that follows it.
pub fn append_sequel(first: &Plan, sequel: &Sequel) -> Plan {
    let mut whole = first.clone();
    whole.title.clone_from(&sequel.title);
    whole.summary.phases = first.phases();
    whole.summary.phases.extend(sequel.phases.iter().map(|title| build_phase_of_other_run(title, first.steps.len())));

    if let Some(downtime) = sequel.downtime {
        whole.summary.downtime = Some(downtime.to_owned());
    }
    if let Some(data_loss) = sequel.data_loss {
        whole.summary.data_loss = Some(data_loss.to_owned());
    }
    whole
}

/// The plan of the last run, preceded by the phases, the warnings and the checks of the first one.
pub fn prepend_run(first: &Plan, last: &Plan) -> Plan {
    let mut whole = last.clone();
    whole.summary.phases = first.phases().iter().map(|phase| build_phase_of_other_run(&phase.title, 0)).collect();
    whole.summary.phases.extend(last.phases());

    let followed = mark_as_followed(first);
    let earlier = warnings::collect(&followed, &followed.pending_steps(|_| false), QuestionText::Full);
    whole.summary.warnings.splice(..0, earlier);
    whole.requires.extend(first.requires.iter().cloned());

    if first.steps.iter().any(|step| step.outage.is_some()) {
        whole.summary.downtime = Some("from step 1 until the members are restored".to_owned());
    }
    whole
}

/// The plan of a run that is not the last one, so that it makes no claim about the cluster afterwards.
pub fn mark_as_followed(plan: &Plan) -> Plan {
    append_sequel(plan, &Sequel { title: plan.title.clone(), phases: vec![String::new()], ..Sequel::default() })
}

/// Whether another run follows, so that the plan's last model is not the final state of the cluster.
pub(super) fn has_sequel(plan: &Plan) -> bool {
    plan.summary.phases.last().is_some_and(|phase| phase.steps.is_empty())
}

fn build_phase_of_other_run(title: &str, position: usize) -> Phase {
    Phase { title: title.to_owned(), running: String::new(), done: String::new(), steps: position..position }
}
