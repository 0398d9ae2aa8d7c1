//! `etcdops clean`: deletes old data that earlier runs left on hosts.

use crate::procedures::maintenance::old_data_dirs::CleanupDecision;
use crate::session::cleanup::{confirm_and_delete, decide_cleanup};
use crate::session::hosts::select_hosts;
use crate::session::{Context, Exit, Failure};
use crate::ui::clean_view;

#[derive(Clone, Debug, clap::Args)]
pub struct CleanArgs {
    /// Hosts to clean (default: all)
    #[arg(value_name = "HOST")]
    pub hosts: Vec<String>,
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
        return Err(Failure::usage("cannot use --yes without a host name or --all-hosts")
            .hint("for one host: etcdops clean HOST --yes\nfor all hosts: etcdops clean --all-hosts --yes"));
    }

    let settings = context.settings().await?;
    let hosts = select_hosts(&settings, &args.hosts)?;
    let transport = context.connect(&settings).await?;
    let decisions = decide_cleanup(context, &settings, &transport, &hosts, true).await?;

    let ui = &context.ui;
    if ui.is_json() {
        ui.json(&clean_view::json(&settings.cluster, &decisions));
    } else if !decisions.is_empty() {
        ui.data(&clean_view::table(&decisions).render(ui.paint(), ui.screen.data_columns));
    }

    let removable: Vec<&CleanupDecision> = decisions.iter().filter(|decision| decision.is_removable).collect();
    if removable.is_empty() {
        ui.info("Nothing to delete.");
        return Ok(Exit::Done);
    }
    if args.plan {
        return Ok(Exit::Done);
    }
    confirm_and_delete(context, &settings, &transport, &hosts, &removable, args.yes).await
}
