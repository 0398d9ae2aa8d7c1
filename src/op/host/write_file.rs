//! Replaces a file atomically. The old file is kept in the run's directory on the host.

use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::base::hash::sha256_hex;
use crate::base::quote::{join, quote};
use crate::cluster::host::Host;
use crate::host::service::static_pod;

#[derive(Clone, Debug, PartialEq)]
pub struct WriteFile {
    pub path: String,
    pub content: String,
    pub mode: Option<String>,
    pub owner: Option<String>,
    /// If set, the write is refused unless the file still has this state.
    pub expected: Option<FileState>,
}

impl Op for WriteFile {
    fn description(&self) -> String {
        format!("write {}", self.path)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        let was = match &self.expected {
            None => "",
            Some(FileState::Absent) => "-",
            Some(FileState::File(sha256)) => sha256,
        };
        Ok(Script::new(EntryPoint::WriteFile)
            .with("path", &self.path)
            .with_optional("mode", self.mode.as_ref())
            .with_optional("owner", self.owner.as_ref())
            .with("was", was)
            .with_optional("replaces", static_pod::find_replaced_manifest(&self.path)))
    }

    fn stdin(&self) -> Result<Option<String>, String> {
        Ok(Some(self.content.clone()))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        // Each command stays on one line, so that it can be pasted.
        let print = match self.content.strip_suffix('\n').filter(|text| text.contains('\n')) {
            Some(text) => format!("printf '%s\\n' {}", join(text.split('\n'))),
            None => format!("printf %s {}", quote(&self.content)),
        };

        let mut lines = vec![format!("{print} >{}", quote(&self.path))];
        lines.extend(self.mode.iter().map(|mode| join(["chmod", mode, &self.path])));
        lines.extend(self.owner.iter().map(|owner| join(["chown", owner, &self.path])));
        Some(lines)
    }
}

/// The state of a file when it was read, for detecting concurrent changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileState {
    Absent,
    /// A file with this SHA-256, 64 hex digits.
    File(String),
}

impl FileState {
    /// The state for a file with this text; `None`: there was no file.
    pub fn from_content(text: Option<&str>) -> Self {
        text.map_or(Self::Absent, |text| Self::File(sha256_hex(text.as_bytes())))
    }
}
