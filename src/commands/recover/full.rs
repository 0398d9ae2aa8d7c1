//! `recover --full`: runs the sequence that leads from the members' states to a cluster at full strength.

use serde_json::json;

use super::chain::{Restore, stopped_between_runs};
use super::from_copy::ChosenDataDir;
use super::survey::{self, Survey};
use super::{RecoverArgs, Restorer, RunbookCall, lost_members, new_ca, off_site};
use crate::backup_list::StoredBackup;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::format_count;
use crate::observe::{Depth, observe_with_evidence};
use crate::procedures::backup::store::PreviewTransport;
use crate::procedures::health::verdict::{Circumstances, ClusterVerdict, verdict};
use crate::procedures::recovery::assess::FULL_RECOVERY;
use crate::procedures::recovery::assess::text::list;
use crate::procedures::recovery::method::{Flag, Method};
use crate::procedures::recovery::planner::{Gap, Sequence};
use crate::procedures::recovery::source::{Conversion, RestoreSource};
use crate::session::act::{make_plan, non_empty_parameters};
use crate::session::advice::refusal::check_dead_and_accept_flags;
use crate::session::backups::other_stores;
use crate::session::input::act_options::{ActOptions, Parameters};
use crate::session::inventory_change::new_host;
use crate::session::inventory_change::new_host::NewHost;
use crate::session::{Exit, Failure};
use crate::transport::Transport;
use crate::ui::plan_view::chain::Sequel;
use crate::ui::recover_view;

/// `earlier`: the survey of the menu.
pub(super) async fn run(restorer: &Restorer<'_>, args: &RecoverArgs, earlier: Option<Survey>) -> Result<Exit, Failure> {
    let Restorer { context, options, settings, .. } = *restorer;
    check_dead_and_accept_flags(options, &settings.cluster)?;
    let mut survey = Survey::reuse(restorer, earlier).await?;
    survey.goal.old_data_to.clone_from(&args.old_data_to);
    survey::refuse_wrong_services(restorer, &survey.found)?;
    survey.refuse_unfinished_run(restorer).await?;

    let Sequence { fence_first: fenced, save, .. } = plan_sequence(restorer, &survey)?;
    if !fenced.is_empty() {
        let is_superseded = save.iter().any(|host| fenced.contains(host));
        fence_hosts(restorer, &survey, &fenced, is_superseded).await?;
        if options.is_dry_run() {
            context.ui.info("The rest of the recovery is planned once these hosts are fenced.");
            return Ok(Exit::Done);
        }
        survey = Survey::reuse(restorer, None).await?;
        survey.goal.old_data_to.clone_from(&args.old_data_to);
    }

    let again = survey.goal.to_command();
    let halfway = |failure| {
        if fenced.is_empty() {
            return failure;
        }
        stopped_between_runs(failure, &format!("etcd is fenced on {}", list(&fenced)), again.clone(), None)
    };
    let limited = &ActOptions { agreed_loss: Some(survey.found.loss_limit()), ..options.clone() };

    // Each further round plans around the hosts that the guards have refused.
    loop {
        let mut sequence = plan_sequence(restorer, &survey).map_err(halfway)?;
        // The first plan has promised to save the data of these hosts.
        sequence.save.retain(|host| !save.contains(host));
        sequence.save.extend(save.iter().cloned());

        if add_hosts(restorer, &survey, &sequence).await? {
            let mut reloaded = context.settings().await?;
            Box::pin(lost_members::add_hosts(context, &mut reloaded, &Method::Full, &options.dead)).await?;
            let transport = &context.connect(&reloaded).await?;
            return Box::pin(run(&Restorer { settings: &reloaded, transport, ..*restorer }, args, None)).await;
        }

        let refusal = match run_sequence(&Restorer { options: limited, ..*restorer }, args, &survey, &sequence).await {
            Err(failure) if failure.exit == Exit::Refused => failure,
            ended => return ended.map_err(halfway),
        };

        let has_refused_new_host = survey.found.add_refused_hosts(&refusal.findings.unfit_hosts);
        if !has_refused_new_host {
            return Err(halfway(refusal));
        }
        let can_reach_full_strength = plan_sequence(restorer, &survey).is_ok_and(|other| other.gaps.is_empty());
        if !can_reach_full_strength {
            return Err(halfway(add_alternative(restorer, &survey, refusal)));
        }
    }
}

fn plan_sequence(restorer: &Restorer<'_>, survey: &Survey) -> Result<Sequence, Failure> {
    survey.planner(restorer).plan_full().map_err(|impasse| {
        let reason = impasse.explain(&survey.goal);
        let failure = Failure::refused(format!("cannot recover {}: {}", restorer.settings.cluster.name, reason.saw));
        add_alternative(restorer, survey, failure.cause("nothing was changed").hint(reason.hint))
    })
}

/// Adds the command that abandons faulty hosts to a refusal, if that makes a recovery possible.
fn add_alternative(restorer: &Restorer<'_>, survey: &Survey, refusal: Failure) -> Failure {
    let full = survey.planner(restorer).list_choices().full.filter(|full| full.without != survey.goal.without);
    let Some(full) = full else { return refusal };

    let abandon = Hint::when(format!("abandon {}", list(&full.without)), full.command);
    let hint = refusal.hint.clone().unwrap_or_default().or(abandon);
    refusal.hint(hint)
}

/// Has the guards check the full recovery that the menu offers. Returns their refusal if it is the recommended one.
pub(super) async fn check_offer(restorer: &Restorer<'_>, survey: &mut Survey) -> Option<Failure> {
    // Each host that the guards refuse changes the offer.
    while let Some(offer) = survey.planner(restorer).list_choices().full {
        let abandons_more = offer.without != survey.goal.without && offer.dead == survey.goal.dead;
        if !offer.sound && !abandons_more {
            break;
        }

        restorer.context.ui.set_status(Some("Checking the full recovery"));
        let refused_before = survey.found.refused_hosts.len();
        let requested_without = std::mem::replace(&mut survey.goal.without, offer.without);
        let checked = Box::pin(check_with_guards(restorer, survey)).await;
        survey.goal.without = requested_without;
        restorer.context.ui.set_status(None);

        if offer.sound
            && let Err(refusal) = checked
            && !new_ca::will_be_offered(restorer, &refusal)
        {
            return Some(refusal);
        }
        if survey.found.refused_hosts.len() == refused_before {
            break;
        }
    }
    None
}

/// Has the guards check the full recovery, and plans around the hosts that they refuse. Nothing is stored or changed.
async fn check_with_guards(restorer: &Restorer<'_>, survey: &mut Survey) -> Result<(), Failure> {
    let Restorer { context, options, settings, transport, .. } = *restorer;
    loop {
        let Ok(sequence) = survey.planner(restorer).plan_full() else { return Ok(()) };
        if sequence.is_empty() {
            return Ok(());
        }
        if !sequence.fence_first.is_empty() {
            let RunbookCall { runbook, parameters } = select_fence_runbook(survey, &sequence.fence_first, "");
            return make_plan(context, options, settings, transport, runbook, &parameters).await.map(drop);
        }

        let mut parameters = collect_parameters(&RecoverArgs::default(), survey, &sequence);
        if let Some(Method::DataDir(Some(host))) = &sequence.method {
            parameters.insert("copy_of".to_owned(), json!(host));
        }
        let backup = forecast_backup(restorer, survey, &sequence)?;
        parameters.extend(non_empty_parameters([("backup", json!(backup.as_ref().map(|kept| &kept.manifest.name)))]));

        let preview = backup.map(|kept| PreviewTransport::new(transport, kept));
        let transport: &dyn Transport = match &preview {
            Some(preview) => preview,
            None => transport,
        };
        let Err(refusal) = make_plan(context, options, settings, transport, FULL_RECOVERY, &parameters).await else {
            return Ok(());
        };

        let has_refused_new_host = survey.found.add_refused_hosts(&refusal.findings.unfit_hosts);
        if !has_refused_new_host {
            return Err(refusal);
        }
    }
}

/// The backup that the sequence would restore, without taking or converting it.
fn forecast_backup(
    restorer: &Restorer<'_>,
    survey: &Survey,
    sequence: &Sequence,
) -> Result<Option<StoredBackup>, Failure> {
    match &sequence.method {
        Some(Method::DataDir(Some(host))) => {
            let chosen = ChosenDataDir::of(restorer, &survey.found, Some(host), &[])?;
            Ok(Some(chosen.forecast(restorer)?))
        }
        Some(method @ Method::Backup(_)) => {
            let Some(stored) = method.source().and_then(|name| survey.store.find(name)) else { return Ok(None) };
            let must_extract = Conversion::Extract.is_needed(&stored.manifest);
            Ok(Some(if must_extract { Conversion::Extract.preview(stored) } else { stored.clone() }))
        }
        _ => Ok(None),
    }
}

fn collect_parameters(args: &RecoverArgs, survey: &Survey, sequence: &Sequence) -> Parameters {
    let is_reachable = |host: &String| survey.found.services.contains_key(host) && !survey.goal.dead.contains(host);
    let mut paused = survey.attempts.find_paused(is_reachable);
    // A rebuild or a restore stops and starts the clients itself.
    paused.clients &= !sequence.replaces_cluster();

    let mut parameters = args.shared_parameters();
    parameters.extend(non_empty_parameters([
        ("sequence", json!(sequence.to_parameter(&survey.goal))),
        ("without", json!(sequence.without)),
        ("paused", json!(paused)),
    ]));
    parameters
}

/// Fences these hosts in a run of its own, because they respond in place of the cluster that the next plan is about.
async fn fence_hosts(
    restorer: &Restorer<'_>,
    survey: &Survey,
    hosts: &[String],
    is_superseded: bool,
) -> Result<Exit, Failure> {
    let (state, notice) = if is_superseded {
        (
            "runs with data from before the last recovery",
            "The next plan saves this data as a backup, and recovers the newer cluster.",
        )
    } else {
        ("serves a cluster that lacks the newest data", "The next plan recovers the newest data.")
    };
    restorer.context.ui.warn(&format!("etcd on {} {state}", list(hosts)));

    let RunbookCall { runbook, parameters } = select_fence_runbook(survey, hosts, notice);
    let sequel = Sequel {
        title: format!("Fence {}, then recover {}", list(hosts), restorer.settings.cluster.name),
        phases: vec!["Examine the hosts again, show the rest of the plan, and recover".to_owned()],
        downtime: None,
        data_loss: Some("not known before the hosts are examined again"),
    };
    let options = &ActOptions { is_followed: true, sequel: Some(Box::new(sequel)), ..restorer.options.clone() };
    Restorer { options, ..*restorer }.act(runbook, &parameters).await
}

fn select_fence_runbook(survey: &Survey, hosts: &[String], notice: &str) -> RunbookCall {
    let sides = &survey.found.evidence.observed.sides;
    let is_other_side_serving = sides.iter().any(|side| side.places.iter().all(|place| !hosts.contains(place)));

    if is_other_side_serving {
        let parameters = non_empty_parameters([("hosts", json!(hosts)), ("fence", json!(true))]);
        RunbookCall { runbook: "stop", parameters }
    } else {
        let parameters = non_empty_parameters([("hosts", json!(hosts)), ("notice", json!(notice))]);
        RunbookCall { runbook: "fence-members", parameters }
    }
}

/// Asks for the hosts that are missing, and adds them to the inventory. Returns whether there are new ones.
async fn add_hosts(restorer: &Restorer<'_>, survey: &Survey, sequence: &Sequence) -> Result<bool, Failure> {
    let Restorer { context, options, settings, .. } = *restorer;
    let [Gap::Hosts(missing)] = sequence.gaps.as_slice() else { return Ok(false) };

    // A new control-plane node joins through kubeadm.
    let is_kubeadm = !survey.found.pod_hosts.is_empty();
    if is_kubeadm || !new_host::can_offer(settings, options) {
        return Ok(false);
    }

    let needed = format_count(*missing as u64, "more host", "more hosts");
    context.ui.eprint(&format!(
        "For {} members, {} needs {needed} with etcd installed.",
        sequence.size, settings.cluster.name
    ));

    let members = survey.found.known(survey.record.as_ref()).members;
    let mut added = 0;
    while added < *missing && new_host::prompt_for_host(context, settings, &members).await? == NewHost::Added {
        added += 1;
    }
    Ok(added > 0)
}

async fn run_sequence(
    restorer: &Restorer<'_>,
    args: &RecoverArgs,
    survey: &Survey,
    sequence: &Sequence,
) -> Result<Exit, Failure> {
    let Restorer { context, options, settings, .. } = *restorer;
    let method = sequence.method.clone().unwrap_or(Method::Start);
    for flag in args
        .flags()
        .filter(|flag| !matches!(flag, Flag::Without | Flag::OldDataTo | Flag::NewCa) && !method.accepts(*flag))
    {
        context.ui.warn(&format!("{} has no effect, because this recovery restores no backup", flag.name()));
    }

    if sequence.is_empty() {
        return report_no_work(restorer, survey, sequence);
    }

    let parameters = collect_parameters(args, survey, sequence);
    match method {
        Method::Backup(source) => {
            other_stores::refuse_if_newer_backup_exists(context, settings).await?;
            if let RestoreSource::Named(name) = &source {
                off_site::refuse_doubtful_choice(restorer, &survey.off_site_gaps, survey.store.find(name))?;
            }
            let chosen = restorer.convert(restorer.locate(&source).await?, &[Conversion::Extract]).await?;
            restorer.restore(chosen, FULL_RECOVERY, parameters).await
        }
        Method::DataDir(host) => {
            context.ensure_key_for_new_backups(settings).await?;
            let restore =
                Restore { restorer, args, runbook: FULL_RECOVERY, parameters, hosts: sequence.voters.clone() };
            ChosenDataDir::of(restorer, &survey.found, host.as_deref(), &[])?.recover(restore).await
        }
        _ => restorer.act(FULL_RECOVERY, &parameters).await,
    }?;

    if options.is_dry_run() { Ok(Exit::Done) } else { check_writes(restorer, sequence).await }
}

/// A cluster that refuses writes is not at full strength.
async fn check_writes(restorer: &Restorer<'_>, sequence: &Sequence) -> Result<Exit, Failure> {
    let Restorer { context, settings, transport, .. } = *restorer;
    // Each rebuild ends with a test write.
    if sequence.replaces_cluster() {
        return Ok(Exit::Done);
    }

    let cluster = &settings.cluster;
    let evidence = observe_with_evidence(cluster, transport, cluster.call_timeout, Depth::Thorough).await;
    let health = verdict(&evidence, cluster, Circumstances { now: context.now(), inventory: true, voters: None });
    match health.writes.refusal() {
        Some(reason) => Err(Failure::new(Exit::Degraded, format!("{} still refuses writes: {reason}", cluster.name))
            .hint(etcdops("health"))),
        None => Ok(Exit::Done),
    }
}

/// The cluster has quorum, and no member can be started, replaced or added.
fn report_no_work(restorer: &Restorer<'_>, survey: &Survey, sequence: &Sequence) -> Result<Exit, Failure> {
    let ui = &restorer.context.ui;
    let name = &restorer.settings.cluster.name;
    if let Some(gap) = sequence.gaps.first() {
        let advice = gap.advice(sequence.size, &survey.goal);
        let members = format_count(sequence.size as u64, "member", "members");
        let mut failure = Failure::refused(format!("cannot bring {name} to {members}"));
        for gap in &sequence.gaps {
            failure = failure.cause(gap.describe());
        }
        let failure = failure.cause("nothing was changed").hint(advice.to_hint());
        return Err(add_alternative(restorer, survey, failure));
    }

    ui.info(&recover_view::describe_nothing_to_recover(name, survey.health.verdict));
    if survey.health.verdict == ClusterVerdict::Healthy {
        return Ok(Exit::Done);
    }
    ui.hint(etcdops("health"));
    Ok(Exit::Degraded)
}
