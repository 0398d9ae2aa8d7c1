//! `etcdops recover` without a method flag: examines the cluster, lists the options with their losses, and prompts.

use std::time::Duration;

use super::survey::{self, Advice, Survey};
use super::{RecoverArgs, Restorer, full, new_ca, run_method};
use crate::base::hint::{Command, Hint, etcdops};
use crate::findings::login::lost_password_hint;
use crate::findings::problem::{Problem, Severity};
use crate::procedures::health::summary::predicate;
use crate::procedures::health::verdict::{ClusterVerdict, Health};
use crate::procedures::recovery::method::Method;
use crate::procedures::recovery::planner::{Choice, Choices, Findings, FirstRepair, HostFault, RevisionDrop};
use crate::procedures::recovery::source::RestoreSource;
use crate::session::advice::next_step;
use crate::session::advice::refusal::check_dead_and_accept_flags;
use crate::session::backups::other_stores;
use crate::session::backups::read_backup_list;
use crate::session::input::act_options::ActOptions;
use crate::session::{Context, Exit, Failure};
use crate::ui::prompt::Prompt;
use crate::ui::recover_view::{self, Listing};
use crate::ui::{can_prompt, text};

/// The longest time for which the menu waits for the plan of its recommendation.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(30);

/// What the survey has found the cluster to be.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ClusterState {
    Down,
    /// It serves older data than it had before.
    RolledBack(RevisionDrop),
    /// It needs a repair at most.
    Serving,
}

impl ClusterState {
    fn of(restorer: &Restorer<'_>, survey: &Survey) -> Self {
        if needs_recovery(&survey.health, &survey.found) {
            return Self::Down;
        }
        match survey.found.revision_drop(&restorer.settings.cluster, survey.record.as_ref()) {
            Some(revision_drop) => Self::RolledBack(revision_drop),
            None => Self::Serving,
        }
    }
}

pub(super) async fn run(restorer: &Restorer<'_>) -> Result<Exit, Failure> {
    let Restorer { context, options, settings, .. } = *restorer;
    let ui = &context.ui;
    let cluster = &settings.cluster;
    check_dead_and_accept_flags(options, cluster)?;

    let mut survey = Survey::take(restorer, &[]).await?;
    let state = ClusterState::of(restorer, &survey);
    let Advice { problem, repair, differences } = Box::pin(survey.advise(restorer)).await;
    let mut choices = list_choices(restorer, &mut survey, state, repair).await?;
    if ui.is_json() {
        recover_view::print_json(ui, cluster, &survey.health, &survey.found, &choices, problem.as_ref(), &differences);
    }

    let only_lists = only_lists_choices(options, &choices);
    let listing = if can_prompt() && !options.yes && !only_lists { Listing::Menu } else { Listing::Commands };
    let offers_repair = listing == Listing::Menu && !ui.is_json() && choices.full.is_some();
    if state == ClusterState::Serving && !offers_repair {
        survey.health.add_backup_hints(&survey.found.evidence, &read_backup_list(cluster).unwrap_or_default());
        let problem = check_step(context, problem, &choices).await;
        recover_view::print_changes(ui, &differences);
        return Ok(report_no_recovery(restorer, &survey, &choices, problem.as_ref()));
    }

    if let ClusterState::RolledBack(RevisionDrop { now, highest }) = state {
        ui.warn(&format!(
            "{} is serving, but its revision fell from {highest} to {now}. It was wiped or restored from a backup.",
            cluster.name
        ));
    } else if !ui.is_json() {
        ui.info(&format!("{} {}.", cluster.name, predicate(survey.health.verdict)));
    }
    if ui.is_json() {
        return Ok(Exit::Refused);
    }

    // A cluster that serves its own data needs none of the methods that regain quorum.
    if state == ClusterState::Serving {
        choices = Choices { all: Vec::new(), recommended: None, ..choices };
    }
    recover_view::print_changes(ui, &differences);
    ui.info("");
    ui.data(&recover_view::render(ui, &survey.found, &choices, listing));

    survey.refuse_unfinished_run(restorer).await?;
    if only_lists {
        if choices.offered().next().is_some() {
            ui.info("Add --plan to one of these commands to see its plan.");
        }
        return Ok(Exit::Done);
    }

    match choose(context, options, &choices).await? {
        Some(choice) => run_choice(restorer, choice, survey).await,
        None => Ok(Exit::Refused),
    }
}

/// Whether the command ends after the list. `--plan-out` and `--manual` need a choice, and `--yes` takes the one
/// without loss.
fn only_lists_choices(options: &ActOptions, choices: &Choices) -> bool {
    let needs_choice = options.plan_out.is_some() || options.manual;
    let chooses_automatically = options.yes && choices.without_loss().is_some();
    options.plan && !needs_choice && !chooses_automatically
}

/// Runs the method of this option with the flags that its command has.
async fn run_choice(restorer: &Restorer<'_>, choice: &Choice, survey: Survey) -> Result<Exit, Failure> {
    let Restorer { context, options, settings, .. } = *restorer;
    if options.yes && matches!(choice.method, Method::Backup(_)) {
        other_stores::refuse_if_newer_backup_exists(context, settings).await?;
    }

    // With `--yes`, nobody confirms the plan, so it must not give up more than the survey has found.
    let agreed_loss = options.yes.then(|| survey.found.loss_limit());
    let mut act = ActOptions { agreed_loss, ..options.clone() };
    act.dead.extend(choice.dead.iter().filter(|host| !options.dead.contains(host)).cloned());
    act.accept.extend(choice.accept.iter().filter(|check| !options.accept.contains(check)).cloned());

    let args = RecoverArgs { act, without: choice.without.clone(), ..RecoverArgs::default() };
    let restorer = Restorer { options: &args.act, without: &args.without, ..*restorer };
    Box::pin(run_method(&restorer, &args, choice.method.clone(), Some(survey))).await
}

/// The options of the menu.
async fn list_choices(
    restorer: &Restorer<'_>,
    survey: &mut Survey,
    state: ClusterState,
    repair: Option<FirstRepair>,
) -> Result<Choices, Failure> {
    let lock = survey.refuse_unfinished_run(restorer).await.err();
    let refusal = if lock.is_none() { full::check_offer(restorer, survey).await } else { None };

    let mut choices = survey.planner(restorer).list_choices_after(repair.as_ref());
    if let Some(refusal) = refusal {
        let reason = describe_refusal("a full recovery", &refusal, &choices);
        // The methods that a full recovery begins with have the same guards.
        choices.withdraw(reason, |choice| choice.can_complete);
    }

    if state != ClusterState::Serving {
        survey::refuse_wrong_services(restorer, &survey.found)?;
        add_upgrade_backup(restorer, survey, state, &mut choices).await;
    }

    if let Some(lock) = lock
        && (state == ClusterState::Down || choices.full.is_some())
    {
        let reason =
            Hint::text(format!("No recovery can start, because {}.", lock.message)).line(lock.hint.unwrap_or_default());
        choices.withdraw(reason, |_| true);
    }

    withdraw_doubtful_restore(restorer, survey, &mut choices);
    if let Some(repair) = repair {
        choices.put_first(repair);
    }
    if state != ClusterState::Serving {
        withdraw_refused_methods(restorer, &mut choices).await;
    }

    add_cluster_flags(restorer.context, &mut choices);
    Ok(choices)
}

/// Recommends no restore if a bucket may have a newer backup. The operator can still choose it.
fn withdraw_doubtful_restore(restorer: &Restorer<'_>, survey: &Survey, choices: &mut Choices) {
    let method = match choices.preferred().map(|choice| &choice.method) {
        Some(Method::Full) => survey.planner(restorer).plan_full().ok().and_then(|sequence| sequence.method),
        other => other.cloned(),
    };
    let Some(Method::Backup(RestoreSource::Named(name))) = method else { return };

    if let Some(doubt) = survey.off_site_gaps.describe_doubt(survey.store.find(&name)) {
        let reason = Hint::text(format!("A newer backup may exist: {doubt}"));
        choices.withdraw(reason, |choice| matches!(choice.method, Method::Backup(_)));
    }
}

/// Plans the single method that would be recommended, until one passes or none is left.
async fn withdraw_refused_methods(restorer: &Restorer<'_>, choices: &mut Choices) {
    let context = restorer.context;
    while let Some(choice) = choices.preferred().filter(|choice| choice.method != Method::Full).cloned() {
        context.ui.set_status(Some("Checking the recommended option"));
        let refusal = Box::pin(next_step::find_refusal(context, &choice.command, TRIAL_TIMEOUT)).await;
        context.ui.set_status(None);

        let Some(refusal) = refusal.filter(|refusal| !new_ca::will_be_offered(restorer, refusal)) else { return };
        let reason = describe_refusal(&format!("\"{}\"", choice.label), &refusal, choices);
        choices.withdraw(reason, |other| other.command == choice.command);
    }
}

/// The reason why the guards refuse an option, and the repair unless the advice has it already.
fn describe_refusal(option: &str, refusal: &Failure, choices: &Choices) -> Hint {
    let mut lines =
        vec![Hint::text(format!("The checks refuse {option}: {}", next_step::strip_goal(&refusal.message)))];
    lines.extend(refusal.findings.essential_causes.iter().map(Hint::text));

    let advice = choices.better.as_ref().map_or_default(Hint::to_string);
    let is_advised = |fault: &HostFault| advice.contains(&fault.cure.to_string());
    let unfit_hosts = &refusal.findings.unfit_hosts;
    if unfit_hosts.is_empty() || !unfit_hosts.iter().all(is_advised) {
        let step = refusal.hint.clone().unwrap_or_default().split_next_step().step;
        let is_menu_option = |line: &Hint| line.steps().any(|command| command.name() == "recover");
        lines.extend(step.lines().filter(|line| !is_menu_option(line)));
    }
    lines.into_iter().collect()
}

/// Offers the backup of the last `kubeadm upgrade`, if it has more than the cluster serves.
async fn add_upgrade_backup(restorer: &Restorer<'_>, survey: &Survey, state: ClusterState, choices: &mut Choices) {
    let Some(found) = survey.found.find_upgrade_backup(restorer.transport).await else { return };
    let served_revision = match state {
        ClusterState::RolledBack(revision_drop) => revision_drop.now,
        ClusterState::Down | ClusterState::Serving => 0,
    };
    if found.backup.data_dir.revision <= served_revision {
        return;
    }

    let cluster = &restorer.settings.cluster;
    let known = survey.found.known(survey.record.as_ref());
    let store = read_backup_list(cluster).unwrap_or_default();
    survey.found.offer_upgrade_backup(choices, &found, cluster, &known, &store, restorer.context.now());
}

fn add_cluster_flags(context: &Context, choices: &mut Choices) {
    let flags = context.ui.cluster_flags();
    let adapt = |command: &Command| flags.adapt(&command.clone().into()).first_step().unwrap_or(command).clone();

    choices.better = choices.better.as_ref().map(|advice| flags.adapt(advice));
    for choice in choices.all.iter_mut().chain(&mut choices.full) {
        choice.command = adapt(&choice.command);
        choice.anyway = choice.anyway.as_ref().map(adapt);
    }
}

fn needs_recovery(health: &Health, found: &Findings) -> bool {
    if !found.empty_clusters.is_empty() {
        return true;
    }

    // A rejected login hides the leader, which is no sign that the quorum is lost.
    let is_locked_out = found.evidence.login_failure.is_some() && health.verdict == ClusterVerdict::Unknown;
    health.may_need_recovery() && !is_locked_out
}

/// The problem with a step whose plan passes. `None`: its command is refused, and the recommended option is not.
async fn check_step(context: &Context, problem: Option<Problem>, choices: &Choices) -> Option<Problem> {
    let problem = problem?;
    // The options are checked already.
    if problem.hint.command_to_run_now().is_none_or(|command| command.name() == "recover") {
        return Some(problem);
    }

    let hint = Box::pin(next_step::choose(context, &problem.hint, TRIAL_TIMEOUT)).await;
    (hint == problem.hint || choices.preferred().is_none()).then_some(Problem { hint, ..problem })
}

/// `first`: the problem with which `health` begins.
fn report_no_recovery(restorer: &Restorer<'_>, survey: &Survey, choices: &Choices, first: Option<&Problem>) -> Exit {
    let ui = &restorer.context.ui;
    let cluster = &restorer.settings.cluster.name;
    let health = &survey.health;
    let repair = choices.full.as_ref();

    // If hosts must be fenced first, the health checks may describe the cluster that runs on them.
    let must_fence_first = survey.planner(restorer).plan_full().is_ok_and(|sequence| !sequence.fence_first.is_empty());
    // This command is not its own next step.
    let first = first.filter(|problem| problem.hint.first_step() != Some(&etcdops("recover")));
    let critical =
        first.into_iter().chain(health.report.problems()).find(|problem| problem.severity == Severity::Critical);
    if !must_fence_first && let Some(problem) = critical {
        ui.warn(&problem.text);
        ui.suggest_next_step(&match repair.filter(|repair| repair.sound) {
            Some(repair) => Hint::when("recommended", repair.command.clone()).or(&problem.hint),
            None => problem.hint.clone(),
        });
        return if health.verdict == ClusterVerdict::Unknown { Exit::Unknown } else { Exit::Degraded };
    }

    let step = first.filter(|_| !must_fence_first).map(|problem| &problem.hint);
    ui.info(&if repair.is_some() || choices.repair.is_some() {
        format!("{cluster} has quorum, but needs a repair.")
    } else {
        recover_view::describe_nothing_to_recover(cluster, health.verdict)
    });
    // The step has the repair, so only its cause is left to name.
    let advice = match first.filter(|_| step.is_some() && choices.repair.is_some()) {
        Some(problem) => Some(problem.text.clone()),
        None => choices.better.as_ref().map(Hint::to_string),
    };
    if let Some(advice) = advice {
        ui.info(&text::wrap("", &advice, ui.screen.stderr_width()));
    }

    // Without credentials no login fails, so a lost password does not show in the verdict.
    let has_next_step = repair.is_some() || choices.better.is_some();
    let has_auth = survey.found.readable_data_dirs().any(|(_, data_dir)| data_dir.auth_enabled);
    if has_auth && (!has_next_step || ui.shows_alternatives()) {
        ui.hint(lost_password_hint());
    }

    let exit = if health.verdict == ClusterVerdict::Healthy { Exit::Done } else { Exit::Degraded };
    match repair {
        // The advice above keeps the host that this repair would give up.
        Some(repair) if choices.better.is_some() && !repair.without.is_empty() => {
            ui.detail(&format!("To abandon the faulty hosts instead: {}", repair.command));
        }
        Some(_) if step.is_some() && choices.repair.is_some() => {}
        Some(repair) => {
            ui.info(&text::wrap("", repair.detail.as_deref().unwrap_or_default(), ui.screen.stderr_width()));
            let is_step = |hint: &Hint| hint.first_step().is_some_and(|command| command.name() == "recover");
            match step {
                Some(hint) if !is_step(hint) => ui.info(&format!("To run it: {}", repair.command)),
                _ => {
                    ui.hint(repair.command.clone());
                    return exit;
                }
            }
        }
        None => {}
    }

    match step {
        Some(hint) => ui.suggest_next_step(hint),
        None if repair.is_none() && health.verdict != ClusterVerdict::Healthy => ui.hint(etcdops("health")),
        None => {}
    }
    exit
}

/// Prompts for the method. With `--yes`, a method that loses no data is chosen automatically.
async fn choose<'a>(
    context: &Context,
    options: &ActOptions,
    choices: &'a Choices,
) -> Result<Option<&'a Choice>, Failure> {
    let offered: Vec<&Choice> = choices.in_menu().collect();
    if offered.is_empty() {
        return Ok(None);
    }

    let hint = suggest_command(choices);
    if options.yes {
        return match choices.without_loss() {
            Some(choice) => Ok(Some(choice)),
            None => {
                Err(Failure::refused("--yes does not choose an option that may lose data; nothing was changed")
                    .hint(hint))
            }
        };
    }

    match Prompt::new(&context.ui)
        .choose(recover_view::choose_question(choices), &recover_view::list_menu_rows(choices))
        .await
    {
        Err(_) => Err(Failure::refused("cannot prompt: stdin is not a terminal; nothing was changed").hint(hint)),
        Ok(None) => Err(Failure::new(Exit::Declined, "declined; nothing was changed")),
        // The repair has the first row.
        Ok(Some(index)) => match index.checked_sub(usize::from(choices.repair.is_some())) {
            Some(index) => Ok(Some(offered[index])),
            None => Err(Failure::refused("the repair comes first; nothing was changed").hint(hint)),
        },
    }
}

/// The hint if no option can be chosen.
fn suggest_command(choices: &Choices) -> Hint {
    if let Some(repair) = &choices.repair {
        return repair.hint.clone();
    }
    if let Some(choice) = choices.preferred() {
        return choice.command.clone().into();
    }

    // If a recovery without loss is possible, no other one is proposed.
    if choices.better.is_some() {
        return "follow the advice above, or run one of the listed commands".into();
    }

    match choices.offered().find(|choice| matches!(choice.method, Method::Salvage(_))) {
        Some(salvage) => salvage.command.clone().into(),
        None => "run one of the listed commands".into(),
    }
}
