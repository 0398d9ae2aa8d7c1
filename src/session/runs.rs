//! Reads runs from the local records and from the hosts.
//!
//! | To get | Use |
//! |---|---|
//! | The runs of all accounts | [`load_known_runs`], or [`load_selected_cluster_runs`] without a connection |
//! | The runs of this account, without SSH | [`LocalRuns`] |
//! | The latest journal of one run | [`fetch_latest_record`] |
//! | The runs that lock the cluster | [`find_marked_runs`] |

pub(crate) mod abandon;
pub(crate) mod adopt;
mod advice;
pub(crate) mod cleanup;
mod publish;
mod refresh;
pub(crate) mod resume;
pub(crate) mod run_retention;
pub(crate) mod takeover;
mod unfinished;

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::{Context, Failure};
use crate::base::duration::Span;
use crate::base::id::{self, RunId};
use crate::base::sort::StableSort;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::Observed;
use crate::cluster::runs::summary::RunSummary;
use crate::engine::run::other_run::{OtherRun, RunProgress};
use crate::findings::Gap;
use crate::observe::known_runs::{HostLeftovers, KnownRun, KnownRuns};
use crate::op::{self, CallError};
use crate::transport::{Transport, query_host};

pub use advice::advise_after_run;
pub(crate) use publish::{copy_to_hosts, share_settled_hosts};
pub(crate) use refresh::{Connections, fetch_latest_record, may_be_outdated};
#[cfg(test)]
pub(crate) use unfinished::list_locking_commands;
pub(crate) use unfinished::{
    LockPolicy, check_lock, find_marked_runs, find_stopped_run_note, prioritize_unfinished_runs, refuse_if_unfinished,
    report_stopped_run, suggest_commands_for_run,
};

/// The time limit of each host.
const LEFTOVERS_TIMEOUT: Span = Span::seconds(4);

/// After the first host responds, the others get at least this long. One response usually suffices, because a run is
/// recorded on all reachable hosts.
const MIN_GRACE_PERIOD: Duration = Duration::from_millis(300);

/// The runs of one cluster in this account's records.
#[derive(Clone, Debug, Default)]
pub(crate) struct LocalRuns {
    summaries: Vec<RunSummary>,
    /// Why some are missing.
    pub(crate) gap: Option<Gap>,
}

impl LocalRuns {
    pub(crate) fn read(context: &Context, cluster: &str) -> Self {
        let listed = match context.runs().summaries(Some(cluster)) {
            Ok(listed) => listed,
            Err(error) => return Self { summaries: Vec::new(), gap: Some(Gap::Failed(error.to_string())) },
        };
        // The cluster of an unreadable record is unknown, so it raises no alert.
        let unreadable = listed.iter().find(|(_, summary)| summary.is_err());
        let gap = unreadable.map(|(run, _)| Gap::Unavailable(format!("the record of run {run} is unreadable")));
        Self { summaries: listed.into_iter().filter_map(|(_, summary)| summary.ok()).collect(), gap }
    }

    pub(crate) fn read_known(context: &Context, cluster: &ClusterConfig) -> KnownRuns {
        KnownRuns::from_local(cluster, Self::read(context, &cluster.name).summaries)
    }

    pub(crate) fn summaries(&self) -> &[RunSummary] {
        &self.summaries
    }

    pub(crate) fn for_cluster(&self, cluster: &ClusterConfig) -> KnownRuns {
        KnownRuns::from_local(cluster, self.summaries.iter().cloned())
    }
}

/// Asks all hosts but those in `dead` for their markers and runs. Hosts that are much slower than the first are left out.
pub(crate) async fn query_leftovers(
    cluster: &ClusterConfig,
    dead: &[String],
    transport: &dyn Transport,
) -> Vec<HostLeftovers> {
    let hosts = cluster.hosts.iter().filter(|host| transport.can_reach_hosts() && !dead.contains(&host.name));
    let query = op::Leftovers { any_freeze: false };
    let queries = hosts.map(async |host| {
        (host.name.clone(), query_host(&host.name, query.clone(), transport, LEFTOVERS_TIMEOUT).await)
    });
    let mut pending: FuturesUnordered<_> = queries.collect();

    let mut responses: Vec<HostLeftovers> = Vec::new();
    let began = transport.timeout_clock();
    while responses.iter().all(|(_, left)| left.is_err()) {
        let Some(response) = pending.next().await else { return responses };
        responses.push(response);
    }

    let first_response_time = transport.timeout_clock().duration_since(began).unsigned_abs();
    let mut grace_period = std::pin::pin!(transport.pause(MIN_GRACE_PERIOD.max(first_response_time)));
    loop {
        tokio::select! {
            biased;
            response = pending.next() => match response {
                Some(response) => responses.push(response),
                None => break,
            },
            () = &mut grace_period => break,
        }
    }

    responses.stable_sort_by(|one, other| one.0.cmp(&other.0));
    responses
}

/// The runs of a cluster, from this account and from the hosts.
pub(crate) async fn load_known_runs(
    context: &Context,
    cluster: &ClusterConfig,
    observed: &Observed,
    dead: &[String],
    transport: &dyn Transport,
) -> KnownRuns {
    let responses = query_leftovers(cluster, dead, transport).await;
    LocalRuns::read_known(context, cluster).with_leftovers(cluster, observed, &responses)
}

/// The runs of the selected cluster, for a command that has no connection. Empty without an inventory.
pub(crate) async fn load_selected_cluster_runs(context: &Context) -> KnownRuns {
    let Ok(settings) = context.settings().await else { return KnownRuns::default() };
    if context.global.no_ssh || !settings.knows_hosts {
        return KnownRuns::default();
    }

    let cluster = &settings.cluster;
    let warn = |cause: &str| context.ui.warn(&format!("runs of other accounts are not known: {cause}"));
    let transport = match context.connect_to_hosts(cluster).await {
        Ok(transport) => transport.or_simulated(context.simulation.clone()),
        Err(failure) => {
            warn(&failure.message);
            return KnownRuns::default();
        }
    };

    let responses = query_leftovers(cluster, &[], &transport).await;
    let errors: Vec<&CallError> = responses.iter().filter_map(|(_, left)| left.as_ref().err()).collect();
    if !errors.is_empty() && errors.len() == responses.len() {
        match errors.iter().find(|error| !error.is_unreachable()) {
            Some(error) => warn(&format!("failed to access {}: {}", error.target, error.message)),
            None => warn(&format!("no host of {} responds", cluster.name)),
        }
    }
    LocalRuns::read_known(context, cluster).with_leftovers(cluster, &Observed::default(), &responses)
}

/// Finds another account's run by its ID, or by a prefix or suffix of the ID.
pub(crate) fn find_remote_run<'r>(runs: &'r KnownRuns, name: &str) -> Option<&'r KnownRun> {
    let others = runs.all().iter().filter(|run| run.source_host.is_some());
    let ids: Vec<RunId> = others.map(|run| run.summary.run.clone()).collect();
    runs.find(id::resolve(name, &ids).ok()?)
}

/// The arguments with which `resume` and `runs abandon` find a run.
pub(crate) struct RunLocation {
    pub(crate) name: String,
    /// A host that has the journal.
    pub(crate) from: Option<String>,
}

/// Spares the operator `--from`. Fails if the run may still be active.
pub(crate) fn locate_inactive_run(run: &KnownRun) -> Result<RunLocation, Failure> {
    let other = OtherRun::from_summary(&run.summary, run.source_host.clone());
    if !matches!(other.progress, RunProgress::Elsewhere | RunProgress::Running) {
        return Ok(RunLocation { name: other.run.to_string(), from: other.from });
    }
    Err(Failure::refused(format!("run {} of {} {}", other.run, run.summary.operator.who, other.describe_state()))
        .cause("nothing was changed")
        .hint(other.hint()))
}
