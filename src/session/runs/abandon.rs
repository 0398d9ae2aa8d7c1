//! Abandons a run by closing its journal and clearing its markers.

mod hooks;

pub(crate) use self::hooks::describe_due_hooks;
use self::hooks::{AfterHooks, run_due_hooks};
use super::adopt::AdoptedRun;
use crate::base::hint::{Hint, etcdops};
use crate::base::id::RunId;
use crate::base::join::join_all;
use crate::cluster::host::ClusterConfig;
use crate::engine::event::{Event, EventKind};
use crate::engine::run::journal::{FileJournal, Journal, Record};
use crate::engine::run::store::StoredRun;
use crate::engine::run::{lock, operator, summary};
use crate::op;
use crate::session::backups::pins;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure, runs};
use crate::transport::Transport;

/// Abandons a run whose process has ended, and releases its hosts and backups.
pub(crate) async fn close_run(
    context: &Context,
    settings: &Settings,
    run: &AdoptedRun,
    dead: &[String],
    transport: &dyn Transport,
) -> Result<(), Failure> {
    if !run.stored.summary().is_closed() {
        let mut journal = run.open_journal()?;
        record_abandonment(context, settings, &run.stored, &mut journal, dead, transport).await?;
    }

    let mut plan = run.stored.plan.clone();
    plan.cluster.hosts.retain(|host| !dead.contains(&host.name));
    // The next run refuses a host that it needs and that is still locked.
    let _still_locked = clear_markers(&plan.cluster, &run.stored.id, transport, None).await;
    pins::release(context, &plan).await;
    Ok(())
}

/// Runs the `after_` hooks. Then appends the last record to the journal, and to its copies on all hosts but the dead ones.
pub(crate) async fn record_abandonment(
    context: &Context,
    settings: &Settings,
    stored: &StoredRun,
    journal: &mut FileJournal,
    dead: &[String],
    transport: &dyn Transport,
) -> Result<(), Failure> {
    let AfterHooks { mut state, lines } = Box::pin(run_due_hooks(context, settings, stored, journal, transport)).await;

    let event = Event {
        seq: state.last_seq + 1,
        at: context.now(),
        kind: EventKind::Abandoned { operator: operator::current_operator() },
    };
    let to_failure = |error| Failure::from_error(Exit::Refused, &error);
    let record = Record::from_event(event).map_err(to_failure)?;
    journal.append(&record).map_err(to_failure)?;

    state.apply(&stored.plan, &record);
    let run = stored.id.clone();
    let text = format!("{lines}{}\n", record.line());
    let summary = summary::summarize_run(&stored.plan, &state);
    let op = op::AppendJournal {
        run,
        attempt: None,
        requires_marker: false,
        from_seq: stored.state.last_seq + 1,
        text,
        summary: summary.into(),
    };

    runs::copy_to_hosts(&stored.plan, op, dead, transport).await;
    Ok(())
}

/// Clears the run's markers on all hosts. The retry hint repeats `from_host` as `--from`.
pub(crate) async fn clear_markers(
    cluster: &ClusterConfig,
    run: &RunId,
    transport: &dyn Transport,
    from_host: Option<&str>,
) -> Result<(), Failure> {
    let mut hosts: Vec<String> = cluster.hosts.iter().map(|host| host.name.clone()).collect();
    hosts.sort_unstable();
    let markers: Vec<lock::MarkerRef> = hosts.iter().map(|host| lock::MarkerRef::of_any_attempt(host)).collect();
    lock::clear_markers(run, transport, &markers).await;

    let responses = join_all(hosts.iter().map(|host| lock::read_marker(transport, host))).await;
    let mut causes = Vec::new();
    for (host, response) in hosts.iter().zip(responses) {
        match response {
            Ok(Some(marker)) if marker.run == *run => causes.push(format!("{host} is still locked")),
            Ok(_) => {}
            Err(error) => causes.push(format!("{host}: {}", error.message)),
        }
    }
    if causes.is_empty() {
        return Ok(());
    }

    let abandon = etcdops("runs abandon").arg(run).args(from_host.into_iter().flat_map(|host| ["--from", host]));
    let failure = Failure { causes, ..Failure::new(Exit::Failed, "failed to unlock all hosts") };
    Err(failure.hint(Hint::after("once they are reachable", abandon)))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StaleMarkers {
    Removed,
    NotFound,
}

/// Clears the markers of a finished run on hosts that could not be reached when it ended.
pub(crate) async fn clear_stale_markers(context: &Context, stored: &StoredRun) -> Result<StaleMarkers, Failure> {
    let plan = &stored.plan;
    let settings = context.settings_for_run(&plan.cluster).await?;
    let transport = context.connect(&settings).await?;

    let hosts = plan.cluster.hosts.iter().map(|host| host.name.as_str());
    let queries = hosts.map(async |host| (host, lock::read_marker(&transport, host).await));
    let found = join_all(queries).await;

    let mut markers: Vec<lock::MarkerRef> = Vec::new();
    for (host, marker) in found {
        if let Ok(Some(marker)) = marker
            && marker.run == plan.run
        {
            markers.push(lock::MarkerRef::of_any_attempt(host));
        }
    }

    if markers.is_empty() {
        return Ok(StaleMarkers::NotFound);
    }

    let still_locked = lock::clear_markers(&plan.run, &transport, &markers).await;
    if !still_locked.is_empty() {
        return Err(Failure::new(Exit::Failed, format!("failed to remove the lock of run {}", stored.id))
            .cause(format!("Still locked: {}", still_locked.join(", ")))
            .hint(Hint::when("test the connections, then try again", etcdops("config check"))));
    }

    let hosts: Vec<&str> = markers.iter().map(|marker| marker.host.as_str()).collect();
    context.ui.info(&format!(
        "Run {} has already finished. Removed its stale lock from {}.",
        stored.id,
        hosts.join(", ")
    ));
    Ok(StaleMarkers::Removed)
}
