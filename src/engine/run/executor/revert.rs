//! Starts a member again if its stop has cost the quorum although the plan promised no outage.

use super::{CallExecutor, MAX_POLL_INTERVAL};
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::model::Model;
use crate::engine::event::{CallEnd, EventKind};
use crate::engine::run::driver::Halt;
use crate::engine::run::reverted;
use crate::op::{self, Call, CallError, Observations};
use crate::step::actions::service_start::ServiceStart;
use crate::step::checks::next_start;
use crate::step::explain::missing_data_dir;
use crate::step::{Action, NotDone, observation};

/// Long enough for several elections, even with an election timeout of 5 s.
pub(in crate::engine::run) const ELECTION_WAIT: Span = Span::seconds(15);
/// The time for the member to load its database and for the cluster to elect a leader.
const QUORUM_RETURN_TIMEOUT: Span = Span::seconds(120);
const THAW_ATTEMPTS: usize = 3;

/// What one poll shows about the quorum.
#[derive(Clone, Copy)]
enum QuorumEvidence {
    Missing,
    /// Enough voters report that they are healthy.
    Reported,
    /// A linearizable read has succeeded.
    Verified,
}

impl QuorumEvidence {
    fn read(observations: &Observations) -> Self {
        match observations.cluster() {
            Ok(observed) if observed.quorum_verified => Self::Verified,
            Ok(observed) if observed.model().has_quorum() => Self::Reported,
            _ => Self::Missing,
        }
    }
}

impl CallExecutor<'_, '_, '_> {
    /// Verifies the quorum after a stop. Returns the call's failure if quorum was lost.
    pub(super) async fn revert_if_quorum_lost(&self) -> Result<Option<CallEnd>, Halt> {
        let was_attempted = self.call_state().attempts > 0;
        if !was_attempted || !self.promises_quorum() {
            return Ok(None);
        }
        if self.await_quorum(ELECTION_WAIT).await {
            return Ok(None);
        }

        let host = self.target_name();
        if let Some(reason) = self.driver.evaluate(|observations| find_start_hazard(&host, observations)).await {
            let reason =
                format!("The cluster lost quorum when {host} stopped. It is not safe to start {host}: {reason}");
            return Ok(Some(to_failure(reason)));
        }

        let text = format!("The cluster lost quorum when {host} stopped. Starting etcd on {host} again.");
        self.driver.recorder.record(EventKind::Message { text })?;
        self.revert().await.map(Some)
    }

    /// Starts the member, thaws its host and waits for quorum. Each part may have been done by an earlier process.
    pub(super) async fn revert(&self) -> Result<CallEnd, Halt> {
        if let Some(end) = self.start_again().await? {
            return Ok(end);
        }

        let thawed = self.thaw().await?;
        let outcome = if self.await_quorum(QUORUM_RETURN_TIMEOUT).await {
            "Quorum is restored.".to_owned()
        } else {
            format!("Quorum has not returned after {QUORUM_RETURN_TIMEOUT}.")
        };

        let host = self.target_name();
        let reason = format!("The cluster lost quorum when {host} stopped, so etcd was started there again. {outcome}");
        Ok(match thawed {
            Ok(()) => to_failure(reason),
            Err(error) => CallEnd::failed(
                format!("{reason} Configuration management is still frozen: {error}"),
                Some(Hint::when("to thaw it", etcdops("start").arg(&host))),
            ),
        })
    }

    /// Whether the call leaves a healthy voter stopped, and the operator expects the cluster to keep serving.
    fn promises_quorum(&self) -> bool {
        let (Some(before), Some(after)) = (&self.step.model_before, &self.step.model_after) else {
            return false;
        };

        let host = self.target_name();
        let is_healthy_voter = |model: &Model| model.on_host(&host).is_some_and(|member| member.up && !member.learner);
        let stops_voter = self.call.takes_member_down && is_healthy_voter(before) && !is_healthy_voter(after);
        if !stops_voter || !after.has_quorum() {
            return false;
        }

        if self.call.effects().keeps_etcd_stopped() {
            return false;
        }

        self.guarded_call().is_some_and(|guarded| !guarded.is_outage_confirmed())
    }

    /// Returns whether the cluster has quorum within this time.
    async fn await_quorum(&self, within: Span) -> bool {
        let until = self.driver.deadline(within);
        let mut previous = QuorumEvidence::Missing;
        loop {
            let evidence = self.driver.evaluate(QuorumEvidence::read).await;
            match (previous, evidence) {
                // The credentials may not allow a read. One poll is not enough then, because members notice a loss
                // late.
                (_, QuorumEvidence::Verified) | (QuorumEvidence::Reported, QuorumEvidence::Reported) => return true,
                _ => previous = evidence,
            }

            if self.driver.transport.timeout_clock() >= until {
                return false;
            }
            self.show_waiting("waiting for quorum");
            self.driver.transport.pause(MAX_POLL_INTERVAL).await;
        }
    }

    /// Returns `Some` if etcd could not be started.
    async fn start_again(&self) -> Result<Option<CallEnd>, Halt> {
        let was_enabled = self.call_state().before.is_some_and(|before| before["enabled"] == true);
        let start = ServiceStart { unfence: false, enable: was_enabled };
        let lost = format!("The cluster lost quorum when {} stopped, and etcd did not start again", self.target_name());

        let until = self.driver.deadline(start.default_timeout());
        // Set once the start was accepted, so that it is not requested again.
        let mut before = None;
        loop {
            let context = self.context();
            let (probe, observations) =
                self.driver.observe(|observations| start.probe(&context, before.as_ref(), observations)).await;
            let mut reason = match probe {
                Ok(_) => return Ok(None),
                Err(NotDone::Conflict(reason) | NotDone::Interference(reason) | NotDone::Refused { reason, .. }) => {
                    return Ok(Some(to_failure(format!("{lost}: {reason}"))));
                }
                Err(NotDone::NotYet(reason) | NotDone::Unknown(reason)) => reason,
            };
            if self.driver.transport.timeout_clock() >= until {
                return Ok(Some(CallEnd::InDoubt { why: format!("{lost}: {reason}") }));
            }

            if let Some(call) = start.next_call(&context, &observations)
                && before.is_none()
            {
                match self.perform_revert(call).await? {
                    Ok(()) => {
                        before = Some(start.capture_before(&context, &observations));
                        continue;
                    }
                    Err(error) => reason = error.to_string(),
                }
            }

            self.show_waiting(&reason);
            self.driver.transport.pause(MAX_POLL_INTERVAL).await;
        }
    }

    /// Ends the freeze that preceded the stop, unless a hold releases it.
    async fn thaw(&self) -> Result<Result<(), CallError>, Halt> {
        if reverted::find_lasting_freeze(self.driver.plan, &self.step.path, self.call.host.as_deref()).is_none() {
            return Ok(Ok(()));
        }

        let mut result = Ok(());
        for _ in 0..THAW_ATTEMPTS {
            result = self.perform_revert(observation::host_call(&self.context(), op::Thaw)).await?;
            if result.is_ok() {
                break;
            }
            self.driver.transport.pause(MAX_POLL_INTERVAL).await;
        }
        Ok(result)
    }

    /// Records and makes one call. It proceeds even if the record did not reach every host, because the cluster is
    /// down.
    async fn perform_revert(&self, call: Call) -> Result<Result<(), CallError>, Halt> {
        let attempt = self.call_state().last_attempt() + 1;
        self.record_attempt(attempt, reverted::revert_mark())?;
        self.driver.copy_journal_before_revert().await?;

        Ok(self.driver.perform(&self.add_tag(call, attempt), self).await.map(drop))
    }
}

/// Why a start could do more harm than the outage, such as a setting that would force a new cluster.
pub(in crate::engine::run) fn find_start_hazard(host: &str, observations: &Observations) -> Option<String> {
    // Both are requested before any return, so that they run in one round.
    let service = observations.service(host);
    let observed = observations.cluster();
    let service = match service {
        Ok(service) => service,
        Err(error) => return Some(format!("its configuration was not checked ({error})")),
    };

    let cluster = next_start::known_cluster(observed.ok(), host);
    if let Some(blocker) = next_start::find_start_blocker(service, &cluster, false) {
        return Some(blocker.to_string());
    }
    missing_data_dir(service, false).map(|directory| format!("it has no data in {directory}"))
}

fn to_failure(reason: String) -> CallEnd {
    CallEnd::failed(reason, Some(Hint::when("find the cause", etcdops("health"))))
}
