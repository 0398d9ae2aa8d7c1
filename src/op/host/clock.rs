//! Reads the host's clock. The transport times the exchange.

use super::script::{EntryPoint, Script};
use super::{HostQuery, ManualContext, Op};
use crate::cluster::host::Host;
pub use crate::host::service::ClockState;

#[derive(Clone, Debug, PartialEq)]
pub struct Clock;

impl Op for Clock {
    fn description(&self) -> String {
        "read the clock".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::Clock))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        Some(vec!["date".to_owned()])
    }
}

impl HostQuery for Clock {
    type Response = ClockState;
}
