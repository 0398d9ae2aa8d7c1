//! Health and the member list as JSON.

use serde_json::{Value, json};

use super::{changes, checks};
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{Cause, CauseKind, MemberState, Observed};
use crate::procedures::health::risk::is_tolerance_verified;
use crate::procedures::health::verdict::Health;
use crate::procedures::jobs::record::JobRecord;
use crate::ui::Ui;

fn build_cause_document(cause: &Cause) -> Value {
    // The format has only causes from etcd's API: a host's shell alone never makes a member unhealthy.
    let kind = if cause.kind == CauseKind::Shell { CauseKind::Connect } else { cause.kind };
    json!({ "kind": kind, "message": cause.message })
}

fn build_member_health_document(state: &MemberState) -> Value {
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
        "cause": state.cause.as_ref().map(build_cause_document),
        "connected_peers": state.connected_peers,
    })
}

fn build_member_list_entry(state: &MemberState) -> Value {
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
        "cause": state.cause.as_ref().map(build_cause_document),
        "connected_peers": state.connected_peers,
    })
}

fn build_job_document(record: &JobRecord) -> Value {
    json!({
        "task": record.job.task,
        "owner": record.job.owner(),
        "interval_seconds": record.job.interval.0.as_secs(),
        "last_success": record.last_success,
        "last_error": record.last_error,
        "failures": record.failures,
    })
}

pub(in crate::ui) fn build_health_document(cluster: &str, observed: &Observed, health: &Health) -> Value {
    json!({
        "schema": "etcdops/health/v1",
        "cluster": cluster,
        "verdict": health.verdict,
        "quorum": health.quorum,
        "leader": observed.leader,
        "writes": health.writes,
        "members": observed.members.iter().map(build_member_health_document).collect::<Vec<_>>(),
        "problems": health.problems(),
        "ignored": health.ignored_problems(),
        "differences": changes::build_documents(&health.differences),
        "newest_backup": health.newest_backup,
        "restorable_until": health.restore_point,
        "rehearsed": health.rehearsed,
        "jobs": health.jobs.iter().map(build_job_document).collect::<Vec<_>>(),
        "tolerance_verified": is_tolerance_verified(health, observed),
        "checks": checks::build_documents(&health.report),
    })
}

/// A document that others follow is printed on one line.
pub fn print_health_json(
    ui: &Ui,
    cluster: &ClusterConfig,
    observed: &Observed,
    health: &Health,
    more_documents_follow: bool,
) {
    let document = build_health_document(&cluster.name, observed, health);
    if more_documents_follow {
        ui.json_line(&document);
    } else {
        ui.json(&document);
    }
}

/// If no member reported the list, `list_known` is false and the rows are the endpoints that were queried.
pub fn print_members_json(ui: &Ui, cluster: &ClusterConfig, observed: &Observed) {
    ui.json(&json!({
        "schema": "etcdops/members/v1",
        "cluster": cluster.name,
        "cluster_id": observed.cluster_id,
        "leader": observed.leader,
        "list_known": observed.member_list_known,
        "members": observed.members.iter().map(build_member_list_entry).collect::<Vec<_>>(),
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_always_has_a_name() {
        assert_eq!(build_member_health_document(&MemberState::unreachable("http://e1:2379"))["name"], "http://e1:2379");
    }
}
