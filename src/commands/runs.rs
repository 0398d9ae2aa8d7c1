//! `etcdops runs list|show|abandon`: what happened, from the records.

mod abandon;
mod changed_settings;
mod follow;
mod unrecorded;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::json;

use crate::base::files::write_private;
use crate::base::hint::{Hint, etcdops};
use crate::base::join::join_all;
use crate::engine::event::Renderer;
use crate::engine::run::left_behind;
use crate::engine::run::store::{StoreError, StoredRun};
use crate::session::runs::LocalRuns;
use crate::session::runs::adopt;
use crate::session::{Context, Exit, Failure, runs};
use crate::ui::Ui;
use crate::ui::json_events::JsonEvents;
use crate::ui::lines::Lines;
use crate::ui::plan_view::{self, View};
use crate::ui::report::{self, ReportForm};
use crate::ui::runs_view::{self, RunRow, RunStanding};

/// Names the form of `runs list -o json`.
pub const SCHEMA: &str = "etcdops/runs/v1";

#[derive(Clone, Debug, clap::Subcommand)]
pub enum RunsCommand {
    /// List your runs and those that the hosts know, newest first
    List,
    /// Show the steps and results of a run
    Show {
        /// Run ID, a prefix of it, or its last four characters (default: the newest)
        #[arg(value_name = "RUN")]
        run: Option<String>,
        /// Also show the run's plan
        #[arg(long)]
        plan: bool,
        /// Stream progress until the run finishes
        #[arg(long)]
        follow: bool,
    },
    /// Write an HTML or Markdown report of a run
    Report {
        /// Run ID, a prefix of it, or its last four characters (default: the newest)
        #[arg(value_name = "RUN")]
        run: Option<String>,
        /// Choose the format: html or markdown
        #[arg(long = "as", value_name = "FORMAT", value_enum, default_value_t, hide_possible_values = true)]
        form: ReportForm,
        /// Write to FILE (default: RUN.html or RUN.md, or stdout if it is not a terminal)
        #[arg(long = "save", value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
        to: Option<PathBuf>,
    },
    /// Abandon a run for good and release its hosts
    Abandon {
        /// Run ID, a prefix of it, or its last four characters
        #[arg(value_name = "RUN")]
        run: String,
        /// Use the journal on HOST, even if the run may still be running
        #[arg(long, value_name = "HOST")]
        from: Option<String>,
        /// Skip confirmation
        #[arg(long, short = 'y')]
        yes: bool,
    },
}

pub async fn run(context: &Context, what: &RunsCommand) -> Result<Exit, Failure> {
    match what {
        RunsCommand::List => list(context).await,
        RunsCommand::Show { run, plan, follow } => {
            let stored = find_anywhere(context, run.as_deref()).await?;
            if *follow && can_follow(context, &stored) {
                return follow::until_its_end(context, stored, *plan).await;
            }
            show(context, &stored, *plan);
            Ok(Exit::Done)
        }
        RunsCommand::Report { run, form, to } => report(context, run.as_deref(), *form, to.as_deref()).await,
        RunsCommand::Abandon { run, from, yes } => {
            Box::pin(abandon::abandon(context, run, from.as_deref(), *yes)).await
        }
    }
}

async fn list(context: &Context) -> Result<Exit, Failure> {
    let store = context.runs();
    let rows = runs_view::list_rows(&store, context.global.cluster.as_deref()).map_err(|error| wrong(&error))?;
    // A mistyped name must not look like a cluster without runs.
    if context.global.cluster.is_some() && rows.iter().all(|row| row.cluster.is_none()) {
        context.local_settings().await?;
    }

    // Hosts may know more about these runs.
    let load = |row: &RunRow| store.load(&row.id.parse().ok()?).ok();
    let open: Vec<Option<StoredRun>> =
        rows.iter().map(|row| if runs::may_be_outdated(row) { load(row) } else { None }).collect();
    let connections = runs::Connections::for_runs(context, open.iter().flatten()).await;
    let rows = rows.into_iter().zip(&open).map(async |(row, stored)| match stored {
        Some(stored) => connections.build_row(stored).await,
        None => row,
    });
    let (mut rows, known): (Vec<RunRow>, _) = tokio::join!(join_all(rows), runs::load_selected_cluster_runs(context));

    for run in known.all().iter().filter(|run| run.source_host.is_some()) {
        let row = RunRow { from: run.source_host.clone(), ..runs_view::build_row_from_summary(&run.summary) };
        if rows.iter().all(|own| own.id != row.id) {
            let place = rows.iter().position(|other| other.began.is_some() && other.began < row.began);
            rows.insert(place.unwrap_or(rows.len()), row);
        }
    }

    let mut local: BTreeMap<String, LocalRuns> = BTreeMap::new();
    for row in rows.iter_mut().filter(|row| row.resumable) {
        let cluster = row.cluster.clone().unwrap_or_default();
        let local = local.entry(cluster).or_insert_with_key(|cluster| LocalRuns::read(context, cluster));
        let summaries = || known.summaries().chain(local.summaries());
        let summary = summaries().find(|summary| summary.run.as_str() == row.id);
        row.resumable = !summary.is_some_and(|summary| summary.predates_recovery(summaries()));
    }

    let ui = &context.ui;
    if ui.is_json() {
        ui.json(&json!({"schema": SCHEMA, "runs": rows}));
        return Ok(Exit::Done);
    }
    if rows.is_empty() {
        ui.info("No runs found.");
        return Ok(Exit::Done);
    }

    ui.data(&runs_view::build_table(&rows).render(ui.paint(), ui.screen.stdout_columns));
    for row in rows.iter().filter(|row| row.state != RunStanding::Running) {
        for left in &row.left {
            ui.warn(&format!("run {} has not reverted a change: {left}", row.id));
        }
    }
    if let Some(row) = rows.iter().find(|row| row.resumable) {
        ui.hint(suggest_resuming(&row.id));
    } else if let Some(row) = rows.iter().find(|row| row.state.is_resumable()) {
        ui.hint(suggest_abandoning(&row.id));
    }
    Ok(Exit::Done)
}

/// Without `to`, the report goes to a file if stdout is a terminal, otherwise to stdout.
async fn report(context: &Context, run: Option<&str>, form: ReportForm, to: Option<&Path>) -> Result<Exit, Failure> {
    let stored = find_anywhere(context, run).await?;
    let page = report::render(&stored, form);
    if to.is_none() && !context.ui.is_stdout_terminal() {
        context.ui.raw(page.as_bytes());
        return Ok(Exit::Done);
    }
    let own = PathBuf::from(format!("{}.{}", stored.id, form.file_extension()));
    let file = to.unwrap_or(own.as_path());
    if to.is_none() && file.exists() {
        return Err(Failure::refused(format!("cannot write the report: {} already exists", file.display()))
            .hint(etcdops("runs report").arg(&stored.id).arg("--save").placeholder("FILE")));
    }
    write_private(file, page.as_bytes()).map_err(|error| Failure::from_error(Exit::Refused, &error))?;
    context.ui.info(&format!("Wrote {}", file.display()));
    Ok(Exit::Done)
}

fn show(context: &Context, stored: &StoredRun, plan: bool) {
    let ui = &context.ui;
    if ui.is_json() {
        let mut renderer = JsonEvents::new(ui);
        stored.events.iter().for_each(|event| renderer.show(event));
        return;
    }
    if plan {
        show_plan(ui, stored);
    }
    if ui.options.verbose > 0 {
        let mut renderer = Lines::new(ui).from_record();
        stored.events.iter().for_each(|event| renderer.show(event));
    } else {
        ui.data(&report::record::render(stored, ui));
    }
    if can_follow(context, stored) {
        ui.hint(Hint::when("to watch its progress", etcdops("runs show").arg(&stored.id).arg("--follow")));
    } else if runs_view::determine_standing(&stored.state) != RunStanding::Running {
        show_leftovers(context, stored);
    }
}

/// Only the account of a running run has its progress.
fn can_follow(context: &Context, stored: &StoredRun) -> bool {
    runs_view::determine_standing(&stored.state) == RunStanding::Running
        && context.runs().journal_path(&stored.id).exists()
}

fn show_plan(ui: &Ui, stored: &StoredRun) {
    let view = View::new(ui.screen.prose_width(), ui.paint());
    ui.data(&format!("{}\n", plan_view::render(&stored.plan, &view)));
}

/// What the run has left undone, and how to go on.
fn show_leftovers(context: &Context, stored: &StoredRun) {
    let ui = &context.ui;
    for call in left_behind::describe_unknown_outcomes(stored) {
        ui.warn(&format!("outcome unknown: {call}"));
    }
    for left in left_behind::describe_leftovers(&stored.plan, &stored.state) {
        ui.warn(&left);
    }

    if !runs_view::determine_standing(&stored.state).is_resumable() {
        return;
    }
    if stored.summary().predates_recovery(LocalRuns::read(context, &stored.plan.cluster.name).summaries()) {
        ui.hint(suggest_abandoning(stored.id.as_str()));
    } else {
        ui.hint(suggest_resuming(stored.id.as_str()));
    }
}

fn suggest_abandoning(run: &str) -> Hint {
    Hint::when("the run predates a recovery, so abandon it", etcdops("runs abandon").arg(run))
}

fn suggest_resuming(run: &str) -> Hint {
    Hint::when("continue with", etcdops("resume").arg(run))
        .or(Hint::when("abandon the run", etcdops("runs abandon").arg(run)))
}

/// The run of this account, or else the one whose journal a host has.
async fn find_anywhere(context: &Context, name: Option<&str>) -> Result<StoredRun, Failure> {
    let missing = match find(context, name) {
        Ok(stored) => return Ok(runs::fetch_latest_record(context, stored).await),
        Err(missing) => missing,
    };
    let runs = runs::load_selected_cluster_runs(context).await;
    let found = name.map_or_else(|| runs.all().first(), |name| runs::find_remote_run(&runs, name));
    let Some((run, host)) = found.and_then(|run| Some((&run.summary.run, run.source_host.as_ref()?))) else {
        return Err(missing);
    };
    let (settings, transport) = context.without_password().load_and_connect().await?;
    adopt::read_remote_run(run, host, &settings.cluster, &transport).await?.ok_or(missing)
}

fn find(context: &Context, run: Option<&str>) -> Result<StoredRun, Failure> {
    let store = context.runs();
    let id = match run {
        Some(prefix) => store.find(prefix).map_err(|error| wrong(&error))?,
        None => {
            let newest = store.find_newest(context.global.cluster.as_deref()).map_err(|error| wrong(&error))?;
            newest.ok_or_else(|| Failure::usage("no runs found"))?
        }
    };
    store.load(&id).map_err(|error| wrong(&error))
}

fn wrong(error: &StoreError) -> Failure {
    Failure::from_error(Exit::Usage, error)
}
