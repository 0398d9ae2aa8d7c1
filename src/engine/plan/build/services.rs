//! Refuses a plan if a host's `ssh` or `service` setting points to an etcd that is not the host's member.

use serde_json::json;

use super::Builder;
use crate::cluster::host::{ClusterConfig, Host};
use crate::engine::plan::request::Refusal;
use crate::engine::plan::types::CheckedCondition;
use crate::host::misplaced::{Homes, Misplaced, SAME_SERVICE, SERVICE_MOVED, Wrong};
use crate::host::service::ServiceState;
use crate::op::Query;
use crate::step::Invocation;

impl Builder<'_> {
    /// `inventory` must not include the URLs that planning adds, because those may come from the wrong etcd.
    pub(super) fn check_misplaced(&mut self, inventory: &ClusterConfig) -> Vec<Refusal> {
        if self.refusals.iter().any(|refusal| refusal.is_usage_error) {
            return Vec::new();
        }
        let mut refusals = Vec::new();
        let all = self.find_misplaced(inventory);
        let may_accept = all.iter().all(|found| found.wrong == Wrong::ServiceOfStopped);
        for found in all {
            let accept = may_accept.then(|| SERVICE_MOVED.to_owned());
            if !(may_accept && self.accept_guard((SERVICE_MOVED, SAME_SERVICE), &found.text)) {
                refusals.push(Refusal {
                    hint: Some(found.advice(&inventory.name)),
                    accept,
                    ..Refusal::at("", found.refusal())
                });
            }
        }
        refusals
    }

    /// Returns whether `--accept` overrides the guard with this name and text, and records that in the plan.
    pub(super) fn accept_guard(&mut self, (name, text): (&str, &str), found: &str) -> bool {
        let is_accepted = self.request.accept.iter().any(|accepted| accepted == name);
        if is_accepted {
            let condition = Invocation { name: name.to_owned(), with: json!({}) };
            self.requires.push(CheckedCondition {
                condition,
                text: text.to_owned(),
                saw: found.to_owned(),
                accepted: true,
            });
            self.accepted.insert(name.to_owned());
        }
        is_accepted
    }

    fn find_misplaced(&self, inventory: &ClusterConfig) -> Vec<Misplaced> {
        let homes = Homes::new(inventory, self.observed, self.request.remembered);
        let touched = &self.hosts() | &self.required_services;
        // A misconfigured host may be the cause of any other refusal, even if the plan does not touch it.
        let is_relevant = |host: &&Host| touched.contains(&host.name) || !self.refusals.is_empty();
        let is_inspected = |host: &&Host| self.observations.peek::<ServiceState>(&Query::service(&host.name)).is_some();
        let units = |host: &str| self.service(host)?.ok();
        inventory
            .hosts
            .iter()
            .filter(is_relevant)
            .filter(is_inspected)
            .filter_map(|host| homes.misplaced(host, &units))
            .collect()
    }
}
