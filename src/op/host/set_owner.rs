//! Sets the owner of a path and of everything in it, and the mode of the path itself.

use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::base::quote::join;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct SetOwner {
    pub path: String,
    pub owner: String,
    pub mode: Option<String>,
}

impl Op for SetOwner {
    fn description(&self) -> String {
        format!("set the owner of {}", self.path)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::SetOwner)
            .with("path", &self.path)
            .with_optional("mode", self.mode.as_ref())
            .with("owner", &self.owner))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        let mut lines = vec![join(["chown", "-R", &self.owner, &self.path])];
        lines.extend(self.mode.iter().map(|mode| join(["chmod", mode, &self.path])));
        Some(lines)
    }
}
