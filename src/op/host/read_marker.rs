//! Reads the run marker of the cluster on this host.

use super::script::Script;
use super::{HostQuery, Marker, Op};
use crate::base::frame::Frame;
use crate::cluster::host::Host;

pub(super) const FUNCTIONS: &str = include_str!("read_marker.sh");

#[derive(Clone, Debug, PartialEq)]
pub struct ReadMarker;

impl Op for ReadMarker {
    fn description(&self) -> String {
        "read the run marker".to_owned()
    }

    fn is_brief(&self) -> bool {
        true
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(&[FUNCTIONS], "op_read_marker"))
    }
}

impl HostQuery for ReadMarker {
    type Response = Option<Marker>;

    fn parse_response(records: &Frame) -> Result<Option<Marker>, String> {
        records.non_empty_text("marker").map(|text| Marker::read(&text)).transpose()
    }
}
