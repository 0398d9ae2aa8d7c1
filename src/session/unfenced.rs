//! Hosts that a recovery on this machine assumed dead on the operator's word, and did not fence. `health` warns about each until it is fenced,
//! or carries a new member of the cluster. The same applies to a host that was unreachable when its member was removed.

pub(super) mod removal;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::folders;
use super::remembered::last_record;
use super::settings::Settings;
use crate::base::hint::{Hint, etcdops};
use crate::base::id::RunId;
use crate::cluster::member::{Id, Member};
use crate::cluster::observed::{Observed, OwnList, Standing};
use crate::engine::plan::types::Plan;
use crate::engine::run::left;
use crate::engine::run::store::Store;
use crate::findings::problem::{Code, Problem, Severity};
use crate::procedures::health::leftovers::LeftOnHost;

/// A host that is not fenced.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Unfenced {
    run: String,
    /// The members that it carried. If it serves as one of them, it has its old data.
    members: BTreeSet<Id>,
    /// Its member was removed while the host was unreachable. Otherwise a recovery declared the host dead.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    removed: bool,
}

impl Unfenced {
    /// Whether an old member serves on this host.
    fn is_back(&self, host: &str, observed: &Observed) -> bool {
        serving(host, observed).is_some_and(|member| self.members.contains(&member.id))
    }
}

/// The member that serves on this host.
fn serving<'a>(host: &str, observed: &'a Observed) -> Option<&'a Member> {
    let member = observed.on_host(host)?.member.as_ref()?;
    (member.started() && observed.quorum_proved).then_some(member)
}

/// Whether members of another cluster answer as well.
fn is_split(observed: &Observed) -> bool {
    observed.members.iter().any(|row| match row.member {
        Some(_) => matches!(row.own_list, OwnList::Other(_)),
        None => row.standing == Standing::Unhealthy,
    })
}

/// Whether all members are healthy: the recovery was then given up before it made another cluster of some of them.
fn is_whole(observed: &Observed) -> bool {
    let mut members = observed.members.iter().filter(|row| row.member.is_some());
    !is_split(observed) && members.all(|row| row.standing == Standing::Healthy)
}

fn path(cluster: &str) -> PathBuf {
    folders::file_of(&format!("{cluster}.json"), &folders::state().join("unfenced"))
}

/// The unfenced hosts by name.
fn read(cluster: &str) -> BTreeMap<String, Unfenced> {
    let text = std::fs::read(path(cluster)).unwrap_or_default();
    serde_json::from_slice(&text).unwrap_or_default()
}

/// A failure only keeps `health` from repeating the warning: the run has shown it, and its record has it.
fn write(cluster: &str, hosts: &BTreeMap<String, Unfenced>) {
    let text = serde_json::to_vec_pretty(hosts).unwrap_or_default();
    folders::try_replace(&path(cluster), (!hosts.is_empty()).then_some(text.as_slice()));
}

/// Adds the dead hosts of a recovery that is about to be carried out.
pub(crate) fn add(plan: &Plan) {
    removal::add(plan);
    // In any other run, etcd itself rejects a removed member that returns.
    if !left::replaces_cluster(plan) || plan.dead.is_empty() {
        return;
    }
    let mut hosts = read(&plan.cluster.name);
    let known = last_record(&plan.cluster.name).map(|record| record.members);
    for host in &plan.dead {
        // A host keeps the first run that left it unfenced.
        let entry =
            hosts.entry(host.clone()).or_insert_with(|| Unfenced { run: plan.run.to_string(), ..Unfenced::default() });
        let there = |member: &&Member| plan.cluster.host_of_member(member).is_some_and(|home| home.name == *host);
        let planned = plan.baseline.model.members.iter();
        let planned = planned.filter(|member| member.host.as_ref() == Some(host));
        entry.members.extend(planned.filter_map(|member| member.id));
        let known = known.iter().flatten().filter(there);
        entry.members.extend(known.map(|member| member.id));
    }
    write(&plan.cluster.name, &hosts);
}

/// Removes the hosts of a run that was refused before it changed anything.
pub(super) fn forget(plan: &Plan) {
    let mut hosts = read(&plan.cluster.name);
    hosts.retain(|_, unfenced| unfenced.run != plan.run.as_str());
    write(&plan.cluster.name, &hosts);
}

/// The hosts to ask whether they have been fenced since. Hosts of removed members are left out: they are probably still off, and would
/// delay every `health`.
pub(crate) fn hosts(cluster: &str) -> Vec<String> {
    read(cluster).into_iter().filter(|(_, unfenced)| !unfenced.removed).map(|(host, _)| host).collect()
}

/// The remaining warnings; settled ones are deleted. A host that was removed from the inventory is permanently lost.
pub(crate) fn problems(settings: &Settings, observed: &Observed, left: &[LeftOnHost]) -> Vec<Problem> {
    let cluster = settings.cluster.name.as_str();
    let before = read(cluster);
    let whole = is_whole(observed);
    let settled = |host: &String, unfenced: &Unfenced| {
        let fenced = left.iter().any(|(name, left)| name == host && left.as_ref().is_ok_and(|left| left.fenced));
        if unfenced.removed {
            return fenced || removal::is_obsolete(host, unfenced, observed);
        }
        let serves = serving(host, observed).is_some();
        fenced || serves && (whole || !unfenced.is_back(host, observed) || has_replaced_nothing(&unfenced.run))
    };
    let mut open = before.clone();
    open.retain(|host, unfenced| !settled(host, unfenced));
    if open != before {
        write(cluster, &open);
    }
    if settings.knows_hosts {
        open.retain(|host, _| settings.cluster.host(host).is_some());
    }
    warnings(&open, observed, left)
}

/// Whether the recovery was given up before it made another cluster: then the old one is the only one.
fn has_replaced_nothing(run: &str) -> bool {
    let stored = run.parse().ok().and_then(|run: RunId| Store::new(folders::runs()).load(&run).ok());
    stored.is_some_and(|stored| stored.state.abandoned && !left::has_replaced_cluster(&stored.plan, &stored.state))
}

fn warnings(open: &BTreeMap<String, Unfenced>, observed: &Observed, left: &[LeftOnHost]) -> Vec<Problem> {
    let split = is_split(observed);
    let removed = open.iter().filter(|(_, unfenced)| unfenced.removed);
    let removed = removed.filter_map(|(host, unfenced)| removal::warning(host, unfenced, observed));
    let (back, away): (Vec<_>, Vec<_>) = open
        .iter()
        .filter(|(_, unfenced)| !unfenced.removed)
        .partition(|(host, unfenced)| split && unfenced.is_back(host, observed));
    let responds = |host: &String| left.iter().any(|(name, left)| name == host && left.is_ok());
    let away = away.iter().map(|(host, unfenced)| unfenced_warning(host, &unfenced.run, responds(host)));
    let returned = back.first().map(|(_, first)| {
        let hosts: Vec<&str> = back.iter().map(|(host, _)| host.as_str()).collect();
        Problem {
            severity: Severity::Critical, code: Code::DeadHostServing,
            text: format!(
                "{}: declared dead in run {}, but serving again with old data. This is the old cluster, not the recovered one.",
                hosts.join(", "),
                first.run
            ),
            hint: Hint::text("Stop it now: ") + etcdops("stop").args(&hosts).args(["--accept", "quorum"]) + ", then " + etcdops("health"),
        }
    });
    returned.into_iter().chain(away).chain(removed).collect()
}

fn unfenced_warning(host: &str, run: &str, is_back: bool) -> Problem {
    let remove = || etcdops("remove-member").arg(host);
    let (state, hint) = if is_back {
        (
            "is back, but not fenced. With",
            Hint::when("Fence it", remove()).line(Hint::when("To use it again", etcdops("add-member").arg(host))),
        )
    } else {
        let hint = Hint::when("Keep it off the network. If it comes back", remove());
        (
            "is not fenced. If it comes back with",
            hint.line(Hint::when("If it is gone for good", remove().args(["--dead", host]))),
        )
    };
    Problem {
        severity: Severity::Warning,
        code: Code::DeadHostUnfenced,
        text: format!(
            "{host} was declared dead in run {run} and {state} other old members, it can form a second cluster with stale data."
        ),
        hint,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::observed::MemberSeen;

    #[test]
    fn the_warning_names_the_host_and_the_commands() {
        let problem = unfenced_warning("etcd 2", "2026-11-20-1304-k3f9", false);
        assert!(problem.text.contains("2026-11-20-1304-k3f9") && problem.text.contains("not fenced"));
        assert!(problem.hint.to_string().contains("good: etcdops remove-member 'etcd 2' --dead"), "{}", problem.hint);
        let back = unfenced_warning("etcd-2", "2026-11-20-1304-k3f9", true);
        assert!(back.text.contains("is back") && !back.hint.to_string().contains("--dead"), "{back:?}");
    }

    fn row(host: &str, id: Option<u64>, standing: Standing) -> MemberSeen {
        let member = id.map(|id| Member {
            id: Id(id),
            name: host.to_owned(),
            peer_urls: Vec::new(),
            client_urls: Vec::new(),
            learner: false,
        });
        MemberSeen { member, host: Some(host.to_owned()), standing, ..MemberSeen::without_answer("http://h:2379") }
    }

    #[test]
    fn returned_old_members_are_distinguished_from_new_ones() {
        use Standing::{Healthy, Unhealthy, Unreachable};
        let unfenced =
            Unfenced { run: "2026-11-20-1304-k3f9".to_owned(), members: BTreeSet::from([Id(2)]), removed: false };
        let open = BTreeMap::from([("etcd-2".to_owned(), unfenced)]);
        let seen = |members| Observed { quorum_proved: true, members, ..Observed::default() };
        let old =
            [row("etcd-1", Some(1), Unreachable), row("etcd-2", Some(2), Healthy), row("etcd-3", Some(3), Healthy)];
        let beside = seen([&old[..], &[row("etcd-1", None, Unhealthy)]].concat());
        assert!(is_split(&beside) && !is_whole(&beside));
        let told = warnings(&open, &beside, &[]);
        assert_eq!(told.len(), 1);
        assert_eq!(told[0].severity, Severity::Critical);
        assert!(told[0].hint.to_string().contains("etcdops stop etcd-2 --accept quorum"), "{}", told[0].hint);
        // The recovered cluster is down: the warning stays.
        let alone = seen(old.to_vec());
        assert!(!is_split(&alone) && !is_whole(&alone) && open["etcd-2"].is_back("etcd-2", &alone));
        let anew = seen(vec![row("etcd-1", Some(1), Healthy), row("etcd-2", Some(9), Healthy)]);
        assert!(serving("etcd-2", &anew).is_some() && !open["etcd-2"].is_back("etcd-2", &anew));
    }
}
