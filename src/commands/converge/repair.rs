//! `converge --repair`: one pass that restarts or replaces one broken member, through the runbook `repair-member`.

mod limits;
mod report;
mod retry;
mod survey;

use serde_json::json;

use self::report::{Outcome, Report};
use self::survey::Survey;
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::runs::summary::{REARM_RUNBOOK, REPAIR_RUNBOOK};
use crate::procedures::jobs::Task;
use crate::procedures::repair::decision::{Decision, Policy, Status, decide};
use crate::procedures::repair::examination::Obstacle;
use crate::procedures::repair::members::{Breakage, Reason};
use crate::procedures::repair::remedy::{Remedy, choose_remedy};
use crate::session::act::{make_plan, non_empty_parameters, plan_and_run_on, run_plan, show_plan};
use crate::session::bastion::timer;
use crate::session::bastion::timer::job::{self, JobArgs, Occasion};
use crate::session::input::act_options::{ActOptions, Parameters};
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::transport::Transport;

/// A repair overrides no check, skips no backup, and changes neither the size nor the version.
const EXCLUDED_BY_REPAIR: [&str; 10] =
    ["accept", "dead", "no_backup", "plan_out", "old_data_to", "members", "to", "binaries", "package", "command"];

const POLICY_FLAGS: [&str; 3] = ["after", "replace_unreachable", "install_timer"];

#[derive(Clone, Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("job").arg("scheduled").requires("repair").conflicts_with("rearm"))]
pub struct RepairArgs {
    /// Restart or replace one broken member instead, if that is safe
    #[arg(long, conflicts_with_all = EXCLUDED_BY_REPAIR)]
    pub repair: bool,
    /// Repair a member once it has been broken for this long
    #[arg(long, value_name = "DURATION", default_value = "30m", requires = "repair")]
    pub after: Span,
    /// Also remove an unreachable host, and replace it with a spare host
    #[arg(long, requires = "repair")]
    pub replace_unreachable: bool,
    /// Install a systemd timer on this machine that repeats --repair every INTERVAL (default: 5m)
    #[arg(long, value_name = "INTERVAL", num_args = 0..=1, default_missing_value = "5m", requires = "repair")]
    pub install_timer: Option<Span>,
    /// Remove the repair timer
    #[arg(long, requires = "repair", conflicts_with_all = POLICY_FLAGS)]
    pub remove_timer: bool,
    /// Allow repairs again after a failed or repeated one
    #[arg(long, requires = "repair", conflicts_with_all = POLICY_FLAGS, conflicts_with = "remove_timer")]
    pub rearm: bool,
    #[command(flatten)]
    pub job: JobArgs,
}

pub(super) async fn run(context: &Context, args: &RepairArgs, options: &ActOptions) -> Result<Exit, Failure> {
    let policy = Policy { after: args.after, replaces_unreachable: args.replace_unreachable };
    if let Some(every) = args.install_timer {
        return timer::install(context, Task::Repair, every, list_timer_args(policy), &policy.describe(), options)
            .await;
    }
    if args.remove_timer {
        return timer::remove(context, Task::Repair, options).await;
    }

    if args.rearm {
        let (settings, transport) = context.load_and_connect().await?;
        return Pass { context, options, settings: &settings, transport: &transport }.rearm().await;
    }

    let job = args.job.identify(Task::Repair).await.filter(|_| !options.is_dry_run());
    let work = async |occasion| {
        let options = ActOptions { plan: options.plan || occasion == Occasion::Trial, ..options.clone() };
        let exit = Box::pin(run_pass(context, policy, &options)).await?;
        // systemd would take the exit code of a due repair for a failed trial.
        Ok(if occasion == Occasion::Trial { Exit::Done } else { exit })
    };
    job::run(context, job, work).await
}

async fn run_pass(context: &Context, policy: Policy, options: &ActOptions) -> Result<Exit, Failure> {
    let (settings, transport) = context.load_and_connect().await?;
    let pass = Pass { context, options, settings: &settings, transport: &transport };

    let mut report = Report::new(&settings.cluster.name, policy);
    let result = pass.repair(policy, &mut report).await;
    context.ui.set_status(None);
    report.print_json(&context.ui, &result);
    result.map(Outcome::exit)
}

/// The timer spells out the defaults, so that a later version keeps the policy that the operator has confirmed.
fn list_timer_args(policy: Policy) -> Vec<String> {
    let mut args = ["converge", "--repair", "--yes", "--after"].map(str::to_owned).to_vec();
    args.push(policy.after.to_string());
    if policy.replaces_unreachable {
        args.push("--replace-unreachable".to_owned());
    }
    args
}

#[derive(Clone, Copy)]
struct Pass<'a> {
    context: &'a Context,
    options: &'a ActOptions,
    settings: &'a Settings,
    transport: &'a dyn Transport,
}

/// The one repair of a pass.
struct Repair {
    /// The host of the broken member.
    host: String,
    remedy: Remedy,
    parameters: Parameters,
}

impl Pass<'_> {
    async fn repair(self, policy: Policy, report: &mut Report) -> Result<Outcome, Failure> {
        let ui = &self.context.ui;
        if !self.options.is_dry_run() {
            retry::close_unchanged_repairs(self).await;
        }

        let mut survey = self.take_survey().await?;
        survey.record(self).await;

        let Survey { examination, sightings, clocks } = &survey;
        report.decisions = decide(examination, sightings, clocks, policy);
        if let Some(stop) = examination.history.find_stop() {
            report.is_stopped = true;
            return Err(to_failure(Exit::Refused, &self.settings.cluster.name, stop.explain()));
        }

        let repair = self.choose_repair(&survey, &mut report.decisions).await?;
        ui.set_status(None);
        report.print_decisions(ui, self.options.is_dry_run());
        let Some(repair) = repair else { return Ok(report.find_idle_outcome()) };

        if self.options.yes
            && !self.options.is_dry_run()
            && let Some(reason) = examination.history.explain_backoff(self.context.now())
        {
            return Err(to_failure(Exit::Refused, &self.settings.cluster.name, reason));
        }

        report.repair = Some((repair.host, repair.remedy));
        self.plan_and_run(&repair.parameters, report).await
    }

    async fn take_survey(self) -> Result<Survey, Failure> {
        self.context.ui.set_status(Some("Checking the cluster"));
        let name = &self.settings.cluster.name;
        Survey::take(self).await.map_err(|obstacle| {
            let exit = if obstacle == Obstacle::NoQuorum { Exit::NoQuorum } else { Exit::Unknown };
            to_failure(exit, name, obstacle.explain(name))
        })
    }

    /// Picks the smallest repair. A member that is due, but has no safe remedy, is left alone.
    async fn choose_repair(self, survey: &Survey, decisions: &mut [Decision]) -> Result<Option<Repair>, Failure> {
        let mut repairs = Vec::new();
        for decision in decisions {
            let Status::Due { broken, .. } = &decision.status else { continue };
            let host = &decision.name;
            let is_unreachable = broken.kind == Breakage::Unreachable;

            // A transport stops waiting for a member that has been silent, and then cannot tell whether it hangs.
            let new_transport;
            let mut transport = self.transport;
            if broken.kind == Breakage::Unresponsive {
                new_transport = self.context.connect(self.settings).await?;
                transport = &new_transport;
            }

            let unreachable = is_unreachable.then_some(host);
            let planned = Box::pin(survey::plan_recovery(Pass { transport, ..self }, unreachable)).await;
            let remedy = match planned.and_then(|planned| choose_remedy(host, &planned)) {
                Ok(remedy) => remedy,
                Err(reason) => {
                    decision.status = Status::LeftAlone(reason.after(broken.kind, host));
                    continue;
                }
            };

            let parameters = non_empty_parameters([
                ("member", json!(decision.id)),
                ("replace", json!(remedy.new_host().is_some())),
                ("hangs", json!(remedy == Remedy::Restart { hangs: true })),
                ("host", json!(remedy.new_host())),
                ("unreachable", json!(is_unreachable)),
                ("progress", json!(broken.progress)),
                ("ended_stop", json!(survey.sightings.ended_stops.get(host))),
            ]);
            repairs.push(Repair { host: host.clone(), remedy, parameters });
        }
        Ok(repairs.into_iter().min_by_key(|repair| repair.remedy.clone()))
    }

    async fn plan_and_run(self, parameters: &Parameters, report: &mut Report) -> Result<Outcome, Failure> {
        let Self { context, options, settings, transport } = self;
        context.ui.set_status(Some("Planning the repair"));
        let plan = make_plan(context, options, settings, transport, REPAIR_RUNBOOK, parameters).await?;
        context.ui.set_status(None);
        if let Some(reason) = limits::find_violation(&plan) {
            return Err(to_failure(Exit::Refused, &settings.cluster.name, reason));
        }

        // With JSON output, the report is the only document.
        if !context.ui.is_json() {
            show_plan(context, options, &plan, transport).await?;
        }
        if options.is_dry_run() {
            return Ok(Outcome::Planned);
        }

        report.run = Some(plan.run.clone());
        let Err(mut failure) = run_plan(context, options, settings, transport, &plan).await else {
            return Ok(Outcome::Repaired);
        };

        if retry::close_unchanged_repairs(self).await.contains(&plan.run) {
            let details = etcdops("runs show").arg(plan.run.to_string());
            failure = failure.hint(Hint::when("No member was changed, so the next pass tries again. Details", details));
        }
        Err(failure)
    }

    async fn rearm(self) -> Result<Exit, Failure> {
        let Self { context, options, settings, transport } = self;
        let name = &settings.cluster.name;
        let history = self.take_survey().await?.examination.history;
        context.ui.set_status(None);
        if history.find_stop().is_none() {
            context.ui.info(&format!("Automatic repair of {name} has not stopped; nothing to do."));
            return Ok(Exit::Done);
        }

        let runs: Vec<_> = history.list_repairs().into_iter().map(|(repair, _)| &repair.run).collect();
        let parameters = non_empty_parameters([("runs", json!(runs))]);
        plan_and_run_on(context, options, settings, transport, REARM_RUNBOOK, &parameters).await?;
        Ok(Exit::Done)
    }
}

fn to_failure(exit: Exit, cluster: &str, reason: Reason) -> Failure {
    let failure = Failure::new(exit, format!("cannot repair {cluster}"));
    failure.cause(reason.text).cause("nothing was changed").hint(reason.hint)
}
