//! Output on a terminal: the plain lines as scrollback, and below them a live line for each active host.

use std::sync::Arc;

use super::Ui;
use super::json_events::JsonEvents;
use super::lines::Lines;
use super::progress::Progress;
use crate::engine::event::{CallEnd, Event, EventKind, Outcome, Renderer};

/// Shown until a host reports more.
const AT_WORK: &str = "running";

/// Plain lines, one for each successful step, with the live lines below them.
pub struct Live {
    ui: Arc<Ui>,
    lines: Lines,
    /// The events of the current step, as long as none has failed.
    step: Vec<Event>,
}

impl Live {
    pub fn new(ui: &Arc<Ui>, lines: Lines) -> Self {
        Self { ui: Arc::clone(ui), lines, step: Vec::new() }
    }

    /// Updates the live lines. `true`: the event needs no other output.
    fn draw(&self, event: &Event) -> bool {
        let bars = &self.ui.bars;
        match &event.kind {
            EventKind::Waiting { host, text, .. } => {
                bars.wait(host.as_deref().unwrap_or_default(), &self.lines.in_names(text));
                return true;
            }
            EventKind::Progress { host, done, total, .. } => {
                bars.transfer(host.as_deref().unwrap_or_default(), *done, *total);
                return true;
            }
            EventKind::CallEnded { host, .. } => bars.end(host.as_deref().unwrap_or_default()),
            EventKind::StepStarted { .. }
            | EventKind::StepEnded { .. }
            | EventKind::HookEnded { .. }
            | EventKind::Ended { .. } => bars.end_all(),
            _ => {}
        }
        false
    }

    /// Prints the event, or keeps it until its step has ended.
    fn print(&mut self, event: &Event) {
        match &event.kind {
            EventKind::StepStarted { step } => {
                self.lines.remember(event);
                self.ui.bars.wait("", &self.lines.step_line(step));
                self.step = vec![event.clone()];
            }
            EventKind::StepEnded { outcome: Outcome::Done, .. } if !self.step.is_empty() => {
                self.lines.finished(event.at, &std::mem::take(&mut self.step));
            }
            EventKind::CallStarted { .. } | EventKind::CallEnded { end: CallEnd::Done { .. }, .. }
                if !self.step.is_empty() =>
            {
                self.lines.remember(event);
                self.step.push(event.clone());
            }
            EventKind::Output { .. } => self.lines.show(event),
            _ => {
                for earlier in std::mem::take(&mut self.step) {
                    self.lines.show(&earlier);
                }
                self.lines.show(event);
            }
        }
    }
}

impl Renderer for Live {
    fn show(&mut self, event: &Event) {
        if self.draw(event) {
            return;
        }
        self.print(event);
        if let EventKind::CallStarted { host, .. } = &event.kind {
            self.ui.bars.end("");
            self.ui.bars.wait(host.as_deref().unwrap_or_default(), AT_WORK);
        }
    }
}

impl Drop for Live {
    fn drop(&mut self) {
        self.ui.status(None);
    }
}

/// The renderer for this command's output. `earlier`: events of a resumed run, not shown again.
pub fn renderer(ui: &Arc<Ui>, earlier: &[Event]) -> Box<dyn Renderer> {
    if ui.is_json() {
        return Box::new(JsonEvents::new(ui).after(earlier));
    }
    if ui.options.verbose == 0 {
        return Box::new(Progress::new(ui).after(earlier));
    }
    by_step(ui, Lines::new(ui).after(earlier))
}

/// The renderer that shows every step.
pub fn by_step(ui: &Arc<Ui>, lines: Lines) -> Box<dyn Renderer> {
    if ui.screen.live && !ui.options.quiet { Box::new(Live::new(ui, lines)) } else { Box::new(lines) }
}
