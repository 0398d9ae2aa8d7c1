//! `runs show --follow`: a run of another session, from its record as it grows.

use std::time::Duration;

use crate::engine::event::Event;
use crate::engine::run::live_progress;
use crate::engine::run::store::StoredRun;
use crate::session::bastion::signals;
use crate::session::{Context, Exit, Failure};
use crate::ui::lines::Lines;
use crate::ui::live;
use crate::ui::runs_view::{self, RunStanding};

use super::{show_leftovers, show_plan, wrong};

/// The interval at which the record is read.
const EVERY: Duration = Duration::from_millis(300);

/// The number of shown waits and transfers that are remembered: each host has one.
const MOST: usize = 100;

/// Shows all records, and new ones as they come. Ctrl-C ends this command, not the run.
pub(super) async fn until_its_end(context: &Context, mut stored: StoredRun, plan: bool) -> Result<Exit, Failure> {
    let ui = &context.ui;
    if plan && !ui.is_json() {
        show_plan(ui, &stored);
    }

    let store = context.runs();
    let mut renderer =
        if ui.is_json() { live::create_renderer(ui, &[]) } else { live::create_step_renderer(ui, Lines::new(ui)) };
    let mut shown = 0;
    let mut now: Vec<Event> = Vec::new();
    let mut stop = std::pin::pin!(signals::wait_for_shutdown());

    loop {
        for event in stored.events.iter().skip(shown) {
            renderer.show(event);
        }
        shown = shown.max(stored.events.len());
        if runs_view::determine_standing(&stored.state) != RunStanding::Running || ui.is_stdout_closed() {
            break;
        }

        for event in live_progress::read(&store.run_dir(&stored.id)) {
            if !now.contains(&event) {
                renderer.show(&event);
                now.push(event);
            }
        }
        now = now.split_off(now.len().saturating_sub(MOST));

        tokio::select! {
            () = tokio::time::sleep(EVERY) => {}
            () = &mut stop => {
                drop(renderer);
                ui.info("The run continues.");
                return Ok(Exit::Done);
            }
        }

        let length = std::fs::metadata(store.journal_path(&stored.id)).map_or(0, |record| record.len());
        if length != stored.bytes || runs_view::determine_standing(&stored.state) != RunStanding::Running {
            stored = store.load(&stored.id).map_err(|error| wrong(&error))?;
        }
    }

    drop(renderer);
    show_leftovers(context, &stored);
    Ok(Exit::Done)
}
