//! Reads only the state of etcd's unit. Waits repeat this query, because it costs a fraction of an inspection.

use super::script::Script;
use super::{HostQuery, InspectService, ManualContext, Op, inspect_service};
use crate::cluster::host::Host;
use crate::host::service::{UnitStatus, manager};

#[derive(Clone, Debug, PartialEq)]
pub struct InspectUnit;

impl Op for InspectUnit {
    fn description(&self) -> String {
        "check the unit".to_owned()
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        let functions = [manager(host).script(), inspect_service::FUNCTIONS, include_str!("inspect_unit.sh")];
        Ok(Script::new(&functions, "op_inspect_unit").flag("with_log", false))
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        InspectService.manual_commands(prompt)
    }
}

impl HostQuery for InspectUnit {
    type Response = UnitStatus;
}
