//! Removes the marker of a run.

use super::marker::format_attempt_pattern;
use super::script::{EntryPoint, Script};
use super::{Op, RunAttempt};
use crate::base::id::RunId;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct ClearMarker {
    pub run: RunId,
    /// Only the marker of this process is removed: another process may have resumed the run.
    pub attempt: Option<RunAttempt>,
}

impl Op for ClearMarker {
    fn description(&self) -> String {
        "clear the run marker".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::ClearMarker).with("life", format_attempt_pattern(self.attempt.as_ref())?))
    }

    fn run_id(&self) -> Option<&RunId> {
        Some(&self.run)
    }
}
