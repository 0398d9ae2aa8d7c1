//! Reports members that have formed a separate cluster, with a hint for rejoining them.

use super::Evidence;
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::humanize::format_count;
use crate::base::sort::StableSort;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::MemberState;
use crate::cluster::side::ServingSide;
use crate::findings::problem::{Code, Problem, critical, warning};
use crate::observe::separate_clusters::SeparateCluster;
use crate::op::comparison::host_or_endpoint;
use crate::procedures::health::verdict::Alert;
use crate::step::peer_links::configured_url;

/// Whether a problem of this module is about this row.
pub(super) fn is_reported(evidence: &Evidence, state: &MemberState) -> bool {
    evidence.separate_clusters.iter().any(|separate| separate.endpoint == state.endpoint)
        || evidence.observed.forks().iter().any(|side| side.places.contains(&host_or_endpoint(state)))
}

/// For the headline, if clients see different data at different endpoints.
pub(crate) fn alert(evidence: &Evidence) -> Option<Alert> {
    if evidence.observed.is_forked() {
        return Some(Alert::Forked);
    }
    let twins = evidence.separate_clusters.iter().filter(|separate| separate.has_same_ids).count();
    if twins > 0 {
        return Some(Alert::SplitInto(twins + 1));
    }
    let serves_others = |separate: &&SeparateCluster| !is_harmless(separate);
    let separate: Vec<String> = evidence.separate_clusters.iter().filter(serves_others).map(place).collect();
    (!separate.is_empty()).then_some(Alert::SplitOff(separate))
}

/// A spare host on which the package has started etcd: it has no clients and no data.
fn is_harmless(separate: &SeparateCluster) -> bool {
    separate.member.is_none() && !separate.configured && separate.keys == Some(0)
}

pub(super) fn all(evidence: &Evidence, cluster: &ClusterConfig) -> Vec<Problem> {
    let twins: Vec<&SeparateCluster> =
        evidence.separate_clusters.iter().filter(|separate| separate.has_same_ids).collect();
    let others = evidence.separate_clusters.iter().filter(|separate| !separate.has_same_ids);
    let twins = (!twins.is_empty()).then(|| split(evidence, cluster, &twins));
    fork(&evidence.observed.forks())
        .into_iter()
        .chain(twins)
        .chain(others.map(|separate| alone(separate, cluster)))
        .collect()
}

/// Several leaders under one cluster ID. Only the operator, or the record of a recovery, can say which side is right.
fn fork(sides: &[&ServingSide]) -> Option<Problem> {
    let is_forced = |side: &ServingSide| sides.iter().any(|other| side.has_dropped(other) && !other.has_dropped(side));
    let mut sides = sides.to_vec();
    sides.stable_sort_by_key(|side| !is_forced(side));
    let first = sides.first()?;
    let each: Vec<String> =
        sides.iter().map(|side| format!("{} at revision {}", and_list(&side.places), side.revision)).collect();
    let mut text =
        format!("The cluster is split into {} sides that each accept writes: {}.", sides.len(), each.join("; "));
    if is_forced(first) {
        text.push_str(" The first side has dropped the other members, as force-new-cluster does.");
    }
    let option = |kept: &&ServingSide| {
        let others = sides.iter().filter(|side| *side != kept).flat_map(|side| &side.places);
        Hint::when(format!("To keep {}", and_list(&kept.places)), fence(others))
    };
    Some(critical(Code::SplitBrain, text, sides.iter().map(option).reduce(Hint::line)?))
}

/// The command that fences one side.
pub(crate) fn fence(hosts: impl IntoIterator<Item = impl AsRef<str>>) -> Command {
    etcdops("stop").arg("--fence").args(hosts)
}

fn place(separate: &SeparateCluster) -> String {
    separate.host.clone().unwrap_or_else(|| separate.endpoint.clone())
}

fn holds(keys: Option<u64>, revision: u64) -> String {
    let keys = keys.map_or_else(String::new, |keys| format!("{}, ", format_count(keys, "key", "keys")));
    format!("{keys}revision {revision}")
}

fn alone(separate: &SeparateCluster, cluster: &ClusterConfig) -> Problem {
    let place = place(separate);
    let holds = holds(separate.keys, separate.revision);

    if let Some(members) = separate.member_count.filter(|members| *members > 1) {
        return critical(
            Code::ForeignCluster,
            format!(
                "{place} belongs to another cluster ({members} members, {holds}). Its clients read and write different data."
            ),
            etcdops("members").args(["--endpoints", &separate.endpoint]),
        );
    }
    let Some(host) = &separate.host else {
        return critical(
            Code::ForeignCluster,
            format!("{place} serves a separate cluster ({holds}). Its clients read and write different data."),
            Hint::repair("Remove it from `endpoints:` or add its host under `hosts:`").and_run(etcdops("health")),
        );
    };
    if separate.member.is_some() {
        return critical(
            Code::SplitBrain,
            format!("{place} has become a separate cluster ({holds}). Its clients read and write different data."),
            Hint::from(etcdops("replace-member").arg(host))
                .line("The old data directory is kept on the host, with all writes since the split."),
        );
    }

    let cause = match cluster.statefulset {
        Some(_) => "The pod may have started on an empty volume, without joining.",
        None => "The etcd package may have started it before it was configured.",
    };
    let text = format!("{place} runs a separate cluster ({holds}). {cause}");
    let hint = Hint::from(etcdops("stop").arg(host)).line(etcdops("add-member").arg(host));
    if is_harmless(separate) {
        warning(Code::UnconfiguredEtcd, text, hint)
    } else {
        critical(Code::SplitBrain, text, hint)
    }
}

/// Each has the IDs of the others, so that they look like one member. The one with most data is kept.
fn split(evidence: &Evidence, cluster: &ClusterConfig, twins: &[&SeparateCluster]) -> Problem {
    let kept = evidence.observed.members.iter().find(|state| state.member.is_some());
    let kept_host = kept.and_then(|state| state.host.as_deref());
    let first = kept.map(|state| {
        let keys = evidence.key_counts.get(&state.endpoint).map(|counted| counted.keys);
        let place = kept_host.unwrap_or(&state.endpoint);
        format!("{place} ({})", holds(keys, state.revision.unwrap_or_default()))
    });
    let others = twins.iter().map(|twin| format!("{} ({})", place(twin), holds(twin.keys, twin.revision)));
    let all: Vec<String> = first.into_iter().chain(others).collect();
    let text = format!(
        "The cluster is split into {} single-member clusters: {}. Writes to one do not reach the others.",
        all.len(),
        and_list(&all)
    );

    let hosts: Option<Vec<&str>> = twins.iter().map(|twin| twin.host.as_deref()).collect();
    let (Some(hosts), Some(kept)) = (hosts, kept_host) else {
        let hint = Hint::repair("Add their hosts under `hosts:` in the inventory").and_run(etcdops("health"));
        return critical(Code::SplitBrain, text, hint);
    };

    let mut steps = vec![etcdops("stop").args(&hosts)];
    let configured = || configured_url(evidence.services.get(kept)?.as_ref().ok()?);
    let peer_url = cluster.host(kept).and_then(|host| host.peer_url.as_deref()).or_else(configured);
    if let Some(url) = peer_url {
        steps.push(etcdops("update-member").args([kept, "--peer-url", url]));
    }
    steps.extend(hosts.iter().map(|host| etcdops("add-member").arg(host)));
    let steps: Hint = steps.into_iter().collect();
    critical(
        Code::SplitBrain,
        text,
        steps.line(format!(
            "The cluster continues with the data of {kept}. The other hosts keep their old data directories."
        )),
    )
}
