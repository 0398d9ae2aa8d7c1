//! Adds to the host's copy of the journal, and replaces the run's summary there. Refused if the marker is not this process's.

use std::sync::Arc;

use super::marker::format_attempt_pattern;
use super::script::{EntryPoint, Script};
use super::{Op, RunAttempt};
use crate::base::id::RunId;
use crate::cluster::host::Host;
use crate::cluster::runs::summary::RunSummary;

#[derive(Clone, Debug, PartialEq)]
pub struct AppendJournal {
    pub run: RunId,
    pub attempt: Option<RunAttempt>,
    /// Fail if the marker is missing, because a change follows. Another process's marker is always an error.
    pub requires_marker: bool,
    pub from_seq: u64,
    /// Records without secrets.
    pub text: String,
    /// The run after these records.
    pub summary: Arc<RunSummary>,
}

impl Op for AppendJournal {
    fn description(&self) -> String {
        "copy the journal".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::AppendJournal)
            .with("from", self.from_seq.max(1))
            .with("life", format_attempt_pattern(self.attempt.as_ref())?)
            .flag("held", self.requires_marker))
    }

    fn stdin(&self) -> Result<Option<String>, String> {
        let end = if self.text.is_empty() || self.text.ends_with('\n') { "" } else { "\n" };
        let summary = serde_json::to_string(&*self.summary).map_err(|error| error.to_string())?;
        Ok(Some(format!("{summary}\n{}{end}", self.text)))
    }

    fn run_id(&self) -> Option<&RunId> {
        Some(&self.run)
    }
}
