//! `health --try-write`: Raft proposals that change no data.

use crate::base::duration::Span;
use crate::cluster::member::Id;
use crate::cluster::observed::{MemberHealth, Role};
use crate::observe::alarms::Alarm;
use crate::observe::{Evidence, test_write};
use crate::op::comparison::is_started_voter;
use crate::op::{Call, CallError, CallTarget, EtcdOp, EtcdResponse, Fault, NoProgress, Reply};
use crate::procedures::health::problems::space;
use crate::transport::Transport;

/// Lists the alarms through Raft, which takes a WAL sync on a quorum. It also reveals the alarms of etcd 3.3.
/// Then sends a test write through each voter.
pub(super) async fn run(evidence: &mut Evidence, transport: &dyn Transport, timeout: Span) {
    let started = transport.timeout_clock();
    let members = evidence.observed.members.iter();
    let candidates = members
        .filter(|state| is_started_voter(state) && (state.standing == MemberHealth::Healthy || state.leader.is_some()));
    let best =
        candidates.max_by_key(|state| (state.standing == MemberHealth::Healthy, state.role == Some(Role::Leader)));
    let Some(endpoint) = best.map(|state| state.endpoint.clone()) else { return };
    let call = Call { to: CallTarget::Etcd { endpoint: endpoint.clone(), op: EtcdOp::AlarmList }, timeout };
    evidence.test_write = Some(match transport.perform(&call, &NoProgress).await {
        Ok(Reply::Etcd(EtcdResponse::Alarms(alarms))) => {
            replace_alarms(evidence, alarms);
            let elapsed = transport.timeout_clock().duration_since(started).unsigned_abs();
            write_through_voters(evidence, transport, Span(timeout.0.saturating_sub(elapsed))).await
        }
        Ok(_) => Err(CallError::new(
            Fault::InvalidResponse,
            EtcdOp::AlarmList.description(),
            endpoint,
            "unexpected response",
        )),
        Err(error) => Err(error),
    });
}

async fn write_through_voters(evidence: &Evidence, transport: &dyn Transport, timeout: Span) -> Result<(), CallError> {
    // Other checks report these causes.
    if !evidence.alarms.is_empty() || space::is_full(evidence) {
        return Ok(());
    }
    let failures = test_write::find_failures(&evidence.observed, transport, timeout).await;
    failures
        .into_iter()
        .map(|(_, error)| error)
        .min_by_key(|error| !test_write::is_conclusive(error))
        .map_or(Ok(()), Err)
}

fn replace_alarms(evidence: &mut Evidence, alarms: Vec<(Id, String)>) {
    let alarms = alarms.into_iter().map(|(by, kind)| Alarm { kind, raised_by: (by != Id(0)).then_some(by) });
    evidence.alarms = alarms.collect();
    evidence.alarms.sort();
    for state in evidence.observed.members.iter_mut().filter(|state| state.raft_term.is_some()) {
        let id = state.member.as_ref().map(|member| member.id);
        let own = evidence.alarms.iter().filter(|alarm| alarm.raised_by.is_none() || alarm.raised_by == id);
        state.alarms = Some(own.map(|alarm| alarm.kind.clone()).collect());
    }
}
