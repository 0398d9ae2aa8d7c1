//! The settings that ssh would use, as `ssh -G` reports them.

use std::path::Path;
use std::time::Duration;

use crate::transport::process;

/// `ssh -G` only reads files, unless the user's configuration has it run a command.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// The output of `ssh -G`.
#[derive(Clone)]
pub(super) struct SshSettings(String);

impl SshSettings {
    pub(super) async fn query(arguments: &[String]) -> Option<Self> {
        let mut argv = vec!["ssh", "-G"];
        argv.extend(arguments.iter().map(String::as_str));
        let finished = process::run(&argv, &[], QUERY_TIMEOUT).await.ok()?;
        (finished.code == Some(0)).then_some(Self(finished.stdout))
    }

    /// Whether ssh connects through a jump host or a command.
    pub(super) fn is_proxied(&self) -> bool {
        self.proxy().is_some()
    }

    /// The jump host or the command through which ssh connects.
    pub(super) fn proxy(&self) -> Option<&str> {
        ["proxyjump", "proxycommand"].iter().find_map(|key| self.get(key).filter(|proxy| *proxy != "none"))
    }

    pub(super) fn jump_hosts(&self) -> Option<&str> {
        self.get("proxyjump").filter(|hosts| *hosts != "none")
    }

    /// The socket of the operator's own connection, if it exists.
    pub(super) fn control_path(&self) -> Option<&Path> {
        self.get("controlpath").map(Path::new).filter(|path| path.exists())
    }

    /// The value can also be the path of another agent.
    pub(super) fn forwards_agent(&self) -> bool {
        self.get("forwardagent").is_some_and(|value| value != "no")
    }

    /// Whether the operator has turned off the warnings of ssh.
    pub(super) fn is_quiet(&self) -> bool {
        matches!(self.get("loglevel"), Some("QUIET" | "SILENT" | "FATAL" | "ERROR"))
    }

    /// ssh uses the first value of a setting.
    pub(super) fn get(&self, key: &str) -> Option<&str> {
        let mut pairs = self.0.lines().filter_map(|line| line.split_once(' '));
        pairs.find(|(name, _)| *name == key).map(|(_, value)| value)
    }
}

#[cfg(test)]
impl From<&str> for SshSettings {
    fn from(shown: &str) -> Self {
        Self(shown.to_owned())
    }
}
