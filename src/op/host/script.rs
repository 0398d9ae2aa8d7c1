//! The script of an operation, and the shell functions that several operations share.

use std::fmt::Display;

use crate::cluster::host::Host;
use crate::host::service::manager;

pub const COMMAND: &str = include_str!("script/command.sh");
pub const CONTROL_PLANE: &str =
    concat!(include_str!("../../host/service/kubelet.sh"), include_str!("script/control_plane.sh"));
pub const OLD_DATA_DIRS: &str = include_str!("script/copies.sh");
pub const DATA: &str = include_str!("script/data.sh");
pub const FILE: &str = concat!(include_str!("script/folder.sh"), include_str!("script/file.sh"));
pub const OWNER: &str = include_str!("script/owner.sh");
pub const PEER: &str = include_str!("script/peer.sh");
pub const PEER_PROBE: &str = include_str!("script/peer_probe.sh");
pub const RUNNABLE: &str = include_str!("script/runnable.sh");
pub const RECORD: &str = include_str!("script/record.sh");

/// Shell variables with their values.
pub type ScriptVariables = Vec<(&'static str, String)>;

/// The shell text of one operation on one host, or of one step of an operation that takes several.
pub struct Script {
    /// The shell functions that it needs.
    pub functions: Vec<&'static str>,
    /// The shell command that calls them.
    pub call: &'static str,
    pub values: ScriptVariables,
}

impl Script {
    pub fn new(functions: &[&'static str], call: &'static str) -> Self {
        Self { functions: functions.to_vec(), call, values: ScriptVariables::new() }
    }

    /// A script that needs only the functions of the host's service.
    pub(super) fn for_service(host: &Host, call: &'static str) -> Self {
        Self::new(&[manager(host).script()], call)
    }

    /// Like `for_service`, for an override or a revert timer. `name` is validated because it becomes part of file and
    /// unit names.
    pub(super) fn for_override(host: &Host, call: &'static str, name: &str) -> Result<Self, String> {
        if name.is_empty() || name.len() > 60 || !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') {
            return Err(format!("`{name}` cannot name an override: only letters, digits and dashes"));
        }
        Ok(Self::for_service(host, call).with("name", name))
    }

    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl Display) -> Self {
        self.values.push((name, value.to_string()));
        self
    }

    #[must_use]
    pub fn flag(self, name: &'static str, value: bool) -> Self {
        self.with(name, if value { "yes" } else { "no" })
    }

    /// Sets a variable, using the empty string for `None`.
    pub(crate) fn with_optional(self, name: &'static str, value: Option<impl Display>) -> Self {
        self.with(name, value.map_or_else(String::new, |value| value.to_string()))
    }
}
