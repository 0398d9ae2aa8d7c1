//! Reads the host's copy of a run's journal.

use super::script::{EntryPoint, Script};
use super::{HostQuery, Op};
use crate::base::frame::Frame;
use crate::base::id::RunId;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct ReadJournal {
    pub run: RunId,
}

impl Op for ReadJournal {
    fn description(&self) -> String {
        "read the journal".to_owned()
    }

    fn is_brief(&self) -> bool {
        true
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::ReadJournal))
    }

    fn run_id(&self) -> Option<&RunId> {
        Some(&self.run)
    }
}

impl HostQuery for ReadJournal {
    type Response = Option<String>;

    fn parse_response(records: &Frame) -> Result<Option<String>, String> {
        Ok(records.text("journal"))
    }
}
