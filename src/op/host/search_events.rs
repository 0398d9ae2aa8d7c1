//! Searches the recent log for the messages that tell of elections, restarts and slow requests.

use super::script::{EntryPoint, Script};
use super::search_log::SearchLog;
use super::{HostQuery, Op, RecentLog};
use crate::base::frame::Frame;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct SearchEvents {
    /// The age in seconds of the oldest line to search.
    pub within: u64,
    /// A line is returned if it contains one of these texts.
    pub texts: &'static [&'static str],
}

impl Op for SearchEvents {
    fn description(&self) -> String {
        "search the log".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::SearchEvents).with("since", self.within).with("event_words", self.texts.join("\n")))
    }
}

impl HostQuery for SearchEvents {
    type Response = RecentLog;

    fn parse_response(records: &Frame) -> Result<RecentLog, String> {
        SearchLog::parse_response(records)
    }
}
