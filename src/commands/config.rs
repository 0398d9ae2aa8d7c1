//! `etcdops config show|check|schema`: the inventory with the source of each value, the check that it is right, and its schema.

mod backups;
mod check;
mod findings;
mod hidden;
mod lines;
mod overrides;
mod peers;
mod show;

use crate::session::{Context, Exit, Failure};

#[derive(Clone, Debug, clap::Subcommand)]
pub enum ConfigCommand {
    /// Show every setting and where it comes from
    Show,
    /// Validate the inventory and test access to every host
    Check,
    /// Print the JSON Schema of the inventory
    Schema,
}

pub async fn run(context: &Context, what: &ConfigCommand) -> Result<Exit, Failure> {
    match what {
        ConfigCommand::Show => {
            let settings = context.local_settings().await?;
            show::print(&context.ui, &settings);
            Ok(Exit::Done)
        }
        ConfigCommand::Check => check::run(context).await,
        ConfigCommand::Schema => {
            context.ui.json(&crate::cluster::inventory::json_schema());
            Ok(Exit::Done)
        }
    }
}
