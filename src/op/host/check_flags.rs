//! Passes flags to the parser of an etcd binary, without starting etcd. `config::flag_check` chooses the flags and reads the output.

use super::script::{FILE, Script};
use super::{HostQuery, ManualContext, Op, RunOutput, inspect_service, upgrade};
use crate::base::frame::Frame;
use crate::base::quote::{join, quote};
use crate::cluster::host::Host;
use crate::host::service::manager;
use crate::host::settings::ConfigState;
use crate::host::settings::flag_check::RequiredFlags;

/// The shell functions that this machine runs too.
const PORTABLE: &str = include_str!("check_flags_probe.sh");
/// Static pods need `run_confined` too.
const CONTAINER: &str = include_str!("../../host/service/container.sh");
pub const FUNCTIONS: &str =
    concat!(include_str!("script/runnable.sh"), include_str!("check_flags_probe.sh"), include_str!("check_flags.sh"));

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
    format!("{{\n{PORTABLE}probe_flags {} {}\n}}", quote(&flags.join("\n")), quote(binary))
}

impl Op for CheckFlags {
    fn description(&self) -> String {
        "check the flags of the etcd binary".to_owned()
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        let script = match &self.binary {
            EtcdBinary::Installed => {
                let functions =
                    [manager(host).script(), FILE, inspect_service::FUNCTIONS, upgrade::FUNCTIONS, FUNCTIONS];
                Script::new(&functions, "op_check_installed")
            }
            EtcdBinary::InUse => {
                let service = manager(host).script();
                let functions = [CONTAINER, service, FILE, inspect_service::FUNCTIONS, upgrade::FUNCTIONS, FUNCTIONS];
                Script::new(&functions, "op_check_in_use")
            }
            EtcdBinary::Uploaded(path) => Script::new(&[FUNCTIONS], "op_check_sent").with("path", path),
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
