//! Finds the faults that let reads and small requests pass, such as a low request limit or a wrong MTU.

use crate::base::duration::Span;
use crate::base::join::join_all;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::op::comparison::{host_or_endpoint, is_started_voter};
use crate::op::{Call, CallError, CallTarget, EtcdOp, Fault, NoProgress, Rejection};
use crate::transport::Transport;

/// Sends a test write through each healthy voter, and returns the failures by host. Learners accept no writes.
///
/// Do not call this while a database exceeds its quota: older versions of etcd would raise NOSPACE.
pub async fn find_failures(observed: &Observed, transport: &dyn Transport, timeout: Span) -> Vec<(String, CallError)> {
    let mut writes = Vec::new();
    for state in
        observed.members.iter().filter(|state| is_started_voter(state) && state.standing == MemberHealth::Healthy)
    {
        let call = Call { to: CallTarget::Etcd { endpoint: state.endpoint.clone(), op: EtcdOp::TestWrite }, timeout };
        writes.push(async move {
            transport.perform(&call, &NoProgress).await.err().map(|error| (host_or_endpoint(state), error))
        });
    }
    join_all(writes).await.into_iter().flatten().collect()
}

/// Whether the error is about the cluster, and not about these credentials or this connection.
pub fn is_conclusive(error: &CallError) -> bool {
    matches!(error.fault, Fault::Timeout | Fault::NoResponse | Fault::Refused)
}

/// Whether the member's `max-request-bytes` is below the size of the test write.
pub fn exceeds_limit(error: &CallError) -> bool {
    error.is(Rejection::RequestTooLarge)
}
