//! The action `control_plane.inspect`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::op::Observations;
use crate::step::api_server::{ApiServer, list_node_replacement_steps};
use crate::step::{Action, ActionKind, Effects, Output, Probe, Risk, StepContext};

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
    /// The hosts that lose their member, for `next_steps`.
    #[serde(default)]
    pub departed: Vec<String>,
}

pub const KIND: ActionKind = ActionKind::new::<ControlPlaneInspect>("control_plane.inspect").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::list("hosts", "The hosts with such an API server."),
    Output::list(
        "next_steps",
        "How to replace the `departed` nodes, for `plan.next_step`. Empty without an API server.",
    ),
];

impl Action for ControlPlaneInspect {
    fn effects(&self) -> Effects {
        Effects::NONE
    }

    fn risk(&self) -> Risk {
        Risk::ReadOnly
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "find the API servers that are static pods".to_owned()
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let hosts = find_api_server_hosts(context, observations, &self.among, &self.members);

        let mut steps = Vec::new();
        if !hosts.is_empty() && !self.departed.is_empty() {
            steps = list_node_replacement_steps(&self.departed);
        }

        Ok(json!({ "hosts": hosts, "next_steps": steps }))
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
