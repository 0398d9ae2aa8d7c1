//! Reads only the state of etcd's unit. Waits repeat this query, because it costs a fraction of an inspection.

use super::script::{EntryPoint, Script};
use super::{HostQuery, InspectService, ManualContext, Op};
use crate::cluster::host::Host;
use crate::host::service::UnitStatus;

#[derive(Clone, Debug, PartialEq)]
pub struct InspectUnit;

impl Op for InspectUnit {
    fn description(&self) -> String {
        "check the unit".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::InspectUnit).flag("with_log", false))
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        InspectService.manual_commands(prompt)
    }
}

impl HostQuery for InspectUnit {
    type Response = UnitStatus;
}
