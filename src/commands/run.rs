//! `run RUNBOOK`, `plan RUNBOOK`, `apply PLANFILE`.

use std::path::PathBuf;

use serde_json::Value;

use crate::base::files::read_limited;
use crate::base::format;
use crate::base::hint::{Hint, etcdops};
use crate::engine::plan::types::{FORMAT, Plan};
use crate::engine::run::begin::begin_saved_plan;
use crate::engine::run::other_run::EarlierRun;
use crate::engine::run::state::State;
use crate::session::act::closing::InventoryUpdate;
use crate::session::act::local_commands::{load_local_commands, warn_of_changes};
use crate::session::act::{self, plan_and_run};
use crate::session::input::act_options::{ActOptions, Parameters};
use crate::session::input::choose;
use crate::session::input::parameters::ask_for_missing;
use crate::session::inventory_change::UpdateMode;
use crate::session::runs::run_retention;
use crate::session::{Context, Exit, Failure};

#[derive(Clone, Debug, clap::Args)]
pub struct RunArgs {
    /// Runbook name or file (default: prompt)
    pub runbook: Option<String>,
    /// Set a parameter (repeatable). Write lists as a,b,c
    #[arg(long = "set", value_name = "NAME=VALUE")]
    pub parameters: Vec<String>,
    /// Update the endpoints in the inventory without asking
    #[arg(long)]
    pub write_inventory: bool,
    #[command(flatten)]
    pub act: ActOptions,
}

#[derive(Clone, Debug, clap::Args)]
pub struct ApplyArgs {
    /// Plan file written by --plan-out
    pub file: PathBuf,
    /// Update the endpoints in the inventory without asking
    #[arg(long)]
    pub write_inventory: bool,
    /// Skip confirmation (safety checks still apply)
    #[arg(long, short = 'y')]
    pub yes: bool,
}

pub async fn run(context: &Context, args: &RunArgs) -> Result<Exit, Failure> {
    let mut parameters = parameters(&args.parameters)?;
    let runbook = choose::select_runbook(context, &args.act, args.runbook.as_deref()).await?;
    let options = ActOptions { write_inventory: args.write_inventory, is_named: true, ..args.act.clone() };

    let (settings, transport) = context.load_and_connect().await?;
    ask_for_missing(context, &options, &settings, &transport, &runbook, &mut parameters).await?;
    act::plan_and_run_on(context, &options, &settings, &transport, &runbook, &parameters).await?;
    Ok(Exit::Done)
}

/// The same as `run --plan`.
pub async fn plan(context: &Context, args: &RunArgs) -> Result<Exit, Failure> {
    let options = ActOptions { plan: true, is_named: true, ..args.act.clone() };
    let runbook = choose::select_runbook(context, &options, args.runbook.as_deref()).await?;
    plan_and_run(context, &options, &runbook, parameters(&args.parameters)?).await
}

fn parameters(given: &[String]) -> Result<Parameters, Failure> {
    let mut parameters = Parameters::new();
    for text in given {
        let pair = text.split_once('=').filter(|(name, _)| !name.is_empty());
        let (name, value) = pair.ok_or_else(|| Failure::usage(format!("invalid --set {text}: expected NAME=VALUE")))?;
        if parameters.insert(name.to_owned(), Value::from(value)).is_some() {
            return Err(Failure::usage(format!("parameter {name} is set twice"))
                .hint(format!("to pass a list: --set {name}=a,b,c")));
        }
    }
    Ok(parameters)
}

/// The size limit of a saved plan, in bytes.
const LONGEST_PLAN: u64 = 32 << 20;

/// Runs exactly the saved plan, or refuses because the cluster has changed.
pub async fn apply(context: &Context, args: &ApplyArgs) -> Result<Exit, Failure> {
    let not_a_plan = |reason: String| Failure::usage(format!("{} is not a plan", args.file.display())).cause(reason);
    let text = read_limited(&args.file, LONGEST_PLAN)
        .map_err(|error| Failure::usage(format!("cannot read {}", args.file.display())).cause(error.to_string()))?;

    let text = String::from_utf8(text).map_err(|error| not_a_plan(error.to_string()))?;
    let document: Value = serde_json::from_str(&text).map_err(|error| not_a_plan(error.to_string()))?;
    let field = |name: &str| document.get(name).and_then(Value::as_str);
    format::parse_format_version(Some(field("schema").unwrap_or_default()), FORMAT, field("made_by"))
        .map_err(&not_a_plan)?;
    let plan: Plan = serde_json::from_str(&text).map_err(|error| not_a_plan(error.to_string()))?;
    let mut plan = plan.regenerate_descriptions().map_err(&not_a_plan)?;

    let refused = |run: EarlierRun| Err(Failure::refused(run.text).cause("nothing was changed").hint(run.hint));
    if let Some(run) = context.runs().load(&plan.run).ok().and_then(|stored| EarlierRun::from_stored(&stored, None)) {
        return refused(run);
    }
    if context.global.cluster.as_ref().is_some_and(|named| *named != plan.cluster.name) {
        return Err(Failure::usage(format!("the plan is for cluster {}", plan.cluster.name))
            .hint(Hint::when("omit --cluster", etcdops("apply").arg(args.file.display()))));
    }

    let settings = context.settings_for_run(&plan.cluster).await?;
    act::fill_inventory_commands(&mut plan, &settings)?;
    let changes = load_local_commands(context, &settings, &mut plan);
    warn_of_changes(context, &changes, &State::default());
    let transport = context.connect(&settings).await?;

    let hosts = plan.cluster.hosts.iter().map(|host| host.name.as_str());
    let hosts: Vec<&str> = hosts.filter(|host| !plan.dead.iter().any(|dead| dead == host)).collect();
    if let Some(run) = EarlierRun::find_on_hosts(&plan.run, &hosts, &transport).await {
        return refused(run);
    }

    let confirm_mode = act::ConfirmMode::from_yes_flag(args.yes);
    if !context.ui.is_json() {
        act::show_before_confirmation(context, &plan, act::PlanProgress::default(), confirm_mode);
    }
    let inventory =
        InventoryUpdate { settings: &settings, update: UpdateMode::from_flags(args.write_inventory, args.yes) };
    let ended = act::confirm_and_execute(context, confirm_mode, &plan, &transport, begin_saved_plan, inventory).await;
    run_retention::prune(context, &settings);
    ended?;
    Ok(Exit::Done)
}

#[cfg(test)]
mod tests {
    use super::parameters;

    #[test]
    fn a_parameter_is_given_once() {
        let given = |argv: &[&str]| parameters(&argv.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>());
        assert_eq!(given(&["hosts=a,b", "text=x=y"]).unwrap()["text"], "x=y");
        assert!(given(&["=a"]).is_err());
        let twice = given(&["hosts=a", "hosts=b"]).unwrap_err();
        assert_eq!(twice.hint_text().as_deref(), Some("to pass a list: --set hosts=a,b,c"));
    }
}
