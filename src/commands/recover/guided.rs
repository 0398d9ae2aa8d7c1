//! `etcdops recover` without a method flag: examines the cluster, lists the options with their losses, and prompts.

use super::survey::{self, Survey};
use super::{RecoverArgs, Restorer, carry_out, full};
use crate::findings::login::lost_password_hint;
use crate::findings::problem::Severity;
use crate::procedures::health::summary::predicate;
use crate::procedures::health::verdict::{ClusterVerdict, Health};
use crate::procedures::recovery::method::Method;
use crate::procedures::recovery::planner::{Choice, Choices, Findings, RevisionDrop};
use crate::session::act_options::ActOptions;
use crate::session::backups::backup_list_of;
use crate::session::refusal::check_names;
use crate::session::{Context, Exit, Failure, other_stores};
use crate::ui::can_prompt;
use crate::ui::prompt::Prompt;
use crate::ui::recover_view::{self, Listing};

pub(super) async fn run(restorer: &Restorer<'_>) -> Result<Exit, Failure> {
    let Restorer { context, options, settings, .. } = *restorer;
    let ui = &context.ui;
    let cluster = &settings.cluster;
    check_names(options, cluster)?;
    let mut survey = Survey::take(restorer, &[]).await?;
    let is_down = needs_recovery(&survey.health, &survey.found);
    let fallen = survey.found.revision_drop(cluster, survey.record.as_ref()).filter(|_| !is_down);
    let choices = offer(restorer, &mut survey, is_down, fallen).await?;
    if ui.is_json() {
        recover_view::json(ui, cluster, (survey.health.verdict, survey.health.quorum), &survey.found, &choices);
    }
    // `--plan-out` and `--manual` need a choice, and `--yes` takes the one without loss.
    let only_lists = options.plan
        && options.plan_out.is_none()
        && !options.manual
        && !(options.yes && choices.without_loss().is_some());
    let listing = if can_prompt() && !options.yes && !only_lists { Listing::Menu } else { Listing::Commands };
    let offers_repair = listing == Listing::Menu && !ui.is_json();
    if let Some(fallen) = fallen {
        ui.warn(&format!(
            "{} is serving, but its revision fell from {} to {}. It was wiped or restored from a backup.",
            cluster.name, fallen.highest, fallen.now
        ));
    } else if !(is_down || offers_repair && choices.full.is_some()) {
        survey.health.add_backup_hints(&survey.found.evidence, &backup_list_of(cluster).unwrap_or_default());
        return Ok(report_no_recovery(restorer, &survey, &choices));
    } else if !ui.is_json() {
        ui.info(&format!("{} {}.", cluster.name, predicate(survey.health.verdict)));
    }
    if ui.is_json() {
        return Ok(Exit::Refused);
    }
    // A cluster that serves its own data needs none of the methods that regain quorum.
    let choices = if is_down || fallen.is_some() {
        choices
    } else {
        Choices { full: choices.full, better: choices.better, ..Choices::default() }
    };
    ui.info("");
    ui.data(&recover_view::render(ui, &survey.found, &choices, listing));
    survey.refuse_unfinished_run(restorer).await?;
    if only_lists {
        if choices.offered().next().is_some() {
            ui.info("Add --plan to one of these commands to see its plan.");
        }
        return Ok(Exit::Done);
    }
    let Some(choice) = choose(context, options, &choices).await? else { return Ok(Exit::Refused) };
    if options.yes && matches!(choice.method, Method::Backup(_)) {
        other_stores::refuse_if_newer(context, settings).await?;
    }
    let mut act = ActOptions { agreed_loss: options.yes.then(|| survey.found.loss_limit()), ..options.clone() };
    act.dead.extend(choice.dead.iter().filter(|host| !options.dead.contains(host)).cloned());
    act.accept.extend(choice.accept.iter().filter(|check| !options.accept.contains(check)).cloned());
    let args = RecoverArgs { act, without: choice.without.clone(), ..RecoverArgs::default() };
    carry_out(
        &Restorer { options: &args.act, without: &args.without, ..*restorer },
        &args,
        choice.method.clone(),
        Some(survey),
    )
    .await
}

/// The options of the menu.
async fn offer(
    restorer: &Restorer<'_>,
    survey: &mut Survey,
    is_down: bool,
    fallen: Option<RevisionDrop>,
) -> Result<Choices, Failure> {
    let lock = survey.refuse_unfinished_run(restorer).await.err();
    let refusal = if lock.is_none() { full::check_offer(restorer, survey).await } else { None };
    let context = restorer.context;
    let cluster = &restorer.settings.cluster;
    let found = &survey.found;
    let mut choices = survey.planner(restorer).list_choices();
    if let Some(refusal) = refusal {
        let lines = [format!("The checks refuse a full recovery: {}", refusal.message)]
            .into_iter()
            .chain(refusal.causes)
            .chain(refusal.hint.map(|hint| hint.to_string()));
        // The methods that a full recovery begins with have the same guards.
        choices.withdraw(&lines.collect::<Vec<_>>().join("\n"), |choice| choice.can_complete);
    }
    if is_down || fallen.is_some() {
        survey::refuse_wrong_services(restorer, found)?;
        let least = fallen.map_or(0, |fallen| fallen.now);
        if let Some(backup) =
            found.upgrade_backup(restorer.transport).await.filter(|(_, backup)| backup.data_dir.revision > least)
        {
            let known = found.known(survey.record.as_ref());
            let store = backup_list_of(cluster).unwrap_or_default();
            found.offer_upgrade_backup(&mut choices, &backup, cluster, (&known, &store), context.now());
        }
    }
    if let Some(lock) = lock.filter(|_| is_down || choices.full.is_some()) {
        choices.withdraw(
            &format!("No recovery can start, because {}.\n{}", lock.message, lock.hint.unwrap_or_default()),
            |_| true,
        );
    }
    add_cluster_flags(context, &mut choices);
    Ok(choices)
}

fn add_cluster_flags(context: &Context, choices: &mut Choices) {
    choices.better = choices.better.take().map(|text| context.ui.with_cluster_flags(&text));
    for choice in choices.all.iter_mut().chain(&mut choices.full) {
        choice.command = context.ui.with_cluster_flags(&choice.command);
        choice.anyway = choice.anyway.as_ref().map(|command| context.ui.with_cluster_flags(command));
    }
}

/// A rejected login hides the leader, which is no sign that the quorum is lost.
fn needs_recovery(health: &Health, found: &Findings) -> bool {
    let is_locked_out = found.evidence.login_failure.is_some() && health.verdict == ClusterVerdict::Unknown;
    health.may_need_recovery() && !is_locked_out || !found.empty_clusters.is_empty()
}

fn report_no_recovery(restorer: &Restorer<'_>, survey: &Survey, choices: &Choices) -> Exit {
    let context = restorer.context;
    let cluster = &restorer.settings.cluster.name;
    let repair = choices.full.as_ref();
    let ui = &context.ui;
    let health = &survey.health;
    let found = &survey.found;
    let mut grave = health.report.problems().filter(|problem| problem.severity == Severity::Critical);
    // The health checks may then describe the cluster that has to be fenced.
    let is_misled = survey.planner(restorer).plan_full().is_ok_and(|sequence| !sequence.fence_first.is_empty());
    if let Some(problem) = grave.next().filter(|_| !is_misled) {
        ui.warn(&problem.text);
        ui.hint(&problem.hint);
        if let Some(repair) = repair.filter(|repair| repair.sound) {
            ui.hint(&format!("recommended: {}", repair.command));
        }
        return if health.verdict == ClusterVerdict::Unknown { Exit::Unknown } else { Exit::Degraded };
    }
    ui.info(&match repair {
        Some(_) => format!("{cluster} has quorum, but needs a repair."),
        None => recover_view::nothing_to_recover(cluster, health.verdict),
    });
    if let Some(advice) = &choices.better {
        ui.info(advice);
    }
    // Without credentials no login fails, so a lost password does not show in the verdict.
    if found.data_dirs.iter().any(|(_, data_dir)| data_dir.as_ref().is_ok_and(|data_dir| data_dir.auth_enabled)) {
        ui.hint(&lost_password_hint());
    }
    if let Some(repair) = repair {
        ui.info(repair.detail.as_deref().unwrap_or_default());
        ui.hint(&repair.command);
    }
    if health.verdict == ClusterVerdict::Healthy {
        return Exit::Done;
    }
    if repair.is_none() {
        ui.hint("etcdops health");
    }
    Exit::Degraded
}

/// Prompts for the method. With `--yes`, a method that loses no data is chosen automatically.
async fn choose<'a>(
    context: &Context,
    options: &ActOptions,
    choices: &'a Choices,
) -> Result<Option<&'a Choice>, Failure> {
    let open: Vec<&Choice> = choices.offered().collect();
    if open.is_empty() {
        return Ok(None);
    }
    // If a recovery without loss is possible, no other one is proposed.
    let recommended = choices.preferred().map(|choice| choice.command.clone());
    let first = recommended
        .or_else(|| {
            choices.better.as_ref().map(|_| "follow the advice above, or run one of the listed commands".to_owned())
        })
        .or_else(|| {
            open.iter().find(|choice| matches!(choice.method, Method::Salvage(_))).map(|choice| choice.command.clone())
        })
        .unwrap_or_else(|| "run one of the listed commands".to_owned());
    if options.yes {
        if let Some(choice) = choices.without_loss() {
            return Ok(Some(choice));
        }
        return Err(
            Failure::refused("--yes does not choose an option that may lose data; nothing was changed").hint(first)
        );
    }
    match Prompt::new(&context.ui).choose(recover_view::question(choices), &recover_view::menu_rows(choices)).await {
        Err(_) => Err(Failure::refused("cannot prompt: stdin is not a terminal; nothing was changed").hint(first)),
        Ok(None) => Err(Failure::new(Exit::Declined, "declined; nothing was changed")),
        Ok(Some(at)) => Ok(Some(open[at])),
    }
}
