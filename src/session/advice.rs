//! Has the recovery planner choose the next step of `health`.

pub(crate) mod failed_starts;
pub mod next_step;
pub mod refusal;

use std::time::Duration;

use super::Context;
use super::last_known::remembered::read_last_record;
use super::runs::takeover::FailedRecoveries;
use super::settings::Settings;
use crate::backup_list::BackupList;
use crate::base::timeouts;
use crate::cluster::host::Host;
use crate::cluster::inventory::Origin;
use crate::cluster::observed::Observed;
use crate::findings::problem::Code;
use crate::observe::Evidence;
use crate::observe::known_runs::KnownRuns;
use crate::procedures::health::etcd2::is_etcd_2;
use crate::procedures::health::verdict::Health;
use crate::procedures::recovery::planner::{self, BackupFound, Goal, Planner};
use crate::transport::Transport;

/// The number of voters that the inventory declares, or 0. Without `want`, it is one for each host under `endpoints`.
pub(crate) fn count_declared_voters(settings: &Settings) -> usize {
    let cluster = &settings.cluster;

    // Endpoints that are derived from the hosts include those of spare hosts.
    let is_derived = cluster.discovery.is_none() && matches!(settings.origins.of("endpoints"), Origin::Discovered(_));
    let is_listed = |host: &&Host| host.client_url.as_ref().is_some_and(|url| cluster.endpoints.contains(url));
    let listed = if is_derived { 0 } else { cluster.hosts.iter().filter(is_listed).count() };
    settings.want_members.map_or(listed, |count| count as usize)
}

/// Whether the cluster has fewer voters than the inventory declares.
pub(crate) fn is_short(settings: &Settings, observed: &Observed) -> bool {
    settings.knows_hosts && observed.model().voter_count() < count_declared_voters(settings)
}

/// Whether a member is broken, missing or different, and the planner can repair such a cluster.
pub(crate) fn needs_planner(settings: &Settings, evidence: &Evidence, health: &Health) -> bool {
    let is_short = is_short(settings, &evidence.observed);
    if !health.alerting().any(|problem| planner::needs_planner(problem, is_short)) {
        return false;
    }

    // These come before any repair, and have withdrawn the advice of the other problems.
    let has_earlier_step = health.starts_with_unfinished_run() || health.has(Code::DeadHostServing);
    !has_earlier_step && settings.cluster.statefulset.is_none() && !is_etcd_2(evidence)
}

/// For checks that cannot wait for the planner, or cannot reach the hosts.
pub(crate) fn point_to_recover(settings: &Settings, evidence: &Evidence, health: &mut Health) {
    if !needs_planner(settings, evidence, health) {
        return;
    }
    let is_short = is_short(settings, &evidence.observed);
    for problem in health.problems_mut() {
        planner::point_to_recover(problem, is_short);
    }
}

/// A finished examination, which the planner continues.
#[derive(Clone, Copy)]
pub(crate) struct Examination<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) transport: &'a dyn Transport,
    pub(crate) evidence: &'a Evidence,
    pub(crate) runs: &'a KnownRuns,
    /// `None`: the backup store is unreadable or hangs, which is a problem of its own.
    pub(crate) store: Option<&'a BackupList>,
}

/// Reads the members' data, and puts the planner's steps into the hints. After `timeout` they point to `recover`.
pub(crate) async fn ask_planner(
    context: &Context,
    examination: Examination<'_>,
    health: &mut Health,
    timeout: Duration,
) {
    let Examination { settings, transport, evidence, runs, store } = examination;
    let cluster = &settings.cluster;
    let read = async {
        let mut found = planner::find_data(cluster, evidence, transport, settings.query_timeout()).await;
        found.failed_attempts = FailedRecoveries::read(context, cluster, runs, transport).await.list_failures();
        found
    };
    let Ok(mut found) = timeouts::timeout(timeout, Box::pin(read)).await else {
        return point_to_recover(settings, evidence, health);
    };

    let record = read_last_record(&cluster.name);
    found.ignore_empty_cluster(cluster, record.as_ref());
    found.placement = runs.placement();
    // The inventory leads to another cluster, which has a problem of its own.
    if !found.exclude_other_clusters(cluster, record.as_ref()).is_empty() {
        return;
    }

    let known = found.known(record.as_ref());
    let store = store.map(|store| store.with_chain_ends_unless(evidence.observed.is_serving()));
    let backups = store.map_or_default(|store| BackupFound::of(&store, cluster, &known, context.now()));
    let goal = Goal { declared: count_declared_voters(settings), ..Goal::default() };
    let planner = Planner { cluster, findings: &found, backups: &backups, record: record.as_ref(), goal: &goal };
    planner.choose_steps(&mut health.report);
}
