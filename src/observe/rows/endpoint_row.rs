//! Builds a member row from the responses of one endpoint.

use std::collections::BTreeSet;

use crate::cluster::member::Id;
use crate::cluster::observed::{Cause, CauseKind, MemberHealth, MemberState, Symptom};
use crate::cluster::version::Version;
use crate::observe::alarms::Alarm;
use crate::observe::responses::EndpointResponses;
use crate::op::etcd::EndpointStatus;
use crate::op::{Fault, HttpResponse};

use super::{is_not_ready, is_stalled, peer_port_responds};

pub(super) fn row_from_endpoint(endpoint: &EndpointResponses) -> MemberState {
    let mut row = MemberState::unreachable(&endpoint.url);
    match &endpoint.status {
        Some(Ok((status, took_ms))) => {
            fill_status(&mut row, status, *took_ms);
            row.db_quota = status.db_quota.or(endpoint.quota);

            let members = endpoint.member_list().unwrap_or_default();
            let is_removed = |id: Id| !members.is_empty() && members.iter().all(|member| member.id != id);
            // An alarm that names no member, or a removed one, applies to all members.
            let applies = |alarm: &&Alarm| alarm.raised_by.is_none_or(|id| id.0 == status.member_id || is_removed(id));
            row.alarms = status.errors.as_ref().map(|errors| {
                let raised: Vec<Alarm> = errors.iter().filter_map(|error| Alarm::parse(error)).collect();
                distinct_alarm_kinds(raised.iter().filter(applies))
            });

            check_read(&mut row, endpoint);
        }
        Some(Err(_)) if is_not_ready(endpoint) => {
            row.cause = Some(etcd_cause("no leader, and authentication needs quorum"));
            row.version = version_over_http(endpoint);
            row.standing = MemberHealth::Unhealthy;
        }
        Some(Err(error)) if error.fault == Fault::Auth => fill_without_login(&mut row, endpoint),
        Some(Err(error)) => {
            let stalled = is_stalled(endpoint);
            row.cause = Some(if let Some(reason) = diagnose_expired_peer_certificate(endpoint) {
                reason
            } else if stalled {
                etcd_cause(&format!(
                    "the client port accepts connections but does not respond. Only the {} responds",
                    if peer_port_responds(endpoint) { "peer port" } else { "metrics port" }
                ))
            } else {
                error.cause()
            });
            row.version = version_over_http(endpoint);

            let unreachable = matches!(
                error.fault,
                Fault::Dns | Fault::Connect | Fault::Timeout | Fault::NoResponse | Fault::ConnectionLost | Fault::Tls
            );
            if stalled || !unreachable {
                row.standing = MemberHealth::Unhealthy;
            }
        }
        None => {
            row.cause = Some(Cause::new(CauseKind::Timeout, "timed out"));
        }
    }
    row
}

fn fill_status(row: &mut MemberState, status: &EndpointStatus, took_ms: f64) {
    row.standing = MemberHealth::Healthy;
    row.version = status.version;
    row.latency_ms = Some(took_ms);
    row.db_size_in_use = status.db_size_in_use;
    row.raft_term = Some(status.raft_term);
    row.raft_index = Some(status.raft_index);
    row.raft_applied_index = status.raft_applied_index;
    if status.has_database() {
        row.db_size = Some(status.db_size);
        row.revision = Some(status.revision);
    }
    row.leader = status.leader;
    row.cluster_id = Some(Id(status.cluster_id));
    row.certificate_not_after = status.certificate_not_after;
    row.trusted_ca.clone_from(&status.trusted_ca);
    if status.leader.is_none() {
        row.standing = MemberHealth::Unhealthy;
        row.cause = Some(etcd_cause("no leader"));
    }
}

/// Detects a member that is stalled because its peers reject its expired certificate.
fn diagnose_expired_peer_certificate(endpoint: &EndpointResponses) -> Option<Cause> {
    let error = endpoint.peer_version.as_ref()?.as_ref().err()?;
    let expired = error.symptom == Some(Symptom::CertificateExpired);
    (expired && is_stalled(endpoint)).then(|| Cause {
        kind: CauseKind::Tls,
        symptom: error.symptom,
        message: format!("the client port does not respond, and the peer certificate is invalid: {}", error.message),
    })
}

/// Marks the member as unhealthy if a linearizable read timed out. A status response alone proves little, because it
/// comes from memory.
fn check_read(row: &mut MemberState, endpoint: &EndpointResponses) {
    let Some(Err(error)) = &endpoint.read else { return };
    if row.standing == MemberHealth::Healthy && matches!(error.fault, Fault::Timeout | Fault::NoResponse) {
        row.standing = MemberHealth::Unhealthy;
        row.cause =
            Some(etcd_cause(&format!("etcd reports its status, but linearizable reads fail ({})", error.message)));

        // A leader of etcd 2 does not step down when it loses its majority.
        if row.version.is_some_and(|version| !version.has_v3_api()) {
            row.leader = None;
            row.cause = Some(etcd_cause("no leader with a majority"));
        }
    }
}

/// If etcd rejects the credentials, derives the member's health from unauthenticated requests.
fn fill_without_login(row: &mut MemberState, endpoint: &EndpointResponses) {
    row.cause = endpoint.status_error().map(crate::op::CallError::cause);
    row.version = version_over_http(endpoint);
    row.standing = if endpoint.confirms_quorum() { MemberHealth::Healthy } else { MemberHealth::Unhealthy };
}

pub(super) fn distinct_alarm_kinds<'a>(alarms: impl Iterator<Item = &'a Alarm>) -> Vec<String> {
    let kinds: BTreeSet<&String> = alarms.map(|alarm| &alarm.kind).collect();
    kinds.into_iter().cloned().collect()
}

/// The version as the client port or the peer port reports it without credentials.
fn version_over_http(endpoint: &EndpointResponses) -> Option<Version> {
    let responses = [&endpoint.version, &endpoint.peer_version];
    responses.into_iter().find_map(|response| parse_version(response.as_ref()?.as_ref().ok()?))
}

fn parse_version(response: &HttpResponse) -> Option<Version> {
    let body: serde_json::Value = serde_json::from_str(&response.body).ok()?;
    body.get("etcdserver")?.as_str()?.parse().ok()
}

pub(super) fn etcd_cause(message: &str) -> Cause {
    Cause::new(CauseKind::Etcd, message)
}
