//! Adds to the host's copy of the journal, for `resume --from`. Refused if the marker is not this process's.

use super::marker::in_marker;
use super::script::{RECORD, Script};
use super::{Life, Op};
use crate::base::id::RunId;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct AppendJournal {
    pub run: RunId,
    pub life: Option<Life>,
    /// A change follows, so that the marker must still exist. The marker of another process always causes a refusal.
    pub held: bool,
    pub from_seq: u64,
    /// Records without secrets.
    pub text: String,
}

impl Op for AppendJournal {
    fn what(&self) -> String {
        "copy the journal".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(&[RECORD, include_str!("append_journal.sh")], "op_append_journal")
            .with("from", self.from_seq.max(1))
            .with("life", in_marker(self.life.as_ref())?)
            .flag("held", self.held))
    }

    fn input(&self) -> Result<Option<String>, String> {
        let end = if self.text.is_empty() || self.text.ends_with('\n') { "" } else { "\n" };
        Ok(Some(format!("{}{end}", self.text)))
    }

    fn run(&self) -> Option<&RunId> {
        Some(&self.run)
    }
}
