//! The action `file.put`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::file_write::{same_mode, same_owner};
use crate::backup_list::StoredBackup;
use crate::base::duration::Span;
use crate::base::hint::etcdops;
use crate::cluster::model::Model;
use crate::etcd_files::Manifest;
use crate::op::host::HostOp;
use crate::op::{self, Call, Observations};
use crate::step::effects::{BackupEffect, FileEffect};
use crate::step::{
    Action, ActionKind, Brief, Deferred, Effects, NotDone, Output, Probe, StepContext, conflict, not_yet, observation,
    unknown,
};

/// Uploads a file to the host. The file is renamed into place after its digest is verified.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct FilePut {
    /// Upload this backup.
    pub backup: Option<Deferred<String>>,
    /// Upload this local file. Requires `sha256`.
    pub local: Option<String>,
    /// The digest of the file, 64 hex digits.
    pub sha256: Option<String>,
    /// The destination. Default: `files` in the run's directory under `/var/lib/etcdops`.
    pub path: Option<Deferred<String>>,
    /// The file mode in octal. Default: 644.
    pub mode: Option<String>,
    /// `user` or `user:group`.
    pub owner: Option<String>,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<FilePut>("file.put").with_outputs(OUTPUT);

const OUTPUT: &[Output] =
    &[Output::text("path", "The file's path on the host."), Output::text("sha256", "The SHA-256 digest.")];

impl FilePut {
    fn path(&self, context: &StepContext<'_>) -> Option<String> {
        match &self.path {
            Some(path) => path.known().cloned(),
            None => {
                let name = match &self.backup {
                    Some(backup) => format!("{}.db", backup.known()?),
                    None => self.local.as_deref()?.rsplit('/').next().unwrap_or_default().to_owned(),
                };
                context.run_file_path(&name)
            }
        }
    }

    fn put(&self, local: String, path: String, sha256: String) -> HostOp {
        op::PutFile { local, path, sha256, mode: self.mode.clone(), owner: self.owner.clone() }.into()
    }

    /// The path and digest of the file on the bastion, from the parameters or the backup store.
    fn source(&self, observations: &Observations) -> Result<(String, String), String> {
        let Some(backup) = &self.backup else {
            let given = self.local.clone().zip(self.sha256.clone());
            return given.ok_or_else(|| "neither a backup nor a file with its digest is named".to_owned());
        };
        match observations.backup(backup.known_text())? {
            None => Err(format!("there is no backup {backup} any more: {}", etcdops("backups list"))),
            Some(StoredBackup { manifest: Manifest { name, damage: Some(damage), .. }, .. }) => {
                Err(format!("backup {name} is damaged: {damage}"))
            }
            Some(stored) => Ok((stored.path.clone(), stored.manifest.sha256.clone())),
        }
    }
}

impl Action for FilePut {
    fn effects(&self) -> Effects {
        Effects {
            files: Some(FileEffect::Uploads(self.path.clone())),
            backups: self.backup.as_ref().map(|backup| BackupEffect::Decrypts(backup.known().cloned())),
            ..Effects::NONE
        }
    }

    fn brief(&self) -> Brief {
        Brief::Minor("upload files")
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        let what = match (&self.backup, &self.local) {
            (Some(backup), _) => format!("backup {backup}"),
            (None, local) => local.clone().unwrap_or_default(),
        };
        let path = self.path(context).map_or_default(|path| format!(" to {path}"));
        format!("send {what}{path}")
    }

    fn apply_to_model(&self, _context: &StepContext<'_>, _model: &mut Model) -> Result<(), String> {
        match (&self.backup, &self.local, &self.sha256) {
            (Some(_), None, None) | (None, Some(_), Some(_)) => Ok(()),
            (Some(_), None, Some(_)) => Err("file.put of a backup takes its digest from the backup store".to_owned()),
            (None, Some(local), None) => Err(format!("file.put needs `sha256`: type `sha256sum {local}`")),
            _ => Err("file.put needs exactly one of `backup` and `local`".to_owned()),
        }
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let Some(path) = self.path(context) else {
            return unknown("the path is not known yet");
        };
        let stat = observations.stat(context.host_name(), &path);
        let source = self.source(observations);
        let stat = stat?;
        let (_, sha256) = source.map_err(NotDone::Conflict)?;
        if stat.kind.as_deref() == Some("dir") {
            return conflict("the path is a directory");
        }
        if stat.sha256.as_ref() != Some(&sha256) {
            return not_yet("not there");
        }
        let is_as_wanted = self.mode.as_ref().is_none_or(|mode| same_mode(mode, &stat.mode))
            && self.owner.as_ref().is_none_or(|owner| same_owner(owner, &stat.owner));
        if !is_as_wanted {
            return not_yet(format!("it belongs to {} with mode {}", stat.owner, stat.mode));
        }
        Ok(json!({ "path": path, "sha256": stat.sha256 }))
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let (local, sha256) = self.source(observations).ok()?;
        let op = self.put(local, self.path(context)?, sha256);
        Some(observation::slow_host_call(context, op, Span::seconds(600)))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        let local = match &self.backup {
            Some(backup) => format!("BACKUP_STORE/{backup}/snapshot.db"),
            None => self.local.clone().unwrap_or_default(),
        };
        let path = self.path(context).unwrap_or_default();
        let op = self.put(local, path, self.sha256.clone().unwrap_or_default());
        vec![observation::host_call(context, op)]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::step::membership::tests::with_context;

    #[test]
    fn a_step_sends_exactly_one_file() {
        let is_accepted = |with: Value| {
            let put: FilePut = serde_json::from_value(with).unwrap();
            let mut effect = None;
            with_context(|context| effect = Some(put.apply_to_model(context, &mut Model::default())));
            effect.unwrap().is_ok()
        };
        assert!(is_accepted(json!({ "backup": "b-1" })));
        assert!(is_accepted(json!({ "local": "/srv/a", "sha256": "0" })));
        assert!(!is_accepted(json!({ "local": "/srv/a" })), "it has no digest");
        let both = json!({ "backup": "b-1", "local": "/srv/a", "sha256": "0" });
        assert!(!is_accepted(both), "the backup would be sent in the place of the file");
    }
}
