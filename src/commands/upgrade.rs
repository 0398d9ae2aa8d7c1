//! `upgrade`, `downgrade`: run the runbook `upgrade`.

use std::path::PathBuf;

use serde_json::json;

use crate::session::act::{non_empty_parameters, plan_and_run};
use crate::session::act_options::{ActOptions, Parameters};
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

/// How another version gets onto the hosts.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct InstallOptions {
    /// Install from a local directory that has the etcd binaries, or one subdirectory per version
    #[arg(long, value_name = "DIR", group = "how")]
    pub binaries: Option<PathBuf>,
    /// Install this apt package, such as etcd-server
    #[arg(long, value_name = "NAME", group = "how")]
    pub package: Option<String>,
    /// Install by running COMMAND on each host, with $VERSION set
    #[arg(long, value_name = "COMMAND", group = "how")]
    pub command: Option<String>,
}

impl InstallOptions {
    /// The parameters of the runbook `upgrade`; empty: the inventory says how.
    pub(super) fn parameters(&self) -> Result<Parameters, Failure> {
        // Hosts and records know no current directory.
        let binaries = self.binaries.as_ref().map(std::path::absolute).transpose();
        let binaries = binaries.map_err(|error| Failure::usage(error.to_string()))?;
        Ok(non_empty_parameters([
            ("binaries", json!(binaries)),
            ("package", json!(self.package)),
            ("command", json!(self.command)),
        ]))
    }
}

/// `down`: to an older version.
pub async fn run(context: &Context, args: &UpgradeArgs, down: bool) -> Result<Exit, Failure> {
    let take_backup = ("take_backup", json!(!args.no_backup));
    let mut parameters = non_empty_parameters([("to", json!(args.to)), ("down", json!(down)), take_backup]);
    parameters.extend(args.install.parameters()?);
    plan_and_run(context, &args.act, "upgrade", parameters).await
}
