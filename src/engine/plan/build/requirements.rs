//! Refuses a plan if one of its hosts lacks a required system tool.

use super::Builder;
use crate::base::hint::{Hint, etcdops};
use crate::engine::plan::request::Refusal;
use crate::host::service::requirements::{HAS_TOOLS, HOST_TOOLS, Requirement, group_by_tool};
use crate::procedures::recovery::assess::{Basis, HostFault};

impl Builder<'_> {
    /// Returns refusals that replace all others, because the inspection of such a host is not reliable.
    pub(super) fn check_requirements(&mut self) -> Vec<Refusal> {
        if self.has_usage_error() {
            return Vec::new();
        }

        let mut lacking = Vec::new();
        for host in &self.request.cluster.hosts {
            let Some(service) = self.peek_service(&host.name) else { continue };
            for unmet in &service.software.unmet_requirements {
                if self.depends_on(&host.name, unmet.requirement) {
                    lacking.push((host.name.as_str(), unmet));
                }
            }
        }

        let mut refusals = Vec::new();
        for (unmet, hosts) in group_by_tool(lacking) {
            let names = hosts.join(", ");
            let reason = unmet.describe(&names);
            if self.accept_guard(HOST_TOOLS, HAS_TOOLS, &reason) {
                continue;
            }

            let hint =
                Hint::repair(format!("install {} on {names}", unmet.requirement.name)).and_run(etcdops("config check"));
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
        let mut on_host = self.changing_calls().filter(|call| call.host.as_deref() == Some(host));
        if on_host.any(|call| requirement.is_needed_by(&call.action.name)) {
            return true;
        }

        // A refusal can end the planning before the host's first step.
        let is_involved = self.observed.on_host(host).is_some() || self.request.names_host(host);
        requirement.is_essential() && is_involved && self.has_final_refusal()
    }
}
