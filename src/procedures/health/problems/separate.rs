//! Members that have become a cluster of their own: a problem for each, with the way back.

use super::Evidence;
use crate::base::counted::counted;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::MemberSeen;
use crate::observe::problem::{Code, Problem, critical, warning};
use crate::observe::separate::SeparateCluster;

/// Whether a problem of this module is about this row.
pub(super) fn is_reported(evidence: &Evidence, seen: &MemberSeen) -> bool {
    evidence.separate.iter().any(|separate| separate.endpoint == seen.endpoint)
}

/// For the headline, if clients see different data at different endpoints.
pub(crate) fn alert(evidence: &Evidence) -> Option<String> {
    let twins = evidence.separate.iter().filter(|separate| separate.twin).count();
    if twins > 0 {
        return Some(format!("split into {} clusters of one", twins + 1));
    }
    let serves_others = |separate: &&SeparateCluster| !is_harmless(separate);
    let separate: Vec<String> = evidence.separate.iter().filter(serves_others).map(place).collect();
    (!separate.is_empty()).then(|| format!("split: {} on its own", separate.join(", ")))
}

/// A spare host on which the package has started etcd: it has no clients and no data.
fn is_harmless(separate: &SeparateCluster) -> bool {
    separate.member.is_none() && !separate.configured && separate.keys == Some(0)
}

pub(super) fn all(evidence: &Evidence, cluster: &ClusterConfig) -> Vec<Problem> {
    let twins: Vec<&SeparateCluster> = evidence.separate.iter().filter(|separate| separate.twin).collect();
    let others = evidence.separate.iter().filter(|separate| !separate.twin);
    let twins = (!twins.is_empty()).then(|| split(evidence, cluster, &twins));
    twins.into_iter().chain(others.map(alone)).collect()
}

fn place(separate: &SeparateCluster) -> String {
    separate.host.clone().unwrap_or_else(|| separate.endpoint.clone())
}

fn holds(keys: Option<u64>, revision: u64) -> String {
    let keys = keys.map_or_else(String::new, |keys| format!("{}, ", counted(keys, "key", "keys")));
    format!("{keys}revision {revision}")
}

fn alone(separate: &SeparateCluster) -> Problem {
    let place = place(separate);
    let holds = holds(separate.keys, separate.revision);
    if let Some(members) = separate.members.filter(|members| *members > 1) {
        return critical(
            Code::ForeignCluster,
            format!(
                "{place} belongs to another cluster, of {members} members ({holds}): clients that ask it read and write elsewhere"
            ),
            etcdops("members").args(["--endpoints", &separate.endpoint]),
        );
    }
    let Some(host) = &separate.host else {
        return critical(
            Code::ForeignCluster,
            format!("a cluster of its own answers at {place} ({holds}): clients that ask it read and write elsewhere"),
            Hint::when("take it out of `endpoints:`, or add its host under `hosts:`, then", etcdops("health")),
        );
    };
    if separate.member.is_some() {
        return critical(
            Code::SplitBrain,
            format!("{place} is a cluster of its own ({holds}): clients that ask it read and write elsewhere"),
            Hint::from(etcdops("replace-member").arg(host))
                .line("what was written there since is kept next to its new data"),
        );
    }
    let text = format!("{place} runs a cluster of its own ({holds}), as a package starts it before it is configured");
    let hint = Hint::from(etcdops("stop").arg(host)).line(etcdops("add-member").arg(host));
    if is_harmless(separate) {
        warning(Code::UnconfiguredEtcd, text, hint)
    } else {
        critical(Code::SplitBrain, text, hint)
    }
}

/// Each has the IDs of the others, so that they look like one member. The one with most data is kept.
fn split(evidence: &Evidence, cluster: &ClusterConfig, twins: &[&SeparateCluster]) -> Problem {
    let kept = evidence.observed.members.iter().find(|seen| seen.member.is_some());
    let kept_host = kept.and_then(|seen| seen.host.as_deref());
    let first = kept.map(|seen| {
        let keys = evidence.counts.get(&seen.endpoint).map(|counted| counted.keys);
        let place = kept_host.unwrap_or(&seen.endpoint);
        format!("{place} ({})", holds(keys, seen.revision.unwrap_or_default()))
    });
    let others = twins.iter().map(|twin| format!("{} ({})", place(twin), holds(twin.keys, twin.revision)));
    let all: Vec<String> = first.into_iter().chain(others).collect();
    let text = format!(
        "{} clusters of one instead of one cluster: {} were each started alone, and what is written on one is not on the others",
        all.len(),
        all.join(", ")
    );
    let hosts: Option<Vec<&str>> = twins.iter().map(|twin| twin.host.as_deref()).collect();
    let (Some(hosts), Some(kept)) = (hosts, kept_host) else {
        let hint = Hint::when("name their hosts under `hosts:` in the inventory, then", etcdops("health"));
        return critical(Code::SplitBrain, text, hint);
    };
    let mut steps = vec![etcdops("stop").args(&hosts)];
    let peer_url = cluster.host(kept).and_then(|host| host.peer_url.as_ref());
    steps.extend(peer_url.map(|url| etcdops("update-member").args([kept, "--peer-url", url])));
    steps.extend(hosts.iter().map(|host| etcdops("add-member").arg(host)));
    let steps: Hint = steps.into_iter().collect();
    critical(
        Code::SplitBrain,
        text,
        steps.line(format!("this keeps the data of {kept}, and the others' next to their new data")),
    )
}
