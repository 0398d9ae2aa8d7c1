//! Reads the run marker of the cluster on this host.

use super::script::{EntryPoint, Script};
use super::{HostQuery, Marker, Op};
use crate::base::frame::Frame;
use crate::cluster::host::Host;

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
        Ok(Script::new(EntryPoint::ReadMarker))
    }
}

impl HostQuery for ReadMarker {
    type Response = Option<Marker>;

    fn parse_response(records: &Frame) -> Result<Option<Marker>, String> {
        records.non_empty_text("marker").map(|text| Marker::parse(&text)).transpose()
    }
}
