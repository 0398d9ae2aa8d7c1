//! `etcdops clean`: deletes old data that earlier runs left on hosts, or moves it to the backup store.

use crate::base::hint::{Hint, etcdops};
use crate::cluster::old_data_place::OldDataPlace;
use crate::op::host::old_data_dirs::move_command;
use crate::procedures::maintenance::old_data_dirs::CleanupDecision;
use crate::session::input::hosts::select_hosts;
use crate::session::runs::cleanup::{Cleanup, UniqueData, suggest_move};
use crate::session::{Context, Exit, Failure};
use crate::ui::clean_view;

#[derive(Clone, Debug, clap::Args)]
pub struct CleanArgs {
    /// Hosts to clean (default: all)
    #[arg(value_name = "HOST")]
    pub hosts: Vec<String>,
    /// Move data that would be kept off its host. PLACE must be `backups`, the backup store
    #[arg(long, value_name = "PLACE")]
    pub old_data_to: Option<OldDataPlace>,
    /// Show what would be deleted and kept, then exit
    #[arg(long)]
    pub plan: bool,
    /// Skip confirmation (requires HOST or --all-hosts)
    #[arg(long, short = 'y')]
    pub yes: bool,
    /// Allow --yes to clean every host
    #[arg(long, conflicts_with = "hosts")]
    pub all_hosts: bool,
}

pub async fn run(context: &Context, args: &CleanArgs) -> Result<Exit, Failure> {
    if args.yes && args.hosts.is_empty() && !args.all_hosts {
        return Err(Failure::usage("cannot use --yes without a host name or --all-hosts").hint(
            Hint::when("for one host", etcdops("clean").placeholder("HOST").arg("--yes"))
                .otherwise(Hint::when("for all hosts", etcdops("clean").args(["--all-hosts", "--yes"]))),
        ));
    }

    let unique_data = match &args.old_data_to {
        None => UniqueData::Keep,
        Some(OldDataPlace::BackupStore) => UniqueData::Move,
        Some(other) => {
            return Err(Failure::usage(format!(
                "invalid --old-data-to {other}: clean moves data only to the backup store"
            ))
            .hint(move_command(args.hosts.iter().map(String::as_str))));
        }
    };

    let settings = context.settings().await?;
    let hosts = select_hosts(&settings, &args.hosts)?;
    let transport = context.connect(&settings).await?;
    let cleanup = Cleanup { context, settings: &settings, transport: &transport, hosts: &hosts, unique_data };
    let decisions = cleanup.decide().await?;

    let ui = &context.ui;
    if ui.is_json() {
        ui.json(&clean_view::build_document(&settings.cluster, &decisions));
    } else if !decisions.is_empty() {
        ui.data(&clean_view::build_table(&decisions).render(ui.paint(), ui.screen.stdout_columns));
    }

    let removable: Vec<&CleanupDecision> = decisions.iter().filter(|decision| decision.is_removable).collect();
    if removable.is_empty() {
        ui.info("Nothing to delete.");
    } else if !args.plan {
        cleanup.confirm_and_delete(&removable, args.yes).await?;
    }

    suggest_move(context, &decisions);
    Ok(Exit::Done)
}
