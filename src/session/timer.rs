//! Implements `--install-timer` and `--remove-timer`, which schedule `backup`, `rehearse` and `converge --repair` with
//! systemd on this machine.

mod changes;
mod unattended;
mod units;

use std::path::{Path, PathBuf};
use std::time::Duration;

use etcetera::BaseStrategy;

use super::act_options::ActOptions;
use super::confirm::confirm_yes_no;
use super::settings::{GlobalOptions, Settings};
use super::{Context, Exit, Failure};
use crate::base::duration::Span;
use crate::base::machine;
use crate::base::quote::quote;
use crate::cluster::statefulset::ObjectKey;
use changes::{TimerChanges, UnitFile};
use units::{Job, UnitTexts};

const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
/// This directory exists only if the machine was booted with systemd.
const SYSTEMD_RUNTIME_DIR: &str = "/run/systemd/system";
const SYSTEM_UNIT_DIR: &str = "/etc/systemd/system";
/// The variables with etcdops' own paths.
const DIR_VARIABLES: [&str; 5] = ["HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME", "XDG_STATE_HOME", "XDG_CACHE_HOME"];

/// Variables of the AWS tools that hold no secret, for off-site copies.
const AWS_VARIABLES: [&str; 11] = [
    "AWS_PROFILE",
    "AWS_CONFIG_FILE",
    "AWS_SHARED_CREDENTIALS_FILE",
    "AWS_REGION",
    "AWS_DEFAULT_REGION",
    "AWS_ENDPOINT_URL",
    "AWS_ENDPOINT_URL_S3",
    "AWS_REQUEST_CHECKSUM_CALCULATION",
    "AWS_EC2_METADATA_SERVICE_ENDPOINT",
    "SSL_CERT_FILE",
    "SSL_CERT_DIR",
];

/// The variables that select a proxy for off-site copies.
const PROXY_VARIABLES: [&str; 8] =
    ["HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy", "ALL_PROXY", "all_proxy", "NO_PROXY", "no_proxy"];

/// The command that a timer runs. A cluster can have one timer per task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimerTask {
    Backup,
    Rehearse,
    Repair,
}

impl TimerTask {
    /// The word in the names of its units and of its JSON format.
    const fn name(self) -> &'static str {
        match self {
            Self::Backup => "backup",
            Self::Rehearse => "rehearse",
            Self::Repair => "repair",
        }
    }

    const fn command(self) -> &'static str {
        match self {
            Self::Backup | Self::Rehearse => self.name(),
            Self::Repair => "converge --repair",
        }
    }

    const fn plural(self) -> &'static str {
        match self {
            Self::Backup => "backups",
            Self::Rehearse => "rehearsals",
            Self::Repair => "repairs",
        }
    }
}

/// Installs a timer that runs a subcommand with its flags. `policy` has the sentences that tell the operator what the
/// timer may do.
pub async fn install(
    context: &Context,
    task: TimerTask,
    every: Span,
    subcommand: Vec<String>,
    policy: &[String],
    options: &ActOptions,
) -> Result<Exit, Failure> {
    machine::require_linux("a systemd timer")?;
    let settings = context.settings().await?;
    if task != TimerTask::Rehearse {
        unattended::check_password(&settings)?;
    }
    unattended::check_settings(&settings)?;
    if task == TimerTask::Backup {
        unattended::check_off_site_credentials(context, &settings)?;
        // Files that cannot be read now would also fail at night, unnoticed.
        let _ = context.connect(&settings).await?;
    }

    let is_user_unit = !rustix::process::geteuid().is_root();
    let job = build_job(context, &settings, task, every, subcommand, is_user_unit)?;
    match task {
        TimerTask::Backup => unattended::check_without_ssh_agent(context, &settings, &job.argv).await?,
        TimerTask::Repair => unattended::check_repair_pass(context, &job.argv).await?,
        TimerTask::Rehearse => {}
    }
    let units = job.render_units().map_err(|reason| Failure::usage(reason).cause("nothing was changed"))?;

    let name = units::format_unit_name(task, &settings.cluster.name);
    let timer = format!("{name}.timer");
    let changes = TimerChanges {
        task,
        files: load_unit_files(&name, is_user_unit, Some(units))?,
        commands: vec![
            build_systemctl_argv(is_user_unit, &["daemon-reload"]),
            build_systemctl_argv(is_user_unit, &["enable", "--quiet", &timer]),
            build_systemctl_argv(is_user_unit, &["restart", &timer]),
        ],
        name,
        is_user_unit,
    };

    let cluster = &settings.cluster.name;
    let question = match task {
        TimerTask::Backup => format!("Back up {cluster} every {every} with this timer?"),
        TimerTask::Rehearse => format!("Rehearse a recovery of {cluster} every {every} with this timer?"),
        TimerTask::Repair => format!("Repair {cluster} by this policy, with a pass every {every}?"),
    };
    show_changes(context, &changes, policy, options)?;
    if options.is_dry_run() {
        return Ok(Exit::Done);
    }
    confirm_changes(context, task, question, options).await?;

    changes.apply().await?;
    changes.print_installed(context, every, &settings.cluster.name).await;
    Ok(Exit::Done)
}

pub async fn remove(context: &Context, task: TimerTask, options: &ActOptions) -> Result<Exit, Failure> {
    let settings = context.local_settings().await?;
    let cluster = &settings.cluster.name;
    let is_user_unit = !rustix::process::geteuid().is_root();
    let name = units::format_unit_name(task, cluster);
    let files = load_unit_files(&name, is_user_unit, None)?;

    let timer = format!("{name}.timer");
    // systemd knows nothing of a timer whose file is gone already.
    let args: &[&str] = if files.iter().all(|file| file.current.is_some()) {
        &["disable", "--quiet", "--now", &timer]
    } else {
        &["daemon-reload"]
    };
    // Otherwise a service whose last run failed would stay in the list of failed units.
    let all_units = format!("{name}.*");
    let changes = TimerChanges {
        task,
        commands: vec![
            build_systemctl_argv(is_user_unit, args),
            build_systemctl_argv(is_user_unit, &["daemon-reload"]),
            build_systemctl_argv(is_user_unit, &["reset-failed", &all_units]),
        ],
        files,
        name,
        is_user_unit,
    };

    let plural = task.plural();
    if changes.files.iter().all(|file| file.current.is_none()) {
        context.ui.info(&format!("There is no timer for {plural} of {cluster}."));
        return Ok(Exit::Done);
    }

    let question = format!("Remove the timer for {plural} of {cluster}?");
    show_changes(context, &changes, &[], options)?;
    if options.is_dry_run() {
        return Ok(Exit::Done);
    }
    confirm_changes(context, task, question, options).await?;

    changes.apply().await?;
    let participle = match task {
        TimerTask::Backup => "taken",
        TimerTask::Rehearse | TimerTask::Repair => "made",
    };
    context
        .ui
        .info(&format!("{}.timer is removed; {plural} of {cluster} are {participle} only by hand now.", changes.name));
    Ok(Exit::Done)
}

/// Converts a path for use in a unit file.
pub(crate) fn absolute_utf8_path(path: &Path) -> Result<String, Failure> {
    let resolved = std::path::absolute(path)
        .map_err(|error| Failure::usage(format!("cannot find {}", path.display())).cause(error.to_string()))?;
    resolved
        .to_str()
        .map(str::to_owned)
        .ok_or_else(|| Failure::usage(format!("{} is not UTF-8, and units of systemd must be", resolved.display())))
}

/// Builds the timer's command from the current global flags and `subcommand`.
fn build_job(
    context: &Context,
    settings: &Settings,
    task: TimerTask,
    interval: Span,
    subcommand: Vec<String>,
    is_user_unit: bool,
) -> Result<Job, Failure> {
    let binary = std::env::current_exe()
        .map_err(|error| Failure::refused("cannot find the etcdops binary").cause(error.to_string()))?;

    let global = &context.global;
    let path = |given: Option<&Path>| match given {
        Some(path) if ObjectKey::from_path(path).is_none() => absolute_utf8_path(path).map(|path| Some(path.into())),
        other => Ok(other.map(Path::to_owned)),
    };
    let flags = GlobalOptions {
        config: path(settings.file.as_deref().map(Path::new))?,
        // The backup store and the records are keyed by this name.
        cluster: (settings.knows_hosts || global.cluster.is_some()).then(|| settings.cluster.name.clone()),
        cacert: path(global.cacert.as_deref())?,
        cert: path(global.cert.as_deref())?,
        key: path(global.key.as_deref())?,
        password_file: path(global.password_file.as_deref())?,
        identity: path(global.identity.as_deref())?,
        ..global.clone()
    };

    let mut argv = vec![absolute_utf8_path(&binary)?];
    argv.extend(flags.connection_args());
    if let Some(timeout) = global.timeout {
        argv.extend(["--timeout".to_owned(), timeout.to_string()]);
    }
    if global.no_hooks {
        argv.push("--no-hooks".to_owned());
    }
    argv.extend(subcommand);

    let variables = context.process_env().environment;
    let mut kept = DIR_VARIABLES.to_vec();
    if settings.cluster.statefulset.is_some() {
        kept.extend(["PATH", "KUBECONFIG"]);
    } else if task == TimerTask::Rehearse || argv.iter().any(|word| word == "--boot") {
        // These tasks search `PATH` for etcd binaries.
        kept.push("PATH");
    }
    if task == TimerTask::Backup && !settings.cluster.backups.copies.is_empty() {
        kept.extend(AWS_VARIABLES);
        for name in PROXY_VARIABLES {
            // Every user can read the environment of a unit.
            if variables.get(name).is_some_and(|url| url.contains('@')) {
                let service = quote(&format!("{}.service", units::format_unit_name(task, &settings.cluster.name)));
                let edit = build_systemctl_argv(is_user_unit, &["edit", &service]).join(" ");
                context.ui.warn(&format!("the timer will not use ${name}, because it contains credentials"));
                context
                    .ui
                    .hint(&format!("put it into a file with mode 600, and add `EnvironmentFile=FILE` with: {edit}"));
            } else {
                kept.push(name);
            }
        }
    }

    let environment = kept.into_iter().filter_map(|name| Some((name.to_owned(), variables.get(name)?.to_owned())));
    Ok(Job {
        task,
        cluster: settings.cluster.name.clone(),
        interval,
        argv,
        environment: environment.collect(),
        is_user_unit,
    })
}

/// The files of the service and the timer. Without `wanted`, they are to be removed.
fn load_unit_files(name: &str, is_user_unit: bool, wanted: Option<UnitTexts>) -> Result<Vec<UnitFile>, Failure> {
    let dir = if is_user_unit {
        etcetera::choose_base_strategy()
            .map_err(|error| Failure::refused("cannot find your home directory").cause(error.to_string()))?
            .config_dir()
            .join("systemd/user")
    } else {
        PathBuf::from(SYSTEM_UNIT_DIR)
    };

    let (service, timer) = wanted.map(|texts| (texts.service, texts.timer)).unzip();
    Ok(vec![
        UnitFile::load(dir.join(format!("{name}.service")), service)?,
        UnitFile::load(dir.join(format!("{name}.timer")), timer)?,
    ])
}

fn build_systemctl_argv(is_user_unit: bool, args: &[&str]) -> Vec<String> {
    let user = if is_user_unit { &["--user"][..] } else { &[] };
    [&["systemctl"], user, args].concat().into_iter().map(str::to_owned).collect()
}

fn show_changes(
    context: &Context,
    changes: &TimerChanges,
    policy: &[String],
    options: &ActOptions,
) -> Result<(), Failure> {
    if options.plan_out.is_some() || !options.accept.is_empty() || !options.dead.is_empty() {
        return Err(Failure::usage("timers support only --plan and --yes"));
    }

    let ui = &context.ui;

    // The policy comes last, so that it is on the screen with the question.
    let mut text = changes.render_text();
    if !policy.is_empty() {
        text += &format!("\n\nPolicy:\n  {}", policy.join("\n  "));
    }
    if ui.is_json() {
        ui.json(&changes.to_json());
    } else if options.is_dry_run() {
        ui.data(&text);
    } else {
        ui.eprint(&text);
    }
    Ok(())
}

async fn confirm_changes(
    context: &Context,
    task: TimerTask,
    question: String,
    options: &ActOptions,
) -> Result<(), Failure> {
    if !Path::new(SYSTEMD_RUNTIME_DIR).exists() {
        let hint = match task {
            TimerTask::Backup => "let cron call `etcdops backup --yes`: its exit code and its output show the result",
            TimerTask::Rehearse => "let cron call `etcdops rehearse`: its exit code and its output show the result",
            TimerTask::Repair => {
                "let cron call `etcdops converge --repair --yes`: it is silent while all members are up"
            }
        };
        return Err(Failure::refused("systemd is not running on this machine; nothing was changed").hint(hint));
    }
    confirm_yes_no(context, question, Vec::new(), options.yes, "nothing was changed").await
}
