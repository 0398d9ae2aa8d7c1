//! Work that slows a member down for a while and ends by itself.

use super::{Case, Cause, Finding};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::metrics::{Metrics, format_milliseconds};
use crate::procedures::diagnosis::events::Kind;
use crate::procedures::diagnosis::samples::MemberSamples;

/// Routine compactions are short. One counts if it blocks the database for this share of the window.
const COMPACTION_SHARE: f64 = 0.1;

pub(super) fn running(case: &Case<'_>, index: usize) -> Option<Finding> {
    let member = case.member(index);
    let paused_ms = member.growth("etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds_sum").unwrap_or(0.0);
    let is_set =
        |name: &str| member.scrapes().any(|metrics| metrics.value(name).unwrap_or(0.0) + metrics.total(name, "") > 0.0);

    let (work, effect) = if is_set("etcd_disk_defrag_inflight") || serves(member, "Defragment") || logged_defrag(member)
    {
        ("defragmenting its database", "A member serves no requests while it defragments.".to_owned())
    } else if is_set("etcd_server_snapshot_apply_in_progress_total")
        || is_set("etcd_network_snapshot_receive_inflights_total")
    {
        (
            "receiving a snapshot from the leader",
            "The member was too far behind to catch up from the raft log.".to_owned(),
        )
    } else if is_set("etcd_network_snapshot_send_inflights_total") {
        (
            "sending a snapshot to another member",
            "The transfer shares the disk and the network with clients.".to_owned(),
        )
    } else if serves(member, "Snapshot") {
        ("sending a snapshot to a client", "A backup reads the whole database.".to_owned())
    } else if paused_ms >= COMPACTION_SHARE * 1000.0 * case.samples.seconds.max(1.0) {
        (
            "compacting its history",
            format!("The compaction blocked the database for {}.", format_milliseconds(paused_ms)),
        )
    } else {
        return None;
    };

    let summary = format!("Maintenance is in progress: {} is {work}.", member.name);
    let advice = Hint::after("Wait until the maintenance has finished, then sample again", etcdops("diagnose"));
    Some(Finding::new(Cause::Maintenance, index, summary).shown_by([effect]).advise(advice))
}

/// Whether a call of this gRPC method was open at any time in the window.
fn serves(member: &MemberSamples, method: &str) -> bool {
    let label = format!("grpc_method=\"{method}\"");
    let is_open = |metrics: &Metrics| {
        metrics.total("grpc_server_started_total", &label) > metrics.total("grpc_server_handled_total", &label)
    };
    member.scrapes().any(is_open) || member.call_rate(&label).is_some_and(|rate| rate > 0.0)
}

/// A defragmentation may block the metrics. The log then has its beginning and no end.
fn logged_defrag(member: &MemberSamples) -> bool {
    let mut kinds = member.events.iter().flatten().rev().map(|event| &event.kind);
    let last = kinds.find(|kind| matches!(kind, Kind::DefragBegan | Kind::DefragEnded | Kind::Restarted));
    member.after.is_none() && member.responds() && last == Some(&Kind::DefragBegan)
}
