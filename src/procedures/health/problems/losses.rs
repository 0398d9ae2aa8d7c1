//! Reports previously observed data that is gone, and the hosts that may still have it.

use super::{Evidence, difference, from_backup, sides, subject};
use crate::backup_list::BackupList;
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::humanize::format_count;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::MemberState;
use crate::findings::problem::{Code, Problem, critical, warning};
use crate::observe::losses::{LossKind, UnexplainedLoss};
use crate::observe::record::LastKnown;
use crate::procedures::health::verdict::Alert;

fn accept_state() -> Command {
    etcdops("health").arg("--accept-state")
}

fn accept() -> Hint {
    Hint::when("If the current state is correct", accept_state())
}

/// The most severe loss, for the headline.
pub(crate) fn alert(evidence: &Evidence) -> Option<Alert> {
    let record = evidence.state_before_loss.as_ref()?;
    record.findings.iter().find_map(|finding| match finding.lost {
        LossKind::Cluster { .. } => Some(Alert::ClusterChanged),
        LossKind::Revision { .. } => (!may_be_back(evidence, record)).then_some(Alert::DataLost),
        LossKind::Keys => (!keys_may_be_back(evidence, record)).then_some(Alert::DataLost),
        LossKind::Members { .. } => is_alone(evidence).then_some(Alert::MembersLost),
    })
}

/// Whether the problem of a loss names the member, because its host was away and may still have the old data.
pub(super) fn is_reported(evidence: &Evidence, state: &MemberState) -> bool {
    let names_hosts =
        |finding: &&UnexplainedLoss| matches!(finding.lost, LossKind::Revision { .. } | LossKind::Cluster { .. });
    let mut away = evidence.unexplained_losses().filter(names_hosts).flat_map(|finding| &finding.away);
    state.host.as_ref().is_some_and(|host| away.any(|away| away == host)) && sides::of(evidence).is_some()
}

pub(super) fn all(evidence: &Evidence, cluster: &ClusterConfig) -> Vec<Problem> {
    let Some(record) = &evidence.state_before_loss else {
        return Vec::new();
    };
    let one = |finding| problem(evidence, cluster, record, finding);
    record.findings.iter().map(one).collect()
}

/// The cluster has at least as many revisions and keys as before the loss: its data was put back, or as much was written again.
fn may_be_back(evidence: &Evidence, record: &LastKnown) -> bool {
    let has_counters = record.keys.is_some()
        && evidence.key_count() >= record.keys
        && evidence.observed.read_revision >= record.revision;
    has_counters
        && !record.has_hidden_drop()
        && sides::of(evidence).is_none()
        && evidence.observed.doubt.difference.is_none()
}

fn keys_may_be_back(evidence: &Evidence, record: &LastKnown) -> bool {
    evidence.current_state(&ClusterConfig::default(), jiff::Timestamp::UNIX_EPOCH).has_most_keys(record)
}

fn problem(evidence: &Evidence, cluster: &ClusterConfig, record: &LastKnown, finding: &UnexplainedLoss) -> Problem {
    let at = &record.at;
    let revision = record.revision.unwrap_or_default();
    let keys = record.keys.map(|keys| format!(" with {}", format_count(keys, "key", "keys")));
    let keys = keys.unwrap_or_default();

    match &finding.lost {
        LossKind::Revision { to } if may_be_back(evidence, record) => warning(
            Code::RevisionRecovered,
            format!(
                "Lost data may have been restored. The cluster was at revision {revision}{keys} on {at} and fell to revision {to} on {}. It is now at revision {} with {}.",
                finding.found,
                evidence.observed.read_revision.unwrap_or_default(),
                format_count(evidence.key_count().unwrap_or_default(), "key", "keys")
            ),
            Hint::when("If the data is complete", accept_state())
                .line(Hint::when("If data is still missing", etcdops("recover"))),
        ),
        LossKind::Revision { to } if record.has_hidden_drop() => critical(
            Code::RevisionDecreased,
            format!(
                "The cluster has lost data. It was at revision {revision}{keys} on {at}. It was then wiped or rolled back, and no known run of etcdops did that. New writes had brought it to revision {to} on {}.{}",
                finding.found,
                still_there(evidence, finding)
            ),
            bring_back(evidence, Hint::from(etcdops("recover")).otherwise(from_backup(None))),
        ),
        LossKind::Revision { to } => critical(
            Code::RevisionDecreased,
            format!(
                "The cluster has lost data. It was at revision {revision}{keys} on {at}, but at revision {to} on {}. It was wiped or rolled back, and no known run of etcdops did that.{}",
                finding.found,
                still_there(evidence, finding)
            ),
            bring_back(evidence, Hint::from(etcdops("recover")).otherwise(from_backup(None))),
        ),
        LossKind::Cluster { now } => {
            let before = record.cluster_id.map_or_else(String::new, |id| id.to_string());
            let names: Vec<&str> = record.members.iter().map(|member| member.name.as_str()).collect();
            critical(
                Code::ClusterIdChanged,
                format!(
                    "The cluster ID changed from {before} to {now}. On {at}, the cluster had the members {} and was at revision {revision}{keys}.{}",
                    and_list(&names),
                    still_there(evidence, finding)
                ),
                bring_back(evidence, from_backup(None)),
            )
        }
        LossKind::Members { names } => members_lost(evidence, cluster, record, names),
        LossKind::Keys if keys_may_be_back(evidence, record) => warning(
            Code::KeysLost,
            format!(
                "Deleted keys may have been restored. The cluster was at revision {revision}{keys} on {at}, and nearly empty on {}. It now has {}.",
                finding.found,
                format_count(evidence.key_count().unwrap_or_default(), "key", "keys")
            ),
            Hint::when("If the data is complete", accept_state()).otherwise(from_backup(None)),
        ),
        LossKind::Keys => critical(
            Code::KeysLost,
            format!(
                "{}. The cluster had {} keys at revision {revision} on {at}.",
                deleted_keys(evidence),
                record.keys.unwrap_or_default()
            ),
            Hint::when("Save the deleted keys now, before the next compaction removes them", etcdops("history"))
                .otherwise(from_backup(None))
                .otherwise(accept()),
        ),
    }
}

fn deleted_keys(evidence: &Evidence) -> String {
    match (evidence.key_count(), evidence.observed.permanent_keys) {
        (None, _) => "Most keys were deleted".to_owned(),
        (Some(0), _) => "All keys were deleted".to_owned(),
        (Some(all), Some(permanent)) if permanent.at_most < all => {
            format!("Nearly all keys without a lease were deleted ({} left)", permanent.at_most)
        }
        (Some(left), _) => format!("Nearly all keys were deleted ({left} left)"),
    }
}

/// Whether one member is left, as after a forced start, which removes all others. A removal is decided by a quorum, and loses no data.
fn is_alone(evidence: &Evidence) -> bool {
    evidence.observed.members.iter().filter(|state| state.member.is_some()).count() <= 1
}

fn members_lost(evidence: &Evidence, cluster: &ClusterConfig, record: &LastKnown, names: &[String]) -> Problem {
    let add = add_again(cluster, record, names);
    let removed = subject(names, "was", "were");
    if !is_alone(evidence) {
        // The goal is the cluster in the inventory, unless other members have taken the places.
        let is_smaller =
            evidence.observed.model().voter_count() < record.members.iter().filter(|member| !member.learner).count();
        let mut gone = record.members.iter().filter(|member| names.contains(&member.name));
        let is_wanted = is_smaller && gone.all(|member| cluster.host_of_member(member).is_some());
        let hint = if is_wanted { add.or(accept()) } else { accept().or(Hint::when("To undo the removal", add)) };
        return warning(
            Code::MembersRemoved,
            format!("{removed} removed from the cluster after {}, and not by a known run of etcdops.", record.at),
            hint,
        );
    }
    let first = match cluster.statefulset {
        // Some charts remove a member when its pod is deleted.
        Some(_) => "Check whether the StatefulSet was scaled down, or has force-new-cluster in its pod template.",
        None => "Remove force-new-cluster from the configuration of the remaining member.",
    };
    critical(
        Code::MembersLost,
        format!(
            "{removed} removed from the cluster after {}, and not by a known run of etcdops. The remaining member may have been started with force-new-cluster.",
            record.at
        ),
        Hint::text(first).line(add).otherwise(accept()),
    )
}

/// The sentences about members that may still have the old data.
fn still_there(evidence: &Evidence, finding: &UnexplainedLoss) -> String {
    let mut text = difference::described(evidence).map_or_else(String::new, |sentence| format!(" {sentence}"));
    if sides::of(evidence).is_none() {
        return text;
    }
    if finding.away.is_empty() {
        text.push_str(" The minority may still have the old data.");
    } else {
        let away = subject(&finding.away, "was", "were");
        text.push_str(&format!(" {away} unreachable when the loss was found, and may still have the old data."));
    }
    text
}

fn add_again(cluster: &ClusterConfig, record: &LastKnown, names: &[String]) -> Hint {
    let gone = record.members.iter().filter(|member| names.contains(&member.name));
    let hosts = gone.map(|member| cluster.host_of_member(member).map_or(member.name.as_str(), |host| &host.name));
    hosts.map(|host| etcdops("add-member").arg(host)).collect()
}

/// The choice between the sides if a member may still have the old data.
fn bring_back(evidence: &Evidence, otherwise: Hint) -> Hint {
    sides::hint(evidence, &BackupList::default()).unwrap_or_else(|| otherwise.otherwise(accept()))
}
