//! Changes etcd's configuration files and restarts it. The previous files stay in the run's directory for a rollback.

use super::script::{FILE, Script};
use super::upgrade::SettingsEdit;
use super::{Op, inspect_service, read_data_dir, write_file};
use crate::cluster::host::Host;
use crate::host::service::{manager, static_pod};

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

    fn script(&self, host: &Host) -> Result<Script, String> {
        let functions = [
            manager(host).script(),
            FILE,
            inspect_service::FUNCTIONS,
            read_data_dir::FUNCTIONS,
            write_file::FUNCTIONS,
            include_str!("reconfigure.sh"),
        ];
        let script = match &self.change {
            Reconfiguration::Apply(_) => Script::new(&functions, "op_reconfigure"),
            Reconfiguration::Restore { reason } => {
                Script::new(&functions, "op_restore_configuration").with("reason", reason)
            }
        };
        let manifest = self.edits().iter().find_map(|edit| static_pod::replaced_by(&edit.path));
        Ok(script.with("change_id", &self.id).with_optional("replaces", manifest))
    }

    fn stdin(&self) -> Result<Option<String>, String> {
        Ok((!self.edits().is_empty()).then(|| self.edits().iter().map(SettingsEdit::line).collect()))
    }
}
