//! Reverts the change after which a promise was broken, if that is safe.

use std::time::Duration;

use super::judge::{self, ExpectedState, Issue, NOSPACE};
use crate::base::duration::Span;
use crate::base::hint::etcdops;
use crate::engine::event::EventKind;
use crate::engine::plan::promises::Promise;
use crate::engine::plan::types::{PlannedCall, PlannedStep};
use crate::engine::run::driver::{Driver, Halt};
use crate::engine::run::guard;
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
        let broken: Vec<&Issue> = issues.iter().filter(|issue| issue.is_broken()).collect();
        let Some(step) = expected.change() else { return Ok(()) };
        if broken.is_empty() || step.hold.is_some() {
            return Ok(());
        }
        let [call @ PlannedCall { host: Some(host), .. }] = step.calls.as_slice() else { return Ok(()) };

        let breaks_data_promise = broken.iter().any(|issue| issue.promise == Promise::Data);
        let explains_all_issues = broken.iter().all(|issue| issue.suspects.contains(host));
        let was_made = self.recorder.with_state(|state| state.was_ever_attempted(&step.path, call));
        if breaks_data_promise || !explains_all_issues || !was_made {
            return Ok(());
        }

        let others_serve = self.can_serve_without(host, expected).await;
        let blocks_writes = broken.iter().any(|issue| issue.blocks_writes);
        let context = self.plan.context(step, call);
        match (call.effects().service, &call.effects().settings) {
            // Stop the member only if it blocks writes. With any other fault, it is better left running.
            (Some(ServiceEffect::Starts { enable, .. }), _) if others_serve && blocks_writes => {
                let request = op::Stop { disable: enable, start_again: None };
                let stop_call = observation::slow_host_call(&context, request, STOP_TIMEOUT);
                let text = format!("Stopping etcd on {host} again, because it blocks all writes.");
                self.perform_revert(step, host, stop_call, text).await?;
            }
            (_, Some(SettingsEffect::Applies)) if others_serve || step.outage.is_some() => {
                let rollback = settings_apply::rollback(&context, "The new settings broke a promise of the plan");
                let text = format!("Rolling back the settings of {host}.");
                self.perform_revert(step, host, rollback, text).await?;
            }
            _ => return Ok(()),
        }

        if blocks_writes {
            let text = if self.disarm(host).await {
                "The cluster accepts writes again.".to_owned()
            } else {
                format!("The cluster may still refuse writes. To check: {}", etcdops("alarms"))
            };
            self.recorder.record(EventKind::Message { text })?;
        }
        Ok(())
    }

    /// Whether the other members keep the quorum while a revert takes this host's member down.
    async fn can_serve_without(&self, host: &str, expected: &ExpectedState<'_>) -> bool {
        let (evidence, _) = self.cluster_and_alarms().await;
        let others_have_quorum = guard::mark_down(&evidence.observed.model(), &[host.to_owned()]).has_quorum();
        let others_are_connected = expected.before.links_down.iter().all(|(from, to)| from == host || to == host);

        others_have_quorum && others_are_connected
    }

    /// The record comes first, so that a resumed run probes the step again whether or not the call was made.
    async fn perform_revert(&self, step: &PlannedStep, host: &str, mut call: Call, text: String) -> Result<(), Halt> {
        self.recorder.record(EventKind::Reverting { step: step.path.clone(), host: host.to_owned(), text })?;
        self.copy_journal_before_revert().await?;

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
        while self.transport.timeout_clock() < until {
            let (evidence, alarms) = self.cluster_and_alarms().await;
            let observed = &evidence.observed;

            // A member that is still over its quota would raise the alarm again.
            let can_disarm = judge::is_serving(observed) && judge::find_members_over_quota(&evidence).next().is_none();
            if can_disarm {
                if alarms.is_some_and(|alarms| alarms.is_empty()) {
                    return true;
                }

                let member = observed.on_host(host).and_then(|state| state.member.as_ref());
                if let Some((through, member)) = judge::healthy_voters(observed).next().zip(member) {
                    let disarm = EtcdOp::AlarmDisarm { member: Some(member.id), alarm: NOSPACE.to_owned() };
                    // The next round shows whether this has worked.
                    let _ = self.query_member(through, disarm).await;
                }
            }

            self.transport.pause(Duration::from_millis(500)).await;
        }
        false
    }
}
