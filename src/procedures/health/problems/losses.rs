//! Data of an earlier look that is gone, with the hosts that may still have it.

use super::{Evidence, and_list, etcdctl, from_backup, subject};
use crate::base::counted::counted;
use crate::base::hint::{Command, Hint, etcdops};
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{MemberSeen, Standing};
use crate::findings::problem::{Code, Problem, critical, warning};
use crate::observe::compare::Comparison;
use crate::observe::losses::{Lost, UnexplainedLoss};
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
    let record = evidence.lost.as_ref()?;
    record.findings.iter().find_map(|finding| match finding.lost {
        Lost::Cluster { .. } => Some(Alert::ClusterChanged),
        Lost::Revision { .. } => (!may_be_back(evidence, record)).then_some(Alert::DataLost),
        Lost::Keys => Some(Alert::DataLost),
        Lost::Members { .. } => is_alone(evidence).then_some(Alert::MembersLost),
    })
}

/// Whether the member's host was away when data was lost: the problem of that loss names it.
pub(super) fn is_reported(evidence: &Evidence, seen: &MemberSeen) -> bool {
    let mut away = evidence.findings().flat_map(|finding| &finding.away);
    seen.host.as_ref().is_some_and(|host| away.any(|away| away == host))
}

pub(super) fn all(evidence: &Evidence, cluster: &ClusterConfig) -> Vec<Problem> {
    let Some(record) = &evidence.lost else {
        return Vec::new();
    };
    let one = |finding| problem(evidence, cluster, record, finding);
    record.findings.iter().map(one).collect()
}

/// The cluster has at least as many revisions and keys as before the loss: its data was put back, or as much was written again.
fn may_be_back(evidence: &Evidence, record: &LastKnown) -> bool {
    record.keys.is_some() && evidence.keys() >= record.keys && evidence.observed.read_revision >= record.revision
}

fn problem(evidence: &Evidence, cluster: &ClusterConfig, record: &LastKnown, finding: &UnexplainedLoss) -> Problem {
    let (at, revision) = (&record.at, record.revision.unwrap_or_default());
    let keys = record.keys.map(|keys| format!(" with {}", counted(keys, "key", "keys")));
    let keys = keys.unwrap_or_default();
    match &finding.lost {
        Lost::Revision { to } if may_be_back(evidence, record) => warning(
            Code::RevisionRecovered,
            format!(
                "Lost data may have been restored. The cluster was at revision {revision}{keys} on {at} and fell to revision {to} on {}. It is now at revision {} with {}.",
                finding.found,
                evidence.observed.read_revision.unwrap_or_default(),
                counted(evidence.keys().unwrap_or_default(), "key", "keys")
            ),
            Hint::when("If the data is complete", accept_state())
                .line(Hint::when("If data is still missing", etcdops("recover"))),
        ),
        Lost::Revision { to } => critical(
            Code::RevisionDecreased,
            format!(
                "The cluster has lost data. It was at revision {revision}{keys} on {at}, but at revision {to} on {}. It was wiped or rolled back, and no run on this machine did that.{}",
                finding.found,
                still_there(evidence, finding)
            ),
            bring_back(evidence, finding, Hint::from(etcdops("recover")).line(from_backup(None))),
        ),
        Lost::Cluster { now } => {
            let before = record.cluster_id.map_or_else(String::new, |id| id.to_string());
            let names: Vec<&str> = record.members.iter().map(|member| member.name.as_str()).collect();
            critical(
                Code::ClusterIdChanged,
                format!(
                    "The cluster ID changed from {before} to {now}. On {at}, the cluster had the members {} and was at revision {revision}{keys}.{}",
                    and_list(&names),
                    still_there(evidence, finding)
                ),
                bring_back(evidence, finding, from_backup(None)),
            )
        }
        Lost::Members { names } => members_lost(evidence, cluster, record, names),
        Lost::Keys => critical(
            Code::KeysLost,
            format!(
                "{}. The cluster had {} keys at revision {revision} on {at}.",
                match evidence.keys().unwrap_or_default() {
                    0 => "All keys were deleted".to_owned(),
                    left => format!("Nearly all keys were deleted ({left} left)"),
                },
                record.keys.unwrap_or_default()
            ),
            Hint::text("etcd keeps deleted keys until the next compaction. Save them now:")
                .line(etcdctl::command(
                    evidence,
                    cluster,
                    &format!("get --prefix '' --rev={revision} --write-out=json >keys.json"),
                ))
                .line(from_backup(None))
                .line(accept()),
        ),
    }
}

/// Whether one member is left, as after a forced start, which removes all others. A removal is decided by a quorum, and loses no data.
fn is_alone(evidence: &Evidence) -> bool {
    evidence.observed.members.iter().filter(|seen| seen.member.is_some()).count() <= 1
}

fn members_lost(evidence: &Evidence, cluster: &ClusterConfig, record: &LastKnown, names: &[String]) -> Problem {
    let add = add_again(cluster, record, names);
    let removed = subject(names, "was", "were");
    if !is_alone(evidence) {
        return warning(
            Code::MembersRemoved,
            format!("{removed} removed from the cluster after {}, by hand or from another machine.", record.at),
            accept().line(Hint::when("To undo the removal", add)),
        );
    }
    critical(
        Code::MembersLost,
        format!(
            "{removed} removed from the cluster after {}, but not from this machine. The remaining member may have been started with force-new-cluster.",
            record.at
        ),
        Hint::text("Remove force-new-cluster from the configuration of the remaining member.").line(add).line(accept()),
    )
}

/// Members that hold keys which the others lack.
fn with_more(evidence: &Evidence) -> Vec<&String> {
    evidence.compared.iter().flat_map(Comparison::with_more).collect()
}

fn still_there(evidence: &Evidence, finding: &UnexplainedLoss) -> String {
    let more = with_more(evidence);
    if !more.is_empty() {
        let names: Vec<&str> = more.into_iter().map(String::as_str).collect();
        return format!(
            " {} keys that the other members lack, and may still have the old data.",
            subject(&names, "has", "have")
        );
    }
    if finding.away.is_empty() {
        return String::new();
    }
    format!(" {} unreachable at that time and may still have the old data.", subject(&finding.away, "was", "were"))
}

fn add_again(cluster: &ClusterConfig, record: &LastKnown, names: &[String]) -> Hint {
    let gone = record.members.iter().filter(|member| names.contains(&member.name));
    let hosts = gone.map(|member| cluster.host_of_member(member).map_or(member.name.as_str(), |host| &host.name));
    hosts.map(|host| etcdops("add-member").arg(host)).collect()
}

/// How to bring back the data of absent hosts. A host that starts while the others serve would take over their data.
fn bring_back(evidence: &Evidence, finding: &UnexplainedLoss, otherwise: Hint) -> Hint {
    let Some(host) = with_more(evidence).into_iter().chain(&finding.away).next() else {
        return otherwise.line(accept());
    };
    let restore = Hint::when("Back up the old data", etcdops("backup").args(["--offline", host]))
        .line(Hint::when("Restore that backup", etcdops("recover").arg("--from-backup")))
        .line(accept());
    let is_off = |host: &String| {
        let seen = evidence.observed.on_host(host);
        seen.is_none_or(|seen| seen.standing == Standing::Unreachable)
    };
    if !is_off(host) {
        return restore;
    }
    let rows = evidence.observed.members.iter();
    let serving = rows.filter(|seen| seen.standing != Standing::Unreachable);
    let serving: Vec<&String> = serving.filter_map(|seen| seen.host.as_ref()).collect();
    Hint::text(format!("Keep {} powered off until etcd is stopped on the other hosts.", and_list(&finding.away)))
        .line(etcdops("stop").args(serving).args(["--accept", "quorum"]))
        .line(format!("Then power on {host}."))
        .line(restore)
}
