//! Finds the calls of a plan that start a member on the data that it had before.

use super::types::{PlannedCall, PlannedStep};
use crate::step::Risk;
use crate::step::effects::ChangeLevel;

/// The hosts of such calls.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Starts {
    pub hosts: Vec<String>,
    /// The hosts whose data the plan saves before it starts them.
    pub saved: Vec<String>,
}

impl Starts {
    /// There are none in a plan that replaces the cluster's data, because that plan names its own loss.
    pub fn find(steps: &[PlannedStep], change_level: impl Fn(&PlannedCall) -> ChangeLevel) -> Self {
        let mut starts = Self::default();
        let mut replaced = Vec::new();

        let changes = steps.iter().filter(|step| step.risk > Risk::ReadOnly);
        for call in changes.flat_map(|step| &step.calls) {
            let effects = call.effects();
            let level = change_level(call);
            if effects.replacement().is_some() || level == ChangeLevel::History {
                return Self::default();
            }

            let Some(host) = &call.host else { continue };
            if starts.hosts.contains(host) || replaced.contains(host) {
                continue;
            }

            if effects.displaces_files() && level == ChangeLevel::Data {
                replaced.push(host.clone());
            } else if effects.saves_data_dir() {
                starts.saved.push(host.clone());
            } else if effects.exposes_data_to_leader() {
                starts.hosts.push(host.clone());
            }
        }
        starts
    }
}
