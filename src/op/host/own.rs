//! Sets the owner of a path and of everything in it, and the mode of the path itself.

use super::script::{FILE, Script};
use super::{HostPrompt, Op};
use crate::base::quote::join;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct Own {
    pub path: String,
    pub owner: String,
    pub mode: Option<String>,
}

impl Op for Own {
    fn what(&self) -> String {
        format!("set the owner of {}", self.path)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(&[FILE, include_str!("own.sh")], "op_own")
            .with("path", &self.path)
            .maybe("mode", self.mode.as_ref())
            .with("owner", &self.owner))
    }

    fn by_hand(&self, _prompt: &HostPrompt<'_>) -> Option<Vec<String>> {
        let mut lines = vec![join(["chown", "-R", &self.owner, &self.path])];
        lines.extend(self.mode.iter().map(|mode| join(["chmod", mode, &self.path])));
        Some(lines)
    }
}
