//! The action `control_plane.inspect`.

use serde::{Deserialize, Serialize};

use crate::op::Observations;
use crate::step::api_server::ApiServer;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Finds the hosts with a Kubernetes API server that is a static pod and uses this cluster. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ControlPlaneInspect {
    /// The hosts to check. Unreachable hosts are skipped.
    #[schemars(extend("x-host" = true, "x-supplied" = "inventory.alive"))]
    pub among: Vec<String>,
    /// List only the API servers that use a member on one of these hosts. Default: any member.
    #[serde(default)]
    #[schemars(extend("x-host" = true))]
    pub members: Vec<String>,
}

pub const KIND: ActionKind = ActionKind::fact::<ControlPlaneInspect>("control_plane.inspect");

#[derive(Debug, Serialize, schemars::JsonSchema)]
pub struct ControlPlane {
    /// The hosts with such an API server.
    hosts: Vec<String>,
}

impl Fact for ControlPlaneInspect {
    type Output = ControlPlane;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "find the API servers that are static pods".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<ControlPlane, NotDone> {
        Ok(ControlPlane { hosts: find_api_server_hosts(context, observations, &self.among, &self.members) })
    }
}

/// The reachable hosts with an API server that uses one of `members`, or any member if that is empty.
pub(super) fn find_api_server_hosts<'a>(
    context: &StepContext<'_>,
    observations: &Observations,
    among: impl IntoIterator<Item = &'a String>,
    members: &[String],
) -> Vec<String> {
    let mut hosts = Vec::new();
    for host in among {
        if context.dead_hosts.contains(host) || observations.service(host).is_err() {
            continue;
        }
        let Some(api_server) = ApiServer::find_on_host(context.cluster, host, observations) else { continue };
        if members.is_empty() || api_server.is_served_by(members) {
            hosts.push(api_server.host);
        }
    }
    hosts
}
