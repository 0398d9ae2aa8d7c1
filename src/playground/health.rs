//! Whether the playground's members are healthy, in short for `up` and `status`. `etcdops health` shows more.

use std::path::Path;

use super::layout::{cluster_config, host_dir, is_fenced};
use super::power::is_powered_off;
use super::process::{RecordedProcess, read_pid_file};
use super::state::{PlayHost, PlaygroundState};
use crate::base::duration::Span;
use crate::cluster::observed::{MemberHealth, MemberState, Observed, Role};
use crate::connect::RealTransport;
use crate::observe::{Depth, observe};
use crate::transport::Transport;
use crate::transport::host::login::Logins;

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
    /// `playground break` has powered the host off.
    PoweredOff,
    /// The cluster lists no member here.
    NoMember,
}

/// The transport to the playground's cluster.
pub fn connect(root: &Path, state: &PlaygroundState) -> RealTransport {
    RealTransport::of_cluster(&cluster_config(root, state), None, &Logins::default())
        .expect("the playground has written its own certificates")
}

/// Asks every member at once.
pub async fn query_members(root: &Path, state: &PlaygroundState, transport: &dyn Transport) -> Observed {
    observe(&cluster_config(root, state), transport, TIMEOUT, Depth::Brief).await
}

/// The responses of all hosts' members.
pub fn member_responses(root: &Path, state: &PlaygroundState, observed: &Observed) -> Vec<(String, MemberResponse)> {
    let response = |host: &PlayHost| {
        let runs = is_running(root, host);
        match observed.on_host(&host.name) {
            _ if !has_member(root, state, host, observed) => MemberResponse::NoMember,
            _ if is_powered_off(root, &host.name) => MemberResponse::PoweredOff,
            _ if !runs => MemberResponse::NoProcess,
            None => MemberResponse::Unhealthy("it is unknown".to_owned()),
            Some(state) => judge(state),
        }
    };
    state.hosts.iter().map(|host| (host.name.clone(), response(host))).collect()
}

pub(super) fn is_running(root: &Path, host: &PlayHost) -> bool {
    read_pid_file(&host_dir(root, &host.name)).is_some_and(RecordedProcess::alive)
}

/// The hosts whose own process runs a voter. Another program may have taken the port of any other host.
pub(super) fn list_running_voters<'s>(
    root: &Path,
    state: &'s PlaygroundState,
    observed: &Observed,
) -> Vec<&'s PlayHost> {
    let is_voter = |host: &&PlayHost| observed.on_host(&host.name).is_some_and(MemberState::is_voter);
    state.hosts.iter().filter(is_voter).filter(|host| is_running(root, host)).collect()
}

/// Whether the cluster has a member on this host. Earlier knowledge decides if there is no member list, or if another process responds at the
/// host's port while its own does not run.
pub(super) fn has_member(root: &Path, state: &PlaygroundState, host: &PlayHost, observed: &Observed) -> bool {
    let row = observed.on_host(&host.name);
    if !is_running(root, host) && row.is_some_and(|row| row.cluster_id.is_some()) {
        return had_member(root, state, host);
    }
    row.is_some_and(|row| row.member.is_some()) || !observed.member_list_known && had_member(root, state, host)
}

/// A former member may still have its data. If it were started, it could form a second cluster.
fn had_member(root: &Path, state: &PlaygroundState, host: &PlayHost) -> bool {
    let was_used = || !host.spare || host_dir(root, &host.name).join("data/member").exists();
    state.was_last_member(host).unwrap_or_else(was_used) && !is_fenced(root, &host.name)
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
