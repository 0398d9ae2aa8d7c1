//! Data of an earlier look that is gone, with the hosts that may still have it.

use super::{Evidence, etcdctl, from_backup};
use crate::base::counted::counted;
use crate::base::hint::{Command, Hint, etcdops};
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{MemberSeen, Standing};
use crate::observe::compare::Comparison;
use crate::observe::losses::{Lost, UnexplainedLoss};
use crate::observe::problem::{Code, Problem, critical, warning};
use crate::observe::record::LastKnown;

fn accept_state() -> Command {
    etcdops("health").arg("--accept-state")
}

fn accept() -> Hint {
    Hint::when("if the state is right as it is now", accept_state())
}

/// The most severe loss, for the headline.
pub(crate) fn alert(evidence: &Evidence) -> Option<&'static str> {
    let record = evidence.lost.as_ref()?;
    record.findings.iter().find_map(|finding| match finding.lost {
        Lost::Cluster { .. } => Some("not the cluster that it was"),
        Lost::Revision { .. } => (!may_be_back(evidence, record)).then_some("data lost"),
        Lost::Keys => Some("data lost"),
        Lost::Members { .. } => is_alone(evidence).then_some("members lost"),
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
                "the cluster was at revision {revision}{keys} on {at}, and at {to} on {}; now it is at {} with {}: the old data may be back",
                finding.found,
                evidence.observed.read_revision.unwrap_or_default(),
                counted(evidence.keys().unwrap_or_default(), "key", "keys")
            ),
            Hint::when("if the data is complete", accept_state()).line(Hint::when("if not", etcdops("recover"))),
        ),
        Lost::Revision { to } => critical(
            Code::RevisionDecreased,
            format!(
                "data is lost: the cluster was at revision {revision}{keys} on {at}, and at {to} on {}: it began again, or older data was \
                 brought back, and not by a run of this machine{}",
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
                    "another cluster answers than on {at}: its ID is {now}, and was {before} (members {}, revision {revision}{keys}){}",
                    names.join(", "),
                    still_there(evidence, finding)
                ),
                bring_back(evidence, finding, from_backup(None)),
            )
        }
        Lost::Members { names } => members_lost(evidence, cluster, record, names),
        Lost::Keys => critical(
            Code::KeysLost,
            format!(
                "{}: there were {} on {at}, at revision {revision}",
                match evidence.keys().unwrap_or_default() {
                    0 => "all keys are gone".to_owned(),
                    left => format!("nearly all keys are gone, {left} left"),
                },
                record.keys.unwrap_or_default()
            ),
            Hint::text("until the next compaction etcd still has them; this saves them:")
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
    let took_part = format!("{} took part on {}", names.join(", "), record.at);
    if !is_alone(evidence) {
        return warning(
            Code::MembersRemoved,
            format!("{took_part}, and not any more: removed by a run of another machine, or by hand"),
            accept().line(Hint::when("to have it back", add)),
        );
    }
    critical(
        Code::MembersLost,
        format!(
            "{took_part}, and not any more, although no run of this machine removed them: a member may have been started with \
             force-new-cluster"
        ),
        Hint::text("remove force-new-cluster from the settings of the members that are left, then:")
            .line(add)
            .line(accept()),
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
        return format!(". {} has keys that the others lack: keep it, it may have the old data", names.join(", "));
    }
    if finding.away.is_empty() {
        return String::new();
    }
    format!(". {} did not answer then and may still have the old data", finding.away.join(", "))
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
    let restore = Hint::from(etcdops("backup").args(["--offline", host]))
        .line(etcdops("recover").arg("--from-backup"))
        .line(accept());
    let is_off = |host: &String| {
        let seen = evidence.observed.on_host(host);
        seen.is_none_or(|seen| seen.standing == Standing::Unreachable)
    };
    if !is_off(host) {
        return Hint::text("its copy first, before anything else:").line(restore);
    }
    let rows = evidence.observed.members.iter();
    let serving = rows.filter(|seen| seen.standing != Standing::Unreachable);
    let serving: Vec<&String> = serving.filter_map(|seen| seen.host.as_ref()).collect();
    Hint::text(format!("keep {} switched off until etcd is stopped on the others:", finding.away.join(", ")))
        .line(etcdops("stop").args(serving).args(["--accept", "quorum"]))
        .line("then switch it on, and take its data:")
        .line(restore)
}
