//! The systemd unit that runs etcd on a host, whatever it is called.

use std::collections::BTreeSet;

use crate::cluster::host::ClusterConfig;
use crate::observe::see;
use crate::op::host::{Command, RunOutput};
use crate::op::look::HOST_LOOK_BOUND;
use crate::op::{self, Look};
use crate::transport::Transport;

/// Prints the name of the unit.
const FIND_UNIT: &str = include_str!("find_unit.sh");

/// What is known of the etcd that is searched.
pub(crate) struct WantedEtcd<'a> {
    pub(crate) host: &'a str,
    /// Those of its member. Empty: any etcd is right.
    pub(crate) ports: &'a BTreeSet<u16>,
    /// It may be stopped: a unit that would start an etcd is enough.
    pub(crate) stopped: bool,
}

/// The name of the unit; `None` if there is none, or the host does not answer.
pub(crate) async fn find(
    wanted: &WantedEtcd<'_>,
    cluster: &ClusterConfig,
    transport: &dyn Transport,
) -> Option<String> {
    let ports: Vec<String> = wanted.ports.iter().map(u16::to_string).collect();
    let stopped = if wanted.stopped { "yes" } else { "no" };
    let script = format!("ports='{}' stopped={stopped}\n{FIND_UNIT}", ports.join(" "));
    let op = op::RunLook { command: Command::Script(script), become_root: true };
    let seen = see(&Look::on_host(wanted.host, op), cluster, transport, HOST_LOOK_BOUND).await;
    let unit = seen.read::<RunOutput>().ok()?.stdout.trim();
    (!unit.is_empty()).then(|| unit.to_owned())
}
