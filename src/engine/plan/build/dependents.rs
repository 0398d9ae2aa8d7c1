//! Says what a plan does to the systemd units that depend on etcd, such as Patroni.

use super::Builder;
use crate::base::humanize::and_list;
use crate::engine::plan::summary::HostDependents;
use crate::engine::plan::types::PlannedCall;
use crate::host::service::Dependents;
use crate::step::Effects;

impl Builder<'_> {
    pub(super) fn describe_dependents(&mut self) {
        for host in &self.request.cluster.hosts {
            if let Some(service) = self.peek_service(&host.name) {
                self.describe_dependents_on(&host.name, &service.unit.dependents);
            }
        }
    }

    fn describe_dependents_on(&mut self, host: &str, dependents: &Dependents) {
        let calls = self.planned_calls().filter(|call| call.host.as_deref() == Some(host));
        let effects: Vec<&Effects> = calls.map(PlannedCall::effects).filter(|one| one.service.is_some()).collect();
        let stops = effects.iter().any(|one| one.stops_etcd() || one.fences_side());
        let starts = effects.iter().any(|one| one.starts_member() && !one.reboots());
        let stays_fenced = effects.last().is_some_and(|last| last.fences_member() || last.fences_side());

        if stays_fenced && !dependents.running.is_empty() {
            let units = and_list(&dependents.running);
            self.warn_once(format!(
                "{units} on {host} cannot start while etcd is fenced there. Remove the dependency on etcd's unit."
            ));
        }

        let starts_waiting = starts && !dependents.waiting.is_empty();
        if starts_waiting {
            self.warn_once(format!("The start of etcd on {host} also starts {}.", and_list(&dependents.waiting)));
        }

        if starts_waiting || (stops && !dependents.running.is_empty()) {
            let stopped = if stops { dependents.bound.clone() } else { Vec::new() };
            self.summary.dependents.push(HostDependents { host: host.to_owned(), stopped });
        }
    }
}
