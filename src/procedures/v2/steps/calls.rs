//! How `v2.copy`, `v2.drop` and `v2.restore` make their call and handle its failure.

use crate::base::hint::{Command, Hint};
use crate::cluster::observed::Symptom;
use crate::op::v2::{V2Op, V2Task};
use crate::op::{Call, CallError, CallTarget, Observations, Rejection};
use crate::step::{Probe, StepContext, membership, not_yet, start_over_hint, unknown};

/// The call verifies its own effect, so the probe only waits for the member. No other member can take its place, because
/// v2 indexes may differ between members.
pub(super) fn probe_member(host: &str, observations: &Observations) -> Probe {
    if !observations.cluster()?.on_host(host).is_some_and(membership::is_healthy_voter) {
        return unknown(format!("the member on {host} is not healthy"));
    }
    not_yet("the result is not verified yet")
}

pub(super) fn build_call(
    context: &StepContext<'_>,
    observations: &Observations,
    host: &str,
    prefix: String,
    task: V2Task,
) -> Option<Call> {
    let endpoint = observations.cluster().ok()?.on_host(host)?.endpoint.clone();
    Some(context.call(CallTarget::V2(Box::new(V2Op { host: host.to_owned(), endpoint, prefix, task }))))
}

/// A short lease can expire before its key is written.
pub(super) fn is_temporary(error: &CallError) -> bool {
    error.is_connection_fault() || membership::is_temporary(error) || error.is(Rejection::LeaseNotFound)
}

pub(super) fn suggest_new_run(context: &StepContext<'_>, error: &CallError, command: Command) -> Option<Hint> {
    (error.symptom == Some(Symptom::V2StoreChanged))
        .then(|| start_over_hint(context.run).line(Hint::repair("stop the v2 clients").and_run(command)))
}
