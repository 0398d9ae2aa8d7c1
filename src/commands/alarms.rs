//! `alarms`: lists etcd's alarms with their meaning and their cure; `alarms disarm` takes them back once their cause is gone.

use serde_json::json;

use crate::base::duration::Span;
use crate::base::hint::etcdops;
use crate::base::timeouts::Instant;
use crate::cluster::observed::{MemberHealth, MemberState};
use crate::findings::problem::{Code, Problem};
use crate::observe::Evidence;
use crate::observe::alarms::Alarm;
use crate::observe::compare::{HashPolicy, compare_members};
use crate::observe::record::LastKnown;
use crate::procedures::health::problems::{name, of_alarms};
use crate::session::act::{non_empty_parameters, plan_and_run};
use crate::session::connection::slow_members::observe_thoroughly;
use crate::session::input::act_options::ActOptions;
use crate::session::{Context, Exit, Failure};
use crate::ui::health_view::{render_alarms, render_not_checked};

const SCHEMA: &str = "etcdops/alarms/v1";

#[derive(Clone, Debug, clap::Args)]
pub struct AlarmsArgs {
    #[command(subcommand)]
    pub what: Option<AlarmsCommand>,
}

#[derive(Clone, Debug, clap::Subcommand)]
pub enum AlarmsCommand {
    /// Disarm alarms after checking that their cause is fixed
    Disarm(DisarmArgs),
}

#[derive(Clone, Debug, clap::Args)]
pub struct DisarmArgs {
    /// Alarms to disarm (default: all active alarms, or nospace on etcd 3.3)
    #[arg(value_name = "ALARM", value_parser = ["nospace", "corrupt"])]
    pub alarms: Vec<String>,
    #[command(flatten)]
    pub act: ActOptions,
}

pub async fn run(context: &Context, args: &AlarmsArgs) -> Result<Exit, Failure> {
    match &args.what {
        None => list(context).await,
        Some(AlarmsCommand::Disarm(disarm)) => {
            plan_and_run(
                context,
                &disarm.act,
                "disarm-alarms",
                non_empty_parameters([("alarms", json!(disarm.alarms))]),
            )
            .await
        }
    }
}

async fn list(context: &Context) -> Result<Exit, Failure> {
    let (settings, transport, timeout) = context.load_and_connect_timed().await?;
    let started = Instant::now();
    let remaining = || Span(timeout.0.saturating_sub(started.elapsed()));
    let cluster = &settings.cluster;

    let mut evidence = observe_thoroughly(context, cluster, &transport, remaining()).await;
    let is_healthy = |state: &MemberState| state.standing == MemberHealth::Healthy;
    if !evidence.observed.members.iter().any(is_healthy) {
        return Err(Failure::new(Exit::Unknown, "cannot list alarms: no member is healthy").hint(etcdops("health")));
    }

    compare_members(
        &mut evidence,
        &mut LastKnown::load(cluster, &transport),
        cluster,
        &transport,
        remaining(),
        HashPolicy::InDoubt,
    )
    .await;
    // Before 3.4, etcd reports alarms only to a request that writes to its log, and this command writes nothing.
    let known = evidence.observed.members.iter().any(|state| state.alarms.is_some());
    let mut problems = of_alarms(&evidence);
    for problem in &mut problems {
        problem.hint = context.ui.cluster_flags().adapt(&problem.hint);
    }
    show(context, &evidence, known, &problems);
    Ok(if known { Exit::Done } else { Exit::Unknown })
}

fn show(context: &Context, evidence: &Evidence, known: bool, problems: &[Problem]) {
    let ui = &context.ui;
    let by = |alarm: &Alarm| alarm.raised_by.and_then(|id| evidence.observed.by_id(id)).map(name);
    if ui.is_json() {
        let alarms: Vec<_> = evidence
            .alarms
            .iter()
            .map(|alarm| json!({ "alarm": alarm.kind, "member_id": alarm.raised_by, "member": by(alarm) }))
            .collect();
        let alarms = known.then_some(alarms);
        ui.json(&json!({ "schema": SCHEMA, "alarms": alarms, "problems": problems }));
        return;
    }
    let text = render_alarms(ui, known && evidence.alarms.is_empty(), problems);
    if !text.is_empty() {
        ui.data(&text);
    }
    if !known && problems.iter().all(|problem| problem.code != Code::AlarmsUnknown) {
        let cause = evidence.observed.members.iter().find_map(|state| state.cause.as_ref());
        let reason = cause.map_or("no member reports them", |cause| &cause.message);
        ui.data(&render_not_checked(ui, &[format!("alarms ({reason})")]).unwrap_or_default());
    }
}
