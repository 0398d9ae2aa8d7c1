//! Refuses a plan if one of its hosts lacks a required system tool.

use super::Builder;
use crate::engine::plan::request::Refusal;
use crate::host::service::ServiceState;
use crate::host::service::requirements::{HAS_TOOLS, HOST_TOOLS, Requirement, group_by_tool};
use crate::op::Query;
use crate::procedures::recovery::assess::{Basis, HostFault};
use crate::step::Risk;

impl Builder<'_> {
    /// Returns refusals that replace all others, because the inspection of such a host is not reliable.
    pub(super) fn check_requirements(&mut self) -> Vec<Refusal> {
        if self.refusals.iter().any(|refusal| refusal.is_usage_error) {
            return Vec::new();
        }
        let known = self.observations;
        let cluster = self.request.cluster;
        let found = cluster.hosts.iter().flat_map(|host| {
            let service = known.peek::<ServiceState>(&Query::service(&host.name));
            service.into_iter().flat_map(|service| &service.unmet_requirements).map(|unmet| (host.name.as_str(), unmet))
        });
        let groups = group_by_tool(found.filter(|(host, unmet)| self.depends_on(host, unmet.requirement)));
        let mut refusals = Vec::new();
        for (unmet, hosts) in groups {
            let names = hosts.join(", ");
            let reason = unmet.describe(&names);
            if self.accept_guard((HOST_TOOLS, HAS_TOOLS), &reason) {
                continue;
            }

            let hint = format!("install {} on {names}, then run: etcdops config check", unmet.requirement.name);
            let mut refusal =
                Refusal { hint: Some(hint), accept: Some(HOST_TOOLS.to_owned()), ..Refusal::at("", reason) };
            for host in &hosts {
                let cure = format!("Install {} on {host}", unmet.requirement.name);
                refusal.detail.unfit_hosts.push(HostFault::new(host, Basis::Guard, unmet.describe(host), cure));
            }
            refusals.push(refusal);
        }
        refusals
    }

    fn depends_on(&self, host: &str, requirement: &Requirement) -> bool {
        let changes = self.steps.iter().filter(|step| step.risk > Risk::ReadOnly).flat_map(|step| &step.calls);
        let mut on_host = changes.filter(|call| call.host.as_deref() == Some(host));
        // A refusal can end the planning before the host's first step.
        let is_involved =
            self.observed.on_host(host).is_some() || self.request.parameter_values().any(|word| word == host);
        let is_refused = is_involved && self.refusals.iter().any(|refusal| refusal.accept.is_none());
        on_host.any(|call| requirement.is_needed_by(&call.action.name)) || requirement.is_essential() && is_refused
    }
}
