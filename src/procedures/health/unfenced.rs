//! Hosts that a run took out of the cluster and could not fence: a recovery declared them dead, or they were
//! unreachable when their member was removed.

use std::collections::BTreeMap;

use super::problems::separate::fence;
use super::verdict::Health;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Id;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::cluster::runs::summary::{RunSummary, UnfencedHost};
use crate::cluster::side::ServingSide;
use crate::findings::Outcome;
use crate::findings::problem::{Code, Problem, critical, warning};
use crate::observe::known_runs::{HostLeftovers, KnownRuns};

/// A host that no later run has fenced or used again.
pub struct Unfenced<'a> {
    pub entry: &'a UnfencedHost,
    /// The first run that left it unfenced.
    run: &'a RunSummary,
    /// The hosts on which that run or a later one has started a member.
    joined: Vec<&'a String>,
}

/// The unfenced hosts according to the runs alone, by name.
pub fn recorded(runs: &KnownRuns) -> Vec<Unfenced<'_>> {
    let mut open: BTreeMap<&String, Unfenced<'_>> = BTreeMap::new();
    for run in runs.summaries().rev() {
        let changes = &run.changes;
        for entry in &changes.unfenced {
            open.entry(&entry.host).or_insert_with(|| Unfenced { entry, run, joined: Vec::new() });
        }
        open.retain(|host, _| !changes.settled.contains(host) && !changes.joined.contains(host));
        for unfenced in open.values_mut() {
            unfenced.joined.extend(&changes.joined);
        }
    }
    open.into_values().collect()
}

/// The hosts that a recovery has declared dead.
pub fn dead_hosts(runs: &KnownRuns) -> Vec<String> {
    recorded(runs).iter().filter(|open| !open.entry.removed).map(|open| open.entry.host.clone()).collect()
}

impl Unfenced<'_> {
    fn host(&self) -> &String {
        &self.entry.host
    }

    /// The ID of the member that etcd lists for the host.
    fn listed(&self, observed: &Observed) -> Option<Id> {
        Some(observed.on_host(self.host())?.member.as_ref()?.id)
    }

    /// The side on which the host serves, if the recovery has started none of its members.
    fn stale_side<'o>(&self, observed: &'o Observed) -> Option<&'o ServingSide> {
        let side = observed.sides.iter().find(|side| side.places.contains(self.host()))?;
        let is_recovered = self.joined.is_empty() || self.joined.iter().any(|host| side.places.contains(host));
        (!self.entry.removed && !is_recovered).then_some(side)
    }

    /// Whether the state of the host shows that it was dealt with by hand.
    fn is_settled(&self, observed: &Observed, left: &[HostLeftovers]) -> bool {
        let is_fenced =
            left.iter().any(|(host, left)| host == self.host() && left.as_ref().is_ok_and(|left| left.fenced));
        let old = &self.entry.members;
        let is_new = self.listed(observed).is_some_and(|id| !old.is_empty() && !old.contains(&id));
        let serves = observed.sides.iter().any(|side| side.places.contains(self.host()));
        let has_rejoined = serves && !self.joined.is_empty() && self.stale_side(observed).is_none();
        is_fenced || observed.quorum_verified && is_new || has_rejoined || serves && is_fully_healthy(observed)
    }

    fn warning(&self, observed: &Observed, left: &[HostLeftovers]) -> Option<Problem> {
        let host = self.host();
        let run = &self.run.run;
        let remove = || etcdops("remove-member").arg(host);
        let gone = Hint::when("If it is gone for good", remove().args(["--dead", host]));
        if self.entry.removed {
            let text = format!("{host} was unreachable when run {run} removed its member, and is not fenced.");
            let hint = Hint::when("If it is back", remove()).line(gone);
            return self.listed(observed).is_none().then(|| warning(Code::DeadHostUnfenced, text, hint));
        }
        let (state, hint) = if left.iter().any(|(name, left)| name == host && left.is_ok()) {
            let again = Hint::when("To use it again", etcdops("add-member").arg(host));
            ("is back, but not fenced. With", Hint::when("Fence it", remove()).otherwise(again))
        } else {
            let hint = Hint::when("Keep it off the network. If it comes back", remove());
            ("is not fenced. If it comes back with", hint.otherwise(gone))
        };
        let text = format!(
            "{host} was declared dead in run {run} and {state} other old members, it can form a second cluster with stale data."
        );
        Some(warning(Code::DeadHostUnfenced, text, hint))
    }
}

/// Whether one cluster serves, and all its members are healthy.
fn is_fully_healthy(observed: &Observed) -> bool {
    let mut members = observed.members.iter().filter(|row| row.member.is_some());
    observed.sides.len() == 1 && members.all(|row| row.standing == MemberHealth::Healthy)
}

/// Adds the problems of unfenced hosts. A host that was removed from the inventory is permanently lost.
pub fn add(
    health: &mut Health,
    runs: &KnownRuns,
    cluster: &ClusterConfig,
    observed: &Observed,
    left: &[HostLeftovers],
) {
    let mut open = recorded(runs);
    open.retain(|open| cluster.host(open.host()).is_some() && !open.is_settled(observed, left));

    // The warning about a dead host covers its endpoint.
    let is_dead = |host: &String| open.iter().any(|open| open.host() == host && !open.entry.removed);
    health.report.results.retain(|result| {
        let is_stray = matches!(&result.outcome, Outcome::Failed(problem) if problem.code == Code::StrayEndpoint);
        !(is_stray && result.hosts.iter().all(is_dead))
    });

    let (back, away): (Vec<_>, Vec<_>) = open.iter().partition(|open| open.stale_side(observed).is_some());
    if let Some(problem) = serving(&back, observed) {
        // Other advice may take the stale side for the cluster.
        for other in health.problems_mut().filter(|other| other.hint.commands().any(|step| step.name() != "logs")) {
            other.hint = Hint::after("Once the old cluster is fenced", etcdops("health"));
        }
        health.add_first(problem);
    }
    health.add(away.iter().filter_map(|open| open.warning(observed, left)).collect());
}

/// The problem of hosts that serve their old data again.
fn serving(back: &[&Unfenced<'_>], observed: &Observed) -> Option<Problem> {
    let run = &back.first()?.run.run;
    let mut stale: Vec<&String> =
        back.iter().filter_map(|open| open.stale_side(observed)).flat_map(|side| &side.places).collect();
    stale.sort_unstable();
    stale.dedup();
    let has_other_side = observed.sides.iter().any(|side| side.places.iter().all(|place| !stale.contains(&place)));
    let stop = if has_other_side { fence(&stale) } else { etcdops("stop").args(&stale).args(["--accept", "quorum"]) };
    let hosts: Vec<&String> = back.iter().map(|open| open.host()).collect();
    let text = format!(
        "The old cluster is serving stale data again on {}. Run {run} declared {} dead and recovered the cluster on other hosts.",
        and_list(&stale),
        if hosts == stale { "these hosts".to_owned() } else { and_list(&hosts) }
    );
    Some(critical(Code::DeadHostServing, text, stop))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::observed::MemberState;
    use crate::cluster::runs::summary::tests::sample;
    use crate::observe::known_runs::tests::cluster;
    use crate::observe::sample::member;
    use crate::op::host::LeftoversState;

    /// A recovery from etcd-3, which declared the other two dead.
    fn recovery() -> RunSummary {
        let dead = |number| UnfencedHost { host: format!("etcd-{number}"), members: vec![Id(number)], removed: false };
        let mut run = sample(1, "recover-from-survivor");
        (run.changes.unfenced, run.changes.joined) = (vec![dead(1), dead(2)], vec!["etcd-3".to_owned()]);
        run
    }

    /// The hints, if the rows have these members and these sides serve.
    fn hints(runs: Vec<RunSummary>, rows: &[u64], sides: &[&[u64]], left: &[HostLeftovers]) -> Vec<String> {
        let host = |number: &u64| format!("etcd-{number}");
        let row = |number: &u64| MemberState {
            member: Some(member(*number)),
            host: Some(host(number)),
            standing: if sides[0].contains(number) { MemberHealth::Healthy } else { MemberHealth::Unreachable },
            ..MemberState::default()
        };
        let side = |numbers: &&[u64]| ServingSide {
            cluster_id: Id(7),
            leader: Id(numbers[0]),
            places: numbers.iter().map(host).collect(),
            members: Vec::new(),
            revision: 1,
        };
        let (members, sides) = (rows.iter().map(row).collect(), sides.iter().map(side).collect());
        let observed = Observed { members, sides, quorum_verified: true, ..Observed::default() };
        let mut health = Health::default();
        add(&mut health, &KnownRuns::from_local(&cluster(), runs), &cluster(), &observed, left);
        health.problems().iter().map(|problem| problem.hint.lines().next().unwrap().to_string()).collect()
    }

    #[test]
    fn dead_hosts_are_reported_until_a_run_or_their_state_settles_them() {
        let keep_off = |host| format!("Keep it off the network. If it comes back: etcdops remove-member {host}");
        assert_eq!(hints(vec![recovery()], &[3], &[&[3]], &[]), [keep_off("etcd-1"), keep_off("etcd-2")]);
        let mut removal = sample(2, "remove-member");
        removal.changes.settled = vec!["etcd-1".to_owned()];
        assert_eq!(hints(vec![recovery(), removal], &[3], &[&[3]], &[]), [keep_off("etcd-2")]);
        let left = |host: &str, fenced| (host.to_owned(), Ok(LeftoversState { fenced, ..LeftoversState::default() }));
        let found = hints(vec![recovery()], &[3], &[&[3]], &[left("etcd-1", true), left("etcd-2", false)]);
        assert_eq!(found, ["Fence it: etcdops remove-member etcd-2"]);
        assert_eq!(hints(vec![recovery()], &[2, 3], &[&[2, 3]], &[]), [keep_off("etcd-1")], "etcd-2 was added by hand");
    }

    #[test]
    fn dead_hosts_that_serve_without_the_recovered_member_are_stopped() {
        let stop = |sides| hints(vec![recovery()], &[1, 2, 3], sides, &[]);
        assert_eq!(stop(&[&[1, 2], &[3]]), ["etcdops stop --fence etcd-1 etcd-2"]);
        assert_eq!(stop(&[&[1, 2]]), ["etcdops stop etcd-1 etcd-2 --accept quorum"]);
        assert_eq!(stop(&[&[1, 2, 3]]), [""; 0], "the recovery was reverted");
    }
}
