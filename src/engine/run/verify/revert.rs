//! Reverts the change after which a promise was broken, if that is safe.

use std::time::Duration;

use super::judge::{self, ExpectedState, Issue, NOSPACE, Severity};
use crate::base::duration::Span;
use crate::engine::event::EventKind;
use crate::engine::plan::promises::Promise;
use crate::engine::plan::types::{PlannedCall, PlannedStep};
use crate::engine::run::driver::{Driver, Halt};
use crate::engine::run::guard;
use crate::engine::run::lock::LockLost;
use crate::op::{self, Call, CallTarget, EtcdOp, NoProgress, Tag};
use crate::procedures::settings::steps::settings_apply;
use crate::step::effects::{ServiceEffect, SettingsEffect};
use crate::step::observation;

const STOP_TIMEOUT: Span = Span::seconds(120);
/// The time for the member to stop or restart, and for the others to elect a leader.
const DISARM_TIMEOUT: Span = Span::seconds(60);

impl Driver<'_, '_> {
    /// Nothing is reverted if another member may be at fault, or while it is unknown which data is correct.
    pub(super) async fn revert_change(&self, expected: &ExpectedState<'_>, issues: &[Issue]) -> Result<(), Halt> {
        let broken: Vec<&Issue> = issues.iter().filter(|issue| issue.severity == Severity::Broken).collect();
        let Some(step) = expected.change().filter(|step| !broken.is_empty() && step.hold.is_none()) else {
            return Ok(());
        };
        let [call @ PlannedCall { host: Some(host), .. }] = step.calls.as_slice() else { return Ok(()) };
        let is_at_fault = broken.iter().all(|issue| issue.promise != Promise::Data && issue.suspects.contains(host));
        let was_made = self
            .recorder
            .with_state(|state| state.call(&step.path, Some(host)).is_some_and(|call| call.last_attempt() > 0));
        if !is_at_fault || !was_made {
            return Ok(());
        }
        let (evidence, _) = self.cluster_and_alarms().await;
        let others_serve = guard::mark_down(&evidence.observed.model(), std::slice::from_ref(host)).has_quorum()
            && expected.before.links_down.iter().all(|(from, to)| from == host || to == host);
        let blocks_writes = broken.iter().any(|issue| issue.blocks_writes);
        let context = self.plan.context(step, call);
        let (call, text) = match (call.effects().service, &call.effects().settings) {
            // Stop the member only if it blocks writes. With any other fault, it is better left running.
            (Some(ServiceEffect::Starts { enable, .. }), _) if others_serve && blocks_writes => {
                let request = op::Stop { disable: enable, start_again: None };
                let text = format!("Stopping etcd on {host} again, because it blocks all writes.");
                (observation::slow_host_call(&context, request, STOP_TIMEOUT), text)
            }
            (_, Some(SettingsEffect::Applies)) if others_serve || step.outage.is_some() => {
                let rollback = settings_apply::rollback(&context, "The new settings broke a promise of the plan");
                (rollback, format!("Rolling back the settings of {host}."))
            }
            _ => return Ok(()),
        };
        self.perform_revert((step, host), call, text).await?;
        if blocks_writes {
            let text = if self.disarm(host).await {
                "The cluster accepts writes again.".to_owned()
            } else {
                "The cluster may still refuse writes. To check: etcdops alarms".to_owned()
            };
            self.recorder.record(EventKind::Message { text })?;
        }
        Ok(())
    }

    /// The record comes first, so that a resumed run probes the step again whether or not the call was made.
    async fn perform_revert(
        &self,
        (step, host): (&PlannedStep, &str),
        mut call: Call,
        text: String,
    ) -> Result<(), Halt> {
        self.recorder.record(EventKind::Reverting { step: step.path.clone(), host: host.to_owned(), text })?;
        if !self.copy_journal(true).await
            && let Some(LockLost::Adopted(reason) | LockLost::Gone(reason)) = self.check_lock().await
        {
            return Err(Halt::TakenOver(reason));
        }
        if let CallTarget::Host { tag, .. } = &mut call.to {
            let number = self.recorder.with_state(|state| u32::try_from(state.last_seq).unwrap_or(u32::MAX));
            *tag = Some(Tag::new(&self.plan.run, &format!("{}/revert", step.path), Some(host), number));
        }
        // A host reports the outcome of a rollback as an error.
        if let Err(error) = self.perform(&call, &NoProgress).await {
            self.recorder.record(EventKind::Message { text: format!("{host}: {}", error.message) })?;
        }
        Ok(())
    }

    /// Disarms the NOSPACE alarm of the member on this host. Returns whether the cluster accepts writes.
    async fn disarm(&self, host: &str) -> bool {
        let until = self.deadline(DISARM_TIMEOUT);
        while self.transport.now() < until {
            let (evidence, alarms) = self.cluster_and_alarms().await;
            let observed = &evidence.observed;
            if judge::is_serving(observed) && judge::find_members_over_quota(&evidence).next().is_none() {
                if alarms.is_some_and(|alarms| alarms.is_empty()) {
                    return true;
                }
                let member = observed.on_host(host).and_then(|state| state.member.as_ref());
                if let Some((through, member)) = judge::healthy_voters(observed).next().zip(member) {
                    let disarm = EtcdOp::AlarmDisarm { member: Some(member.id), alarm: NOSPACE.to_owned() };
                    let _checked_next_round = self.query_member(through, disarm).await;
                }
            }
            self.transport.pause(Duration::from_millis(500)).await;
        }
        false
    }
}
