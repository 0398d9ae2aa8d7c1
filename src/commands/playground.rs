//! `etcdops playground`: a disposable local cluster of real etcd processes.

mod accident;
mod launcher;
mod status;
mod stops;
mod tour;
mod up;

use std::path::Path;

use serde_json::json;

use self::launcher::Launcher;
use crate::base::machine;
use crate::playground::{self, PlaygroundError, default_root, layout, power};
use crate::session::{Context, Exit, Failure};

#[derive(Clone, Debug, clap::Subcommand)]
pub enum PlaygroundCommand {
    /// Try the main commands, from health to recovery
    ///
    /// The tour takes about five minutes, and you can leave it at any point. It uses only the playground, and creates
    /// one if there is none.
    Tour(tour::TourArgs),
    /// Create the playground, or bring its hosts and members back
    Up(up::UpArgs),
    /// Damage the playground to practice a repair
    ///
    /// No other cluster can be selected. 'etcdops playground up' powers dead hosts on again.
    Break(accident::BreakArgs),
    /// Stop the playground and delete its data
    Down,
    /// Show the state of each process and member
    Status,
    /// Drop the packets to a host for as long as it is powered off
    #[command(hide = true, name = power::DROP_PACKETS_COMMAND)]
    DropPackets { host: String },
}

pub async fn run(context: &Context, what: &PlaygroundCommand) -> Result<Exit, Failure> {
    machine::require_linux("the playground")?;
    let root = default_root()
        .ok_or_else(|| Failure::usage("cannot locate the playground: neither $XDG_DATA_HOME nor $HOME is set"))?;
    launcher::name_program_by_path(context);

    match what {
        PlaygroundCommand::Tour(args) => {
            refuse_other_cluster(context)?;
            tour::run(&Launcher::new(context, &root), args).await
        }
        PlaygroundCommand::Up(args) => up::run(&Launcher::new(context, &root), args).await,
        PlaygroundCommand::Break(args) => {
            refuse_other_cluster(context)?;
            accident::run(&Launcher::new(context, &root), args).await
        }
        PlaygroundCommand::Down => down(context, &root).await,
        PlaygroundCommand::Status => status::run(&Launcher::new(context, &root)).await,
        PlaygroundCommand::DropPackets { host } => accident::drop_packets(context, &root, host).await,
    }
}

/// These flags have no effect here, but the operator would assume that the named cluster has been damaged.
fn refuse_other_cluster(context: &Context) -> Result<(), Failure> {
    let global = &context.global;
    let names_other = global.cluster.as_deref().is_some_and(|name| name != layout::CLUSTER);
    if !names_other && global.endpoints.is_empty() && global.discovery_srv.is_none() {
        return Ok(());
    }

    Err(Failure::usage(format!("cannot use `{}` on another cluster", global.command))
        .cause("nothing was changed")
        .hint("omit --cluster, --endpoints and --discovery-srv"))
}

async fn down(context: &Context, root: &Path) -> Result<Exit, Failure> {
    let ui = &context.ui;
    let done = playground::down(root).await.map_err(|error| failure(&error))?;

    if ui.is_json() {
        let stopped = done.as_ref().map_or_default(|done| done.stopped.clone());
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

/// The error of a command, with its exit code and hint.
fn failure(error: &PlaygroundError) -> Failure {
    let exit = match error {
        PlaygroundError::InvalidMemberCount { .. }
        | PlaygroundError::NotExecutable { .. }
        | PlaygroundError::UnknownHost { .. }
        | PlaygroundError::NotEtcd { .. }
        | PlaygroundError::TooOld { .. } => Exit::Usage,
        error if error.has_made_changes() => Exit::Failed,
        _ => Exit::Refused,
    };
    Failure::from_error(exit, error).maybe_hint(error.hint())
}
