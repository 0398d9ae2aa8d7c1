//! `etcdops playground up`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};

use super::{Launcher, failure};
use crate::base::humanize::and_list;
use crate::cluster::host::Host;
use crate::playground::keys::Keys;
use crate::playground::state::PlaygroundState;
use crate::playground::{self, Options, Up, UpKind, layout};
use crate::session::backups::pins;
use crate::session::last_known::remembered;
use crate::session::{Context, Exit, Failure};
use crate::ui::text::{count, wrap};

/// The time that `up` waits for health without `--timeout`.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Enough to replace a dead host, and then the two hosts of a lost quorum.
pub(super) const SAMPLE_SPARES: usize = 3;

/// Shown once, when the playground is made.
const DIFFERENCES: &str = "Playground members are plain processes, not systemd units. They are not masked, and do not restart after a crash or \
    a reboot. A reboot also cancels changes that are scheduled with `--for`.";

#[derive(Clone, Debug, Default, clap::Args)]
pub struct UpArgs {
    /// Add sample keys and a backup if there are no keys
    #[arg(long)]
    pub(super) sample: bool,

    /// Start N members, from 1 to 9 (default: 3)
    #[arg(long, value_name = "N")]
    pub(super) members: Option<usize>,

    /// Add N spare hosts for new members (default: 0, or 3 with --sample)
    #[arg(long, value_name = "N")]
    pub(super) spares: Option<usize>,

    /// Use this etcd binary or directory (default: etcd on PATH)
    #[arg(long, value_name = "PATH")]
    pub(super) etcd: Option<PathBuf>,
}

pub(super) async fn run(launcher: &Launcher<'_>, args: &UpArgs) -> Result<Exit, Failure> {
    let ui = &launcher.context.ui;
    let done = bring_up(launcher, args).await?;
    if ui.is_json() {
        ui.json(&up_json(launcher.root, &done));
        return Ok(Exit::Done);
    }

    if !done.powered_on.is_empty() {
        ui.data(&format!("Powered on {}.", and_list(&done.powered_on)));
    }
    ui.data(&up_text(launcher, &done));
    if done.kind == UpKind::New {
        ui.info(&format!("\n{}", wrap("", DIFFERENCES, ui.screen.stderr_width())));
    }
    Ok(Exit::Done)
}

/// Creates or restarts the playground, and adds the sample if that is requested.
pub(super) async fn bring_up(launcher: &Launcher<'_>, args: &UpArgs) -> Result<Up, Failure> {
    let context = launcher.context;
    let root = launcher.root;
    let exists = PlaygroundState::load(root).map_err(|error| failure(&error))?.is_some();
    let default_spares = (args.sample && !exists).then_some(SAMPLE_SPARES);
    let options = Options {
        members: args.members,
        spare: args.spares.or(default_spares),
        etcd: args.etcd.clone(),
        is_rehearsal: false,
        enables_v2: false,
        last_members: remembered::read_last_known_state(layout::CLUSTER).members,
        timeout: context.global.timeout.map_or(TIMEOUT, |timeout| timeout.0),
    };

    let tell = |text: &str| context.ui.info(text);
    let done = playground::up(root, &options, &tell).await.map_err(|error| failure(&error))?;
    if done.kind == UpKind::New {
        remembered::forget(layout::CLUSTER);
        delete_earlier_runs(context, root).await;
    }

    if args.sample {
        add_sample(launcher, &done.state).await?;
    }
    Ok(done)
}

/// Deletes the run records of earlier playgrounds in `root`. The new hosts have the same names, so `health` would
/// report these runs as unfinished, and their dead hosts as back.
async fn delete_earlier_runs(context: &Context, root: &Path) {
    let runs = context.runs();
    let is_in_root = |host: &Host| host.service.process_dir.as_ref().is_some_and(|dir| dir.starts_with(root));

    for (run, _) in runs.summaries(Some(layout::CLUSTER)).unwrap_or_default() {
        let Ok(stored) = runs.load(&run) else { continue };
        let cluster = &stored.plan.cluster;
        if !cluster.hosts.iter().any(is_in_root) || runs.delete(layout::CLUSTER, std::slice::from_ref(&run)) == 0 {
            continue;
        }

        if let Some((store, pin)) = pins::find(cluster, &run).await {
            pins::remove(context, &store, &pin).await;
        }
    }
}

async fn add_sample(launcher: &Launcher<'_>, state: &PlaygroundState) -> Result<(), Failure> {
    let keys = Keys::connect(launcher.root, state).await.map_err(|error| failure(&error))?;
    if !keys.add_sample().await.map_err(|error| failure(&error))? {
        return Ok(());
    }

    launcher.context.ui.info("wrote sample keys under /shop/, taking a backup");
    launcher.run_silently("backup --yes --quiet").await.map_err(|reason| {
        Failure::new(Exit::Failed, "failed to back up the sample keys").cause(reason).hint(launcher.describe("backup"))
    })
}

fn up_text(launcher: &Launcher<'_>, done: &Up) -> String {
    let members = count(done.members, "member");
    let head = match &done.kind {
        UpKind::New => format!("The playground is up: {members}, etcd {}.", done.state.version),
        UpKind::StartedAgain(hosts) => format!("The playground is up again: started {}.", hosts.join(", ")),
        UpKind::Already => return format!("The playground is already up: {members}, all healthy."),
    };

    format!(
        "{head}\nFiles: {}\n\nTry:\n  {}\n  \
         etcdops playground tour    # the main commands in five minutes\n  \
         etcdops playground down    # stop and delete it",
        launcher.root.display(),
        launcher.describe("health"),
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
        "powered_on": done.powered_on,
        "cluster": layout::CLUSTER,
        "version": done.state.version,
        "etcd": done.state.etcd,
        "folder": root,
        "inventory": layout::inventory_path(root),
        "endpoints": done.state.members().map(crate::playground::state::PlayHost::client_url).collect::<Vec<_>>(),
    })
}
