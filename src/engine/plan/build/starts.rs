//! Compares the data of the members that a plan starts, whichever runbook it comes from. The plan is refused if a start
//! would lose writes, and data that cannot be compared is saved first.

use std::collections::BTreeMap;

use serde_json::json;

use super::Builder;
use crate::cluster::observed::LastKnownState;
use crate::engine::plan::bind::Scope;
use crate::engine::plan::hosts::peek_data_dir;
use crate::engine::plan::request::Refusal;
use crate::engine::plan::starts::Starts;
use crate::engine::plan::targets::Target;
use crate::engine::plan::types::PlannedCall;
use crate::findings::Override;
use crate::host::misplaced::IDENTITY;
use crate::procedures::recovery::assess::text::{Explanation, list};
use crate::procedures::recovery::assess::{Footprint, Loss, OtherLoss, StartRequest, StartRisk};
use crate::procedures::recovery::steps::history;
use crate::step::actions::declarations::{Declaration, Impact};
use crate::step::effects::ChangeLevel;

const SAVE_PART: &str = "parts/save-before-start";
/// The path of the steps that save the data.
const SAVE_PATH: &str = "save_before_start";

/// The data that must be saved before the steps of the runbook.
#[derive(Clone, Debug, Default)]
pub(super) struct SavesBeforeStart {
    hosts: Vec<String>,
    /// Those of them on which etcd waits for a leader, and that the runbook does not start.
    waiting: Vec<String>,
}

impl<'a> Builder<'a> {
    /// Returns `Some` if the plan must be built again with these saves.
    pub(super) fn compare_starts(&mut self) -> Option<SavesBeforeStart> {
        // Reading the disks takes time, and the steps of a refused plan may be incomplete.
        if !self.refusals.is_empty() || self.is_model_incomplete {
            return None;
        }

        let starts = self.find_starts();
        if starts.hosts.is_empty() {
            return None;
        }
        let mut risk = self.assess_starts(&starts)?;

        // The steps that should save this data have found nothing that they can copy.
        if !self.saves_before_start.hosts.is_empty() {
            risk.unread.append(&mut risk.uncompared);
        }
        if !risk.unread.is_empty() {
            let hosts = list(&risk.unread);
            self.summary.unknown_loss =
                Some(format!("because the data on {hosts} could not be read (none unless a disk was rolled back)"));
        }
        // A recovery has chosen its members by the same comparison, and saves their data itself.
        if self.is_recovery {
            // The operator may have limited it to the hosts of one cluster.
            self.declare_loss(&risk.loss.only_other_histories());
            return None;
        }

        let is_accepted = self.accept_loss(&risk);
        if let Some(hazard) = risk.hazard.as_ref().filter(|_| !is_accepted) {
            let Explanation { saw, hint } = hazard.explain();
            let accept = Some(Override::DataLoss.name().to_owned());
            self.refusals.push(Refusal { hint: Some(hint), accept, ..Refusal::at("", saw) });
            return None;
        }

        if is_accepted && !risk.uncompared.is_empty() {
            risk.loss.other.push(OtherLoss::NotCompared(std::mem::take(&mut risk.uncompared)));
        }
        self.declare_loss(&risk.loss);

        if risk.uncompared.is_empty() {
            return None;
        }
        let mut waiting = risk.uncompared.clone();
        waiting.retain(|host| !starts.hosts.contains(host));
        Some(SavesBeforeStart { hosts: risk.uncompared, waiting })
    }

    fn declare_loss(&mut self, loss: &Loss) {
        let impact = Impact { downtime: String::new(), data_loss: loss.summary(), enforce: false };
        self.add_to_summary(Declaration::Impact(impact));
    }

    fn find_starts(&self) -> Starts {
        let change_level = |call: &PlannedCall| {
            let service = call.host.as_deref().and_then(|host| self.peek_service(host));
            service.map_or(ChangeLevel::Nothing, |service| Target::from_service(service).change_level(call))
        };
        let mut starts = Starts::find(&self.steps, change_level);

        starts.hosts.retain(|host| !self.stays_stopped_after_reboot(host));
        starts
    }

    /// Whether the plan only reboots the host, and its etcd does not start at boot.
    fn stays_stopped_after_reboot(&self, host: &str) -> bool {
        let mut starts = self.planned_calls().filter(|call| call.host.as_deref() == Some(host) && call.starts_member());
        let starts_at_boot = self
            .peek_service(host)
            .is_none_or(|service| !service.changes.fenced && service.unit.enabled != Some(false));

        !starts_at_boot && starts.all(|call| call.effects().reboots())
    }

    /// Returns `None` if a query is missing.
    fn assess_starts(&self, starts: &Starts) -> Option<StartRisk> {
        let backups = self.observations.try_backup_list()?;
        let mut known = self.observed.merge_with_last_known(self.request.remembered);
        let among = self.list_hosts_with_own_data(&known);

        // Only a run or the operator gives a cluster up, and not a rolled-back member that responds with another ID.
        known.earlier = self.request.remembered.earlier.clone();

        let request = StartRequest {
            cluster: self.request.cluster,
            started: &starts.hosts,
            saved: &starts.saved,
            among: &among,
            dead: self.request.dead,
            // An unreadable backup store must not prevent a start.
            history: history(&self.context(None, ""), &known, backups.ok(), self.observed.is_serving()),
        };
        self.observations.try_evaluate(|observations| request.assess(self.observed, observations))
    }

    /// A wrong `ssh:` leads to an unrelated etcd. Such a host is left out, so its own data counts as unread.
    fn list_hosts_with_own_data(&self, known: &LastKnownState) -> Vec<String> {
        let footprint = Footprint { cluster: self.request.cluster, known };

        let mut hosts = Vec::new();
        for host in &self.request.cluster.hosts {
            let data_dir = peek_data_dir(self.observations, &host.name);
            let is_unrelated = data_dir.is_some_and(|data_dir| footprint.excludes(host, data_dir));
            let is_mistyped = is_unrelated && !self.request.accepts(IDENTITY);
            if !is_mistyped && !self.request.is_dead(&host.name) {
                hosts.push(host.name.clone());
            }
        }
        hosts
    }

    /// Whether there is a risk, and the operator has accepted it. Nothing is saved then, so that a full backup store
    /// cannot keep a cluster down.
    fn accept_loss(&mut self, risk: &StartRisk) -> bool {
        let found = match &risk.hazard {
            Some(hazard) => hazard.explain().saw,
            None if risk.uncompared.is_empty() => return false,
            None => format!("the data on {} cannot be compared, and is not saved", list(&risk.uncompared)),
        };
        self.accept_guard(Override::DataLoss.name(), Override::DataLoss.requirement(), &found)
    }

    pub(super) fn plan_saves_before_start(&mut self, scope: &Scope<'a>) {
        let SavesBeforeStart { hosts, waiting } = &self.saves_before_start;
        if hosts.is_empty() {
            return;
        }

        let with = BTreeMap::from([("hosts".to_owned(), json!(hosts)), ("waiting".to_owned(), json!(waiting))]);
        let planned = self.with_included(SAVE_PART, &with, scope, |builder, part, inner| {
            builder.plan_runbook(part, SAVE_PATH, inner);
        });
        if let Err(reason) = planned {
            self.refusals.push(Refusal::in_runbook(SAVE_PATH, reason));
        }
    }
}
