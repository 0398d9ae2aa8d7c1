//! Health and the member list as JSON.

use serde_json::{Value, json};

use super::checks;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{Cause, CauseKind, MemberState, Observed};
use crate::procedures::health::risk::is_tolerance_verified;
use crate::procedures::health::verdict::Health;
use crate::ui::Ui;

fn cause(cause: &Cause) -> Value {
    // The format has only causes from etcd's API: a host's shell alone never makes a member unhealthy.
    let kind = if cause.kind == CauseKind::Shell { CauseKind::Connect } else { cause.kind };
    json!({ "kind": kind, "message": cause.message })
}

fn member(state: &MemberState) -> Value {
    let name = state.member.as_ref().map(|member| &member.name);
    json!({
        "id": state.member.as_ref().map(|member| member.id),
        "name": name.unwrap_or(&state.endpoint),
        "role": state.role,
        "status": state.standing,
        "endpoint": state.endpoint,
        "version": state.version,
        "latency_ms": state.latency_ms.map(|took| (took * 1000.0).round() / 1000.0),
        "fsync_ms": state.fsync_ms.map(|took| (took * 1000.0).round() / 1000.0),
        "db_size": state.db_size,
        "db_size_in_use": state.db_size_in_use,
        "raft_term": state.raft_term,
        "raft_index": state.raft_index,
        "raft_applied_index": state.raft_applied_index,
        "revision": state.revision,
        "alarms": state.alarms,
        "cause": state.cause.as_ref().map(cause),
        "connected_peers": state.connected_peers,
    })
}

fn listed_member(state: &MemberState) -> Value {
    let member = state.member.as_ref();
    json!({
        "id": member.map(|member| member.id),
        "name": member.map(|member| &member.name),
        "host": state.host,
        "role": state.role,
        "status": state.standing,
        "peer_urls": member.map_or(&[][..], |member| &member.peer_urls),
        "client_urls": member.map_or(&[][..], |member| &member.client_urls),
        "endpoint": state.endpoint,
        "version": state.version,
        "cause": state.cause.as_ref().map(cause),
        "connected_peers": state.connected_peers,
    })
}

/// The document of a cluster's health.
pub(in crate::ui) fn health_document(cluster: &str, observed: &Observed, health: &Health) -> Value {
    json!({
        "schema": "etcdops/health/v1",
        "cluster": cluster,
        "verdict": health.verdict,
        "quorum": health.quorum,
        "leader": observed.leader,
        "writes": health.writes,
        "members": observed.members.iter().map(member).collect::<Vec<_>>(),
        "problems": health.problems(),
        "ignored": health.ignored_problems(),
        "newest_backup": health.newest_backup,
        "rehearsed": health.rehearsed,
        "tolerance_verified": is_tolerance_verified(health, observed),
        "checks": checks::documents(&health.report),
    })
}

/// Prints health as a document; on one line, if further documents follow.
pub fn health_json(ui: &Ui, cluster: &ClusterConfig, observed: &Observed, health: &Health, one_line: bool) {
    let document = health_document(&cluster.name, observed, health);
    if one_line {
        ui.json_line(&document);
    } else {
        ui.json(&document);
    }
}

/// Prints the member list as a document. `list_known`: false if no member reported the list; the rows are then the endpoints that were asked.
pub fn members_json(ui: &Ui, cluster: &ClusterConfig, observed: &Observed) {
    ui.json(&json!({
        "schema": "etcdops/members/v1",
        "cluster": cluster.name,
        "cluster_id": observed.cluster_id,
        "leader": observed.leader,
        "list_known": observed.member_list_known,
        "members": observed.members.iter().map(listed_member).collect::<Vec<_>>(),
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_always_has_a_name() {
        assert_eq!(member(&MemberState::unreachable("http://e1:2379"))["name"], "http://e1:2379");
    }
}
