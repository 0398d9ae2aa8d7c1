//! The action `etcd.send_programs`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::etcd_upgrade_path::install;
use crate::base::duration::Span;
use crate::base::quote::quote;
use crate::cluster::host::Install;
use crate::cluster::upgrade::WantedVersion;
use crate::host::settings::flag_check::FlagReport;
use crate::op::host::HostOp;
use crate::op::host::check_flags::EtcdBinary;
use crate::op::{self, Call, Observations};
use crate::step::effects::FileEffect;
use crate::step::{
    Action, ActionKind, Brief, Effects, NotDone, Probe, StepContext, conflict, not_yet, observation, unknown,
};

/// Uploads the binaries of an etcd version and tests them on the host. It does not install them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SendBinaries {
    /// The version, such as `3.6.16`.
    pub version: String,
    /// The source of the binaries. Default: `install` in the inventory.
    #[serde(default)]
    pub from: Option<Install>,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<SendBinaries>("etcd.send_programs");

const BINARIES: [&str; 3] = ["etcd", "etcdctl", "etcdutl"];

/// Enough for a large binary on a slow connection.
const TIMEOUT: Span = Span::seconds(600);

/// The place of a binary on the host before it is installed.
pub(super) fn place(context: &StepContext<'_>, binary: &str, version: &str) -> String {
    context.run_file_path(&format!("{binary}-{version}")).unwrap_or_default()
}

/// Runs a command in the directory of this machine that has the binaries of a version.
pub(super) fn in_directory_of(dir: &str, version: &str, command: &str) -> String {
    let dir = quote(dir);
    let version = quote(version);
    format!(
        "for d in {dir}/{version} {dir}/*v{version} {dir}/*v{version}-* {dir}; do [ ! -f \"$d/etcd\" ] || {{ cd \"$d\" && \
         {command}; exit; }}; done"
    )
}

/// The command that prints the directory with this version, then the digests of its binaries.
fn digest_command(dir: &str, version: &str) -> String {
    in_directory_of(dir, version, "pwd && sha256sum etcd $(ls etcdctl etcdutl 2>/dev/null)")
}

/// A binary on this machine, and its digest.
struct BinaryToSend {
    name: &'static str,
    local: String,
    sha256: String,
}

impl SendBinaries {
    fn list_binaries(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
    ) -> Result<Vec<BinaryToSend>, String> {
        let Install::Binaries(dir) = install(self.from.as_ref(), context)? else {
            return Err("no directory with binaries was given".to_owned());
        };
        let mut lines = observations.bastion(digest_command(dir, &self.version), true)?.stdout.lines();
        let dir = lines.next().unwrap_or_default();
        let found: Vec<BinaryToSend> = lines
            .filter_map(|line| {
                let (sha256, name) = line.split_once(' ')?;
                let name = BINARIES.into_iter().find(|known| *known == name.trim_start_matches([' ', '*']))?;
                let local = format!("{dir}/{name}");
                let sha256 = sha256.to_owned();
                Some(BinaryToSend { name, local, sha256 })
            })
            .collect();
        if found.is_empty() {
            return Err(format!("the binaries of etcd {} are no longer on this machine", self.version));
        }
        Ok(found)
    }

    /// The first binary that is not on the host yet.
    fn next_missing(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
    ) -> Result<Option<BinaryToSend>, String> {
        for binary in self.list_binaries(context, observations)? {
            let there = observations.stat(context.host_name(), &place(context, binary.name, &self.version))?;
            if there.sha256.as_ref() != Some(&binary.sha256) {
                return Ok(Some(binary));
            }
        }
        Ok(None)
    }

    fn put(&self, context: &StepContext<'_>, binary: BinaryToSend) -> HostOp {
        op::PutFile {
            path: place(context, binary.name, &self.version),
            local: binary.local,
            sha256: binary.sha256,
            mode: Some("755".to_owned()),
            owner: None,
        }
        .into()
    }
}

impl Action for SendBinaries {
    fn effects(&self) -> Effects {
        FileEffect::Uploads(None).into()
    }

    fn brief(&self) -> Brief {
        Brief::Minor("upload etcd binaries")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("upload and test the binaries of etcd {}", self.version)
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let [server, ..] =
            BINARIES.map(|binary| observations.stat(context.host_name(), &place(context, binary, &self.version)));
        let sent_binary = EtcdBinary::Uploaded(place(context, BINARIES[0], &self.version));
        let trial = op::CheckFlags { binary: sent_binary, flags: Vec::new() };
        let trial = observations.query_host(context.host_name(), trial);
        let missing = self.next_missing(context, observations);

        server?;
        if let Some(binary) = missing.map_err(NotDone::Conflict)? {
            return not_yet(format!("{} is not there", binary.name));
        }
        let Ok(trial) = trial else {
            return unknown("the binary was not tested");
        };

        let is_wanted =
            |version| self.version.parse().is_ok_and(|wanted: WantedVersion| wanted.is_satisfied_by(version));
        let found = match FlagReport::parse(&trial.stdout) {
            Ok(report) if is_wanted(report.version) => return Ok(json!({})),
            Ok(report) => format!("it is etcd {}", report.version),
            Err(output) => output,
        };
        conflict(format!(
            "the uploaded binary is not etcd {} or does not run on {}: {found}",
            self.version,
            context.host_name()
        ))
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let binary = self.next_missing(context, observations).ok()??;
        Some(Call { timeout: TIMEOUT, ..observation::host_call(context, self.put(context, binary)) })
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        let Ok(Install::Binaries(dir)) = install(self.from.as_ref(), context) else {
            return Vec::new();
        };
        let local = format!("{dir}/{}/etcd", self.version);
        let binary = BinaryToSend { name: BINARIES[0], local, sha256: String::new() };
        vec![observation::host_call(context, self.put(context, binary))]
    }
}
