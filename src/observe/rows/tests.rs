use super::*;
use crate::cluster::observed::Symptom;
use crate::observe::responses::Responses;
use crate::observe::sample::assert_contains;
use crate::op::{CallError, EtcdResponse};

/// The health and cause of a member that has a leader and returns `read` for a linearizable read.
fn standing(read: Option<Result<EtcdResponse, CallError>>) -> (MemberHealth, Option<String>) {
    let status = EndpointStatus { leader: Some(Id(1)), ..EndpointStatus::default() };
    let endpoint = EndpointResponses {
        status: Some(Ok((status, 1.0))),
        read,
        ..EndpointResponses::new("http://etcd-1:2379", true, None)
    };
    let row = row_from_endpoint(&endpoint);
    (row.standing, row.cause.map(|cause| cause.message))
}

#[test]
fn member_is_unhealthy_if_reads_time_out() {
    let failed = |fault| Err(CallError::new(fault, "read", "http://etcd-1:2379", "no answer within 2 s"));
    for fault in [Fault::NoResponse, Fault::Timeout] {
        let (standing, cause) = standing(Some(failed(fault)));
        assert_eq!(standing, MemberHealth::Unhealthy);
        assert_eq!(
            cause.as_deref(),
            Some("etcd reports its status, but linearizable reads fail (no answer within 2 s)")
        );
    }
    // These are not faults. A learner refuses reads, and a user may lack read permission.
    for read in [Some(failed(Fault::Refused)), Some(failed(Fault::Auth)), Some(Ok(EtcdResponse::ReadDenied)), None] {
        assert_eq!(standing(read), (MemberHealth::Healthy, None));
    }
}

#[test]
fn stalled_member_reports_expired_certificate() {
    let failed = |fault, reason| CallError::new(fault, "ask", "https://etcd-1", reason);
    let waiting = |peer| EndpointResponses {
        status: Some(Err(failed(Fault::NoResponse, "no answer"))),
        peer_version: Some(Err(peer)),
        ..EndpointResponses::new("https://etcd-1:2379", true, None)
    };
    let cause = |peer| row_from_endpoint(&waiting(peer)).cause.unwrap().message;
    let expired = cause(
        failed(Fault::Tls, "its certificate has expired (2026-01-01T00:00:00Z)")
            .with_symptom(Symptom::CertificateExpired),
    );
    assert_contains(&expired, "the peer certificate is invalid: its certificate has expired (2026");
    assert!(cause(failed(Fault::Tls, "it wants a client certificate")).ends_with("the peer port responds"));
}

/// An endpoint that lists members 1 to 3 with URLs that match no inventory host.
fn responding_endpoint(url: &str, member_id: u64) -> EndpointResponses {
    let member = |number: u64| Member {
        id: Id(number),
        name: format!("etcd{number}"),
        peer_urls: vec![format!("http://etcd{number}.internal:2380")],
        client_urls: vec![format!("http://etcd{number}.internal:2379")],
        learner: false,
    };
    let status = EndpointStatus {
        member_id,
        cluster_id: 7,
        errors: Some(vec!["memberID:3 alarm:NOSPACE ".to_owned()]),
        ..EndpointStatus::default()
    };
    EndpointResponses {
        status: Some(Ok((status, 1.0))),
        members: Some(Ok((Id(7), [1, 2, 3].map(member).into()))),
        ..EndpointResponses::new(url, true, None)
    }
}

/// The rows of members 1 to 3 in an inventory with `hosts` hosts. `responses` pairs a host number with the member that
/// responds there.
fn rows(responses: &[(u64, u64)], hosts: u64) -> Vec<MemberState> {
    let mut cluster = crate::cluster::inventory::ClusterEntry::empty("c").config;
    let url = |host: u64| format!("http://10.0.0.{host}:2379");
    cluster.hosts =
        (1..=hosts).map(|host| Host { client_url: Some(url(host)), ..Host::named(&format!("node-{host}")) }).collect();
    let endpoints = responses.iter().map(|(host, member)| responding_endpoint(&url(*host), *member));
    let responses = Responses { endpoints: endpoints.collect(), ..Responses::default() };
    let mut states = build_evidence(&cluster, responses).observed.members;
    states.retain(|state| state.member.is_some());
    states
}

#[test]
fn host_is_inferred_from_the_responding_endpoint() {
    let hosts = |responses, hosts| -> Vec<Option<String>> {
        let rows = rows(responses, hosts);
        rows.into_iter().map(|state| state.host).collect()
    };
    let on = |host: u64| Some(format!("node-{host}"));
    assert_eq!(hosts(&[(1, 3), (2, 1)], 3), [on(2), None, on(1)]);
    // A single endpoint may be a load balancer.
    assert_eq!(hosts(&[(1, 3)], 1), [None, None, None]);
    assert_eq!(hosts(&[(1, 3), (2, 3), (3, 2)], 4), [None, on(3), None]);
}

#[test]
fn the_alarm_of_a_member_that_is_down_is_reported_by_the_others() {
    let alarms: Vec<_> = rows(&[(1, 1), (2, 2)], 3).into_iter().map(|state| state.alarms).collect();
    assert_eq!(alarms, [Some(vec![]), Some(vec![]), Some(vec!["NOSPACE".to_owned()])]);
}
