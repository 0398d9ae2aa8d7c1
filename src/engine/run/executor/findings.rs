//! Checks the findings of `health` again, right before a change that they can forbid.

use super::CallExecutor;
use super::conditions::CheckFailure;
use crate::cluster::model::Model;
use crate::engine::plan::guarded::{Concern, GuardedCall};
use crate::findings::{Change, Report};
use crate::op::{Observations, Query};

/// A call that health findings can block.
pub(super) struct HealthGuard<'p> {
    guarded: GuardedCall<'p>,
    /// The hosts that the change depends on if the cluster is as planned.
    planned_hosts: Vec<String>,
}

impl<'d> CallExecutor<'d, '_, '_> {
    pub(super) fn guarded_call(&self) -> Option<GuardedCall<'d>> {
        let mut all = GuardedCall::all(&self.driver.plan.steps);
        all.find(|guarded| guarded.step.path == self.step.path && guarded.call.host == self.call.host)
    }

    /// Returns `None` if no finding can forbid the call.
    pub(super) fn health_guard(&self) -> Option<HealthGuard<'d>> {
        // A change that this process has started is completed.
        if !self.sent_calls.is_empty() {
            return None;
        }

        let model = self.step.model_before.as_ref()?;
        let guarded = self.guarded_call()?;
        if !guarded.can_be_forbidden(model) {
            return None;
        }

        let planned_hosts = guarded.hosts(model)?;
        Some(HealthGuard { guarded, planned_hosts })
    }

    /// A stop or restart cannot harm a member that is down.
    pub(super) fn is_stopped_already(&self, guard: &HealthGuard<'_>, observations: &Observations) -> bool {
        if guard.guarded.change != Change::Stop {
            return false;
        }

        let Some(host) = self.call.host.as_deref() else { return false };
        observations.service(host).is_ok_and(|service| !service.is_active())
    }

    /// The first finding that forbids the change and that the operator has not overridden.
    pub(super) fn find_blocking_concern(
        &self,
        guard: &HealthGuard<'_>,
        observations: &Observations,
    ) -> Option<CheckFailure> {
        let now = match observations.cluster() {
            Ok(observed) => observed.model(),
            Err(error) => return Some(format!("not checked: {error}").into()),
        };
        let report = match observations.read::<Report>(&self.health_query(guard, &now)) {
            Ok(report) => report,
            Err(error) => return Some(format!("not checked: {error}").into()),
        };

        let concerns = guard.guarded.concerns(report, &report.links, &now);
        let concern = concerns.into_iter().find(|concern| self.is_blocking(concern))?;
        let hint = Some(concern.hint).filter(|hint| !hint.is_empty());
        Some(CheckFailure { message: concern.text, hint })
    }

    /// Members that the plan expects to be down may have returned. Then the change depends on their hosts as well.
    fn health_query(&self, guard: &HealthGuard<'_>, now: &Model) -> Query {
        let mut hosts = guard.planned_hosts.clone();
        hosts.extend(guard.guarded.hosts(now).unwrap_or_default());
        hosts.retain(|host| !self.driver.plan.dead.contains(host));

        hosts.sort_unstable();
        hosts.dedup();
        Query::Health { hosts }
    }

    fn is_blocking(&self, concern: &Concern) -> bool {
        concern.required_override.is_some_and(|required| !self.is_accepted(required.name()))
    }
}
