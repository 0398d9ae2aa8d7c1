//! `recover --full`: runs the sequence that leads from the members' states to a cluster at full strength.

use serde_json::json;

use super::chain::{Restore, stopped_between_runs};
use super::from_copy::ChosenCopy;
use super::survey::{self, Survey};
use super::{RecoverArgs, Restorer};
use crate::base::counted::counted;
use crate::procedures::health::verdict::ClusterVerdict;
use crate::procedures::recovery::assess::text::list;
use crate::procedures::recovery::full::{Gap, RUNBOOK, Sequence, command};
use crate::procedures::recovery::method::Method;
use crate::procedures::recovery::source::Conversion;
use crate::session::act::given;
use crate::session::act_options::ActOptions;
use crate::session::refusal::check_names;
use crate::session::{Exit, Failure, new_host, other_stores};
use crate::ui::recover_view;

pub(super) async fn run(restorer: &Restorer<'_>, args: &RecoverArgs) -> Result<Exit, Failure> {
    let Restorer { context, options, settings, .. } = *restorer;
    check_names(options, &settings.cluster)?;
    let mut survey = Survey::take(restorer, &options.dead).await?;
    survey::refuse_wrong_services(restorer, &survey.found)?;
    survey.refuse_unfinished_run(restorer).await?;
    let fenced = fence_old_history(restorer, &survey).await?;
    if !fenced.is_empty() {
        if options.only_shows() {
            context.ui.say("The rest of the recovery is planned once these hosts are fenced.");
            return Ok(Exit::Done);
        }
        survey = Survey::take(restorer, &options.dead).await?;
    }
    let halfway = |failure| {
        if fenced.is_empty() {
            return failure;
        }
        stopped_between_runs(failure, &format!("etcd is fenced on {}", list(&fenced)), (&command(&options.dead), None))
    };
    let planned = survey.found.sequence(&settings.cluster, survey.past(), &survey::goal(restorer));
    let mut sequence = planned.map_err(|impasse| {
        let why = impasse.explain(&options.dead);
        let failure = Failure::refused(format!("cannot recover {}: {}", settings.cluster.name, why.saw));
        halfway(failure.cause("nothing was changed").hint(why.hint))
    })?;
    sequence.save.retain(|host| !fenced.contains(host));
    sequence.save.extend(fenced.iter().cloned());
    if !add_hosts(restorer, &survey, &sequence).await? {
        let options = &ActOptions { agreed_loss: Some(survey.found.loss_limit()), ..options.clone() };
        return carry_out(&Restorer { options, ..*restorer }, args, &survey, &sequence).await.map_err(halfway);
    }
    let (settings, transport) = &context.connected().await?;
    Box::pin(run(&Restorer { settings, transport, ..*restorer }, args)).await
}

/// Fences the members that run with data from before a recorded recovery, and returns their hosts. This is a run of its
/// own, because they may respond in place of the cluster that the next plan is about.
async fn fence_old_history(restorer: &Restorer<'_>, survey: &Survey) -> Result<Vec<String>, Failure> {
    let superseded = survey.found.superseded(&restorer.settings.cluster).into_iter();
    let hosts: Vec<String> = superseded.filter(|(_, copy)| copy.running).map(|(host, _)| host).collect();
    if hosts.is_empty() {
        return Ok(hosts);
    }
    restorer.context.ui.warn(&format!("etcd on {} runs with data from before the last recovery", list(&hosts)));
    let mut sides = survey.found.evidence.observed.sides.iter();
    let (runbook, parameter) = if sides.any(|side| side.places.iter().all(|place| !hosts.contains(place))) {
        ("stop", ("fence", json!(true)))
    } else {
        (
            "fence-members",
            ("notice", json!("The next plan saves this data as a backup, and recovers the newer cluster.")),
        )
    };
    let options = &ActOptions { is_followed: true, ..restorer.options.clone() };
    Restorer { options, ..*restorer }.act(runbook, &given([("hosts", json!(hosts)), parameter])).await?;
    Ok(hosts)
}

/// Asks for the hosts that are missing, and adds them to the inventory. Returns whether there are new ones.
async fn add_hosts(restorer: &Restorer<'_>, survey: &Survey, sequence: &Sequence) -> Result<bool, Failure> {
    let Restorer { context, options, settings, .. } = *restorer;
    // A new control-plane node joins through kubeadm.
    let ([Gap::Hosts(missing)], []) = (sequence.gaps.as_slice(), survey.found.pod_hosts.as_slice()) else {
        return Ok(false);
    };
    if !new_host::can_offer(settings, options) {
        return Ok(false);
    }
    let needed = counted(*missing as u64, "more host", "more hosts");
    context
        .ui
        .talk(&format!("For {} members, {} needs {needed} with etcd installed.", sequence.size, settings.cluster.name));
    let members = survey.found.known(survey.record.as_ref()).members;
    let mut added = 0;
    while added < *missing && new_host::ask(context, settings, &members).await? {
        added += 1;
    }
    Ok(added > 0)
}

async fn carry_out(
    restorer: &Restorer<'_>,
    args: &RecoverArgs,
    survey: &Survey,
    sequence: &Sequence,
) -> Result<Exit, Failure> {
    let Restorer { context, options, settings, .. } = *restorer;
    let method = Method::from(&sequence.quorum);
    for flag in args.flags().filter(|flag| !method.accepts(*flag)) {
        context.ui.warn(&format!("{} has no effect, because this recovery restores no backup", flag.name()));
    }
    if sequence.is_empty() {
        return report_no_work(restorer, survey, sequence);
    }
    let mut parameters = given(sequence.parameters(&options.dead));
    parameters.extend(args.client_parameters());
    match method {
        Method::Backup(source) => {
            other_stores::refuse_if_newer(context, settings).await?;
            let chosen = restorer.convert(restorer.locate(&source).await?, [Some(Conversion::Extract)]).await?;
            restorer.restore(chosen, RUNBOOK, parameters).await
        }
        Method::Copy(host) => {
            context.ensure_key_for_new_backups(settings).await?;
            let restore = Restore { restorer, args, runbook: RUNBOOK, parameters, hosts: sequence.voters.clone() };
            ChosenCopy::of(restorer, &survey.found, host.as_deref(), &[])?.recover(restore).await
        }
        _ => restorer.act(RUNBOOK, &parameters).await,
    }
}

/// The cluster has quorum, and no member can be started, replaced or added.
fn report_no_work(restorer: &Restorer<'_>, survey: &Survey, sequence: &Sequence) -> Result<Exit, Failure> {
    let (ui, name) = (&restorer.context.ui, &restorer.settings.cluster.name);
    if let Some(gap) = sequence.gaps.first() {
        let (advice, command) = gap.advice(sequence.size, &restorer.options.dead);
        let failure =
            Failure::refused(format!("cannot bring {name} to {}", counted(sequence.size as u64, "member", "members")));
        let failure = sequence.gaps.iter().map(Gap::describe).fold(failure, Failure::cause);
        return Err(failure.cause("nothing was changed").hint(format!("{advice}: {command}")));
    }
    ui.say(&recover_view::nothing_to_recover(name, survey.health.verdict));
    if survey.health.verdict == ClusterVerdict::Healthy {
        return Ok(Exit::Done);
    }
    ui.hint("etcdops health");
    Ok(Exit::Degraded)
}
