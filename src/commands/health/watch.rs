//! `health --watch`: repeats the check. On a terminal it also shows overdue responses, events and a run in progress.

use std::convert::Infallible;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};

use super::{LATE, Mode, Rounds, examine, exit, once, with_flags};
use crate::base::duration::Span;
use crate::base::timeouts::{self, Instant};
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::engine::run::other_run::{OtherRun, RunProgress};
use crate::observe::{Depth, observe};
use crate::procedures::health::events::{Events, same_member};
use crate::procedures::health::problems::name;
use crate::session::advice::failed_starts;
use crate::session::advice::point_to_recover;
use crate::session::bastion::signals;
use crate::session::settings::Settings;
use crate::session::{Context, Exit};
use crate::transport::Transport;
use crate::ui::health_view::watch::{Check, Frame, Overdue, render};
use crate::ui::{Format, keys};

/// Checks until the operator quits or stdout is closed. Returns the exit code of the last complete check.
pub(super) async fn run(
    context: &Context,
    settings: &Settings,
    transport: &dyn Transport,
    interval: Span,
    mut rounds: Rounds,
) -> Exit {
    context.logins.retry_rejected_keys();
    let is_live = context.ui.options.format == Format::Table && context.ui.can_refresh();
    let mut screen = Screen { context, settings, transport, check: None, events: Events::default() };
    let mut observed = Exit::Unknown;

    let watch = async {
        while !context.ui.is_stdout_closed() {
            let begun = Instant::now();
            observed = if is_live {
                screen.update(&mut rounds).await
            } else {
                once(context, settings, transport, settings.query_timeout(), &mut rounds, Mode::Again).await
            };
            if !context.ui.is_stdout_closed() {
                timeouts::sleep(interval.0.saturating_sub(begun.elapsed())).await;
            }
        }
    };

    // In this order, the signal handlers exist before the terminal's modes change, and these before the first frame.
    tokio::select! {
        biased;
        () = signals::wait_for_shutdown() => {}
        () = quit_signal(), if is_live => {}
        () = keys::wait_for_quit(&context.ui), if is_live => {}
        () = watch => {}
    }
    observed
}

/// Resolves on SIGQUIT, which would otherwise end the process without restoring the terminal.
async fn quit_signal() {
    match signal(SignalKind::quit()) {
        Ok(mut signals) => {
            signals.recv().await;
        }
        Err(_) => std::future::pending().await,
    }
}

/// What the terminal shows.
struct Screen<'a> {
    context: &'a Context,
    settings: &'a Settings,
    transport: &'a dyn Transport,
    check: Option<Check>,
    events: Events,
}

impl Screen<'_> {
    /// Runs one check and draws its result.
    async fn update(&mut self, rounds: &mut Rounds) -> Exit {
        let context = self.context;
        let settings = self.settings;
        let (evidence, mut health) = tokio::select! {
            found = examine(context, settings, self.transport, settings.query_timeout(), rounds, Mode::Again) => found,
            never = self.show_overdue() => match never {},
        };
        point_to_recover(settings, &evidence, &mut health);

        let at = context.now();
        let observed = evidence.with_last_known_members(&settings.cluster);
        self.events.record(&settings.cluster.name, &observed, &health, at);
        let health = with_flags(&health, &context.ui.cluster_flags());
        let code = exit(Format::Table, &health);
        self.check = Some(Check { at, observed, health, run: self.run_in_progress() });
        self.draw(None);
        code
    }

    /// Redraws each second while a check is late. A check waits its whole timeout for a silent member, so brief queries name it sooner.
    async fn show_overdue(&self) -> Infallible {
        let begun = Instant::now();
        timeouts::sleep(LATE).await;
        let mut silent = Vec::new();
        loop {
            self.draw(Some(&Overdue { waited: begun.elapsed(), silent }));
            let brief = observe(&self.settings.cluster, self.transport, Span(LATE), Depth::Brief);
            let (now, ()) = tokio::join!(brief, timeouts::sleep(Duration::from_secs(1)));
            silent = self.check.as_ref().map_or_default(|check| fell_silent(&check.observed, &now));
        }
    }

    fn run_in_progress(&self) -> Option<String> {
        let mut runs = failed_starts::list_recent_open_runs(self.context, &self.settings.cluster.name);
        let run =
            runs.find(|run| run.plan.locks_hosts() && OtherRun::from_stored(run).progress == RunProgress::Running)?;
        Some(format!("{} ({})", run.plan.title, run.id))
    }

    fn draw(&self, overdue: Option<&Overdue>) {
        let frame =
            Frame { cluster: &self.settings.cluster, check: self.check.as_ref(), overdue, events: &self.events.list };
        self.context.ui.refresh(|ui| render(ui, &frame));
    }
}

/// The members that responded `before` and do not `now`.
fn fell_silent(before: &Observed, now: &Observed) -> Vec<String> {
    let responds = |state: &MemberState| state.standing != MemberHealth::Unreachable;
    let silent =
        before.members.iter().filter(|state| responds(state) && !same_member(now, state).is_some_and(responds));
    silent.map(name).collect()
}
