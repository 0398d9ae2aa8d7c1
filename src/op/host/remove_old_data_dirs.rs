//! Deletes old data directories. Only paths that `ListOldDataDirs` reports can be deleted.

use super::old_data_dirs::search_variables;
use super::script::{EntryPoint, Script, ScriptVariables};
use super::{Inspection, Op};
use crate::cluster::host::Host;
use crate::host::service::ServiceState;

#[derive(Clone, Debug, PartialEq)]
pub struct RemoveOldDataDirs {
    pub paths: Vec<String>,
}

impl Op for RemoveOldDataDirs {
    fn description(&self) -> String {
        "remove old data directories".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::RemoveOldDataDirs).with("paths", self.paths.join("\n")))
    }

    fn inspection(&self) -> Option<Inspection> {
        Some(Inspection::Recent)
    }

    fn script_variables(&self, _host: &Host, service: &ServiceState) -> Result<ScriptVariables, String> {
        Ok(search_variables(service))
    }
}
