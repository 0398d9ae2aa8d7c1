//! Renames a path. The contents of a mount point are moved to a subdirectory instead.

use super::script::{EntryPoint, Script, ScriptVariables};
use super::{Inspection, ManualContext, Op};
use crate::base::quote::join;
use crate::cluster::host::Host;
use crate::host::service::ServiceState;

#[derive(Clone, Debug, PartialEq)]
pub struct MoveAside {
    pub path: String,
    pub to: String,
}

impl Op for MoveAside {
    fn description(&self) -> String {
        format!("move {} aside to {}", self.path, self.to)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::MoveAside).with("path", &self.path).with("to", &self.to))
    }

    fn inspection(&self) -> Option<Inspection> {
        Some(Inspection::Earlier)
    }

    fn script_variables(&self, _host: &Host, service: &ServiceState) -> Result<ScriptVariables, String> {
        let is_etcds =
            [&service.storage.data_dir, &service.storage.wal_dir].into_iter().flatten().any(|own| *own == self.path);
        Ok(is_etcds.then(|| ("etcds", "yes".to_owned())).into_iter().collect())
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        let Self { path, to } = self;
        Some(vec![
            join(["mv", "-n", "-T", path, to]),
            "# if etcd needs the directory, recreate it:".to_owned(),
            join(["mkdir", path]),
            join(["chown", "--reference", to, path]),
            join(["chmod", "--reference", to, path]),
        ])
    }
}
