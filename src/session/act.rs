//! The flow shared by all commands that make changes: query, plan, show, confirm and run. Each command supplies only a
//! runbook name and parameters.

pub(crate) mod catalogue;
pub mod closing;
pub(super) mod hooks;
pub(crate) mod local_commands;
pub(crate) mod manual;
pub mod restored_keys;

use std::cell::RefCell;
use std::collections::BTreeSet;

use futures_util::future::{BoxFuture, LocalBoxFuture};
use serde_json::Value;

use super::advice::refusal::{check_dead_and_accept_flags, failure_from_refusals};
use super::bastion::local_disk;
use super::input::act_options::{ActOptions, Parameters};
use super::input::confirm::no_terminal_error;
use super::input::secrets;
use super::input::secrets::PlanOrigin;
use super::inventory_change::UpdateMode;
use super::last_known::catch_up;
use super::last_known::catch_up::DataComparison;
use super::last_known::remembered::read_last_known_state;
use super::runs::LockPolicy;
use super::runs::takeover::Takeover;
use super::runs::{resume, run_retention};
use super::settings::Settings;
use super::{Context, Exit, Failure, runs};
use crate::base::files::write_private;
use crate::base::hint::etcdops;
use crate::base::id::RunId;
use crate::base::sort::CollectMap;
use crate::base::yaml;
use crate::cluster::model::Model;
use crate::cluster::observed::{LastKnownState, Observed};
use crate::engine::event::{Event, Renderer, RunOutcome};
use crate::engine::plan::request::Request;
use crate::engine::plan::types::{Plan, PlannedCall, PlannedStep};
use crate::engine::run::begin::{RunContext, begin_run};
use crate::engine::run::confirmation::{self, Confirmation, ConfirmationError, OperatorAnswer, Prompter, Question};
use crate::engine::run::driver::RunResult;
use crate::engine::run::live_progress::ProgressWriter;
use crate::engine::run::operator;
use crate::engine::run::prepare::prepare_plan;
use crate::engine::run::state::State;
use crate::engine::runbook::catalogue::Catalogue;
use crate::engine::runbook::check::check_runbook;
use crate::engine::runbook::types::Runbook;
use crate::findings::login::COMMON_NAME;
use crate::procedures::backup::access::read_certificate_user;
use crate::procedures::backup::store::BackupStore;
use crate::procedures::health::notes::backup_elsewhere;
use crate::procedures::recovery::assess::text::{EXCEEDED, plan_again_hint};
use crate::step::effects::BackupEffect;
use crate::transport::Transport;
use crate::ui::live;
use crate::ui::plan_view::{self, QuestionText, View};
use crate::ui::prompt::Prompt;
use catalogue::{is_urgent, load_included, open_catalogue_for_plan};
use closing::InventoryUpdate;
use hooks::check_hook_keys;
use manual::{inspect_overridden_services, list_manual_commands};

/// The largest width of a short plan, however wide the terminal is.
const MAX_PLAN_WIDTH: usize = 120;

/// Drops nulls and empty lists, so that the runbook's defaults apply.
pub(crate) fn non_empty_parameters<'n>(all: impl IntoIterator<Item = (&'n str, Value)>) -> Parameters {
    let is_given = |value: &Value| !value.is_null() && value.as_array().is_none_or(|list| !list.is_empty());
    all.into_iter().filter(|(_, value)| is_given(value)).map(|(name, value)| (name.to_owned(), value)).collect_map()
}

/// Plans a runbook, asks for confirmation, and runs it.
pub async fn plan_and_run(
    context: &Context,
    options: &ActOptions,
    runbook: &str,
    parameters: Parameters,
) -> Result<Exit, Failure> {
    let (settings, transport) = context.load_and_connect().await?;
    plan_and_run_on(context, options, &settings, &transport, runbook, &parameters).await?;
    Ok(Exit::Done)
}

/// Like [`plan_and_run`], with an existing connection. Returns the plan, even if it was only shown or saved.
pub(crate) async fn plan_and_run_on(
    context: &Context,
    options: &ActOptions,
    settings: &Settings,
    transport: &dyn Transport,
    runbook: &str,
    parameters: &Parameters,
) -> Result<Box<Plan>, Failure> {
    context.ui.set_status(Some("Checking the cluster and planning"));
    let plan = make_plan(context, options, settings, transport, runbook, parameters).await?;

    // With `--yes` there is no prompt, so acquiring the lock fails soon enough.
    let will_be_reviewed = options.is_dry_run() || ConfirmMode::from_options(options) == ConfirmMode::Prompt;
    let lock_check = if will_be_reviewed {
        runs::check_lock(context, &plan, LockPolicy::from_options(options), transport).await
    } else {
        Ok(())
    };
    context.ui.set_status(None);
    if !options.is_dry_run() {
        lock_check.clone()?;
    }

    show_plan(context, options, &plan, transport).await?;
    if !options.is_dry_run() {
        run_plan(context, options, settings, transport, &plan).await?;
    } else if let Err(refusal) = lock_check.and_then(|()| check_backup_store_access(&plan)) {
        if context.ui.is_trial() {
            return Err(refusal);
        }
        context.ui.warn(&format!("this plan cannot run now: {}", refusal.message));
        if let Some(hint) = &refusal.hint {
            context.ui.suggest_next_step(hint);
        }
    }
    Ok(plan)
}

/// Runs a plan that has been shown.
pub(crate) async fn run_plan(
    context: &Context,
    options: &ActOptions,
    settings: &Settings,
    transport: &dyn Transport,
    plan: &Plan,
) -> Result<(), Failure> {
    let update = if options.is_followed {
        UpdateMode::Later
    } else {
        UpdateMode::from_flags(options.write_inventory, options.yes)
    };

    let mut is_confirmed = options.is_confirmed;
    if !find_takeover(context, options, plan, transport).await?.is_empty() {
        check_backup_store_access(plan)?;
        confirm_plan(context, options.yes || is_confirmed, plan).await?;
        is_confirmed = true;
        // Somebody may have resumed the run while the operator was reading the plan.
        runs::check_lock(context, plan, LockPolicy::IgnoreFailedRecoveries, transport).await?;
        let takeover = find_takeover(context, options, plan, transport).await?;
        Box::pin(takeover.complete(context, settings, plan, transport)).await?;
    }

    let mode = if is_confirmed && !options.yes {
        ConfirmMode::AlreadyConfirmed
    } else {
        ConfirmMode::from_yes_flag(options.yes)
    };
    let inventory = InventoryUpdate { settings, update };
    let result = confirm_and_execute(context, mode, plan, transport, begin_run, inventory).await;
    run_retention::prune(context, settings);
    result
}

async fn find_takeover(
    context: &Context,
    options: &ActOptions,
    plan: &Plan,
    transport: &dyn Transport,
) -> Result<Takeover, Failure> {
    if options.takes_over { Box::pin(Takeover::find(context, plan, transport)).await } else { Ok(Takeover::default()) }
}

/// Asks for confirmation of a plan without running it.
pub(crate) async fn confirm_plan(context: &Context, yes: bool, plan: &Plan) -> Result<(), Failure> {
    obtain_confirmation(context, ConfirmMode::from_yes_flag(yes), plan, &State::default()).await.map(drop)
}

/// How a plan is confirmed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConfirmMode {
    Prompt,
    /// `--yes`.
    AssumeYes,
    /// See [`ActOptions::is_confirmed`].
    AlreadyConfirmed,
}

impl ConfirmMode {
    pub(crate) fn from_yes_flag(yes: bool) -> Self {
        if yes { Self::AssumeYes } else { Self::Prompt }
    }

    fn from_options(options: &ActOptions) -> Self {
        if options.yes {
            Self::AssumeYes
        } else if options.is_confirmed {
            Self::AlreadyConfirmed
        } else {
            Self::Prompt
        }
    }
}

struct AlwaysYes;

impl Prompter for AlwaysYes {
    fn ask<'a>(&'a self, _: &'a Question) -> BoxFuture<'a, OperatorAnswer> {
        Box::pin(std::future::ready(OperatorAnswer::Yes))
    }
}

pub(crate) async fn make_plan(
    context: &Context,
    options: &ActOptions,
    settings: &Settings,
    transport: &dyn Transport,
    runbook: &str,
    parameters: &Parameters,
) -> Result<Box<Plan>, Failure> {
    let mut catalogue = open_catalogue_for_plan(context, settings, runbook)?;
    let name = catalogue.find(runbook)?.name.clone();
    let selected = if options.is_named { name.clone() } else { catalogue.select_for_command(&name, parameters) };
    let document = load_runbook(context, &catalogue, &selected)?;
    let parameters = &secrets::load_for_runbook(context, &document, parameters).await?;

    let loaded = RefCell::new(BTreeSet::from([selected]));
    let includes = |name: &str| {
        loaded.borrow_mut().insert(name.to_owned());
        load_included(&catalogue, name, &settings.cluster)
    };

    let run = RunId::new(context.now());
    let remembered = read_last_known_state(&settings.cluster.name);
    let mut cluster = settings.cluster.clone();
    if context.global.no_hooks {
        cluster.hooks.clear();
    }
    let request = Request {
        name: &name,
        runbook: &document,
        includes: &includes,
        cluster: &cluster,
        parameters,
        run: &run,
        dead: &options.dead,
        remembered: &remembered,
        accept: &options.accept,
        is_urgent: is_urgent(context, runbook),
    };

    check_dead_and_accept_flags(options, &settings.cluster)?;
    if defaults_to_newest_backup(&document, parameters) {
        super::backups::other_stores::refuse_if_newer_backup_exists(context, settings).await?;
        // `recover` has already looked at the buckets, and has fetched a newer copy.
        if options.is_named {
            super::backups::off_site::refuse_if_bucket_may_be_newer(context, settings, transport).await?;
        }
    }

    let refresh = Box::pin(catch_up::refresh_state(context, settings, &options.dead, transport));
    let (mut prepared, refreshed) = tokio::join!(prepare_plan(&request, transport), refresh);
    refreshed.check_cluster(settings, options)?;

    let placement = refreshed.placement.clone();
    let replan = async || {
        let remembered =
            &LastKnownState { placement: placement.clone(), ..read_last_known_state(&settings.cluster.name) };
        prepare_plan(&Request { remembered, ..request }, transport).await
    };
    if refreshed.is_changed() {
        prepared = replan().await;
    }
    if let Ok(plan) = &prepared
        && Box::pin(refreshed.compare_before_removal(context, plan, transport)).await == DataComparison::NewDifference
    {
        prepared = replan().await;
    }

    let warnings: Vec<String> = loaded.take().iter().flat_map(|name| catalogue.list_plan_warnings(name)).collect();
    let refusals = match prepared {
        Ok(mut plan) => {
            check_agreed_loss(options, &plan)?;
            check_hook_keys(context, settings, &mut plan, is_urgent(context, runbook))?;
            local_commands::remember_named_files(&plan)?;
            // A plan without changes runs without being shown.
            if !warnings.is_empty() && !plan.changes_anything() && !options.is_dry_run() {
                context.ui.info(&warnings.join("\n"));
            }

            let takeover = find_takeover(context, options, &plan, transport).await?.list_warnings(context, &plan);
            plan.summary.warnings.extend(takeover.into_iter().chain(warnings));
            return Ok(plan);
        }
        Err(refusals) => refusals,
    };

    let mut failure = failure_from_refusals(&name, &refusals);
    failure.causes.extend(warnings);
    if let Some(hint) = failure.hint.as_mut().filter(|hint| hint.has_variable(COMMON_NAME))
        && let Some(user) = read_certificate_user(&settings.cluster.tls)
    {
        *hint = hint.fill(COMMON_NAME, &[user]);
    }
    if refusals.iter().any(|refusal| refusal.detail.lacks_backup) {
        let known_runs =
            runs::load_known_runs(context, &settings.cluster, &Observed::default(), &options.dead, transport).await;
        failure.causes.extend(backup_elsewhere(&known_runs));
    }
    Err(failure)
}

fn check_agreed_loss(options: &ActOptions, plan: &Plan) -> Result<(), Failure> {
    let excess = options.agreed_loss.as_ref().map_or_default(|agreed| agreed.excess(&plan.loss));
    if excess.is_empty() {
        return Ok(());
    }
    let failure = Failure { needs_new_plan: true, ..Failure::refused(EXCEEDED) };
    Err(excess.into_iter().fold(failure, Failure::cause).cause("No data was replaced.").hint(plan_again_hint()))
}

fn defaults_to_newest_backup(runbook: &Runbook, given: &Parameters) -> bool {
    let mut defaulted = runbook.parameters.iter().filter(|(name, _)| !given.contains_key(name.as_str()));
    defaulted.any(|(_, parameter)| {
        parameter.default.as_ref().and_then(Value::as_str).is_some_and(|text| text.contains("backups.newest"))
    })
}

fn load_runbook(context: &Context, catalogue: &Catalogue, name: &str) -> Result<Runbook, Failure> {
    let entry = catalogue.entry(name)?;
    let screen = &context.ui.screen;
    let to_failure = |diagnostics: &[yaml::Diagnostic]| {
        Failure::usage(format!("runbook {name} is invalid"))
            .snippet(yaml::render(diagnostics, &entry.source, screen.color_stderr, screen.stderr_columns))
            .hint(etcdops("runbooks check").arg(name))
    };

    let document = entry.document().map_err(|diagnostics| to_failure(diagnostics))?;
    let diagnostics = check_runbook(document, catalogue);
    if !diagnostics.is_empty() {
        return Err(to_failure(&diagnostics));
    }
    Ok(document.runbook.clone())
}

/// Shows the plan, and saves it if that is requested.
pub(crate) async fn show_plan(
    context: &Context,
    options: &ActOptions,
    plan: &Plan,
    transport: &dyn Transport,
) -> Result<(), Failure> {
    let ui = &context.ui;
    let json = || serde_json::to_string_pretty(plan).map_err(|error| Failure::bug(error.to_string()));
    if let Some(path) = &options.plan_out {
        write_private(path, json()?.as_bytes()).map_err(|error| Failure::from_error(Exit::Usage, &error))?;
        let command = etcdops("apply").arg(path.display());
        let apply = format!("Saved the plan to {}. To run it: {command}", path.display());
        ui.info(&ui.with_cluster_flags(&apply));
    }

    let flags = ui.cluster_flags();
    let print = |view: &View<'_>| ui.data(&plan_view::render(plan, view));
    let view = || View { flags: Some(&flags), ..View::new(ui.screen.prose_width(), ui.paint()) };
    let sequel = options.sequel.as_ref().filter(|_| ui.options.verbose == 0);
    let with_sequel = sequel.map(|sequel| plan_view::chain::append_sequel(plan, sequel));
    let with_sequel = with_sequel.as_ref().unwrap_or(plan);

    if options.manual {
        let services = inspect_overridden_services(plan, transport).await;
        let commands = |step: &PlannedStep, call: &PlannedCall| {
            let lines = list_manual_commands(plan, step, call, &services);
            // A script must be printed as it would run.
            if call.effects().opaque.is_some() {
                lines
            } else {
                lines.iter().map(|line| flags.add_to_text(line)).collect()
            }
        };
        print(&View { commands: Some(&commands), ..view() });
    } else if ui.is_json() {
        if options.is_dry_run() {
            ui.data(&json()?);
        }
    } else if options.plan && ui.options.verbose > 0 {
        print(&view());
    } else if options.plan {
        let view = View { columns: ui.screen.prose_width().min(MAX_PLAN_WIDTH), ..view() };
        ui.data(&plan_view::short::render(with_sequel, &view, QuestionText::Full));
    } else if plan.changes_anything() && !options.is_dry_run() && !options.is_previewed {
        if options.is_confirmed && ui.options.verbose == 0 {
            let followed = options.is_followed.then(|| plan_view::chain::mark_as_followed(plan));
            show_plan_warnings(context, followed.as_ref().unwrap_or(plan));
        } else {
            show_before_confirmation(context, with_sequel, PlanProgress::default(), ConfirmMode::from_options(options));
        }
    }
    Ok(())
}

/// For a run that the confirmed plan of an earlier run has listed.
fn show_plan_warnings(context: &Context, plan: &Plan) {
    let ui = &context.ui;
    let flags = ui.cluster_flags();
    let view =
        View { flags: Some(&flags), ..View::new(ui.screen.stderr_width().min(MAX_PLAN_WIDTH), ui.paint_stderr()) };

    let warnings = plan_view::short::render_warnings(plan, &view);
    if !warnings.is_empty() {
        ui.info(&format!("{warnings}\n"));
    }
}

/// Adds the inventory's own commands to a plan: its file does not contain them.
pub(crate) fn fill_inventory_commands(plan: &mut Plan, settings: &Settings) -> Result<(), Failure> {
    plan.cluster.restore_omitted_commands(&settings.cluster).map_err(|reason| {
        Failure::refused(reason)
            .cause("a saved plan takes these commands from the inventory; nothing was changed")
            .hint(etcdops("config show"))
    })
}

/// How far a resumed run has come. The default stands for a new run.
#[derive(Clone, Copy, Default)]
pub(crate) struct PlanProgress<'a> {
    pub(crate) done_steps: &'a [String],
    pub(crate) current_model: Option<&'a Model>,
}

/// Prints a plan to stderr before it is confirmed or run. `-v` selects the full form.
pub(crate) fn show_before_confirmation(context: &Context, plan: &Plan, progress: PlanProgress<'_>, mode: ConfirmMode) {
    let ui = &context.ui;
    let will_prompt = mode == ConfirmMode::Prompt;
    if !will_prompt && ui.options.quiet {
        return;
    }
    let without_hooks = context.global.no_hooks.then(|| Plan { hooks: Vec::new(), ..plan.clone() });
    let plan = without_hooks.as_ref().unwrap_or(plan);

    if ui.options.verbose > 0 {
        ui.eprint(&render_full_plan(context, plan, progress.done_steps));
    } else {
        let flags = ui.cluster_flags();
        let view = View {
            done: progress.done_steps,
            now: progress.current_model,
            flags: Some(&flags),
            ..View::new(ui.screen.stderr_width().min(MAX_PLAN_WIDTH), ui.paint_stderr())
        };
        let questions = if will_prompt { QuestionText::FirstSentence } else { QuestionText::Full };
        ui.eprint(&plan_view::short::render(plan, &view, questions));
    }

    // A prompt brings its own empty line.
    if !will_prompt {
        ui.eprint("");
    }
}

/// The full plan, for stderr.
fn render_full_plan(context: &Context, plan: &Plan, done: &[String]) -> String {
    let flags = context.ui.cluster_flags();
    let view =
        View { done, flags: Some(&flags), ..View::new(context.ui.screen.stderr_width(), context.ui.paint_stderr()) };
    plan_view::render(plan, &view)
}

/// The function that starts a run: [`begin_run`], or its counterpart for a saved plan.
type BeginFn = for<'a> fn(&'a Confirmation<'a>, RunContext<'a>) -> LocalBoxFuture<'a, RunResult>;

pub(crate) async fn confirm_and_execute(
    context: &Context,
    mode: ConfirmMode,
    plan: &Plan,
    transport: &dyn Transport,
    begin: BeginFn,
    inventory: InventoryUpdate<'_>,
) -> Result<(), Failure> {
    check_backup_store_access(plan)?;
    secrets::load_for_plan(context, plan, PlanOrigin::Local).await?;
    let confirmation = obtain_confirmation(context, mode, plan, &State::default()).await?;
    Box::pin(local_disk::free_space_for_backup(context, plan, transport)).await;

    let store = context.runs();
    // A saved plan that was refused can be retried with a fresh journal.
    let refused = store.load(&plan.run).ok().filter(|earlier| earlier.state.ended == Some(RunOutcome::Refused));
    let (known_len, replacement) = match refused {
        Some(earlier) => (earlier.bytes, Some("")),
        None => (0, None),
    };
    let journal = store
        .open(&plan.run, &plan.cluster.name, known_len, replacement)
        .map_err(|error| local_disk::explain_unopened_journal(&error, &plan.cluster))?;

    let interrupt = super::bastion::signals::listen(&context.ui);
    super::backups::pins::add(context, plan).await;
    let run_context = RunContext {
        transport,
        journal: Box::new(journal),
        renderer: create_renderer(context, &[], &plan.run),
        interrupt: &interrupt,
        operator: operator::current_operator(),
    };

    let ending = begin(&confirmation, run_context).await;
    resume::report_or_continue(context, plan, transport, ending, inventory).await
}

/// Refuses a plan that takes a backup if this account cannot add one to the backup store.
fn check_backup_store_access(plan: &Plan) -> Result<(), Failure> {
    let takes_backup = plan.has_effect(|effects| {
        matches!(effects.backups, Some(BackupEffect::TakesSnapshot | BackupEffect::CopiesDataDir))
    });
    let Some(store) = BackupStore::for_cluster(&plan.cluster).filter(|_| takes_backup) else { return Ok(()) };
    store
        .check_access()
        .map_err(|denied| Failure::refused(denied.reason).cause("nothing was changed").hint(denied.hint))
}

/// Creates the renderer that shows a run in this terminal and to other processes. A resumed run's past events are not
/// shown again.
pub(crate) fn create_renderer(context: &Context, past_events: &[Event], run: &RunId) -> Box<dyn Renderer> {
    let dir = context.runs().run_dir(run);
    Box::new(ProgressWriter::new(live::create_renderer(&context.ui, past_events), &dir))
}

/// Asks the operator to confirm the remaining steps.
pub(crate) async fn obtain_confirmation<'p>(
    context: &Context,
    mode: ConfirmMode,
    plan: &'p Plan,
    state: &State,
) -> Result<Confirmation<'p>, Failure> {
    let mut prompt = Prompt::new(&context.ui);
    if mode == ConfirmMode::Prompt {
        let steps = plan.steps.iter().map(|step| &step.path);
        let done: Vec<String> = steps.filter(|path| state.is_done(path)).cloned().collect();
        // JSON output has no plan before the run, but the question refers to it.
        if context.ui.is_json() && !confirmation::list_questions(plan, state).is_empty() {
            show_before_confirmation(context, plan, PlanProgress { done_steps: &done, current_model: None }, mode);
        }
        prompt = prompt.with_plan(render_full_plan(context, plan, &done));
    }

    let prompt: &dyn Prompter = if mode == ConfirmMode::AlreadyConfirmed { &AlwaysYes } else { &prompt };
    let confirmation = confirmation::confirm_plan(plan, state, prompt, mode == ConfirmMode::AssumeYes).await;
    let confirmation = confirmation.map_err(|error| match error {
        ConfirmationError::Declined(_) => Failure::new(Exit::Declined, "declined; nothing was changed"),
        ConfirmationError::TimedOut(_) => {
            Failure::new(Exit::Declined, "no answer within ten minutes; nothing was changed")
        }
        ConfirmationError::NoTerminal => no_terminal_error("nothing was changed"),
    })?;

    if mode == ConfirmMode::Prompt && !confirmation::list_questions(plan, state).is_empty() {
        context.ui.eprint("");
    }
    Ok(if context.global.no_hooks { confirmation.without_hooks() } else { confirmation })
}
