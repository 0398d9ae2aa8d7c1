//! Compares the data again before a step starts members, if the cluster may have changed since the plan's comparison.

use jiff::SignedDuration;

use super::Driver;
use crate::base::hint::{Hint, etcdops};
use crate::engine::event::CallEnd;
use crate::engine::plan::starts::Starts;
use crate::engine::plan::types::PlannedStep;
use crate::findings::Override;
use crate::op::Observations;
use crate::procedures::recovery::assess::text::Explanation;
use crate::procedures::recovery::assess::{History, StartHazard, StartRequest};
use crate::step::Effects;
use crate::step::explain::missing_data_dir;

/// A comparison reads whole databases, so it is not repeated if this process has made the plan within this time.
const MAX_PLAN_AGE: SignedDuration = SignedDuration::from_mins(1);

impl Driver<'_, '_> {
    /// Returns the failure to record if a start of this step would lose writes.
    pub(super) async fn check_starts(&self, step: &PlannedStep) -> Option<CallEnd> {
        let is_accepted = self.plan.accepted.iter().any(|check| check == Override::DataLoss.name());
        if is_accepted || !step.has_effect(Effects::exposes_data_to_leader) {
            return None;
        }

        let starts = Starts::find(&self.plan.steps, |call| self.plan.targets.change_level(call));
        let hosts = self.list_hosts_to_compare(step, &starts);
        if hosts.is_empty() {
            return None;
        }

        let hazard = self.evaluate(|observations| self.find_hazard(&hosts, &starts, observations)).await?;
        let Explanation { saw, hint } = hazard.explain();
        let hint = Hint::from(etcdops("runs abandon").arg(&self.plan.run)).line(hint);
        Some(CallEnd::failed(format!("a safety check failed before this step: {saw}"), Some(hint)))
    }

    /// The hosts that the step has yet to start, unless the plan's proof for them is recent.
    fn list_hosts_to_compare(&self, step: &PlannedStep, starts: &Starts) -> Vec<String> {
        let plan_age = self.transport.now().duration_since(self.plan.run.reference_time());
        let is_plan_old = self.is_plan_stored || plan_age > MAX_PLAN_AGE;

        let mut hosts = Vec::new();
        for call in &step.calls {
            let Some(host) = call.host.as_ref().filter(|host| starts.hosts.contains(host)) else { continue };
            let had_data = self.plan.targets.for_call(call).is_some_and(|target| target.ids.is_some());
            if !had_data || self.recorder.with_state(|state| state.is_call_done(&step.path, call)) {
                continue;
            }

            // A member that was up has followed the leader until this process stopped it.
            let was_up = self.plan.baseline.model.on_host(host).is_some_and(|member| member.up);
            if self.is_resumed || (is_plan_old && !was_up) {
                hosts.push(host.clone());
            }
        }
        hosts
    }

    fn find_hazard(&self, hosts: &[String], starts: &Starts, observations: &Observations) -> Option<StartHazard> {
        // A member whose data has disappeared since is refused by its own guard, and does not start.
        let mut started = hosts.to_vec();
        started
            .retain(|host| !observations.service(host).is_ok_and(|service| missing_data_dir(service, false).is_some()));
        let observed = observations.cluster().ok()?;

        // Other hosts may have data that a recovery has given up, which only the planner can tell.
        let mut among = starts.hosts.clone();
        for host in observed.members.iter().filter(|row| row.member.is_some()).filter_map(|row| row.host.as_ref()) {
            if !among.contains(host) && !self.plan.dead.contains(host) {
                among.push(host.clone());
            }
        }

        let request = StartRequest {
            cluster: &self.plan.cluster,
            started: &started,
            saved: &starts.saved,
            among: &among,
            dead: &self.plan.dead,
            history: History::default(),
        };
        let hazard = request.assess(observed, observations).hazard?;

        // The planner has judged other clusters too. If a started host has another cluster ID now, its identity check fails.
        if matches!(hazard, StartHazard::OtherClusters { .. }) {
            return None;
        }
        Some(hazard)
    }
}
