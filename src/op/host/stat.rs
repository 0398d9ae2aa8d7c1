//! Reads a path's type, size, mode and owner, and the content of a small file.

use super::script::{EntryPoint, Script};
use super::{HostQuery, ManualContext, Op};
use crate::base::frame::Frame;
use crate::base::quote::join;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct Stat {
    pub path: String,
}

impl Op for Stat {
    fn description(&self) -> String {
        format!("check {}", self.path)
    }

    fn is_brief(&self) -> bool {
        true
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::Stat).with("path", &self.path))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        Some(vec![join(["stat", &self.path])])
    }
}

impl HostQuery for Stat {
    type Response = PathState;

    fn parse_response(records: &Frame) -> Result<PathState, String> {
        let content = records.bytes("content").map(<[u8]>::to_vec);
        Ok(PathState {
            kind: records.text("kind"),
            size: records.number("size").unwrap_or(0),
            mode: records.text("mode").unwrap_or_default(),
            owner: records.text("owner").unwrap_or_default(),
            is_mount: records.is_yes("mount"),
            empty: records.is_yes("empty"),
            modified: records.text("modified").and_then(|at| at.trim().parse().ok()),
            sha256: records.non_empty_text("sha256"),
            // For binary files, only the digest is reported.
            content: content.and_then(|bytes| String::from_utf8(bytes).ok()),
        })
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct PathState {
    /// `file`, `dir`, `link`, `other`; `None`: not there.
    pub kind: Option<String>,
    /// The size in bytes. For a directory, the total size of its files.
    pub size: u64,
    pub mode: String,
    pub owner: String,
    pub is_mount: bool,
    pub empty: bool,
    /// The last change of a file, in seconds since the epoch by the host's clock.
    pub modified: Option<i64>,
    pub sha256: Option<String>,
    /// Small regular files only (at most 64 KiB).
    pub content: Option<String>,
}
