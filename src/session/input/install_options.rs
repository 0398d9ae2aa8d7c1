//! The flags that select how a version of etcd is installed.

use crate::session::Failure;
use crate::session::act::non_empty_parameters;
use crate::session::input::act_options::Parameters;
use serde_json::json;
use std::path::PathBuf;

/// How another version gets onto the hosts.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct InstallOptions {
    /// Install from a local directory that has the etcd binaries, or one subdirectory per version
    #[arg(long, value_name = "DIR", group = "how")]
    pub binaries: Option<PathBuf>,
    /// Install this apt package, such as etcd-server
    #[arg(long, value_name = "NAME", group = "how")]
    pub package: Option<String>,
    /// Install by running COMMAND on each host, with $VERSION set
    #[arg(long, value_name = "COMMAND", group = "how")]
    pub command: Option<String>,
}

impl InstallOptions {
    /// The parameters of the runbook `upgrade`. Empty if the inventory decides.
    pub(crate) fn parameters(&self) -> Result<Parameters, Failure> {
        // The run may be resumed from another working directory.
        let binaries = self.binaries.as_ref().map(std::path::absolute).transpose();
        let binaries = binaries.map_err(|error| Failure::usage(error.to_string()))?;
        Ok(non_empty_parameters([
            ("binaries", json!(binaries)),
            ("package", json!(self.package)),
            ("command", json!(self.command)),
        ]))
    }
}
