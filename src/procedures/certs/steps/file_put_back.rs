//! The action `file.put_back`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::op::{self, Call, Observations};
use crate::step::effects::SettingsEffect;
use crate::step::{Action, ActionKind, Brief, Effects, Probe, StepContext, not_yet, observation};

/// Creates a certificate, a key or a directory from the host files of a backup, with its owner, mode and attributes. A
/// path that exists is left as it is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FilePutBack {
    /// The name of the backup.
    pub backup: String,
    /// The path in the backup's host files.
    pub entry: String,
    /// Absolute path on the host.
    pub path: String,
    /// The entry is a directory. It is created without its content.
    #[serde(default)]
    pub is_directory: bool,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<FilePutBack>("file.put_back");

impl Action for FilePutBack {
    fn effects(&self) -> Effects {
        SettingsEffect::WritesTlsFiles { has_key: !self.is_directory }.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("put back saved files")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("put back {} from backup {}", self.path, self.backup)
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let host = context.host_name();
        // `Stat` would return the content of a private key.
        let exists = if self.is_directory {
            observations.stat(host, &self.path)?.kind.is_some()
        } else {
            let found = observations.query_host(host, op::ReadCertificates { paths: vec![self.path.clone()] })?;
            found.get(&self.path).is_some()
        };

        if exists { Ok(json!({})) } else { not_yet(format!("{} does not exist", self.path)) }
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        let put_back = op::PutBackFile {
            path: self.path.clone(),
            backup: self.backup.clone(),
            entry: self.entry.clone(),
            ..op::PutBackFile::default()
        };
        Some(observation::host_call(context, put_back))
    }

    /// It never replaces anything.
    fn is_repeatable(&self) -> bool {
        true
    }
}
