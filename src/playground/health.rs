//! Whether the playground's members are healthy, in short for `up` and `status`. `etcdops health` shows more.

use std::path::Path;

use super::layout::{cluster_config, host_dir};
use super::process::{RecordedProcess, read_pid_file};
use super::state::{PlayHost, PlaygroundState};
use crate::base::duration::Span;
use crate::cluster::observed::{MemberHealth, MemberState, Observed, Role};
use crate::connect::RealTransport;
use crate::observe::{Depth, observe};
use crate::transport::Transport;

/// The timeout of one query. Loopback responds in milliseconds, and a member without quorum never does.
const TIMEOUT: Span = Span::seconds(2);

/// The response of one host's member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberResponse {
    Healthy {
        role: Role,
        version: String,
    },
    /// Contains the reason.
    Unhealthy(String),
    /// Its process does not run.
    NoProcess,
    /// The cluster lists no member here.
    NoMember,
}

/// The transport to the playground's cluster.
pub fn connect(root: &Path, state: &PlaygroundState) -> RealTransport {
    RealTransport::of_cluster(&cluster_config(root, state), None, None)
        .expect("the playground has written its own certificates")
}

/// Asks every member at once.
pub async fn query_members(root: &Path, state: &PlaygroundState, transport: &dyn Transport) -> Observed {
    observe(&cluster_config(root, state), transport, TIMEOUT, Depth::Brief).await
}

/// The responses of all hosts' members.
pub fn member_responses(root: &Path, state: &PlaygroundState, observed: &Observed) -> Vec<(String, MemberResponse)> {
    let response = |host: &PlayHost| {
        let runs = read_pid_file(&host_dir(root, &host.name)).is_some_and(RecordedProcess::alive);
        match observed.on_host(&host.name) {
            _ if !has_member(root, host, observed, runs) => MemberResponse::NoMember,
            _ if !runs => MemberResponse::NoProcess,
            None => MemberResponse::Unhealthy("it is unknown".to_owned()),
            Some(state) => judge(state),
        }
    };
    state.hosts.iter().map(|host| (host.name.clone(), response(host))).collect()
}

/// Whether the cluster has a member on this host. The host's directory decides if there is no member list, or if another process responds at the
/// host's port while its own does not run.
pub(super) fn has_member(root: &Path, host: &PlayHost, observed: &Observed, runs: bool) -> bool {
    let state = observed.on_host(&host.name);
    if !runs && state.is_some_and(|state| state.cluster_id.is_some()) {
        return had_member(root, host);
    }
    state.is_some_and(|state| state.member.is_some()) || !observed.member_list_known && had_member(root, host)
}

fn had_member(root: &Path, host: &PlayHost) -> bool {
    !host.spare || host_dir(root, &host.name).join("data/member").exists()
}

fn judge(state: &MemberState) -> MemberResponse {
    match (state.standing, state.role) {
        (MemberHealth::Healthy, Some(role)) => MemberResponse::Healthy {
            role,
            version: state.version.map_or_else(|| "?".to_owned(), |version| version.to_string()),
        },
        _ => MemberResponse::Unhealthy(match (&state.cause, &state.alarms) {
            (Some(cause), _) => cause.message.clone(),
            (None, Some(alarms)) if !alarms.is_empty() => format!("alarm {}", alarms.join(", ")),
            _ if state.leader.is_none() => "it knows no leader".to_owned(),
            _ => "it does not take part yet".to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::{Id, Member};
    use crate::cluster::version::Version;

    #[test]
    fn another_process_at_the_port_of_a_stopped_host_is_not_its_member() {
        let root = tempfile::tempdir().unwrap();
        let created = "2026-11-20T13:00:00Z".parse().unwrap();
        let state = PlaygroundState::new("/x/etcd".into(), Version::new(3, 5, 0), created, &[1, 2, 3, 4], 1);
        let foreign_member = |host: &str| MemberState {
            host: Some(host.to_owned()),
            member: Some(Member {
                id: Id(1),
                name: "elsewhere".to_owned(),
                peer_urls: Vec::new(),
                client_urls: Vec::new(),
                learner: false,
            }),
            cluster_id: Some(Id(2)),
            ..MemberState::unreachable("http://127.0.0.1:1")
        };
        let observed = Observed {
            member_list_known: true,
            members: vec![foreign_member("etcd-1"), foreign_member("etcd-2")],
            ..Observed::default()
        };
        let reported: Vec<MemberResponse> =
            member_responses(root.path(), &state, &observed).into_iter().map(|(_, response)| response).collect();
        assert_eq!(reported, [MemberResponse::NoProcess, MemberResponse::NoMember]);
    }
}
