//! Implements `--install-timer` and `--remove-timer`, which schedule a job with systemd on this machine.

mod changes;
mod command;
mod follower;
mod install;
mod interval;
pub mod job;
mod systemd;
mod units;

use std::path::Path;

use serde_json::json;

use self::changes::UnitFiles;
pub(crate) use self::command::absolute_utf8_path;
use self::install::Installation;
use self::job::{JobRecords, describe_own_job};
use self::units::Units;
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops, same_command};
use crate::base::machine;
use crate::base::quote::join;
use crate::procedures::jobs::Task;
use crate::procedures::jobs::record::Timer;
use crate::session::input::act_options::ActOptions;
use crate::session::input::confirm::confirm_yes_no;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};

/// This directory exists only if the machine was booted with systemd.
const SYSTEMD_RUNTIME_DIR: &str = "/run/systemd/system";

/// What the operator confirms.
struct TimerPlan<'a> {
    task: Task,
    timer: &'a Timer,
    files: &'a UnitFiles,
    commands: Vec<Vec<String>>,
    /// The sentences that tell what the timer may do.
    policy: &'a [String],
}

/// Installs a timer that runs a subcommand with its flags. A cluster can have one timer for each task.
pub async fn install(
    context: &Context,
    task: Task,
    every: Span,
    subcommand: Vec<String>,
    policy: &[String],
    options: &ActOptions,
) -> Result<Exit, Failure> {
    install_units(context, task, every, subcommand, policy, false, options).await
}

/// Like [`install`]. With `follows`, it also installs the service of the follower. One that is installed already stays.
pub async fn install_backup(
    context: &Context,
    every: Span,
    subcommand: Vec<String>,
    follows: bool,
    options: &ActOptions,
) -> Result<Exit, Failure> {
    install_units(context, Task::Backup, every, subcommand, &[], follows, options).await
}

async fn install_units(
    context: &Context,
    task: Task,
    every: Span,
    subcommand: Vec<String>,
    policy: &[String],
    adds_follower: bool,
    options: &ActOptions,
) -> Result<Exit, Failure> {
    machine::require_linux("a systemd timer")?;
    let settings = context.settings().await?;
    command::refuse_shell_settings(&settings)?;

    let cluster = &settings.cluster.name;
    let timer = name_own_timer(task, cluster);
    let job = describe_own_job(task, Some(timer.clone()), every);
    let is_follower_installed = UnitFiles::load(task, &timer, None)?.has_follower();
    let has_follower = adds_follower || is_follower_installed;
    let units = Units {
        task,
        cluster: cluster.clone(),
        interval: every,
        argv: command::build_argv(context, &settings, &job, &timer, subcommand)?,
        environment: command::select_environment(context, &settings, task, &timer),
        is_user_unit: timer.is_user_unit,
        has_follower,
    };
    let texts = units.render().map_err(|reason| Failure::usage(reason).cause("nothing was changed"))?;

    let installation = Installation {
        files: UnitFiles::load(task, &timer, Some(texts))?,
        records: JobRecords::of_cluster(&settings.cluster)?,
        needs_lingering: timer.is_user_unit && !systemd::is_lingering().await,
        job,
        timer,
    };
    let Installation { timer, files, .. } = &installation;
    let mut commands = installation.list_commands();
    if has_follower {
        commands.extend(follower::list_start_commands(timer));
    }
    show_plan(context, &TimerPlan { task, timer, files, commands, policy }, options)?;
    if options.is_dry_run() {
        return Ok(Exit::Done);
    }

    require_systemd(task, every)?;
    if has_follower && !is_follower_installed {
        follower::require_no_other(&settings.cluster)?;
    }
    let question = match task {
        Task::Backup if has_follower => format!("Follow {cluster} from now on, with a new base every {every}?"),
        Task::Backup => format!("Back up {cluster} now, and then every {every} with this timer?"),
        Task::Rehearse => format!("Rehearse a recovery of {cluster} now, and then every {every} with this timer?"),
        Task::Repair => format!("Repair {cluster} by this policy, with a pass every {every}?"),
        Task::Defrag => format!("Defragment {cluster} by this policy, with a pass every {every}?"),
    };
    confirm_yes_no(context, question, Vec::new(), options.yes, "nothing was changed").await?;

    installation.apply(context).await?;
    if has_follower {
        follower::start(context, &settings.cluster, timer).await?;
    }

    print_installed(context, &settings, task, every, timer);
    if has_follower {
        context.ui.info(&format!("Every write is stored by {}.", timer.follower_unit()));
    }
    Ok(Exit::Done)
}

/// Removes the timer of this account, and the records of its jobs with this task.
pub async fn remove(context: &Context, task: Task, options: &ActOptions) -> Result<Exit, Failure> {
    let settings = context.local_settings().await?;
    let (cluster, noun) = (&settings.cluster.name, task.noun());
    let timer = name_own_timer(task, cluster);
    let files = UnitFiles::load(task, &timer, None)?;

    let records = JobRecords::of_cluster(&settings.cluster)?;
    let own_jobs = [Some(timer.clone()), None].map(|timer| describe_own_job(task, timer, Span::default()));
    if !files.has_any() && own_jobs.iter().all(|job| records.read(job).is_none()) {
        context.ui.info(&format!("There is no timer for the {noun} of {cluster}."));
        return Ok(Exit::Done);
    }

    let systemctl = |args: &[&str]| timer.build_argv("systemctl", args);
    let mut before_removal = Vec::new();
    let mut after_removal = Vec::new();
    if files.has_timer() {
        before_removal.push(systemctl(&["disable", "--quiet", "--now", &timer.timer_unit()]));
    }
    if files.has_follower() {
        before_removal.push(follower::build_stop_command(&timer));
    }
    if files.has_any() {
        after_removal.push(systemctl(&["daemon-reload"]));
        // Otherwise a service whose last run failed would stay in the list of failed units.
        after_removal.push(systemctl(&["reset-failed", &format!("{}.*", timer.name)]));
    }

    let commands = [before_removal.clone(), after_removal.clone()].concat();
    show_plan(context, &TimerPlan { task, timer: &timer, files: &files, commands, policy: &[] }, options)?;
    if options.is_dry_run() {
        return Ok(Exit::Done);
    }

    let removed = if files.has_any() { "timer" } else { "record" };
    let question = format!("Remove the {removed} of the scheduled {noun} of {cluster}?");
    confirm_yes_no(context, question, Vec::new(), options.yes, "nothing was changed").await?;

    // A run that ends later would write the record again.
    if files.has_any() {
        systemd::require_idle(context, &timer).await?;
    }
    systemd::execute_all(&before_removal).await?;
    files.write()?;
    systemd::execute_all(&after_removal).await?;
    if files.has_follower() {
        follower::mark_ended(&settings.cluster)?;
    }
    for job in &own_jobs {
        records
            .remove(job)
            .map_err(|reason| Failure::new(Exit::Failed, reason).hint(Hint::after("run", same_command())))?;
    }

    context.ui.info(&format!("Removed the {removed} of the scheduled {noun} of {cluster}."));
    if !files.has_any() {
        context.ui.info("If cron or a packaged timer still runs that job, disable it there.");
    }
    Ok(Exit::Done)
}

/// Removes the service of the follower, and tells `health` to expect none. The backup timer and the changes stay.
pub async fn remove_follower(context: &Context, options: &ActOptions) -> Result<Exit, Failure> {
    let settings = context.local_settings().await?;
    let cluster = &settings.cluster.name;
    let task = Task::Backup;
    let timer = name_own_timer(task, cluster);
    let files = UnitFiles::load(task, &timer, None)?.keep_timer();
    if !files.has_follower() && !follower::is_expected(&settings.cluster) {
        context.ui.info(&format!("There is no follower of {cluster}."));
        return Ok(Exit::Done);
    }

    let mut commands = Vec::new();
    if files.has_follower() {
        commands = vec![follower::build_stop_command(&timer), timer.build_argv("systemctl", &["daemon-reload"])];
    }
    show_plan(
        context,
        &TimerPlan { task, timer: &timer, files: &files, commands: commands.clone(), policy: &[] },
        options,
    )?;
    if options.is_dry_run() {
        return Ok(Exit::Done);
    }
    confirm_yes_no(context, format!("Stop following {cluster}?"), Vec::new(), options.yes, "nothing was changed")
        .await?;

    if let [stop, reload] = commands.as_slice() {
        systemd::execute(stop).await?;
        files.write()?;
        systemd::execute(reload).await?;
    }
    follower::mark_ended(&settings.cluster)?;
    context.ui.info(&format!("{cluster} is no longer followed. The stored changes are kept."));
    Ok(Exit::Done)
}

/// root gets system units, and other accounts get user units.
fn name_own_timer(task: Task, cluster: &str) -> Timer {
    Timer { name: units::format_unit_name(task, cluster), is_user_unit: !rustix::process::geteuid().is_root() }
}

fn require_systemd(task: Task, every: Span) -> Result<(), Failure> {
    if Path::new(SYSTEMD_RUNTIME_DIR).exists() {
        return Ok(());
    }

    let job = etcdops(task.command()).args(["--yes", "--scheduled"]).arg(every);
    Err(Failure::refused("systemd is not running on this machine; nothing was changed")
        .hint(Hint::repair("let cron call `") + job + "`"))
}

fn show_plan(context: &Context, plan: &TimerPlan<'_>, options: &ActOptions) -> Result<(), Failure> {
    if options.plan_out.is_some() || !options.accept.is_empty() || !options.dead.is_empty() {
        return Err(Failure::usage("timers support only --plan and --yes"));
    }

    let ui = &context.ui;
    if ui.is_json() {
        ui.json(&json!({
            "schema": format!("etcdops/{}-timer/v1", plan.task.name()),
            "name": plan.timer.name,
            "files": plan.files.to_json(),
            "commands": plan.commands,
        }));
        return Ok(());
    }

    let mut text = plan.files.render_text();
    if plan.commands.is_empty() {
        text += "remove the job's record from the backup store";
    } else {
        text += "then:";
        text.extend(plan.commands.iter().map(|command| format!("\n    {}", join(command))));
    }
    // The policy comes last, so that it is on the screen with the question.
    if !plan.policy.is_empty() {
        text += &format!("\n\nPolicy:\n  {}", plan.policy.join("\n  "));
    }

    if options.is_dry_run() {
        ui.data(&text);
    } else {
        ui.eprint(&text);
    }
    Ok(())
}

fn print_installed(context: &Context, settings: &Settings, task: Task, every: Span, timer: &Timer) {
    let ui = &context.ui;
    let cluster = &settings.cluster.name;
    let done = match task {
        Task::Backup => format!("{cluster} is backed up"),
        Task::Rehearse => format!("A recovery of {cluster} is rehearsed"),
        Task::Repair => format!("{cluster} is checked for broken members"),
        Task::Defrag => format!("{cluster} is checked for reclaimable space"),
    };
    ui.info("The job has passed one run through systemd.");
    ui.info(&format!("{done} every {every} by {}.", timer.timer_unit()));

    let service = timer.service_unit();
    ui.info(&format!("  run it now:  {}", join(timer.build_argv("systemctl", &["start", &service]))));
    ui.info(&format!("  view logs:   {}", join(timer.build_argv("journalctl", &["-u", &service]))));
    ui.info(&format!("  next run:    {}", join(timer.build_argv("systemctl", &["list-timers", &timer.timer_unit()]))));

    if settings.cluster.backups.group.is_none() {
        ui.info("Only this account's `health` monitors the job. For others, set backups.group.");
    }
}
