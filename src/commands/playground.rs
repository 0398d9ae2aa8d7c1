//! `etcdops playground up|down|status`: a throw-away local cluster of real etcd processes.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};

use crate::base::clock::rfc3339;
use crate::base::machine;
use crate::cluster::observed::Observed;
use crate::playground::{self, MemberResponse, Options, PlaygroundError, Status, Up, UpKind, default_root, layout};
use crate::session::{Context, Exit, Failure, remembered};
use crate::ui::paint::Tone;
use crate::ui::table::{Cell, Column, Table};
use crate::ui::text::{count, wrap};

/// The time that `up` waits for health without `--timeout`.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Debug, clap::Subcommand)]
pub enum PlaygroundCommand {
    /// Create the playground, or restart its stopped members
    Up(UpArgs),
    /// Stop the playground and delete its data
    Down,
    /// Show the state of each process and member
    Status,
}

#[derive(Clone, Debug, clap::Args)]
pub struct UpArgs {
    /// Start N members, from 1 to 9 (default: 3)
    #[arg(long, value_name = "N")]
    members: Option<usize>,

    /// Add N spare hosts for add-member (default: 0)
    #[arg(long, value_name = "N")]
    spare: Option<usize>,

    /// Use this etcd binary or directory (default: etcd on PATH)
    #[arg(long, value_name = "PATH")]
    etcd: Option<PathBuf>,
}

pub async fn run(context: &Context, what: &PlaygroundCommand) -> Result<Exit, Failure> {
    machine::require_linux("the playground")?;
    let root = default_root()
        .ok_or_else(|| Failure::usage("cannot locate the playground: neither $XDG_DATA_HOME nor $HOME is set"))?;
    match what {
        PlaygroundCommand::Up(args) => up(context, args, &root).await,
        PlaygroundCommand::Down => down(context, &root).await,
        PlaygroundCommand::Status => status(context, &root).await,
    }
}

async fn up(context: &Context, args: &UpArgs, root: &Path) -> Result<Exit, Failure> {
    let options = Options {
        members: args.members,
        spare: args.spare,
        etcd: args.etcd.clone(),
        tls: false,
        timeout: context.global.timeout.map_or(TIMEOUT, |timeout| timeout.0),
    };
    let tell = |text: &str| context.ui.info(text);
    let done = playground::up(root, &options, &tell).await.map_err(|error| failure(&error))?;
    if done.kind == UpKind::New {
        remembered::forget(layout::CLUSTER);
    }
    if context.ui.is_json() {
        context.ui.json(&up_json(root, &done));
    } else {
        context.ui.data(&up_text(root, &done));
        if done.kind == UpKind::New {
            let width = context.ui.screen.talk_width();
            context.ui.info(&wrap("", DIFFERENCES, width));
        }
    }
    Ok(Exit::Done)
}

/// Shown once, when the playground is made.
const DIFFERENCES: &str = "Playground members are plain processes, not systemd units. They are not masked, and do not restart after a crash or \
    a reboot. A reboot also cancels changes that are scheduled with `--for`.";

fn up_text(root: &Path, done: &Up) -> String {
    let members = count(done.state.members().count(), "member");
    let head = match &done.kind {
        UpKind::New => format!("The playground is up: {members}, etcd {}.", done.state.version),
        UpKind::StartedAgain(hosts) => format!("The playground is up again: started {}.", hosts.join(", ")),
        UpKind::Already => {
            return format!("The playground is already up: {members}, all healthy.");
        }
    };
    format!(
        "{head}\nFiles: {}\n\nTry:\n  \
         etcdops --cluster playground health\n  etcdops --cluster playground members\n  \
         etcdops playground down    # stop and delete it",
        root.display(),
    )
}

fn up_json(root: &Path, done: &Up) -> Value {
    let (outcome, started) = match &done.kind {
        UpKind::New => ("new", done.state.members().map(|host| host.name.clone()).collect()),
        UpKind::StartedAgain(hosts) => ("started-again", hosts.clone()),
        UpKind::Already => ("already", Vec::new()),
    };
    json!({
        "schema": "etcdops/playground-up/v1",
        "outcome": outcome,
        "started": started,
        "cluster": layout::CLUSTER,
        "version": done.state.version,
        "etcd": done.state.etcd,
        "folder": root,
        "inventory": layout::inventory_path(root),
        "endpoints": done.state.members().map(crate::playground::state::PlayHost::client_url).collect::<Vec<_>>(),
    })
}

async fn down(context: &Context, root: &Path) -> Result<Exit, Failure> {
    let ui = &context.ui;
    let done = playground::down(root).await.map_err(|error| failure(&error))?;
    if ui.is_json() {
        let stopped = done.as_ref().map(|done| done.stopped.clone()).unwrap_or_default();
        ui.json(&json!({
            "schema": "etcdops/playground-down/v1",
            "stopped": stopped,
            "removed": done.as_ref().map(|done| done.removed.clone()),
        }));
        return Ok(Exit::Done);
    }
    let Some(done) = done else {
        ui.data("No playground to delete.");
        return Ok(Exit::Done);
    };
    let stopped = match done.stopped.as_slice() {
        [] => "No member was running.".to_owned(),
        hosts => format!("Stopped {}.", hosts.join(", ")),
    };
    if !done.killed.is_empty() {
        ui.warn(&format!("killed {} after a graceful stop timed out", done.killed.join(", ")));
    }
    ui.data(&format!("{stopped} Removed {}.", done.removed.display()));
    Ok(Exit::Done)
}

async fn status(context: &Context, root: &Path) -> Result<Exit, Failure> {
    let ui = &context.ui;
    let Some(status) = playground::status(root).map_err(|error| failure(&error))? else {
        return Err(Failure::refused("no playground found").hint("etcdops playground up"));
    };
    let transport = playground::connect(root, &status.state);
    let observed = playground::query_members(root, &status.state, &transport).await;
    let responses = playground::member_responses(root, &status.state, &observed);
    if ui.is_json() {
        ui.json(&status_json(root, &status, &responses));
    } else {
        ui.data(&status_table(&status, &responses).render(ui.paint(), ui.screen.data_columns));
    }
    let exit = verdict(&observed, &responses);
    if exit != Exit::Done {
        ui.hint("to start stopped members: etcdops playground up\nfor details: etcdops health");
    }
    Ok(exit)
}

fn verdict(observed: &Observed, responses: &[(String, MemberResponse)]) -> Exit {
    let all_healthy = responses
        .iter()
        .all(|(_, response)| matches!(response, MemberResponse::Healthy { .. } | MemberResponse::NoMember));
    match (observed.quorum_verified, all_healthy) {
        (true, true) => Exit::Done,
        (true, false) => Exit::Degraded,
        (false, _) => Exit::NoQuorum,
    }
}

fn status_table(status: &Status, responses: &[(String, MemberResponse)]) -> Table {
    let mut table = Table::new([
        Column::Name("HOST"),
        Column::Name("PROCESS"),
        Column::Number("PID"),
        Column::Name("ENDPOINT"),
        Column::Name("VERSION"),
        Column::Prose("MEMBER"),
    ]);
    for (host, (_, response)) in status.hosts.iter().zip(responses) {
        let (member, version, tone) = match response {
            MemberResponse::Healthy { role, version } => (format!("healthy, {role}"), version.as_str(), Tone::Good),
            MemberResponse::Unhealthy(reason) => (reason.clone(), "", Tone::Bad),
            MemberResponse::NoProcess => ("not running".to_owned(), "", Tone::Bad),
            MemberResponse::NoMember => ("none (spare)".to_owned(), "", Tone::Plain),
        };
        table.row([
            Cell::new(&host.host),
            Cell::new(host.process.to_string()),
            Cell::new(host.pid.map_or_else(String::new, |pid| pid.to_string())),
            Cell::new(&host.client_url),
            Cell::new(version),
            Cell::toned(member, tone),
        ]);
    }
    table
}

fn status_json(root: &Path, status: &Status, responses: &[(String, MemberResponse)]) -> Value {
    let hosts = status.hosts.iter().zip(responses).map(|(host, (_, response))| {
        let (healthy, role, cause) = match response {
            MemberResponse::Healthy { role, .. } => (Some(true), Some(role), None),
            MemberResponse::Unhealthy(reason) => (Some(false), None, Some(reason.as_str())),
            MemberResponse::NoProcess => (Some(false), None, Some("its process does not run")),
            MemberResponse::NoMember => (None, None, None),
        };
        json!({
            "host": host.host, "process": host.process, "pid": host.pid, "endpoint": host.client_url,
            "healthy": healthy, "role": role, "cause": cause,
        })
    });
    json!({
        "schema": "etcdops/playground-status/v1",
        "cluster": layout::CLUSTER,
        "folder": root,
        "etcd": status.state.etcd,
        "version": status.state.version,
        "created": rfc3339(status.state.created),
        "hosts": hosts.collect::<Vec<_>>(),
    })
}

fn failure(error: &PlaygroundError) -> Failure {
    let exit = match error {
        PlaygroundError::InvalidMemberCount { .. }
        | PlaygroundError::NotExecutable { .. }
        | PlaygroundError::NotEtcd { .. }
        | PlaygroundError::TooOld { .. } => Exit::Usage,
        error if error.has_made_changes() => Exit::Failed,
        _ => Exit::Refused,
    };
    Failure::from_error(exit, error).maybe_hint(error.hint())
}
