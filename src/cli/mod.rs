//! The command line: which commands there are, and the way from words to an exit code.
//!
//! A command that only runs a runbook is made from the runbook's header. Any other has its variant and its arm here.

mod candidates;
mod complete;
mod examples;
mod missing;
mod mistakes;
mod nagios;
mod no_ssh;

use std::ffi::OsString;
use std::sync::Once;

use clap::{CommandFactory, Parser, Subcommand};

use crate::base::quote;
use crate::commands;
use crate::commands::home::FollowUp;
use crate::session::settings::GlobalOptions;
use crate::session::{Context, Exit, Failure};
use crate::ui::error_view::ErrorView;
use crate::ui::{Format, OutputOptions, Ui};

const AFTER_HELP: &str = "\
Exit codes:
   0 done, healthy                   10 degraded
   1 a step failed after changes     11 no quorum
   2 usage or configuration          12 unknown: nothing could be asked
   3 refused, nothing changed        70 a bug in etcdops
   4 declined, nothing changed
   5 stopped after changes began
   6 in doubt: look before acting
   7 `converge --plan`: not as declared
After a run that ended with 1, 5 or 6 `etcdops resume RUN` carries on.

`etcdops COMMAND --help` has examples.";

/// Carries out whole etcd procedures across hosts: look, plan, ask, act, verify; with a record.
#[derive(Debug, Parser)]
#[command(name = "etcdops", version, after_help = AFTER_HELP, max_term_width = 110)]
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
    /// Show the health of the cluster and of every member
    #[command(after_help = examples::HEALTH, alias = "status")]
    Health(commands::health::HealthArgs),
    /// List the members, even without a quorum
    #[command(after_help = examples::MEMBERS)]
    Members,
    /// Find a cluster and its hosts, and write the inventory
    #[command(after_help = examples::INIT)]
    Init(commands::init::InitArgs),
    /// Show the logs of all members, merged by time
    #[command(after_help = examples::LOGS)]
    Logs(commands::logs::LogsArgs),
    #[command(flatten)]
    Plain(commands::plain::PlainCommand),
    /// Bring all members to a newer version of etcd, one at a time
    #[command(after_help = examples::UPGRADE)]
    Upgrade(commands::upgrade::UpgradeArgs),
    /// Bring all members back to an older version of etcd, as far as etcd allows it
    #[command(after_help = examples::DOWNGRADE)]
    Downgrade(commands::upgrade::UpgradeArgs),
    /// Add a member on a host where etcd is installed and stopped
    #[command(after_help = examples::ADD_MEMBER)]
    AddMember(commands::membership::AddMemberArgs),
    /// Remove a member, and keep its host from rejoining
    #[command(after_help = examples::REMOVE_MEMBER)]
    RemoveMember(commands::membership::RemoveArgs),
    /// Replace a member, dead or alive, on the same host or another one
    #[command(after_help = examples::REPLACE_MEMBER)]
    ReplaceMember(commands::membership::ReplaceMemberArgs),
    /// Turn a learner that has caught up into a voter
    #[command(after_help = examples::PROMOTE_MEMBER)]
    PromoteMember(commands::membership::PromoteArgs),
    /// Change the peer URL of a member
    #[command(after_help = examples::UPDATE_MEMBER)]
    UpdateMember(commands::membership::UpdateArgs),
    /// List etcd's alarms with their meaning and their cure; take them back once their cause is gone
    #[command(after_help = examples::ALARMS)]
    Alarms(commands::alarms::AlarmsArgs),
    /// List all certificates of the cluster, renew them, or change their authority
    #[command(after_help = examples::CERTS)]
    Certs(commands::certs::CertsArgs),
    /// Bring the cluster to the version and size that the inventory declares; with --plan: exit code 7 if it differs
    #[command(after_help = examples::CONVERGE)]
    Converge(commands::converge::ConvergeArgs),
    /// Create a new cluster on hosts where etcd is installed
    #[command(after_help = examples::CREATE_CLUSTER)]
    CreateCluster(commands::create_cluster::CreateClusterArgs),
    /// Recover a lost cluster: show each option and what it loses, then ask
    #[command(after_help = examples::RECOVER)]
    Recover(commands::recover::RecoverArgs),
    /// Take a verified backup
    #[command(after_help = examples::BACKUP)]
    Backup(commands::backup::BackupArgs),
    /// Rehearse a recovery from the newest backup, on a temporary cluster of this machine
    #[command(after_help = examples::REHEARSE)]
    Rehearse(commands::rehearse::RehearseArgs),
    /// The backup library: list, show, verify, prune, remove, copy, add, extract, salvage, keys, get, diff
    #[command(subcommand, after_help = examples::BACKUPS)]
    Backups(commands::backups::BackupsCommand),
    /// Show what fills the database: keys, bytes and old revisions by prefix, live or in a backup
    #[command(after_help = examples::TOP)]
    Top(commands::top::TopArgs),
    /// Put single keys of a backup back into the running cluster: by prefix, namespace or name
    #[command(after_help = examples::RESTORE_KEYS)]
    RestoreKeys(commands::restore_keys::RestoreKeysArgs),
    /// Remove old copies of data that earlier runs left on hosts
    #[command(after_help = examples::CLEAN)]
    Clean(commands::clean::CleanArgs),
    /// Run any runbook
    #[command(after_help = examples::RUN)]
    Run(commands::run::RunArgs),
    /// Show the plan of a runbook; with --plan-out, save it for `apply`
    #[command(after_help = examples::PLAN)]
    #[command(mut_arg("plan", hide), mut_arg("yes", hide), mut_arg("write_inventory", hide))]
    Plan(commands::run::RunArgs),
    /// Carry out a saved plan exactly, or refuse if the cluster has changed
    #[command(after_help = examples::APPLY)]
    Apply(commands::run::ApplyArgs),
    /// Resume a run after a crash, an interruption or a failure
    #[command(after_help = examples::RESUME)]
    Resume(commands::resume::ResumeArgs),
    /// Past and unfinished runs: list, show, abandon
    #[command(subcommand, after_help = examples::RUNS)]
    Runs(commands::runs::RunsCommand),
    /// Show every value of the configuration, or check it on the hosts
    #[command(subcommand, after_help = examples::CONFIG)]
    Config(commands::config::ConfigCommand),
    /// List, show, check and create runbooks; explain their parts
    #[command(subcommand, after_help = examples::RUNBOOKS)]
    Runbooks(commands::runbooks::RunbooksCommand),
    /// Print the completion script of a shell
    Completions(commands::completions::CompletionsArgs),
    /// A temporary local cluster of real etcd processes, for trying out every command
    #[command(subcommand, after_help = examples::PLAYGROUND)]
    Playground(commands::playground::PlaygroundCommand),
    /// Write the files that are made from the program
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
        ProgramCommand::Certs(args) => commands::certs::run(context, args).await,
        ProgramCommand::Converge(args) => commands::converge::run(context, args).await,
        ProgramCommand::CreateCluster(args) => commands::create_cluster::run(context, args).await,
        ProgramCommand::Recover(args) => commands::recover::run(context, args).await,
        ProgramCommand::Backup(args) => commands::backup::run(context, args).await,
        ProgramCommand::Rehearse(args) => commands::rehearse::run(context, args).await,
        ProgramCommand::Backups(args) => commands::backups::run(context, args).await,
        ProgramCommand::Top(args) => commands::top::run(context, args).await,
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
        ProgramCommand::Generate(args) => commands::generate::run(args, self::command()),
    }
}

/// The whole command line as clap knows it: for completion, manuals and tests.
pub fn command() -> clap::Command {
    Cli::command()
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
    let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| parse_and_run(&words, for_monitoring)));
    match outcome {
        Ok(exit) => exit.code(),
        Err(_) if for_monitoring => nagios::unknown("a bug in etcdops: stderr says which").code(),
        Err(_) => Exit::Bug.code(),
    }
}

fn parse(words: &[OsString]) -> Result<Cli, clap::Error> {
    Cli::try_parse_from(words).map_err(|error| mistakes::safe_error(words, error))
}

fn parse_and_run(words: &[OsString], for_monitoring: bool) -> Exit {
    let cli = match parse(words) {
        Ok(cli) => cli,
        Err(error) => {
            match missing::ask(words, &error, command()) {
                Some(Ok(whole)) => return parse_and_run(&whole, for_monitoring),
                Some(Err(exit)) => return exit,
                None => {}
            }
            let exit = mistakes::show(&error);
            return if for_monitoring && exit != Exit::Done { nagios::unknown(&error.to_string()) } else { exit };
        }
    };
    let context = Context::new(GlobalOptions { subcommands: subcommands(), ..cli.global });
    if context.ui.manner.format == Format::Prometheus && !matches!(cli.command, Some(ProgramCommand::Health(_))) {
        show(&context.ui, &Failure::usage("only `health` has metrics").hint("etcdops health --all -o prometheus"));
        return Exit::Usage;
    }
    let result = execute(&context, cli.command.as_ref());
    context.ui.status(None);
    match result {
        Ok(FollowUp::Command(words)) => {
            context.ui.say(&format!("\n$ {}\n", quote::join(&words)));
            let words: Vec<OsString> = words.into_iter().map(OsString::from).collect();
            parse_and_run(&words, for_monitoring)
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

/// The names of all subcommands.
fn subcommands() -> Vec<String> {
    command().get_subcommands().map(|command| command.get_name().to_owned()).collect()
}

/// Runs the command; without one, shows how the cluster is.
fn execute(context: &Context, command: Option<&ProgramCommand>) -> Result<FollowUp, Failure> {
    if context.global.no_ssh {
        no_ssh::check(command)?;
    }
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .map_err(|error| Failure::new(Exit::Refused, "cannot start").cause(error.to_string()))?;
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
mod tests {
    use crate::session::marked_runs::changes;
    use crate::ui::cluster_flags::ClusterFlags;

    #[test]
    fn the_command_line_is_consistent() {
        super::command().debug_assert();
    }

    #[test]
    fn a_typo_suggests_no_command_that_changes_something() {
        let said = |word: &str| super::parse(&["etcdops".into(), word.into()]).unwrap_err().to_string();
        for word in ["statr", "strat", "stpo", "retsart", "recovr", "add-membr"] {
            assert!(!said(word).contains("similar"), "{word}: {}", said(word));
        }
        assert!(said("helth").contains("'health'"), "{}", said("helth"));
        assert!(super::parse(&["etcdops".into(), "status".into()]).is_ok());
    }

    /// The commands with the flags of a plan, in order.
    fn acting(command: &clap::Command, path: &str) -> Vec<String> {
        let inner = command.get_subcommands();
        let inner = inner.flat_map(|inner| acting(inner, format!("{path} {}", inner.get_name()).trim()));
        let acts = command.get_arguments().any(|argument| argument.get_id() == "accept");
        let mut all: Vec<String> = acts.then(|| path.to_owned()).into_iter().chain(inner).collect();
        all.sort();
        all
    }

    #[test]
    fn commands_that_another_run_blocks_are_known() {
        let mut found = acting(&super::command(), "");
        // A backup changes no host unless it is a cold one, and a plan nothing.
        found.retain(|command| !["backup", "plan"].contains(&command.as_str()));
        let mut known: Vec<&str> = changes().collect();
        known.sort_unstable();
        assert_eq!(found, known);
    }

    /// A suggested command has the flags that select the cluster, if it needs them.
    #[test]
    fn each_command_either_needs_a_cluster_or_not() {
        let alone = ["apply", "completions", "generate", "init", "playground", "resume", "runbooks", "runs"];
        let flags = ClusterFlags { subcommands: super::subcommands(), ..ClusterFlags::default() }.of_cluster("b");
        for name in &flags.subcommands {
            let suggested = flags.add_to_text(&format!("etcdops {name}"));
            assert!(suggested.contains("--cluster b") != alone.contains(&name.as_str()), "{suggested}");
        }
    }
}
