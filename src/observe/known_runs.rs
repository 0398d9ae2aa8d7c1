//! Merges this account's run records with the run summaries stored on the hosts. Does no I/O.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::base::id::RunId;
use crate::base::sort::{CollectMap, StableSort};
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::Observed;
use crate::cluster::runs::placement::Placement;
use crate::cluster::runs::summary::RunSummary;
use crate::op::CallError;
use crate::op::host::LeftoversState;

/// A host name and the result of its `Leftovers` query.
pub type HostLeftovers = (String, Result<LeftoversState, CallError>);

/// The latest summary of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownRun {
    pub summary: RunSummary,
    /// The host that has this summary. `None`: the record of this account is up to date.
    pub source_host: Option<String>,
}

/// The runs of one cluster, the newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KnownRuns(Vec<KnownRun>);

impl KnownRuns {
    /// The runs of this account. `own` may include those of other clusters.
    pub fn from_local(cluster: &ClusterConfig, own: impl IntoIterator<Item = RunSummary>) -> Self {
        let own = own.into_iter().filter(|summary| summary.cluster == cluster.name);
        Self::newest_first(own.map(|summary| KnownRun { summary, source_host: None }))
    }

    /// Adds the summaries that these hosts have. A later summary of a run replaces an earlier one.
    #[must_use]
    pub fn with_host_summaries<'a>(
        &self,
        cluster: &ClusterConfig,
        hosts: impl IntoIterator<Item = (&'a str, &'a [RunSummary])>,
    ) -> Self {
        let mut all: BTreeMap<RunId, KnownRun> =
            self.0.iter().map(|run| (run.summary.run.clone(), run.clone())).collect_map();
        for (host, summaries) in hosts {
            for summary in summaries.iter().filter(|summary| summary.belongs_to(cluster)) {
                if all.get(&summary.run).is_none_or(|known| summary.is_later_than(&known.summary)) {
                    let summary = restrict_to_inventory(summary.clone(), cluster);
                    all.insert(summary.run.clone(), KnownRun { summary, source_host: Some(host.to_owned()) });
                }
            }
        }
        Self::newest_first(all.into_values())
    }

    /// Adds the summaries in the hosts' `Leftovers` responses. A host outside the cluster may still store runs of a
    /// previous cluster, so it contributes only the run that locks it.
    #[must_use]
    pub fn with_leftovers(&self, cluster: &ClusterConfig, observed: &Observed, responses: &[HostLeftovers]) -> Self {
        let counts = |host: &String| {
            let serves = observed.sides.iter().any(|side| side.places.contains(host));
            !observed.member_list_known || serves || observed.on_host(host).is_some()
        };
        let runs = responses.iter().filter_map(|(host, left)| {
            let LeftoversState { runs, marker, .. } = left.as_ref().ok()?;
            let locking = || runs.iter().find(|run| marker.as_ref().is_some_and(|marker| marker.run == run.run));
            Some((host.as_str(), if counts(host) { runs.as_slice() } else { std::slice::from_ref(locking()?) }))
        });
        self.with_host_summaries(cluster, runs)
    }

    fn newest_first(runs: impl Iterator<Item = KnownRun>) -> Self {
        let mut runs: Vec<KnownRun> = runs.collect();
        runs.stable_sort_by_key(|run| Reverse((run.summary.began, run.summary.run.clone())));
        Self(runs)
    }

    pub fn all(&self) -> &[KnownRun] {
        &self.0
    }

    pub fn summaries(&self) -> impl DoubleEndedIterator<Item = &RunSummary> + Clone {
        self.0.iter().map(|run| &run.summary)
    }

    pub fn placement(&self) -> Placement {
        Placement::from_runs(self.summaries().rev())
    }

    pub fn find(&self, run: &RunId) -> Option<&KnownRun> {
        self.0.iter().find(|known| known.summary.run == *run)
    }

    /// The runs that are not closed, except those superseded by a later recovery or a successful run of the same
    /// runbook.
    pub fn unfinished(&self) -> impl Iterator<Item = &KnownRun> {
        self.0.iter().enumerate().filter_map(|(at, run)| {
            let supersedes = |later: &KnownRun| later.summary.supersedes(&run.summary);
            (!run.summary.is_closed() && !self.0[..at].iter().any(supersedes)).then_some(run)
        })
    }

    /// Whether the last run on this host took it out of the cluster, so that its fence is meant to stay.
    pub fn has_departed(&self, host: &String) -> bool {
        let mut has_recovered_since = false;
        for run in self.summaries() {
            if run.changes.joined.contains(host) {
                return false;
            }
            if run.changes.settled.contains(host) {
                // A later recovery that succeeded without this host has finished the work of a run that failed.
                return run.changes.departed.contains(host) && (run.is_done() || has_recovered_since);
            }
            has_recovered_since |= run.is_done() && run.is_recovery();
        }
        false
    }
}

/// Removes the hosts that are not in the inventory, so that no hint can name anything else.
fn restrict_to_inventory(mut summary: RunSummary, cluster: &ClusterConfig) -> RunSummary {
    let changes = &mut summary.changes;
    changes.unfenced.retain(|unfenced| cluster.host(&unfenced.host).is_some());
    for hosts in [&mut summary.hosts, &mut summary.needed_hosts, &mut changes.joined, &mut changes.settled] {
        hosts.retain(|host| cluster.host(host).is_some());
    }
    summary.cluster.clone_from(&cluster.name);
    summary
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::cluster::host::Host;
    use crate::cluster::runs::summary::tests::sample;
    use crate::cluster::runs::summary::{RunOutcome, UnfencedHost};

    pub(crate) fn cluster() -> ClusterConfig {
        let hosts = ["etcd-1", "etcd-2", "etcd-3"];
        let endpoints = hosts.map(|host| format!("http://{host}:2379")).into();
        ClusterConfig { name: "lab".to_owned(), endpoints, hosts: hosts.map(Host::named).into(), ..Default::default() }
    }

    fn ended(mut summary: RunSummary, outcome: Option<RunOutcome>) -> RunSummary {
        summary.progress.ended = outcome;
        summary
    }

    #[test]
    fn a_run_that_a_colleague_has_finished_replaces_the_longer_local_record() {
        let done = sample(1, "restart");
        let killed = RunSummary { records: 99, ..ended(done.clone(), None) };
        let own = KnownRuns::from_local(&cluster(), [killed.clone()]);
        let known =
            own.with_host_summaries(&cluster(), [("etcd-1", &[killed][..]), ("etcd-2", std::slice::from_ref(&done))]);
        assert_eq!((own.unfinished().count(), known.unfinished().count()), (1, 0));
        assert_eq!(known.all(), [KnownRun { summary: done, source_host: Some("etcd-2".to_owned()) }]);
    }

    #[test]
    fn a_host_contributes_only_runs_and_hosts_of_this_cluster() {
        let named = |minute, name: &str, endpoints: &[String]| RunSummary {
            cluster: name.to_owned(),
            endpoints: endpoints.to_vec(),
            ..sample(minute, "restart")
        };
        let own = cluster().endpoints;
        let mut renamed = named(2, "prod", &own);
        renamed.hosts = vec!["etcd-1".to_owned(), "--yes".to_owned()];
        renamed.changes.unfenced = vec![UnfencedHost { host: "--yes".to_owned(), members: Vec::new(), removed: false }];
        let neighbor = named(1, "staging", &[own[0].clone(), "http://staging:2379".to_owned()]);
        let known = KnownRuns::default().with_host_summaries(&cluster(), [("etcd-1", &[neighbor, renamed][..])]);
        let [KnownRun { summary, .. }] = known.all() else { panic!("{known:?}") };
        assert_eq!((summary.hosts.as_slice(), summary.changes.unfenced.len()), (&["etcd-1".to_owned()][..], 0));
    }

    #[test]
    fn a_host_that_a_failed_recovery_abandoned_has_departed_once_another_recovery_succeeds() {
        let host = "etcd-2".to_owned();
        let mut failed = ended(sample(2, "recover-full"), Some(RunOutcome::Failed));
        failed.changes.settled = vec![host.clone()];
        failed.changes.departed = vec![host.clone()];
        let has_departed_with =
            |other: RunSummary| KnownRuns::from_local(&cluster(), [failed.clone(), other]).has_departed(&host);

        assert!(has_departed_with(sample(3, "recover-full")));
        assert!(!has_departed_with(sample(1, "recover-full")));
        assert!(!has_departed_with(sample(3, "backup")));
        assert!(!has_departed_with(ended(sample(3, "recover-full"), Some(RunOutcome::Failed))));

        let mut rejoined = sample(3, "recover-full");
        rejoined.changes.joined = vec![host.clone()];
        assert!(!has_departed_with(rejoined));
    }

    #[test]
    fn run_is_unfinished_until_superseded() {
        let failed = |minute, runbook| ended(sample(minute, runbook), Some(RunOutcome::Failed));
        let runs = [
            failed(8, "upgrade"),
            sample(7, "defrag"),
            failed(6, "defrag"),
            failed(4, "restart"),
            sample(2, "recover-from-backup"),
            failed(1, "start"),
        ];
        let known = KnownRuns::from_local(&cluster(), runs);
        assert_eq!(
            known.unfinished().map(|run| run.summary.runbook.as_str()).collect::<Vec<_>>(),
            ["upgrade", "restart"]
        );
    }
}
