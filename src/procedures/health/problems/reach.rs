//! What the reachable members know about a member that this machine cannot reach.

use super::groups::Fault;
use super::names::subject;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::MemberState;
use crate::findings::problem::{Code, Severity};
use crate::procedures::health::verdict::is_unlisted_and_up;

/// Corrects a fault whose cause the member's host does not show.
pub(super) fn add_peer_report(cluster: &ClusterConfig, state: &MemberState, fault: Fault) -> Fault {
    let is_listed = cluster.lists_url(&state.endpoint);
    let client_port = || Some(format!("Client port: {}", fault.text.trim_end_matches('.')));
    let connect = || Hint::when("To check every member, list a reachable client URL for each", etcdops("members"));

    match state.connected_peers.as_deref() {
        _ if fault.reason.is_some() => fault,
        Some(peers) if is_unlisted_and_up(cluster, state) => Fault {
            severity: Severity::Notice,
            code: Code::MemberOutOfReach,
            state: "unreachable from here, but running",
            text: describe_connections(peers),
            detail: client_port(),
            hint: connect(),
            reason: None,
        },
        // The error of a URL that was never reachable from here says nothing about the member.
        Some([]) if !is_listed => Fault {
            code: Code::MemberUnreachable,
            state: "down or partitioned",
            text: "no reachable member has a peer connection".to_owned(),
            detail: client_port(),
            ..fault
        },
        Some(peers @ [_, ..]) => Fault {
            text: format!("{}. However, {}", fault.text.trim_end_matches('.'), describe_connections(peers)),
            ..fault
        },
        None if state.is_out_of_reach && !is_listed => Fault {
            state: "unreachable from here",
            text: "the cluster has quorum, but no member reports its peer connections".to_owned(),
            detail: client_port(),
            hint: connect(),
            ..fault
        },
        _ => fault,
    }
}

fn describe_connections(peers: &[String]) -> String {
    format!("{} an active peer connection", subject(peers, "reports", "report"))
}
