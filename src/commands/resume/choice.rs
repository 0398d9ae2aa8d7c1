//! Finds the run that `resume` continues.

use crate::base::hint::{Hint, etcdops};
use crate::base::id::RunId;
use crate::engine::event::RunOutcome;
use crate::engine::run::store::StoredRun;
use crate::engine::run::{left_behind, lock};
use crate::observe::known_runs::KnownRun;
use crate::session::runs::adopt::{self, AdoptedRun};
use crate::session::{Context, Exit, Failure, runs};
use crate::transport::Transport;
use crate::ui::runs_view::{self, RunRow, RunStanding};

/// The run to resume, and the host whose journal is used. The hosts are asked if this account has no such run.
pub(super) async fn find(
    context: &Context,
    name: Option<&str>,
    from: Option<String>,
) -> Result<(AdoptedRun, Option<String>), Failure> {
    let (name, from) = if from.is_some() {
        (name.map(str::to_owned), from)
    } else {
        let missing = match find_own(context, name).await {
            Ok(stored) => return Ok((AdoptedRun::from_local(stored), None)),
            Err(missing) => missing,
        };

        let runs = runs::load_selected_cluster_runs(context).await;
        let is_resumable =
            |run: &&KnownRun| run.source_host.is_some() && run.summary.progress.ended != Some(RunOutcome::Refused);
        let found = match name {
            Some(name) => runs::find_remote_run(&runs, name),
            None => runs.unfinished().find(is_resumable),
        };
        let location = runs::locate_inactive_run(found.ok_or(missing)?)?;
        (Some(location.name), location.from)
    };

    let host = from.as_deref().unwrap_or_default();
    let (settings, transport) = context.load_and_connect().await?;
    let run = match &name {
        Some(name) => adopt::parse_full_run_id(name)?,
        None => run_of_marker(host, &transport).await?,
    };
    let adopted = adopt::find_run(context, &run, host, &settings.cluster, &transport).await?;
    Ok((adopted.ok_or_else(|| no_record(&run, host))?, from))
}

/// The named run, or the newest unfinished one of the cluster that is chosen.
async fn find_own(context: &Context, prefix: Option<&str>) -> Result<StoredRun, Failure> {
    let store = context.runs();
    let wrong = |error: &dyn std::error::Error| {
        Failure::from_error(Exit::Usage, error).hint(Hint::when(
            "if it was started on another machine",
            etcdops("resume").placeholder("RUN").arg("--from").placeholder("HOST"),
        ))
    };
    let load = |name: &str| {
        let run = store.find(name).map_err(|error| wrong(&error))?;
        store.load(&run).map_err(|error| wrong(&error))
    };
    if let Some(prefix) = prefix {
        return load(prefix);
    }

    // Without an inventory no cluster is chosen.
    let chosen = context.local_settings().await.ok().map(|settings| settings.cluster.name);
    let is_open = |row: &RunRow| row.resumable || row.state == RunStanding::Running;
    let mut rows = runs_view::list_rows(&store, chosen.as_deref()).map_err(|error| wrong(&error))?;
    if chosen.is_some() && !rows.iter().any(is_open) {
        // The operator may have chosen the wrong cluster, so the error names the runs of the others.
        rows = runs_view::list_rows(&store, None).map_err(|error| wrong(&error))?;
    }

    for row in rows.iter().filter(|row| row.state == RunStanding::Unreadable) {
        let reason = row.problem.as_deref().unwrap_or_default();
        context.ui.warn(&format!("skipping run {}: {reason}", row.id));
    }

    let mut open: Vec<&RunRow> = rows.iter().filter(|row| is_open(row)).collect();
    let has_replaced = |row: &RunRow| {
        load(&row.id)
            .is_ok_and(|run| run.plan.is_recovery() && left_behind::may_have_changed_cluster_id(&run.plan, &run.state))
    };
    open.retain(|row| {
        let Some(recovery) = recovery_since(&rows, row, has_replaced) else { return true };
        let run = &row.id;
        let recovery = &recovery.id;
        let abandon = etcdops("runs abandon").arg(run);
        let text = format!("skipping run {run}, which predates the recovery {recovery}. To abandon it: {abandon}");
        context.ui.warn(&context.ui.with_cluster_flags(&text));
        false
    });

    load(&newest(&open, chosen.as_deref())?.id)
}

/// The recovery that has replaced the run's cluster since the run began. `rows`: newest first.
fn recovery_since<'r>(rows: &'r [RunRow], run: &RunRow, has_replaced: impl Fn(&RunRow) -> bool) -> Option<&'r RunRow> {
    let mut later = rows.iter().take_while(|row| row.id != run.id);
    later.find(|row| row.cluster == run.cluster && has_replaced(row))
}

fn newest<'r>(open: &[&'r RunRow], chosen: Option<&str>) -> Result<&'r RunRow, Failure> {
    let is_chosen = |row: &&&RunRow| chosen.is_none() || row.cluster.as_deref() == chosen;
    let found = open.iter().find(is_chosen);
    let other = open.iter().find(|row| found.is_none_or(|found| found.cluster != row.cluster));
    match (found, other) {
        (Some(found), None) => Ok(found),
        (Some(found), Some(_)) if chosen.is_some() => Ok(found),
        (_, Some(_)) => {
            let of =
                |row: &&RunRow| format!("{} of {}", row.id, row.cluster.as_deref().unwrap_or("an unknown cluster"));
            let text = chosen.map_or_else(
                || "several clusters have unfinished runs".to_owned(),
                |chosen| format!("{chosen} has no unfinished run"),
            );
            let all: Vec<String> = open.iter().map(of).collect();
            Err(Failure::usage(text)
                .cause(format!("unfinished: {}", all.join(", ")))
                .hint(etcdops("resume").placeholder("RUN")))
        }
        (None, None) => Err(Failure::usage("no run to resume").hint(etcdops("runs list"))),
    }
}

/// The run whose marker is on the host.
async fn run_of_marker(host: &str, transport: &dyn Transport) -> Result<RunId, Failure> {
    let marker = lock::read_marker(transport, host).await?;
    let run = marker.map(|marker| marker.run);
    run.ok_or_else(|| {
        Failure::usage(format!("no unfinished run has locked {host}")).cause("nothing was changed").hint(
            Hint::when("to list the runs", etcdops("runs list")).otherwise(Hint::when(
                "to resume a run that holds no lock",
                etcdops("resume").placeholder("RUN").arg("--from").placeholder("HOST"),
            )),
        )
    })
}

/// There is nothing to resume, but its markers are still there.
fn no_record(run: &RunId, host: &str) -> Failure {
    Failure::usage(format!("no journal of run {run} found on this machine or on any reachable host"))
        .cause("it was killed before its first change, so nothing was changed")
        .hint(
            Hint::when("on the machine that started it", etcdops("resume").arg(run)).otherwise(Hint::when(
                "if that machine is lost",
                etcdops("runs abandon").arg(run).arg("--from").arg(host),
            )),
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_name_only_a_run_of_the_chosen_cluster_is_resumed() {
        let row = |id: &str, cluster: &str| RunRow {
            cluster: Some(cluster.to_owned()),
            ..runs_view::build_unreadable_row(id, "")
        };
        let (prod, lab, old) = (row("3", "prod"), row("2", "lab"), row("1", "lab"));
        let newest = |open: &[&RunRow], chosen| newest(open, chosen).map(|row| row.id.clone());
        assert_eq!(newest(&[&prod, &lab, &old], Some("lab")), Ok("2".to_owned()));
        assert_eq!(newest(&[&lab, &old], None), Ok("2".to_owned()));
        let refused = |open: &[&RunRow], chosen| newest(open, chosen).unwrap_err().message;
        assert_eq!(refused(&[&prod], Some("lab")), "lab has no unfinished run");
        assert_eq!(refused(&[&prod, &lab], None), "several clusters have unfinished runs");
        assert_eq!(refused(&[], Some("lab")), "no run to resume");
    }

    #[test]
    fn a_run_from_before_a_recovery_is_not_the_newest_to_resume() {
        let row = |id: &str, cluster: &str, runbook: &str| RunRow {
            cluster: Some(cluster.to_owned()),
            runbook: Some(runbook.to_owned()),
            ..runs_view::build_unreadable_row(id, "")
        };
        let rows = [
            row("6", "lab", "start"),
            row("5", "lab", "recover-start"),
            row("4", "prod", "recover-from-backup"),
            row("3", "lab", "recover-from-backup"),
            row("2", "lab", "start"),
            row("1", "prod", "start"),
        ];
        let since = |run: usize, replaced: &[&str]| {
            let has_replaced = |row: &RunRow| replaced.contains(&row.id.as_str());
            recovery_since(&rows, &rows[run], has_replaced).map(|row| row.id.clone())
        };
        let all = ["3", "4"];
        let found: Vec<Option<String>> = (0..rows.len()).map(|run| since(run, &all)).collect();
        assert_eq!(found, [None, None, None, None, Some("3".to_owned()), Some("4".to_owned())]);
        assert_eq!(since(4, &["4"]), None, "it had not come that far");
    }
}
