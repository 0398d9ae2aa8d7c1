//! `etcdops rehearse`: a recovery from the newest backup, on a temporary cluster of this machine that only its user can read.

mod binaries;
mod choice;
mod differences;
mod drill;
mod gaps;
mod place;

use std::path::PathBuf;

use serde_json::json;

use self::choice::Rehearsed;
use self::place::Workspace;
use crate::backup_list::BackupList;
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::format_count;
use crate::base::machine;
use crate::base::size::format_bytes;
use crate::procedures::jobs::Task;
use crate::procedures::recovery::rehearsal::{Rehearsal, SCHEMA};
use crate::session::backups::reader::resolve_file_path;
use crate::session::bastion::timer::job::{self, JobArgs};
use crate::session::bastion::{dirs, signals, timer};
use crate::session::input::act_options::ActOptions;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::ui::rebuild_view;
use crate::ui::text::wrap;

#[derive(Clone, Debug, clap::Args)]
pub struct RehearseArgs {
    /// Backup or snapshot file to restore (default: same as recover --from-backup)
    #[arg(value_name = "BACKUP|FILE")]
    pub backup: Option<String>,
    /// Use this etcd binary or directory (default: tools in the inventory, then PATH)
    #[arg(long, value_name = "PATH")]
    pub etcd: Option<PathBuf>,
    /// Create the temporary cluster in DIR (default: in a private backup store, otherwise in /var/tmp)
    #[arg(long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// Install a systemd timer on this machine that rehearses every INTERVAL (1d, 7d)
    #[arg(long, value_name = "INTERVAL", conflicts_with = "backup")]
    pub install_timer: Option<Span>,
    /// Remove the rehearsal timer
    #[arg(long, conflicts_with_all = ["backup", "install_timer"])]
    pub remove_timer: bool,
    #[command(flatten)]
    pub job: JobArgs,
    /// Show the plan and exit
    #[arg(long)]
    pub plan: bool,
    /// Skip confirmation when installing or removing the timer
    #[arg(long, short = 'y')]
    pub yes: bool,
    /// Clean up DIR after the parent etcdops process exits
    #[arg(long, hide = true, value_name = "DIR")]
    pub watch: Option<PathBuf>,
}

pub async fn run(context: &Context, args: &RehearseArgs) -> Result<Exit, Failure> {
    machine::require_linux("a rehearsal")?;
    if let Some(dir) = &args.watch {
        return place::watch(dir).await;
    }
    let options = ActOptions { plan: args.plan, yes: args.yes, ..ActOptions::default() };
    if args.remove_timer {
        return timer::remove(context, Task::Rehearse, &options).await;
    }
    if let Some(every) = args.install_timer {
        return timer::install(context, Task::Rehearse, every, build_argv(args)?, &[], &options).await;
    }

    let job = args.job.identify(Task::Rehearse).await;
    job::run(context, job, async |_| Box::pin(plan_or_rehearse(context, args)).await).await
}

async fn plan_or_rehearse(context: &Context, args: &RehearseArgs) -> Result<Exit, Failure> {
    let is_file = args.backup.as_ref().is_some_and(|name| resolve_file_path(&BackupList::default(), name).is_some());
    let settings = if is_file { context.settings_or_standalone().await? } else { context.local_settings().await? };
    let chosen = choice::chosen(context, &settings, args).await?;
    if args.plan {
        context.ui.data(&plan(context, &settings, &chosen));
        return Ok(Exit::Done);
    }
    rehearse(context, &settings, &chosen).await
}

/// The flags that hold for each rehearsal of a timer.
fn build_argv(args: &RehearseArgs) -> Result<Vec<String>, Failure> {
    let mut command_line = vec!["rehearse".to_owned()];
    for (flag, path) in [("--etcd", &args.etcd), ("--dir", &args.dir)] {
        if let Some(path) = path {
            command_line.extend([flag.to_owned(), timer::absolute_utf8_path(path)?]);
        }
    }
    Ok(command_line)
}

fn headline(context: &Context, settings: &Settings, chosen: &Rehearsed) -> String {
    let manifest = &chosen.kept.manifest;
    let name = &manifest.name;
    let age = manifest.format_age(context.now());
    let cluster = &settings.cluster.name;
    let members = format_count(chosen.members as u64, "member", "members");
    let place = format!("on this machine, with {members} on etcd {}", chosen.binaries.version);
    if chosen.is_file() {
        return format!("Rehearse a recovery from {name} {place}. No other cluster is touched.");
    }
    format!(
        "Rehearse the recovery of {cluster} from backup {name} (taken {age} ago) {place}. {cluster} itself is not touched."
    )
}

fn plan(context: &Context, settings: &Settings, chosen: &Rehearsed) -> String {
    let width = context.ui.screen.prose_width();
    let mut lines = vec![wrap("", &headline(context, settings, chosen), width), String::new()];
    let steps = [
        format!(
            "Create a temporary cluster in {} (up to {}). It listens on 127.0.0.1 and requires client certificates.",
            chosen.parent.display(),
            format_bytes(chosen.needed)
        ),
        "Kill all its members".to_owned(),
        format!("Recover it: {}", etcdops("recover").args(["--from-backup", &chosen.kept.manifest.name])),
        "Delete it, even if this command is killed".to_owned(),
    ];
    for (place, step) in steps.iter().enumerate() {
        lines.push(wrap(&format!("  {}. ", place + 1), step, width));
    }
    lines.extend([String::new(), "Differences in a real recovery:".to_owned()]);
    let differs = differences::all(&settings.cluster, &chosen.kept.manifest, chosen.binaries.version);
    lines.extend(differs.iter().map(|text| wrap("  - ", text, width)));
    lines.join("\n")
}

async fn rehearse(context: &Context, settings: &Settings, chosen: &Rehearsed) -> Result<Exit, Failure> {
    let ui = &context.ui;
    let width = ui.screen.stderr_width();
    ui.info(&format!("{}\n", wrap("", &headline(context, settings, chosen), width)));

    let at = context.now();
    let place = Workspace::make(&chosen.parent).await?;
    let ended = tokio::select! {
        ended = drill::run(context, settings, chosen, &place) => Some(ended),
        () = signals::wait_for_shutdown() => None,
    };
    let cleared = place.remove().await;
    let Some(ended) = ended else {
        cleared?;
        return Err(Failure::new(Exit::Declined, "interrupted; the temporary cluster was deleted"));
    };

    let manifest = &chosen.kept.manifest;
    let gaps = Box::pin(gaps::find(&settings.cluster, chosen)).await;
    let rehearsal = Rehearsal {
        schema: SCHEMA.to_owned(),
        cluster: settings.cluster.name.clone(),
        at,
        backup: manifest.name.clone(),
        backup_taken: manifest.taken,
        members: chosen.members,
        etcd: chosen.binaries.version,
        took_ms: ended.took_ms,
        without_service_ms: ended.without_service_ms,
        failure: ended.failure,
        differs: differences::all(&settings.cluster, manifest, chosen.binaries.version),
        gaps,
    };

    // A file may belong to any cluster, so its rehearsal says nothing about the backups of this one.
    if !chosen.is_file()
        && let Err(error) = rehearsal.write(&dirs::rehearsals())
    {
        ui.warn(&format!("failed to record the rehearsal for `health`: {error}"));
    }
    tell(context, &rehearsal, chosen);
    cleared?;

    match rehearsal.failure {
        None => Ok(Exit::Done),
        Some(reason) => {
            Err(Failure::new(Exit::Failed, format!("the rehearsal failed; {} was not touched", rehearsal.cluster))
                .cause(reason)
                .hint(Hint::text("a real recovery may fail the same way; fix the cause").and_run(etcdops("rehearse"))))
        }
    }
}

fn tell(context: &Context, rehearsal: &Rehearsal, chosen: &Rehearsed) {
    let ui = &context.ui;
    if ui.is_json() {
        ui.json(&json!(rehearsal));
        return;
    }
    if rehearsal.failure.is_some() {
        return;
    }
    let width = ui.screen.prose_width();
    let mut lines = vec![String::new(), format!("The recovery took {}.", rehearsal.times())];
    lines.push("Differences in a real recovery:".to_owned());
    lines.extend(rehearsal.differs.iter().map(|text| wrap("  - ", text, width)));
    if let Some(gaps) = &rehearsal.gaps {
        lines.extend([String::new(), rebuild_view::render_gaps(ui, gaps)]);
    }

    let untouched =
        if chosen.is_file() { "No other cluster was".to_owned() } else { format!("{} was not", rehearsal.cluster) };
    lines.push(format!("\nRehearsal passed. {untouched} touched."));
    ui.data(&lines.join("\n"));
}
