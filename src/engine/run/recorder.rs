//! Writes each event to the journal, then updates the run's state, then shows the event.

use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::base::id::RunId;
use crate::engine::event::{Event, EventKind, Renderer};
use crate::engine::plan::types::Plan;
use crate::transport::Transport;

use super::driver::RunResult;
use super::journal::{Journal, JournalError, Record};
use super::state::State;
use super::store::StoredRun;

/// Every event of a run passes through here.
pub struct Recorder<'a> {
    pub(super) plan: &'a Plan,
    pub(super) transport: &'a dyn Transport,
    inner: Mutex<Inner<'a>>,
}

struct Inner<'a> {
    journal: Box<dyn Journal + 'a>,
    renderer: Box<dyn Renderer + 'a>,
    state: State,
    /// Records that were not yet copied to the hosts.
    uncopied: Vec<Record>,
}

/// The last records of a journal.
pub(super) struct JournalTail {
    /// The sequence number of the first record.
    pub(super) from_seq: u64,
    /// One line for each record.
    pub(super) text: String,
}

impl<'a> Recorder<'a> {
    pub fn new(
        plan: &'a Plan,
        transport: &'a dyn Transport,
        state: State,
        journal: Box<dyn Journal + 'a>,
        renderer: Box<dyn Renderer + 'a>,
    ) -> Self {
        let inner = Inner { journal, renderer, state, uncopied: Vec::new() };
        Self { plan, transport, inner: Mutex::new(inner) }
    }

    /// Writes the event to the journal, then shows it. Transient events are only shown.
    pub fn record(&self, kind: EventKind) -> Result<(), JournalError> {
        if kind.is_transient() {
            self.show(kind);
            return Ok(());
        }

        let mut inner = self.lock();
        let record = Record::from_event(Event { seq: inner.state.last_seq + 1, at: self.transport.now(), kind })?;
        inner.journal.append(&record)?;
        inner.state.apply(self.plan, &record);
        inner.renderer.show(&record);
        inner.uncopied.push(record);
        Ok(())
    }

    pub(super) fn withdraw_first_attempt(&self, step: &str, host: Option<&str>) {
        self.lock().state.withdraw_first_attempt(step, host);
    }

    pub(super) fn load_other_run(&self, run: &RunId) -> Option<StoredRun> {
        self.lock().journal.load_other_run(run)
    }

    /// Records how the run ended. If the journal cannot be written, this is at least shown.
    pub(super) fn record_end(&self, ending: &RunResult) {
        let ended = EventKind::Ended { outcome: ending.outcome, text: ending.text() };
        if self.record(ended.clone()).is_err() {
            self.show(ended);
        }
    }

    /// Shows an event without writing it to the journal.
    pub fn show(&self, kind: EventKind) {
        let event = Event { seq: 0, at: self.transport.now(), kind };
        self.lock().renderer.show(&event);
    }

    pub fn state(&self) -> State {
        self.lock().state.clone()
    }

    pub fn with_state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.lock().state)
    }

    /// Takes the records that were not yet copied to the hosts.
    pub(super) fn take_uncopied(&self) -> Option<JournalTail> {
        let mut inner = self.lock();
        if inner.uncopied.is_empty() {
            return None;
        }

        let records = std::mem::take(&mut inner.uncopied);
        let from_seq = inner.state.last_seq + 1 - records.len() as u64;
        let text = records.iter().flat_map(|record| [record.line(), "\n"]).collect();
        Some(JournalTail { from_seq, text })
    }

    /// Queues the most recent records to be copied to the hosts again.
    pub(super) fn set_uncopied(&self, records: &[Record]) {
        self.lock().uncopied = records.to_vec();
    }

    fn lock(&self) -> MutexGuard<'_, Inner<'a>> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
