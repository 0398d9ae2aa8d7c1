//! Output on a terminal: the plain lines as scrollback, and below them a live line for each active host.

use std::sync::Arc;

use super::Ui;
use super::json_events::JsonEvents;
use super::lines::Lines;
use super::progress::Progress;
use crate::engine::event::{CallEnd, Event, EventKind, Outcome, Renderer};

/// Shown until a host reports more.
const INITIAL_STATUS: &str = "running";

/// Plain lines, one for each successful step, with the live lines below them.
pub struct Live {
    ui: Arc<Ui>,
    lines: Lines,
    /// The events of the current step, as long as none has failed.
    step_events: Vec<Event>,
}

impl Live {
    pub fn new(ui: &Arc<Ui>, lines: Lines) -> Self {
        Self { ui: Arc::clone(ui), lines, step_events: Vec::new() }
    }

    fn update_live_lines(&self, event: &Event) {
        let bars = &self.ui.bars;
        match &event.kind {
            EventKind::Waiting { host, text, .. } => {
                bars.show_wait(host.as_deref().unwrap_or_default(), &self.lines.replace_member_ids(text));
            }
            EventKind::Progress { host, done, total, .. } => {
                bars.show_transfer(host.as_deref().unwrap_or_default(), *done, *total);
            }
            EventKind::CallEnded { host, .. } => bars.remove_line(host.as_deref().unwrap_or_default()),
            EventKind::StepStarted { .. }
            | EventKind::StepEnded { .. }
            | EventKind::HookEnded { .. }
            | EventKind::Ended { .. } => bars.remove_all_lines(),
            _ => {}
        }
    }

    /// The events of a step are kept until it has ended, so that a successful step takes one line.
    fn print_or_keep(&mut self, event: &Event) {
        match &event.kind {
            EventKind::StepStarted { step } => {
                self.lines.remember(event);
                self.ui.bars.show_wait("", &self.lines.render_step_line(step));
                self.step_events = vec![event.clone()];
            }
            EventKind::StepEnded { outcome: Outcome::Done, .. } if !self.step_events.is_empty() => {
                self.lines.print_finished_step(event.at, &std::mem::take(&mut self.step_events));
            }
            EventKind::CallStarted { .. } | EventKind::CallEnded { end: CallEnd::Done { .. }, .. }
                if !self.step_events.is_empty() =>
            {
                self.lines.remember(event);
                self.step_events.push(event.clone());
            }
            EventKind::Output { .. } => self.lines.show(event),
            _ => {
                for earlier in std::mem::take(&mut self.step_events) {
                    self.lines.show(&earlier);
                }
                self.lines.show(event);
            }
        }
    }
}

impl Renderer for Live {
    fn show(&mut self, event: &Event) {
        self.update_live_lines(event);
        if matches!(event.kind, EventKind::Waiting { .. } | EventKind::Progress { .. }) {
            return;
        }

        self.print_or_keep(event);
        if let EventKind::CallStarted { host, .. } = &event.kind {
            self.ui.bars.remove_line("");
            self.ui.bars.show_wait(host.as_deref().unwrap_or_default(), INITIAL_STATUS);
        }
    }
}

impl Drop for Live {
    fn drop(&mut self) {
        self.ui.set_status(None);
    }
}

/// The renderer for this command's output. The earlier events of a resumed run are not shown again.
pub fn create_renderer(ui: &Arc<Ui>, earlier: &[Event]) -> Box<dyn Renderer> {
    if ui.is_json() {
        return Box::new(JsonEvents::new(ui).with_earlier_events(earlier));
    }
    if ui.options.verbose == 0 {
        return Box::new(Progress::new(ui).with_earlier_events(earlier));
    }
    create_step_renderer(ui, Lines::new(ui).with_earlier_events(earlier))
}

/// The renderer that shows every step.
pub fn create_step_renderer(ui: &Arc<Ui>, lines: Lines) -> Box<dyn Renderer> {
    if ui.screen.live && !ui.options.quiet { Box::new(Live::new(ui, lines)) } else { Box::new(lines) }
}
