//! Short descriptions of steps, for the short plan.

use crate::engine::plan::types::{Plan, PlannedCall, PlannedStep};
use crate::ui::text::escape_line;

/// A description of each action that changes something. For the missing ones, the text in the runbook is used.
const DESCRIPTIONS: &[(&str, &str)] = &[
    ("service.stop", "stop etcd"),
    ("side.fence", "stop and fence etcd"),
    ("service.start", "start etcd"),
    ("service.restart", "restart etcd"),
    ("service.override", "change temporary settings"),
    ("member.add", "add as a member"),
    ("member.promote", "promote to voter"),
    ("member.update", "change the peer URL"),
    ("etcd.log_level", "set the log level"),
    ("config.freeze", "freeze configuration management"),
    ("config.thaw", "thaw configuration management"),
    ("file.put", "upload files"),
    ("file.carry", "fetch files from another host"),
    ("file.discard", "remove files of this run"),
    ("file.write", "write files"),
    ("file.move", "rename data"),
    ("file.move_aside", "move old data aside"),
    ("file.own", "set the owner of files"),
    ("file.swap", "swap directories"),
    ("host.reboot", "reboot"),
    ("etcd.alarm_disarm", "disarm the alarm"),
    ("etcd.compact", "compact the key history"),
    ("etcd.defragment", "defragment"),
    ("etcd.configure", "write etcd's configuration"),
    ("settings.apply", "change the settings and restart etcd"),
    ("certificates.make", "issue certificates"),
    ("certificates.renew", "renew certificates"),
    ("authorities.trust", "change the trusted CAs"),
    ("etcd.send_programs", "upload etcd binaries"),
    ("etcd.raft_snapshot", "write a raft snapshot"),
    ("etcd.upgrade", "install another version of etcd"),
    ("cluster.downgrade", "prepare the data for the older version"),
    ("cluster.cancel_downgrade", "cancel the downgrade"),
    ("etcd.restore", "restore next to the old data"),
    ("etcd.restore_for", "restore the data of other hosts"),
    ("etcd.send_data", "send the old data to another host"),
    ("etcd.delete_data", "delete the old data"),
    ("etcd.swap", "switch to the restored data"),
    ("etcd.prove", "verify reads and writes"),
    ("etcd.force_new_cluster", "start etcd as a single-member cluster"),
    ("backup.take", "take a backup"),
    ("backup.copy", "copy the data directory"),
    ("backup.fetch", "download the copy to the backup store"),
    ("backup.salvage", "salvage the readable data"),
    ("backup.verify", "verify the backup"),
    ("backup.prune", "remove old backups"),
    ("backup.send", "copy backups off-site"),
    ("etcd.raise_revision", "raise the revision"),
    ("etcd.revoke_leases", "revoke leases"),
    ("control_plane.stop", "stop the Kubernetes control plane"),
    ("clients.stop", "stop the clients"),
    ("clients.start", "start the clients"),
];

/// The description of a call: that of its action, or the one in the runbook.
pub(super) fn brief(step: &PlannedStep, call: &PlannedCall) -> String {
    let name = call.action.name.as_str();
    let text = |field: &str| call.action.with.get(field).and_then(serde_json::Value::as_str);
    if name == "service.stop" && call.action.with.get("fence") == Some(&true.into()) {
        return "stop and fence etcd".to_owned();
    }
    if name == "leader.move" && text("to").is_none() {
        return "hand over leadership".to_owned();
    }
    // Backups that are deleted are always shown by name.
    if call.deletes_backups() {
        return escape_line(&call.describe);
    }
    match (name, text("version"), text("for_version")) {
        ("etcd.upgrade", Some(version), _) => return escape_line(&format!("install etcd {version}")),
        ("etcd.configure", _, Some(version)) => {
            return escape_line(&format!("rename settings that etcd {version} does not support"));
        }
        _ => {}
    }
    match DESCRIPTIONS.iter().find(|(known, _)| *known == name) {
        Some((_, description)) => (*description).to_owned(),
        // A title of these is about a whole group, or repeats the host.
        None if matches!(name, "member.remove" | "leader.move" | "keys.restore") => escape_line(&call.describe),
        None => escape_line(step.title.as_ref().unwrap_or(&call.describe)),
    }
}

/// The host that a call is about, also if the request goes to the cluster.
pub(super) fn place<'p>(plan: &'p Plan, call: &'p PlannedCall) -> Option<&'p str> {
    if call.host.is_some() {
        return call.host.as_deref();
    }
    let text = |field: &str| call.action.with.get(field).and_then(serde_json::Value::as_str);
    let field = match call.action.name.as_str() {
        "member.add" => return Some(plan.cluster.host_of_url(text("peer_url")?)?.name.as_str()),
        "leader.move" => "away_from",
        "etcd.defragment" => "member",
        _ => return None,
    };
    let word = text(field)?;
    let member = plan.baseline.model.find(word).ok().flatten();
    Some(member.map_or(word, |member| member.host.as_deref().unwrap_or(&member.name)))
}

/// Whether the call continues the change before it on the same host. Its description refers to that host as `it`.
pub(super) fn continues(call: &PlannedCall) -> bool {
    call.action.name == "member.promote" && call.host.is_none()
}

/// Whether the call only prepares, checks or reverts another step. Such calls are shown only if there are no others.
pub(super) fn is_minor(call: &PlannedCall) -> bool {
    matches!(
        call.action.name.as_str(),
        "config.thaw"
            | "file.discard"
            | "etcd.prove"
            | "backup.verify"
            | "file.put"
            | "file.carry"
            | "etcd.restore_for"
            | "etcd.send_programs"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::registry::ACTIONS;

    /// Their own description is short, or their author's words are needed.
    const DESCRIBED: &[&str] = &[
        "cluster.report",
        "host.run",
        "http.request",
        "keys.restore",
        "leader.move",
        "member.remove",
        "members.expect",
        "members.tell",
        "confirm",
        "control_plane.start",
        "note",
        "plan.warn",
        "plan.diff",
        "plan.impact",
        "plan.result",
        "plan.next_step",
        "v2.copy",
        "v2.drop",
        "wait",
    ];

    #[test]
    fn every_mutating_action_has_a_description() {
        for kind in ACTIONS {
            let name = kind.name;
            let is_query = kind.doc().contains("Read-only") || name.ends_with("inspect") || name == "etcd.survey";
            let has_description = DESCRIPTIONS.iter().any(|(known, _)| *known == name);
            assert!(is_query || has_description != DESCRIBED.contains(&name), "{name}");
        }
        for (name, _) in DESCRIPTIONS {
            assert!(ACTIONS.iter().any(|kind| kind.name == *name), "{name}");
        }
    }
}
