//! Parses the command line, runs the command, and returns its exit code.

mod attendance;
mod candidates;
mod complete;
mod examples;
mod help;
mod home;
mod missing;
mod nagios;
mod no_ssh;
mod scan;
mod simulation;
mod spellings;
mod subcommands;
mod trial;
mod usage_errors;
mod values;

use std::ffi::OsString;
use std::sync::Once;

use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser};

use self::home::FollowUp;
use crate::base::hint::etcdops;
use crate::base::quote;
use crate::commands::backups::BackupsCommand;
use crate::session::advice::next_step;
use crate::session::connection::logins;
use crate::session::settings::GlobalOptions;
use crate::session::{Context, Exit, Failure};
use crate::transport::host::login::{LoginRequests, Logins};
use crate::transport::host::run_as_askpass;
use crate::transport::trace;
use crate::ui::{Format, OutputOptions, Ui, program_path};
use scan::Scan;
pub use simulation::{Simulated, simulate, simulate_ctrl_c};
use subcommands::{CliCommand, dispatch};

/// Run etcd maintenance and recovery procedures over SSH
#[derive(Debug, Parser)]
#[command(name = "etcdops", version, after_help = help::EXIT_CODES)]
#[command(propagate_version = true, disable_help_subcommand = true)]
struct Cli {
    #[command(flatten)]
    global: GlobalOptions,
    // Without a subcommand, etcdops shows the status of the default cluster.
    #[command(subcommand)]
    command: Option<CliCommand>,
    #[arg(skip)]
    may_change_cluster: bool,
}

/// The clap command tree, for completion, man pages and tests.
pub fn command() -> clap::Command {
    values::apply(Cli::command())
}

/// Validates a command line without running it. Accepts etcdctl spellings. `argv[0]` is the binary name.
pub fn validate_argv(argv: &[impl AsRef<std::ffi::OsStr>]) -> Result<(), clap::Error> {
    match parse(&mut argv.iter().map(|arg| arg.as_ref().to_owned()).collect()) {
        Ok(_) => Ok(()),
        Err(Rejected::Parser(error)) => Err(error),
        Err(Rejected::Spelling(failure)) => Err(clap::Error::raw(ErrorKind::UnknownArgument, failure.message)),
    }
}

/// Runs etcdops and returns the exit code. Never exits or panics. `argv[0]` is the binary name.
pub fn run(argv: impl IntoIterator<Item = OsString>) -> u8 {
    let argv: Vec<OsString> = argv.into_iter().collect();
    if let Some(result) = run_as_askpass(&argv) {
        return result.map_or(Exit::Failed, |()| Exit::Done).code();
    }
    if let Some(shell) = complete::requesting_shell() {
        complete::print_completions(shell, argv.into_iter(), command());
        return Exit::Done.code();
    }
    install_panic_hook();
    let for_monitoring = nagios::is_requested(&argv);
    let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| parse_and_run(argv, for_monitoring)));
    match outcome {
        Ok(exit) => exit.code(),
        Err(_) if for_monitoring => nagios::unknown("internal error in etcdops (see stderr)").code(),
        Err(_) => Exit::Bug.code(),
    }
}

/// The command tree with global flags and defaults propagated to all subcommands.
fn build_command() -> clap::Command {
    let mut root = command();
    root.build();
    root
}

/// Why a command line does not run a command.
#[derive(Debug)]
enum Rejected {
    /// A usage error, or a request for help or the version.
    Parser(clap::Error),
    /// Another tool's spelling, whose meaning differs here.
    Spelling(Failure),
}

/// Parses a command line, translating any etcdctl spellings in `argv` in place.
fn parse(argv: &mut Vec<OsString>) -> Result<Cli, Rejected> {
    let parse_strictly = |argv: &[OsString]| {
        let matches = command().try_get_matches_from(argv)?;
        let mut cli = Cli::from_arg_matches(&matches)?;
        let names = std::iter::successors(matches.subcommand(), |(_, inner)| inner.subcommand());
        cli.global.command = names.map(|(name, _)| name).collect::<Vec<_>>().join(" ");
        cli.may_change_cluster = attendance::may_change_cluster(&matches);
        Ok(cli)
    };
    if let Ok(cli) = parse_strictly(argv) {
        return Ok(cli);
    }
    *argv = spellings::translate(&build_command(), argv).map_err(Rejected::Spelling)?;
    parse_strictly(argv).map_err(Rejected::Parser)
}

/// Prints help, the version or a usage error, or prompts for a missing argument and runs the command.
fn handle_rejected(argv: &[OsString], rejected: Rejected, for_monitoring: bool) -> Exit {
    let ui = Ui::new(OutputOptions::default());
    let root = build_command();
    let scan = Scan::new(&root, argv);

    let failure = match rejected {
        Rejected::Spelling(failure) => failure,
        Rejected::Parser(error) => match (missing::ask(argv, &error, scan.command), error.kind()) {
            (Some(Ok(completed)), _) => return parse_and_run(completed, for_monitoring),
            (Some(Err(exit)), _) => return exit,
            (None, ErrorKind::DisplayHelp) => {
                ui.data(&help::Style::of_stdout(&ui).page(&root, &scan));
                return Exit::Done;
            }
            (None, ErrorKind::DisplayVersion) => {
                ui.data(&error.to_string());
                return Exit::Done;
            }
            (None, ErrorKind::MissingSubcommand | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand) => {
                ui.eprint(&help::Style::of_stderr(&ui).page(&root, &scan));
                return Exit::Usage;
            }
            (None, _) => usage_errors::explain(&scan, &error),
        },
    };

    failure.show(&ui);
    if for_monitoring { nagios::unknown(&failure.one_line()) } else { failure.exit }
}

fn parse_and_run(mut argv: Vec<OsString>, for_monitoring: bool) -> Exit {
    let cli = match parse(&mut argv) {
        Ok(cli) => cli,
        Err(rejected) => return handle_rejected(&argv, rejected, for_monitoring),
    };

    let (logins, requests) = Logins::new(attendance::detect(cli.may_change_cluster));
    if !cli.command.as_ref().is_some_and(attendance::needs_spare_hosts) {
        logins.skip_spare_hosts(attendance::list_words(&argv));
    }
    let context = Context::new(cli.global, logins, trial::try_command);
    if let Some(path) = std::env::var(program_path::VARIABLE).ok().filter(|path| !path.is_empty()) {
        context.ui.set_program_path(path);
    }
    if let Some(failure) = unsupported_format(context.ui.options.format, cli.command.as_ref()) {
        failure.show(&context.ui);
        return Exit::Usage;
    }

    let result = execute(&context, cli.command.as_ref(), requests);
    context.ui.set_status(None);
    match result {
        Ok(FollowUp::Command(argv)) => {
            context.ui.info(&format!("\n$ {}\n", quote::join(&argv)));
            let argv: Vec<OsString> = argv.into_iter().map(OsString::from).collect();
            parse_and_run(argv, for_monitoring)
        }
        Ok(FollowUp::End(Exit::Done)) if context.ui.has_lost_results() => Exit::Refused,
        Ok(FollowUp::End(exit)) => exit,
        Err(failure) => {
            failure.show(&context.ui);
            if for_monitoring {
                return nagios::unknown(&failure.one_line());
            }
            failure.exit
        }
    }
}

/// Returns an error if the command does not support the output format.
fn unsupported_format(format: Format, command: Option<&CliCommand>) -> Option<Failure> {
    match format {
        Format::Prometheus if !matches!(command, Some(CliCommand::Health(_))) => Some(
            Failure::usage("only `health` supports -o prometheus").hint(etcdops("health").args(["-o", "prometheus"])),
        ),
        Format::Yaml if !matches!(command, Some(CliCommand::Backups(BackupsCommand::Get(_)))) => {
            Some(Failure::usage("only `backups get` supports -o yaml").hint("use -o json"))
        }
        _ => None,
    }
}

/// Runs the command, or shows the cluster's status if there is none.
fn execute(context: &Context, command: Option<&CliCommand>, requests: LoginRequests) -> Result<FollowUp, Failure> {
    if context.global.no_ssh {
        no_ssh::check(command)?;
    }
    if let Some(path) = std::env::var_os(trace::VARIABLE).filter(|path| !path.is_empty()) {
        trace::enable(path.as_ref()).map_err(|error| {
            Failure::usage(format!("cannot write the trace to {}: {error}", path.display()))
                .hint(format!("set ${} to a writable file, or unset it", trace::VARIABLE))
        })?;
    }
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().map_err(|error| {
            Failure::new(Exit::Refused, "failed to start the async runtime").cause(error.to_string())
        })?;
    let work = Box::pin(async {
        match command {
            Some(command) => dispatch_and_advise(context, command).await.map(FollowUp::End),
            None => Box::pin(home::run(context)).await,
        }
    });
    let result = runtime.block_on(logins::run_with_prompts(context, requests, work));
    // Do not wait for blocking calls that may hang, such as DNS lookups.
    runtime.shutdown_background();
    result
}

/// Runs the command, and chooses the next step if it fails.
async fn dispatch_and_advise(context: &Context, command: &CliCommand) -> Result<Exit, Failure> {
    match Box::pin(dispatch(context, command)).await {
        Ok(exit) => Ok(exit),
        Err(failure) => Err(Box::pin(next_step::add_to_failure(context, failure)).await),
    }
}

/// Reports panics as bugs, on one line with the source location.
fn install_panic_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        std::panic::set_hook(Box::new(|info| {
            let place = info.location().map_or_else(String::new, |place| format!(" at {place}"));
            let message = info.payload_as_str().unwrap_or("no message");
            Ui::new(OutputOptions::default()).report_bug(&format!("{message}{place}"));
        }));
    });
}

#[cfg(test)]
mod tests;
