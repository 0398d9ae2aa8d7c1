//! `defrag --install-timer`, and the job that it schedules.

use serde_json::json;

use crate::base::duration::Span;
use crate::base::hint::etcdops;
use crate::base::size;
use crate::cluster::observed::MemberState;
use crate::op;
use crate::procedures::jobs::Task;
use crate::procedures::maintenance::scheduled_defrag::Policy;
use crate::session::act::{make_plan, non_empty_parameters, run_plan, show_plan};
use crate::session::bastion::timer;
use crate::session::bastion::timer::job::{self, JobArgs, Occasion};
use crate::session::input::act_options::{ActOptions, Parameters};
use crate::session::input::choose;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::transport::{Transport, query_host};

pub(super) const RUNBOOK: &str = "defrag";

/// A job chooses its members itself, overrides no check, and keeps the key history.
const EXCLUDED_BY_JOB: [&str; 6] = ["members", "compact", "accept", "dead", "plan_out", "manual"];

#[derive(Clone, Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("job").args(["install_timer", "scheduled"]).conflicts_with_all(EXCLUDED_BY_JOB))]
pub(super) struct DefragJobArgs {
    /// Install a systemd timer on this machine that defragments every INTERVAL (1d, 7d)
    #[arg(long, value_name = "INTERVAL")]
    install_timer: Option<Span>,
    /// Remove the defragmentation timer
    #[arg(long, conflicts_with_all = ["install_timer", "members", "compact"])]
    remove_timer: bool,
    /// Let a scheduled job skip members with less reclaimable space than this
    #[arg(long, value_name = "SIZE", default_value = "100MiB", value_parser = parse_size, requires = "job")]
    min_bytes: u64,
    #[command(flatten)]
    job: JobArgs,
}

fn parse_size(text: &str) -> Result<u64, String> {
    size::parse(text).ok_or_else(|| size::invalid_size_message(text))
}

impl DefragJobArgs {
    pub(super) fn is_given(&self) -> bool {
        self.install_timer.is_some() || self.remove_timer || self.job.scheduled.is_some()
    }
}

pub(super) async fn run(
    context: &Context,
    args: &DefragJobArgs,
    parameters: &Parameters,
    options: &ActOptions,
) -> Result<Exit, Failure> {
    if args.remove_timer {
        return timer::remove(context, Task::Defrag, options).await;
    }

    let min_percent = parameters.get("min_gain").and_then(serde_json::Value::as_u64).unwrap_or_default();
    let policy = Policy { min_percent, min_bytes: args.min_bytes };
    if let Some(every) = args.install_timer {
        return timer::install(context, Task::Defrag, every, list_timer_args(policy), &policy.describe(), options)
            .await;
    }

    let job = args.job.identify(Task::Defrag).await;
    job::run(context, job, async |occasion| Box::pin(defragment(context, policy, occasion, options)).await).await
}

/// The timer spells out the defaults, so that a later version keeps the policy that the operator has confirmed.
fn list_timer_args(policy: Policy) -> Vec<String> {
    let (percent, bytes) = (policy.min_percent.to_string(), format!("{}B", policy.min_bytes));
    ["defrag", "--yes", "--min-gain", &percent, "--min-bytes", &bytes].map(str::to_owned).to_vec()
}

async fn defragment(
    context: &Context,
    policy: Policy,
    occasion: Occasion,
    options: &ActOptions,
) -> Result<Exit, Failure> {
    // A trial plans for all members, so that it meets everything that a later run may need.
    let policy = if occasion == Occasion::Trial { Policy::default() } else { policy };
    let (settings, transport) = context.load_and_connect().await?;
    let refuse = |reason: String| {
        Failure::refused(format!("cannot defragment {}", settings.cluster.name)).cause(reason).hint(etcdops("health"))
    };

    let observed = choose::observe_members(&settings, &transport).await;
    let members = policy.select_members(&observed).map_err(refuse)?;
    if members.is_empty() {
        context.ui.info(&format!("No member has {} to reclaim; nothing to do.", policy.describe_threshold()));
        return Ok(Exit::Done);
    }
    require_hosts(&settings, &transport, &members).await.map_err(refuse)?;

    let ids: Vec<_> = members.iter().filter_map(|state| Some(state.member.as_ref()?.id)).collect();
    let parameters = non_empty_parameters([
        ("members", json!(ids)),
        ("min_gain", json!(policy.min_percent)),
        ("compact", json!(false)),
    ]);
    let plan = make_plan(context, options, &settings, &transport, RUNBOOK, &parameters).await?;
    if plan.steps.iter().any(|step| step.outage.is_some()) {
        return Err(refuse("It would cause downtime.".to_owned()));
    }

    if occasion == Occasion::Regular {
        show_plan(context, options, &plan, &transport).await?;
        run_plan(context, options, &settings, &transport, &plan).await?;
    }
    Ok(Exit::Done)
}

/// Without its host, the plan only warns that a member's disk may fill up, and nobody reads that warning.
async fn require_hosts(settings: &Settings, transport: &dyn Transport, members: &[&MemberState]) -> Result<(), String> {
    if settings.cluster.statefulset.is_some() {
        return Ok(());
    }

    for member in members {
        let host = member.host.as_ref().ok_or_else(|| format!("The host of {} is not known.", member.endpoint))?;
        let response = query_host(host, op::Leftovers { any_freeze: false }, transport, settings.query_timeout()).await;
        response.map_err(|error| format!("The disk space of {host} cannot be checked: {}", error.message))?;
    }
    Ok(())
}
