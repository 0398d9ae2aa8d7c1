//! `etcdops playground tour`: runs the main commands on the playground, one stop at a time.

use futures_util::FutureExt;
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::stops::{STOPS, Stop, TourCommand};
use super::up::{SAMPLE_SPARES, UpArgs, bring_up};
use super::{Launcher, failure};
use crate::base::files::write_private;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::format_count;
use crate::playground::keys::Keys;
use crate::playground::state::PlaygroundState;
use crate::playground::{self, MemberResponse};
use crate::session::input::confirm::confirm_yes_no;
use crate::session::{Exit, Failure};
use crate::ui::prompt::Prompt;
use crate::ui::text::wrap;
use crate::ui::{Format, can_prompt};

const MEMBERS: usize = 3;

/// Marks a playground in which a tour has begun. That tour may have left a run unfinished.
const TOURED_FILE: &str = "toured";

const INTRODUCTION: &str = "This tour runs real commands on a local etcd cluster, and touches no other cluster. \
    To leave it, answer no to a plan or press Ctrl-C.";

const AFTERWARDS: &str = "The playground is still there:
  etcdops playground status
  etcdops playground break    # cause an accident of your choice
  etcdops playground tour     # start over
  etcdops playground down     # stop and delete it";

#[derive(Clone, Debug, clap::Args)]
pub struct TourArgs {
    /// Run unattended, and replace a used playground without asking
    #[arg(long, short = 'y')]
    yes: bool,
}

/// Whether the tour continues.
#[derive(PartialEq, Eq)]
enum Next {
    Continue,
    Leave,
}

struct Tour<'a> {
    launcher: &'a Launcher<'a>,
    state: PlaygroundState,
    is_unattended: bool,
    /// Ctrl-C also reaches the running command. The tour must outlive it, because it may still finish a step.
    interrupts: Signal,
}

pub(super) async fn run(launcher: &Launcher<'_>, args: &TourArgs) -> Result<Exit, Failure> {
    let ui = &launcher.context.ui;
    if ui.options.format != Format::Table {
        return Err(Failure::usage("the tour has only text output").hint(etcdops("playground tour")));
    }
    if !args.yes && !can_prompt() {
        return Err(Failure::refused("cannot prompt: stdin is not a terminal")
            .cause("nothing was changed")
            .hint(Hint::when("to run the tour unattended", etcdops("playground tour").arg("--yes"))));
    }

    ui.data(&wrap("", INTRODUCTION, ui.screen.prose_width()));
    let state = prepare_playground(launcher, args.yes).await?;
    let interrupts = signal(SignalKind::interrupt()).map_err(|error| Failure::from_error(Exit::Refused, &error))?;
    let mut tour = Tour { launcher, state, is_unattended: args.yes, interrupts };

    let initial_keys = tour.count_keys().await?;
    for (stop, number) in STOPS.iter().zip(1..) {
        if tour.visit(stop, number).await? == Next::Leave {
            ui.data(&format!("\nYou left the tour at stop {number}. {AFTERWARDS}"));
            return Ok(Exit::Declined);
        }
        ui.data(&format!("\n{}", describe_keys(tour.count_keys().await?, initial_keys)));
    }

    ui.data(&format!(
        "\nThe tour is complete. {AFTERWARDS}\n\nTo connect to a cluster of your own: {}",
        etcdops("init")
    ));
    Ok(Exit::Done)
}

/// Returns a sample playground as the first stop expects it. Any other one is replaced.
async fn prepare_playground(launcher: &Launcher<'_>, yes: bool) -> Result<PlaygroundState, Failure> {
    let context = launcher.context;
    let root = launcher.root;
    let existing = PlaygroundState::load(root).map_err(|error| failure(&error))?;

    if let Some(state) = &existing
        && !is_unused(launcher, state).await
    {
        let question = "The tour needs a new playground. Delete the present one and its keys?".to_owned();
        confirm_yes_no(context, question, Vec::new(), yes, "nothing was changed").await?;
        context.ui.info("deleting the present playground");
        playground::down(root).await.map_err(|error| failure(&error))?;
    }

    let args = UpArgs { sample: true, etcd: existing.map(|state| state.etcd), ..UpArgs::default() };
    Ok(bring_up(launcher, &args).await?.state)
}

/// Whether the first three hosts have healthy members, and the spare hosts are as `up --sample` has left them.
async fn is_unused(launcher: &Launcher<'_>, state: &PlaygroundState) -> bool {
    let root = launcher.root;
    let has_sample_size = state.members().count() == MEMBERS && state.hosts.len() == MEMBERS + SAMPLE_SPARES;
    if !has_sample_size || root.join(TOURED_FILE).exists() {
        return false;
    }

    let observed = playground::query_members(root, state, &playground::connect(root, state)).await;
    let responses = playground::member_responses(root, state, &observed);
    state.hosts.iter().zip(responses).all(|(host, (_, response))| match response {
        MemberResponse::Healthy { .. } => !host.spare,
        MemberResponse::NoMember => playground::is_untouched_spare(root, host),
        _ => false,
    })
}

impl Tour<'_> {
    async fn visit(&mut self, stop: &Stop, number: usize) -> Result<Next, Failure> {
        let ui = &self.launcher.context.ui;
        let heading = ui.paint().bold(&format!("Stop {number} of {}: {}", STOPS.len(), stop.title));
        ui.data(&format!("\n{heading}\n\n{}", wrap("", stop.introduction, ui.screen.prose_width())));
        if self.was_interrupted() || self.ask_to_continue().await == Next::Leave {
            return Ok(Next::Leave);
        }

        self.run_commands(stop.commands).await
    }

    async fn run_commands(&mut self, commands: &[TourCommand]) -> Result<Next, Failure> {
        for command in commands {
            if self.run_command(command).await? == Next::Leave {
                return Ok(Next::Leave);
            }
        }
        Ok(Next::Continue)
    }

    async fn ask_to_continue(&self) -> Next {
        if self.is_unattended {
            return Next::Continue;
        }

        let prompt = Prompt::new(&self.launcher.context.ui);
        match prompt.ask_text("Press Enter to continue, or type q to leave: ").await {
            Ok(Some(answer)) if matches!(answer.trim(), "" | "y" | "yes") => Next::Continue,
            _ => Next::Leave,
        }
    }

    async fn run_command(&mut self, command: &TourCommand) -> Result<Next, Failure> {
        match *command {
            TourCommand::Plain(line) => self.launch(line, &[Exit::Done]).await,
            TourCommand::Confirmed(line) if self.is_unattended => self.launch_change(&format!("{line} --yes")).await,
            TourCommand::Guided { unattended, .. } if self.is_unattended => {
                Box::pin(self.run_commands(unattended)).await
            }
            TourCommand::Confirmed(line) | TourCommand::Guided { line, .. } => self.launch_change(line).await,
            TourCommand::Diagnosis(line) => {
                if self.launch(line, &[Exit::Degraded, Exit::NoQuorum, Exit::Unknown]).await? == Next::Leave {
                    return Ok(Next::Leave);
                }
                Ok(self.ask_to_continue().await)
            }
        }
    }

    async fn launch_change(&mut self, line: &str) -> Result<Next, Failure> {
        let marked = write_private(&self.launcher.root.join(TOURED_FILE), b"");
        marked.map_err(|error| Failure::from_error(Exit::Refused, &error))?;
        self.launch(line, &[Exit::Done]).await
    }

    /// Shows and runs a command, which must exit with one of the `expected` codes.
    async fn launch(&mut self, line: &str, expected: &[Exit]) -> Result<Next, Failure> {
        let ui = &self.launcher.context.ui;
        ui.data(&format!("\n{}", wrap("$ ", &self.launcher.describe(line), ui.command_width())));
        let status = self.launcher.run(line).await.map_err(|error| Failure::from_error(Exit::Failed, &error))?;
        let has_exited_with = |exit: &Exit| status.code() == Some(exit.code().into());

        if self.was_interrupted() || has_exited_with(&Exit::Declined) {
            return Ok(Next::Leave);
        }
        if !expected.iter().any(has_exited_with) {
            return Err(Failure::new(Exit::Failed, "the tour cannot continue, because this command failed")
                .hint(Hint::when("to start over with a new playground", etcdops("playground tour"))));
        }
        Ok(Next::Continue)
    }

    fn was_interrupted(&mut self) -> bool {
        self.interrupts.recv().now_or_never().is_some()
    }

    async fn count_keys(&self) -> Result<u64, Failure> {
        let keys = Keys::connect(self.launcher.root, &self.state).await.map_err(|error| failure(&error))?;
        keys.count().await.map_err(|error| failure(&error))
    }
}

fn describe_keys(count: u64, initial: u64) -> String {
    let keys = format_count(count, "key", "keys");
    if count == initial {
        return format!("The cluster has {keys}, as at the start of the tour.");
    }
    format!("The cluster has {keys}. At the start of the tour, it had {initial}.")
}
