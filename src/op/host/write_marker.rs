//! Writes the run marker, unless another run holds the host.

use super::marker::format_attempt_pattern;
use super::script::{EntryPoint, Script};
use super::{Marker, Op};
use crate::base::id::RunId;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct WriteMarker {
    pub marker: Marker,
    /// It may replace the marker of another process of the same run.
    pub adopt: bool,
}

impl Op for WriteMarker {
    fn description(&self) -> String {
        "write the run marker".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        let only = (!self.adopt).then(|| self.marker.attempt());
        Ok(Script::new(EntryPoint::WriteMarker).with("life", format_attempt_pattern(only.as_ref())?))
    }

    fn stdin(&self) -> Result<Option<String>, String> {
        Ok(Some(format!("{}\n", self.marker.to_json()?)))
    }

    fn run_id(&self) -> Option<&RunId> {
        Some(&self.marker.run)
    }
}
