//! `etcdops config show|check|schema`: the inventory with the source of each value, the check that it is right, and its schema.

mod backups;
mod check;
mod findings;
mod hidden;
mod lines;
mod peers;
mod runbooks;
mod show;

use crate::session::fleet::Fleet;
use crate::session::{Context, Exit, Failure};

#[derive(Clone, Debug, clap::Subcommand)]
pub enum ConfigCommand {
    /// Show every setting and where it comes from
    Show,
    /// Validate the inventory and test access to every host
    Check {
        /// Check every cluster in the inventory
        #[arg(long)]
        all: bool,
        /// Also test spare hosts whose login prompts
        #[arg(long)]
        spares: bool,
    },
    /// Print the JSON Schema of the inventory
    Schema,
}

pub async fn run(context: &Context, what: &ConfigCommand) -> Result<Exit, Failure> {
    match what {
        ConfigCommand::Show => {
            let settings = context.settings_without_pods().await?;
            show::print(&context.ui, &settings);
            Ok(Exit::Done)
        }
        ConfigCommand::Check { all: false, .. } => check::run(context).await,
        ConfigCommand::Check { all: true, .. } => Fleet::load(context)?.run(check::run).await,
        ConfigCommand::Schema => {
            context.ui.json(&crate::cluster::inventory::json_schema());
            Ok(Exit::Done)
        }
    }
}
