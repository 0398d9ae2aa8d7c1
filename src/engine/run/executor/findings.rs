//! Checks the findings of `health` again, right before a change that they can forbid.

use super::CallExecutor;
use super::conditions::CheckFailure;
use crate::engine::plan::guarded::{Concern, GuardedCall};
use crate::findings::{Change, Report};
use crate::op::{Observations, Query};

impl<'d> CallExecutor<'d, '_, '_> {
    pub(super) fn guarded_call(&self) -> Option<GuardedCall<'d>> {
        let mut all = GuardedCall::all(&self.driver.plan.steps);
        all.find(|guarded| guarded.step.path == self.step.path && guarded.call.host == self.call.host)
    }

    /// The guarded call and its health query. Returns `None` once this process has started the change, so that it is
    /// completed.
    pub(super) fn health_guard(&self) -> Option<(GuardedCall<'d>, Query)> {
        let model = self.step.model_before.as_ref().filter(|_| self.sent_calls.is_empty())?;
        let guarded = self.guarded_call().filter(|guarded| guarded.can_be_forbidden(model))?;
        let mut hosts = guarded.hosts(model)?;
        hosts.retain(|host| !self.driver.plan.dead.contains(host));
        Some((guarded, Query::Health { hosts }))
    }

    /// A stop or restart cannot harm a member that is down.
    pub(super) fn is_stopped_already(&self, guarded: &GuardedCall<'_>, observations: &Observations) -> bool {
        let host = self.call.host.as_deref().filter(|_| guarded.change == Change::Stop);
        host.is_some_and(|host| observations.service(host).is_ok_and(|service| !service.is_active()))
    }

    /// The first finding that forbids the change and that the operator has not overridden.
    pub(super) fn find_blocking_concern(
        &self,
        guarded: &GuardedCall<'_>,
        query: &Query,
        observations: &Observations,
    ) -> Option<CheckFailure> {
        let (report, observed) = match (observations.read::<Report>(query), observations.cluster()) {
            (Ok(report), Ok(observed)) => (report, observed),
            (Err(error), _) | (_, Err(error)) => return Some(format!("not checked: {error}").into()),
        };
        let accepted = &self.driver.plan.accepted;
        let refuses = |concern: &Concern| {
            concern.required_override.is_some_and(|guard| accepted.iter().all(|name| name != guard.name()))
        };
        let concern = guarded.concerns(report, &report.links, &observed.model()).into_iter().find(refuses)?;
        Some(CheckFailure { message: concern.text, hint: (!concern.hint.is_empty()).then(|| concern.hint.to_string()) })
    }
}
