//! `etcdops playground break`.

use std::path::Path;

use serde_json::{Value, json};

use super::{Launcher, failure};
use crate::base::hint::etcdops;
use crate::base::humanize::{and_list, format_count};
use crate::base::size::format_bytes;
use crate::playground::PlaygroundError;
use crate::playground::accident::{self, Accident, Damage};
use crate::playground::power::DroppedPorts;
use crate::playground::state::PlaygroundState;
use crate::session::{Context, Exit, Failure};
use crate::ui::text::wrap;

#[derive(Clone, Debug, clap::Args)]
pub struct BreakArgs {
    /// What happens to the playground
    #[arg(value_name = "ACCIDENT", value_enum)]
    accident: Accident,

    /// With dead-host, the host to power off (default: the last running voter)
    #[arg(value_name = "HOST")]
    host: Option<String>,
}

pub(super) async fn run(launcher: &Launcher<'_>, args: &BreakArgs) -> Result<Exit, Failure> {
    if args.host.is_some() && args.accident != Accident::DeadHost {
        return Err(Failure::usage("only the accident `dead-host` takes a host")
            .hint(etcdops("help").args(["playground", "break"])));
    }

    let ui = &launcher.context.ui;
    let caused = accident::cause(launcher.root, args.accident, args.host.as_deref()).await;
    let damage = caused.map_err(|error| failure(&error))?;
    if ui.is_json() {
        ui.json(&to_json(args.accident, &damage));
        return Ok(Exit::Done);
    }

    ui.data(&wrap("", &describe(&damage), ui.screen.prose_width()));
    let mut hints = vec![format!("to see the damage: {}", launcher.describe(find_diagnosis(args.accident)))];
    if matches!(damage, Damage::PoweredOff { .. }) {
        hints.push(format!("to restore power: {}", launcher.describe("playground up")));
    }
    // The commands already select the playground, so they must not get this command's flags.
    ui.info(&wrap("hint: ", &hints.join("\n"), ui.screen.stderr_width()));
    Ok(Exit::Done)
}

fn describe(damage: &Damage) -> String {
    match damage {
        Damage::PoweredOff { hosts } => format!("Powered off {}.", and_list(hosts)),
        Damage::DataDeleted { hosts } => format!("Killed etcd and deleted its data on {}.", and_list(hosts)),
        Damage::DatabaseFull { quota } => {
            format!("Lowered the quota to {} and filled the database. etcd refuses writes.", format_bytes(*quota))
        }
        Damage::KeysDeleted { count } => format!("Deleted {}.", format_count(*count, "key", "keys")),
    }
}

/// The command that shows the damage, and names the repair.
fn find_diagnosis(accident: Accident) -> &'static str {
    match accident {
        Accident::DeadHost | Accident::FullDatabase => "health",
        Accident::LostQuorum | Accident::LostData => "recover",
        Accident::DeletedKeys => "history",
    }
}

fn to_json(accident: Accident, damage: &Damage) -> Value {
    let mut document = json!({ "schema": "etcdops/playground-break/v1", "accident": accident });
    match damage {
        Damage::PoweredOff { hosts } | Damage::DataDeleted { hosts } => document["hosts"] = json!(hosts),
        Damage::DatabaseFull { quota } => document["quota"] = json!(quota),
        Damage::KeysDeleted { count } => document["deleted_keys"] = json!(count),
    }
    document
}

/// The background process of a host that is powered off. Its first line of output reports that it holds the ports.
pub(super) async fn drop_packets(context: &Context, root: &Path, name: &str) -> Result<Exit, Failure> {
    let state = PlaygroundState::load(root).and_then(|state| state.ok_or(PlaygroundError::NotFound));
    let state = state.map_err(|error| failure(&error))?;
    let host = state.host(name).ok_or_else(|| failure(&PlaygroundError::UnknownHost { host: name.to_owned() }))?;

    let ports = DroppedPorts::hold(host).await.map_err(|error| Failure::from_error(Exit::Failed, &error))?;
    context.ui.data(&format!("Dropping packets to {name}."));
    ports.keep_while_off(root, name).await;
    Ok(Exit::Done)
}
