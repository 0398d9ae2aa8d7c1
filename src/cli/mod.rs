//! The command line: which commands there are, and the way from words to an exit code.
//!
//! A command that only runs a runbook is made from the runbook's header. Any other has its variant and its arm here.

mod candidates;
mod complete;
mod examples;
mod help;
mod missing;
mod mistakes;
mod nagios;
mod no_ssh;
mod scan;
mod simulation;
mod spellings;
mod values;

use std::ffi::OsString;
use std::sync::Once;

use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::base::quote;
use crate::commands;
use crate::commands::backups::BackupsCommand;
use crate::commands::home::FollowUp;
use crate::session::settings::GlobalOptions;
use crate::session::{Context, Exit, Failure};
use crate::ui::error_view::ErrorView;
use crate::ui::{Format, OutputOptions, Ui};
use scan::Scan;
pub use simulation::{Simulated, simulate};

/// Run etcd maintenance and recovery procedures over SSH
#[derive(Debug, Parser)]
#[command(name = "etcdops", version, after_help = help::EXIT_CODES)]
#[command(propagate_version = true, disable_help_subcommand = true)]
struct Cli {
    #[command(flatten)]
    global: GlobalOptions,
    // None: show how the default cluster is.
    #[command(subcommand)]
    command: Option<ProgramCommand>,
}

#[derive(Debug, Subcommand)]
enum ProgramCommand {
    /// Check the cluster and every member
    ///
    /// Exits with 0 if the cluster is healthy, 10 if it is degraded, 11 if it has no quorum, and 12 if its state is
    /// unknown.
    #[command(after_help = examples::HEALTH, alias = "status")]
    Health(commands::health::HealthArgs),
    /// Find out why the cluster is slow or keeps electing leaders
    ///
    /// Samples metrics, response times and hosts, reads the recent logs, and names the member and the cause. It writes
    /// nothing to etcd.
    #[command(after_help = examples::DIAGNOSE)]
    Diagnose(commands::diagnose::DiagnoseArgs),
    /// List members, even without quorum
    #[command(after_help = examples::MEMBERS)]
    Members,
    /// Discover a cluster and write its inventory
    #[command(after_help = examples::INIT)]
    Init(commands::init::InitArgs),
    /// Show the logs of all members, merged by time
    #[command(after_help = examples::LOGS)]
    Logs(commands::logs::LogsArgs),
    #[command(flatten)]
    Plain(commands::plain::PlainCommand),
    /// Upgrade etcd, one member at a time
    #[command(after_help = examples::UPGRADE)]
    Upgrade(commands::upgrade::UpgradeArgs),
    /// Downgrade etcd, one member at a time
    #[command(after_help = examples::DOWNGRADE)]
    Downgrade(commands::upgrade::UpgradeArgs),
    /// Add a member
    #[command(after_help = examples::ADD_MEMBER)]
    AddMember(commands::membership::AddMemberArgs),
    /// Remove a member and fence its host
    ///
    /// Fencing keeps etcd from starting on that host again.
    #[command(after_help = examples::REMOVE_MEMBER)]
    RemoveMember(commands::membership::RemoveArgs),
    /// Replace a member, on the same host or a new one
    ///
    /// The old member can be running or dead. The cluster must have quorum. If it does not, use 'etcdops recover'.
    #[command(after_help = examples::REPLACE_MEMBER)]
    ReplaceMember(commands::membership::ReplaceMemberArgs),
    /// Promote a learner to voter
    #[command(after_help = examples::PROMOTE_MEMBER)]
    PromoteMember(commands::membership::PromoteArgs),
    /// Change the peer URL of a member
    #[command(after_help = examples::UPDATE_MEMBER)]
    UpdateMember(commands::membership::UpdateArgs),
    /// List and disarm alarms
    #[command(after_help = examples::ALARMS)]
    Alarms(commands::alarms::AlarmsArgs),
    /// Show or change etcd's settings on all members
    ///
    /// Changes restart one member at a time, the leader last. If a member does not come back, its previous
    /// configuration is restored and the run stops.
    #[command(after_help = examples::SETTINGS)]
    Settings(commands::settings::SettingsArgs),
    /// List and renew certificates, or replace the CA
    #[command(after_help = examples::CERTS)]
    Certs(commands::certs::CertsArgs),
    /// Match the size and version declared in the inventory
    #[command(after_help = examples::CONVERGE)]
    Converge(commands::converge::ConvergeArgs),
    /// Bootstrap a new cluster on hosts that have etcd installed
    #[command(after_help = examples::CREATE_CLUSTER)]
    CreateCluster(commands::create_cluster::CreateClusterArgs),
    /// Recover from quorum loss or data loss (force-new-cluster)
    ///
    /// Without a recovery method, this command checks all hosts and backups, shows how much data each option loses,
    /// and asks you to choose.
    #[command(after_help = examples::RECOVER)]
    Recover(commands::recover::RecoverArgs),
    /// Take and verify a backup
    ///
    /// The backup is saved in the backup store on this machine. Use 'etcdops backups' to manage it.
    #[command(after_help = examples::BACKUP)]
    Backup(commands::backup::BackupArgs),
    /// Test a restore on a temporary local cluster
    #[command(after_help = examples::REHEARSE)]
    Rehearse(commands::rehearse::RehearseArgs),
    /// List, verify, prune, sync and inspect existing backups
    #[command(subcommand, after_help = examples::BACKUPS)]
    Backups(BackupsCommand),
    /// Show which key prefixes use the most space
    #[command(after_help = examples::TOP)]
    Top(commands::top::TopArgs),
    /// List recent deletions and overwrites, and how to undo them
    ///
    /// A snapshot is saved first, so that compaction cannot remove the old values. The snapshot does not count as a
    /// backup for retention or recovery, unless you name it.
    #[command(after_help = examples::HISTORY)]
    History(commands::history::HistoryArgs),
    /// Restore deleted or overwritten keys into the live cluster
    #[command(after_help = examples::RESTORE_KEYS)]
    RestoreKeys(commands::restore_keys::RestoreKeysArgs),
    /// Delete old data directories that earlier runs left on hosts
    #[command(after_help = examples::CLEAN)]
    Clean(commands::clean::CleanArgs),
    /// Run a built-in or custom runbook
    #[command(after_help = examples::RUN)]
    Run(commands::run::RunArgs),
    /// Show or save the plan of a runbook without running it
    #[command(after_help = examples::PLAN)]
    #[command(mut_arg("plan", hide), mut_arg("yes", hide), mut_arg("write_inventory", hide))]
    Plan(commands::run::RunArgs),
    /// Run a saved plan
    ///
    /// The plan runs exactly as saved. It is refused if the cluster has changed since.
    #[command(after_help = examples::APPLY)]
    Apply(commands::run::ApplyArgs),
    /// Resume an interrupted or failed run
    #[command(after_help = examples::RESUME)]
    Resume(commands::resume::ResumeArgs),
    /// List, show, report on or abandon runs
    #[command(subcommand, after_help = examples::RUNS)]
    Runs(commands::runs::RunsCommand),
    /// Show or validate the inventory
    #[command(subcommand, after_help = examples::CONFIG)]
    Config(commands::config::ConfigCommand),
    /// List, show, validate or create runbooks
    #[command(subcommand, after_help = examples::RUNBOOKS)]
    Runbooks(commands::runbooks::RunbooksCommand),
    /// Print a shell completion script
    Completions(commands::completions::CompletionsArgs),
    /// Run a temporary local cluster to try etcdops
    #[command(subcommand, after_help = examples::PLAYGROUND)]
    Playground(commands::playground::PlaygroundCommand),
    /// Show help for a command or topic
    #[command(after_help = examples::HELP)]
    Help(help::HelpArgs),
    /// Generate man pages and completion scripts
    #[command(subcommand, hide = true)]
    Generate(commands::generate::GenerateCommand),
}

/// `plan` has the arguments of `run`; those without an effect there are hidden.
fn hide(argument: clap::Arg) -> clap::Arg {
    argument.hide(true)
}

async fn dispatch(context: &Context, command: &ProgramCommand) -> Result<Exit, Failure> {
    match command {
        ProgramCommand::Health(args) => commands::health::run(context, args).await,
        ProgramCommand::Diagnose(args) => commands::diagnose::run(context, args).await,
        ProgramCommand::Members => commands::members::run(context).await,
        ProgramCommand::Init(args) => commands::init::run(context, args).await,
        ProgramCommand::Logs(args) => commands::logs::run(context, args).await,
        ProgramCommand::Plain(typed) => commands::plain::run(context, typed).await,
        ProgramCommand::Upgrade(args) => commands::upgrade::run(context, args, false).await,
        ProgramCommand::Downgrade(args) => commands::upgrade::run(context, args, true).await,
        ProgramCommand::AddMember(args) => commands::membership::add(context, args).await,
        ProgramCommand::RemoveMember(args) => commands::membership::remove(context, args).await,
        ProgramCommand::ReplaceMember(args) => commands::membership::replace(context, args).await,
        ProgramCommand::PromoteMember(args) => commands::membership::promote(context, args).await,
        ProgramCommand::UpdateMember(args) => commands::membership::update(context, args).await,
        ProgramCommand::Alarms(args) => commands::alarms::run(context, args).await,
        ProgramCommand::Settings(args) => commands::settings::run(context, args).await,
        ProgramCommand::Certs(args) => commands::certs::run(context, args).await,
        ProgramCommand::Converge(args) => commands::converge::run(context, args).await,
        ProgramCommand::CreateCluster(args) => commands::create_cluster::run(context, args).await,
        ProgramCommand::Recover(args) => commands::recover::run(context, args).await,
        ProgramCommand::Backup(args) => commands::backup::run(context, args).await,
        ProgramCommand::Rehearse(args) => commands::rehearse::run(context, args).await,
        ProgramCommand::Backups(args) => commands::backups::run(context, args).await,
        ProgramCommand::Top(args) => commands::top::run(context, args).await,
        ProgramCommand::History(args) => commands::history::run(context, args).await,
        ProgramCommand::RestoreKeys(args) => commands::restore_keys::run(context, args).await,
        ProgramCommand::Clean(args) => commands::clean::run(context, args).await,
        ProgramCommand::Run(args) => commands::run::run(context, args).await,
        ProgramCommand::Plan(args) => commands::run::plan(context, args).await,
        ProgramCommand::Apply(args) => commands::run::apply(context, args).await,
        ProgramCommand::Runs(args) => commands::runs::run(context, args).await,
        ProgramCommand::Resume(args) => commands::resume::run(context, args).await,
        ProgramCommand::Config(args) => commands::config::run(context, args).await,
        ProgramCommand::Runbooks(args) => commands::runbooks::run(context, args),
        ProgramCommand::Completions(args) => commands::completions::run(context, args),
        ProgramCommand::Playground(args) => commands::playground::run(context, args).await,
        ProgramCommand::Help(args) => help::run(&context.ui, args, &built()),
        ProgramCommand::Generate(args) => commands::generate::run(args, self::command()),
    }
}

/// The whole command line as clap knows it: for completion, manuals and tests.
pub fn command() -> clap::Command {
    values::apply(Cli::command())
}

/// Checks a command line without running it, including spellings of etcdctl. The first word is the program's name.
pub fn accepts(words: &[impl AsRef<std::ffi::OsStr>]) -> Result<(), clap::Error> {
    match parse(&mut words.iter().map(|word| word.as_ref().to_owned()).collect()) {
        Ok(_) => Ok(()),
        Err(Rejected::Parser(error)) => Err(error),
        Err(Rejected::Spelling(failure)) => Err(clap::Error::raw(ErrorKind::UnknownArgument, failure.what)),
    }
}

/// Runs the program with these arguments (the first is its own name) and returns the exit code. Never exits, never panics.
pub fn run(words: impl IntoIterator<Item = OsString>) -> u8 {
    if let Some(shell) = complete::requesting_shell() {
        complete::answer(shell, words.into_iter(), command());
        return Exit::Done.code();
    }
    catch_panics();
    let words: Vec<OsString> = words.into_iter().collect();
    let for_monitoring = nagios::is_requested(&words);
    let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| parse_and_run(words, for_monitoring)));
    match outcome {
        Ok(exit) => exit.code(),
        Err(_) if for_monitoring => nagios::unknown("internal error in etcdops (see stderr)").code(),
        Err(_) => Exit::Bug.code(),
    }
}

/// The command tree with global flags and defaults propagated to all subcommands.
fn built() -> clap::Command {
    let mut program = command();
    program.build();
    program
}

/// Why a command line does not run a command.
#[derive(Debug)]
enum Rejected {
    /// A usage error, or a request for help or the version.
    Parser(clap::Error),
    /// Another tool's spelling, whose meaning differs here.
    Spelling(Failure),
}

/// Parses a command line. If it uses spellings of etcdctl, `words` is replaced with its translation.
fn parse(words: &mut Vec<OsString>) -> Result<Cli, Rejected> {
    let strictly = |words: &[OsString]| Cli::from_arg_matches(&command().try_get_matches_from(words)?);
    if let Ok(cli) = strictly(words) {
        return Ok(cli);
    }
    *words = spellings::translate(&built(), words).map_err(Rejected::Spelling)?;
    strictly(words).map_err(Rejected::Parser)
}

/// Prints help, the version or a usage error, or prompts for a missing argument and runs the command.
fn handle_rejected(words: &[OsString], rejected: Rejected, for_monitoring: bool) -> Exit {
    let ui = Ui::new(OutputOptions::default());
    let program = built();
    let scan = Scan::new(&program, words);
    let failure = match rejected {
        Rejected::Spelling(failure) => failure,
        Rejected::Parser(error) => match (missing::ask(words, &error, scan.command), error.kind()) {
            (Some(Ok(whole)), _) => return parse_and_run(whole, for_monitoring),
            (Some(Err(exit)), _) => return exit,
            (None, ErrorKind::DisplayHelp) => {
                ui.data(&help::Style::of_stdout(&ui).page(&program, &scan));
                return Exit::Done;
            }
            (None, ErrorKind::DisplayVersion) => {
                ui.data(&error.to_string());
                return Exit::Done;
            }
            (None, ErrorKind::MissingSubcommand | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand) => {
                ui.talk(&help::Style::of_stderr(&ui).page(&program, &scan));
                return Exit::Usage;
            }
            (None, _) => mistakes::explain(&scan, &error),
        },
    };
    show(&ui, &failure);
    if for_monitoring { nagios::unknown(&failure.one_line()) } else { failure.exit }
}

fn parse_and_run(mut words: Vec<OsString>, for_monitoring: bool) -> Exit {
    let cli = match parse(&mut words) {
        Ok(cli) => cli,
        Err(rejected) => return handle_rejected(&words, rejected, for_monitoring),
    };
    let context = Context::new(GlobalOptions { subcommands: subcommands(), ..cli.global });
    if let Some(failure) = unsupported_format(context.ui.manner.format, cli.command.as_ref()) {
        show(&context.ui, &failure);
        return Exit::Usage;
    }
    let result = execute(&context, cli.command.as_ref());
    context.ui.status(None);
    match result {
        Ok(FollowUp::Command(words)) => {
            context.ui.say(&format!("\n$ {}\n", quote::join(&words)));
            let words: Vec<OsString> = words.into_iter().map(OsString::from).collect();
            parse_and_run(words, for_monitoring)
        }
        Ok(FollowUp::End(Exit::Done)) if context.ui.data_lost() => Exit::Refused,
        Ok(FollowUp::End(exit)) => exit,
        Err(failure) => {
            show(&context.ui, &failure);
            if for_monitoring {
                return nagios::unknown(&failure.one_line());
            }
            failure.exit
        }
    }
}

/// The error for an output format that only another command has.
fn unsupported_format(format: Format, command: Option<&ProgramCommand>) -> Option<Failure> {
    match format {
        Format::Prometheus if !matches!(command, Some(ProgramCommand::Health(_))) => {
            Some(Failure::usage("only `health` supports -o prometheus").hint("etcdops health -o prometheus"))
        }
        Format::Yaml if !matches!(command, Some(ProgramCommand::Backups(BackupsCommand::Get(_)))) => {
            Some(Failure::usage("only `backups get` supports -o yaml").hint("use -o json"))
        }
        _ => None,
    }
}

/// The names of all subcommands.
fn subcommands() -> Vec<String> {
    command().get_subcommands().map(|command| command.get_name().to_owned()).collect()
}

/// Runs the command; without one, shows how the cluster is.
fn execute(context: &Context, command: Option<&ProgramCommand>) -> Result<FollowUp, Failure> {
    if context.global.no_ssh {
        no_ssh::check(command)?;
    }
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().map_err(|error| {
            Failure::new(Exit::Refused, "failed to start the async runtime").cause(error.to_string())
        })?;
    let result = match command {
        Some(command) => runtime.block_on(dispatch(context, command)).map(FollowUp::End),
        None => runtime.block_on(commands::home::run(context)),
    };
    // The program ends even if a blocking call (name resolution) still hangs.
    runtime.shutdown_background();
    result
}

fn show(ui: &Ui, failure: &Failure) {
    if failure.exit == Exit::Bug {
        ui.bug(&failure.what);
        return;
    }
    ui.error(ErrorView {
        what: &failure.what,
        causes: &failure.causes,
        hint: failure.hint.as_deref(),
        exhibit: failure.exhibit.as_deref(),
    });
}

/// A panic is reported as a bug, on one line, with its place.
fn catch_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        std::panic::set_hook(Box::new(|info| {
            let place = info.location().map_or_else(String::new, |place| format!(" at {place}"));
            let message = info.payload_as_str().unwrap_or("no message");
            Ui::new(OutputOptions::default()).bug(&format!("{message}{place}"));
        }));
    });
}

#[cfg(test)]
mod tests;
