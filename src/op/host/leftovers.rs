//! Reads what runs have left on the host: revert timers, fences, freezes, the marker and run summaries.

use super::script::{EntryPoint, Script};
use super::{HostQuery, LeftoversState, Op, ReadMarker};
use crate::base::frame::Frame;
use crate::cluster::host::Host;
use crate::cluster::runs::summary::RunSummary;
use crate::host::service::parse_revert_timers;

#[derive(Clone, Debug, PartialEq)]
pub struct Leftovers {
    /// Also report a freeze that no run has made. This runs the inventory's check on every host.
    pub any_freeze: bool,
}

impl Leftovers {
    /// Adds this query to the script of an inspection. The inventory's check then runs only if a run has frozen the host.
    pub(super) fn extend(host: &Host, inspect: Script) -> Script {
        inspect.flag("with_leftovers", true).with_optional("freeze_check", check_command(host))
    }

    /// Parses the response from the output of a script built by [`Self::extend`].
    pub fn parse_from_inspection(records: &Frame) -> Result<LeftoversState, String> {
        let inner = [records.bytes("leftovers").unwrap_or_default(), b"\nend leftovers 0\n"].concat();
        let inner = Frame::parse(&inner, "leftovers").map_err(|error| error.to_string())?;
        if !inner.is_yes("complete") {
            return Err(inner.non_empty_text("message").unwrap_or_else(|| "the host reported no result".to_owned()));
        }
        Self::parse_response(&inner)
    }
}

fn check_command(host: &Host) -> Option<&String> {
    host.freeze.as_ref()?.check.as_ref()
}

impl Op for Leftovers {
    fn description(&self) -> String {
        "list the leftovers of runs".to_owned()
    }

    fn is_brief(&self) -> bool {
        true
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        let entry_point = if self.any_freeze { EntryPoint::LeftoversWithAnyFreeze } else { EntryPoint::Leftovers };
        Ok(Script::new(entry_point).with_optional("freeze_check", check_command(host)))
    }
}

impl HostQuery for Leftovers {
    type Response = LeftoversState;

    fn parse_response(records: &Frame) -> Result<LeftoversState, String> {
        let timers = parse_revert_timers(records);
        let lines = records.text("summaries").unwrap_or_default();
        let summaries: Vec<_> = lines.lines().filter(|line| !line.is_empty()).map(RunSummary::parse).collect();
        Ok(LeftoversState {
            fenced: records.is_yes("fenced"),
            departed: records.is_yes("departed"),
            no_start_limit: records.is_yes("no_start_limit"),
            frozen: records.text("frozen").map(|text| text == "yes"),
            revert_timers: timers.due,
            abandoned_revert_timers: timers.abandoned,
            overrides: records.all_texts("override"),
            marker: ReadMarker::parse_response(records)?,
            unreadable_runs: summaries.iter().filter(|summary| summary.is_none()).count(),
            runs: summaries.into_iter().flatten().collect(),
        })
    }
}
