//! `upgrade`, `downgrade`: run the runbook `upgrade`.

use serde_json::json;

use crate::session::act::{non_empty_parameters, plan_and_run};
use crate::session::input::act_options::ActOptions;
use crate::session::input::install_options::InstallOptions;
use crate::session::{Context, Exit, Failure};

#[derive(Clone, Debug, clap::Args)]
pub struct UpgradeArgs {
    /// Move to this version: 3.6.16, or 3.6 for the newest available patch release
    #[arg(long, value_name = "VERSION")]
    pub to: String,
    #[command(flatten)]
    pub install: InstallOptions,
    /// Skip the initial backup
    #[arg(long)]
    pub no_backup: bool,
    #[command(flatten)]
    pub act: ActOptions,
}

/// `down`: to an older version.
pub async fn run(context: &Context, args: &UpgradeArgs, down: bool) -> Result<Exit, Failure> {
    let take_backup = ("take_backup", json!(!args.no_backup));
    let mut parameters = non_empty_parameters([("to", json!(args.to)), ("down", json!(down)), take_backup]);
    parameters.extend(args.install.parameters()?);
    plan_and_run(context, &args.act, "upgrade", parameters).await
}
