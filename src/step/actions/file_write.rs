//! The action `file.write`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::hash::sha256_hex;
use crate::op::host::FileState;
use crate::op::{self, Call, Observations};
use crate::step::effects::FileEffect;
use crate::step::{
    Action, ActionKind, Brief, Deferred, Effects, Output, Probe, StepContext, conflict, not_yet, observation, unknown,
};

/// Writes a file. The previous version is kept in the run's directory on the host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FileWrite {
    /// Absolute path on the host.
    pub path: Deferred<String>,
    /// The file's content.
    pub content: Deferred<String>,
    /// The file mode in octal. Default: the mode of the replaced file, or 644.
    #[serde(default)]
    pub mode: Option<String>,
    /// `user` or `user:group`. Default: the owner of the replaced file.
    #[serde(default)]
    pub owner: Option<String>,
    /// Fail if the file exists with other content.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_existing: bool,
}

pub const KIND: ActionKind =
    ActionKind::on_hosts::<FileWrite>("file.write").with_outputs(&[Output::text("path", "The file's path.")]);

impl Action for FileWrite {
    fn effects(&self) -> Effects {
        FileEffect::Writes(self.path.clone()).into()
    }

    fn brief(&self) -> Brief {
        Brief::text("write files")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("write {}", self.path)
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let (Some(path), Some(text)) = (self.path.known(), self.content.known()) else {
            return unknown("the path or the content is not known yet");
        };
        let stat = observations.stat(context.host_name(), path)?;
        match stat.kind.as_deref() {
            Some("dir") => return conflict(format!("{path} is a directory")),
            None => return not_yet("not there"),
            _ => {}
        }
        if stat.sha256.as_deref() != Some(sha256_hex(text.as_bytes()).as_str()) {
            if self.keep_existing {
                return conflict(format!("{path} has other content, and is not overwritten"));
            }
            return not_yet("it has other content");
        }
        if self.mode.as_ref().is_some_and(|mode| !same_mode(mode, &stat.mode)) {
            return not_yet(format!("its mode is {}", stat.mode));
        }
        if self.owner.as_ref().is_some_and(|owner| !same_owner(owner, &stat.owner)) {
            return not_yet(format!("it belongs to {}", stat.owner));
        }
        Ok(json!({ "path": path }))
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let stat = observations.stat(context.host_name(), self.path.known()?).ok()?;
        let expected = match (&stat.kind, &stat.sha256) {
            (None, _) => Some(FileState::Absent),
            (_, sha256) => sha256.clone().map(FileState::File),
        };
        self.build_call(context, expected)
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        self.build_call(context, None).into_iter().collect()
    }
}

impl FileWrite {
    fn build_call(&self, context: &StepContext<'_>, expected: Option<FileState>) -> Option<Call> {
        let op = op::WriteFile {
            expected,
            path: self.path.known()?.clone(),
            content: self.content.known()?.clone(),
            mode: self.mode.clone(),
            owner: self.owner.clone(),
        };
        Some(observation::host_call(context, op))
    }
}

/// `0640` and `640` are the same.
pub(crate) fn same_mode(wanted: &str, found: &str) -> bool {
    wanted.trim_start_matches('0') == found.trim_start_matches('0')
}

/// Compares the groups only if `wanted` names one.
pub(crate) fn same_owner(wanted: &str, found: &str) -> bool {
    match wanted.split_once(':') {
        Some((user, "")) => found.split(':').next() == Some(user),
        Some(_) => wanted == found,
        None => found.split(':').next() == Some(wanted),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equivalent_modes_and_owners_match() {
        assert!(same_mode("0640", "640") && !same_mode("644", "640"));
        assert!(same_owner("etcd", "etcd:adm") && same_owner("etcd:", "etcd:adm"));
        assert!(!same_owner("etcd:etcd", "etcd:adm") && !same_owner("root", "etcd:etcd"));
    }
}
