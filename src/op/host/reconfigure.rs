//! Changes etcd's configuration files and restarts it. The previous files stay in the run's directory for a rollback.

use super::Op;
use super::script::{EntryPoint, Script};
use super::upgrade::SettingsEdit;
use crate::cluster::host::Host;
use crate::host::service::static_pod;

#[derive(Clone, Debug, PartialEq)]
pub struct Reconfigure {
    /// Names the saved files within the run. Only letters and digits.
    pub id: String,
    pub change: Reconfiguration,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Reconfiguration {
    /// Writes the files and restarts etcd. If etcd exits, the host continues as for `Restore`.
    Apply(Vec<SettingsEdit>),
    /// Restores the files and restarts etcd. The operation then fails with `reason` and the outcome.
    Restore { reason: String },
}

impl Reconfigure {
    fn edits(&self) -> &[SettingsEdit] {
        match &self.change {
            Reconfiguration::Apply(edits) => edits,
            Reconfiguration::Restore { .. } => &[],
        }
    }
}

impl Op for Reconfigure {
    fn description(&self) -> String {
        "apply the settings".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        let script = match &self.change {
            Reconfiguration::Apply(_) => Script::new(EntryPoint::Reconfigure),
            Reconfiguration::Restore { reason } => Script::new(EntryPoint::RestoreConfiguration).with("reason", reason),
        };
        let manifest = self.edits().iter().find_map(|edit| static_pod::find_replaced_manifest(&edit.path));
        Ok(script.with("change_id", &self.id).with_optional("replaces", manifest))
    }

    fn stdin(&self) -> Result<Option<String>, String> {
        Ok((!self.edits().is_empty()).then(|| self.edits().iter().map(SettingsEdit::line).collect()))
    }
}
