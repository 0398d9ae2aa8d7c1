//! Refuses a plan if a host's `ssh` or `service` setting points to an etcd that is not the host's member.

use super::Builder;
use crate::cluster::host::ClusterConfig;
use crate::engine::plan::request::Refusal;
use crate::host::misplaced::{Mismatch, Misplaced, PlacementCheck, SAME_SERVICE, SERVICE_MOVED};

impl Builder<'_> {
    /// `inventory` must not include the URLs that planning adds, because those may come from the wrong etcd.
    pub(super) fn check_misplaced(&mut self, inventory: &ClusterConfig) -> Vec<Refusal> {
        if self.has_usage_error() {
            return Vec::new();
        }

        let misplaced = self.find_misplaced(inventory);
        let may_accept = misplaced.iter().all(|found| found.wrong == Mismatch::ServiceOfStopped);

        let mut refusals = Vec::new();
        for found in misplaced {
            if may_accept && self.accept_guard(SERVICE_MOVED, SAME_SERVICE, &found.text) {
                continue;
            }
            refusals.push(Refusal {
                hint: Some(found.format_refusal_hint(&inventory.name)),
                accept: may_accept.then(|| SERVICE_MOVED.to_owned()),
                ..Refusal::at("", found.describe_refusal())
            });
        }
        refusals
    }

    fn find_misplaced(&self, inventory: &ClusterConfig) -> Vec<Misplaced> {
        let homes = PlacementCheck::new(inventory, self.observed, self.request.remembered);
        let touched = &self.hosts() | &self.required_services;
        let units = |host: &str| self.inspected_service(host);

        let mut misplaced = Vec::new();
        for host in &inventory.hosts {
            // A misconfigured host may be the cause of any other refusal, even if the plan does not touch it.
            let is_relevant = touched.contains(&host.name) || !self.refusals.is_empty();
            if is_relevant && self.peek_service(&host.name).is_some() {
                misplaced.extend(homes.find_misplaced(host, &units));
            }
        }
        misplaced
    }
}
