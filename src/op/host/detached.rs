//! Finds out whether a detached change is still running, or how it ended.

use super::script::{EntryPoint, Script};
use super::{HostQuery, Op, RunOutput, Tag};
use crate::base::frame::Frame;
use crate::base::id::RunId;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct Detached {
    pub tag: Tag,
}

impl Op for Detached {
    fn description(&self) -> String {
        format!("check the state of {}", self.tag.key)
    }

    fn is_brief(&self) -> bool {
        true
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::ReportDetached))
    }

    fn run_id(&self) -> Option<&RunId> {
        Some(&self.tag.run)
    }
}

impl HostQuery for Detached {
    type Response = DetachedState;

    fn parse_response(records: &Frame) -> Result<DetachedState, String> {
        match records.text("state").as_deref() {
            Some("absent") => Ok(DetachedState::Absent),
            Some("running") => Ok(DetachedState::Running { seconds: records.number("seconds").unwrap_or(0) }),
            Some("vanished") => Ok(DetachedState::Vanished),
            Some("ended") => Ok(DetachedState::Ended(RunOutput {
                code: records.number("code").ok_or("the status of the change cannot be read")?,
                stdout: records.text("stdout").unwrap_or_default(),
                stderr: records.text("stderr").unwrap_or_default(),
            })),
            other => Err(format!("the host does not report the state of the change: {other:?}")),
        }
    }
}

/// The state of a detached change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DetachedState {
    /// Never started here.
    Absent,
    Running {
        seconds: u64,
    },
    Ended(RunOutput),
    /// Started, no longer running, and without an exit status: the host was rebooted meanwhile.
    Vanished,
}
