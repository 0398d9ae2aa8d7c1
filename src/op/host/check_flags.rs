//! Passes flags to the parser of an etcd binary, without starting etcd. `config::flag_check` chooses the flags and reads the output.

use super::script::{EntryPoint, Fragment, Script};
use super::{HostQuery, ManualContext, Op, RunOutput};
use crate::base::frame::Frame;
use crate::base::quote::{join, quote};
use crate::cluster::host::Host;
use crate::host::settings::ConfigState;
use crate::host::settings::flag_check::RequiredFlags;

#[derive(Clone, Debug, PartialEq)]
pub struct CheckFlags {
    pub binary: EtcdBinary,
    /// `--name` checks only that the flag exists. `--name=value` also checks the value, and shows it in the host's process list.
    pub flags: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EtcdBinary {
    /// The binary that the unit starts. It runs as the unit's user. There is no report if etcd runs in a container or a pod.
    Installed,
    /// The binary in the running container or pod, or else the installed one.
    InUse,
    /// The path of an uploaded binary. It runs as user 65534.
    Uploaded(String),
}

impl CheckFlags {
    /// Checks a host's settings against its installed binary.
    pub fn installed(config: &ConfigState) -> Self {
        Self { binary: EtcdBinary::Installed, flags: RequiredFlags::of(config).arguments() }
    }
}

/// The same check as a shell command, for a binary on this machine.
pub fn local_command(binary: &str, flags: &[String]) -> String {
    let functions = Fragment::FlagProbe.text();
    format!("{{\n{functions}probe_flags {} {}\n}}", quote(&flags.join("\n")), quote(binary))
}

impl Op for CheckFlags {
    fn description(&self) -> String {
        "check the flags of the etcd binary".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        let script = match &self.binary {
            EtcdBinary::Installed => Script::new(EntryPoint::CheckInstalledFlags),
            EtcdBinary::InUse => Script::new(EntryPoint::CheckFlagsInUse),
            EtcdBinary::Uploaded(path) => Script::new(EntryPoint::CheckUploadedFlags).with("path", path),
        };
        Ok(script.with("flags", self.flags.join("\n")))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        let binary = match &self.binary {
            EtcdBinary::Installed | EtcdBinary::InUse => "etcd",
            EtcdBinary::Uploaded(path) => path,
        };
        self.flags.is_empty().then(|| vec![join([binary, "--version"])])
    }
}

impl HostQuery for CheckFlags {
    type Response = RunOutput;

    fn parse_response(records: &Frame) -> Result<RunOutput, String> {
        let stdout = records.text("report").ok_or("the report is missing")?;
        Ok(RunOutput { code: 0, stdout, stderr: String::new() })
    }
}
