//! `resume RUN`: continues a run after a crash, a stop or a failure; also from another bastion.

mod choice;

use crate::session::act::ConfirmMode;
use crate::session::inventory_change::UpdateMode;
use crate::session::runs::resume::{ResumeOptions, resume, show_plan};
use crate::session::{Context, Exit, Failure};

#[derive(Clone, Debug, clap::Args)]
pub struct ResumeArgs {
    /// Run ID, a prefix of it, or its last four characters (default: the newest unfinished run)
    pub run: Option<String>,
    /// Take the run over with the journal on HOST, even if it may still be running
    #[arg(long, value_name = "HOST")]
    pub from: Option<String>,
    /// State that the manual step at which the run is paused is done
    #[arg(long, value_name = "STEP")]
    pub acknowledge: Option<String>,
    /// Update the endpoints in the inventory, even if the run has finished
    #[arg(long)]
    pub write_inventory: bool,
    /// Show the remaining steps and exit
    #[arg(long, conflicts_with_all = ["acknowledge", "write_inventory"])]
    pub plan: bool,
    /// Skip confirmation (safety checks still apply)
    #[arg(long, short = 'y')]
    pub yes: bool,
}

pub async fn run(context: &Context, args: &ResumeArgs) -> Result<Exit, Failure> {
    let (run, from) = choice::find(context, args.run.as_deref(), args.from.clone()).await?;
    if args.plan {
        Box::pin(show_plan(context, run, from.is_some())).await?;
        return Ok(Exit::Done);
    }

    let options = ResumeOptions {
        from,
        acknowledge: args.acknowledge.as_deref(),
        confirm: ConfirmMode::from_yes_flag(args.yes),
        write_inventory: args.write_inventory,
        update: UpdateMode::from_flags(args.write_inventory, args.yes),
    };
    Box::pin(resume(context, run, options)).await?;
    Ok(Exit::Done)
}
