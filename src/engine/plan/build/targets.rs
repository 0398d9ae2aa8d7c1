//! Records which etcd runs on each changed host, refuses hosts of other clusters, and computes the plan's data loss
//! limit.

use std::collections::BTreeMap;

use super::Builder;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member::Id;
use crate::engine::plan::request::Refusal;
use crate::engine::plan::targets::Target;
use crate::engine::runbook::types::SourceKind;
use crate::host::misplaced::{IDENTITY, SAME_CLUSTER};
use crate::op::{self, Query};
use crate::procedures::recovery::assess::text::list;
use crate::procedures::recovery::assess::{
    FULL_RECOVERY, Footprint, LossLimit, UpTo, is_in_serving_cluster, read_data_dir,
};
use crate::step::effects::ChangeLevel;

impl Builder<'_> {
    /// Returns the refusals for hosts of other clusters. `inventory` must not include the URLs that planning adds.
    pub(super) fn check_targets(&mut self, inventory: &ClusterConfig) -> Vec<Refusal> {
        let touched = self.touched_hosts();
        let known = self.observed.merge_with_last_known(self.request.remembered);
        let footprint = Footprint { cluster: inventory, known: &known };

        let mut refusals = Vec::new();
        let mut unreadable = Vec::new();
        for host in &inventory.hosts {
            let Some(service) = self.peek_service(&host.name) else { continue };
            let level = touched.get(&host.name).copied().unwrap_or(ChangeLevel::Nothing);
            let is_changed = level > ChangeLevel::Nothing;
            if is_changed {
                self.targets.0.insert(host.name.clone(), Target::from_service(service));
            }

            let Some(ids) = service.storage.ids else {
                let has_files = service.storage.data_size.is_some_and(|size| size > 0);
                if has_files && level >= ChangeLevel::Data && !self.is_known_to_be_unused(&host.name) {
                    unreadable.push(&host.name);
                }
                continue;
            };

            // Hosts that are only read count too, because another cluster's data would mislead a recovery.
            let is_read =
                self.observations.has(&Query::on_host(&host.name, op::ReadDataDir)) && footprint.has_host(host);
            if (is_changed || is_read) && !footprint.has_id(ids.cluster) {
                refusals.extend(self.check_cluster(footprint, host, ids.cluster));
            }
        }

        if !unreadable.is_empty() {
            let hosts = list(&unreadable);
            self.summary.warnings.push(format!("The WAL on {hosts} is unreadable, so its cluster ID is not verified."));
        }
        if self.refusals.is_empty() {
            self.loss = self.compute_loss_limit(&touched);
            self.announce_unlimited_loss();
        }
        refusals
    }

    /// Whether the data directory was read, and has only the files of a start that failed.
    fn is_known_to_be_unused(&self, host: &str) -> bool {
        let is_read = self.observations.has(&Query::on_host(host, op::ReadDataDir));
        is_read && read_data_dir(self.observations, host).is_ok_and(|data_dir| !data_dir.has_data)
    }

    /// The gate skips a host only if the plan says that it serves.
    fn announce_unlimited_loss(&mut self) {
        let hosts = self.loss.list_unlimited_hosts();
        // The built-in restores say so about a whole cluster.
        let is_announced = self.observed.is_serving() && self.origin.is_built_in();
        if hosts.is_empty() || is_announced {
            return;
        }
        self.summary.warnings.push(format!("etcd on {} is serving. All its data is replaced.", list(&hosts)));
    }

    /// The hosts on which the plan changes etcd, each with its highest level of change.
    fn touched_hosts(&self) -> BTreeMap<String, ChangeLevel> {
        let mut touched = BTreeMap::new();
        for call in self.changing_calls() {
            if let Some(host) = &call.host
                && let Some(service) = self.inspected_service(host)
            {
                let highest = touched.entry(host.clone()).or_insert(ChangeLevel::Nothing);
                *highest = Target::from_service(service).change_level(call).max(*highest);
            }
        }

        touched.retain(|_, level| *level > ChangeLevel::Nothing);
        touched
    }

    /// `cluster_id` is the unknown ID that the host's service has shown.
    fn check_cluster(&mut self, footprint: Footprint<'_>, host: &Host, cluster_id: Id) -> Option<Refusal> {
        let name = &host.name;
        let cluster = &footprint.cluster.name;
        let data_dir = match read_data_dir(self.observations, name) {
            Ok(data_dir) if footprint.excludes(host, data_dir) => data_dir,
            Ok(_) => return None,
            Err(error) => {
                let found = format!(
                    "the etcd on {name} has the unknown cluster ID {cluster_id}, and etcdops failed to {error}"
                );
                return self.refuse_identity(name, found);
            }
        };

        let found = format!(
            "the etcd on {name} belongs to cluster {} ({}), not to {cluster}",
            data_dir.cluster?,
            data_dir.peer_url().unwrap_or("unknown peer URL")
        );

        // Operators reuse the hosts of retired clusters.
        let is_reused_spare_host = !data_dir.running && !footprint.has_host(host) && self.request.names_host(name);
        if is_reused_spare_host {
            self.summary.warnings.push(format!("Check the host: {found}."));
            return None;
        }
        self.refuse_identity(name, found)
    }

    fn refuse_identity(&mut self, name: &str, found: String) -> Option<Refusal> {
        if self.accept_guard(IDENTITY, SAME_CLUSTER, &found) {
            return None;
        }
        let hint =
            Hint::when(format!("check `ssh:` and `service:` of {name} in the inventory"), etcdops("config show"));
        Some(Refusal { hint: Some(hint), accept: Some(IDENTITY.to_owned()), ..Refusal::at("", found) })
    }

    fn compute_loss_limit(&self, touched: &BTreeMap<String, ChangeLevel>) -> LossLimit {
        // A plan that replaces the cluster's history discards the data on all hosts that it touches.
        let replaces_history = touched.values().any(|level| *level == ChangeLevel::History);

        let mut discarded = Vec::new();
        for (host, level) in touched {
            if replaces_history || self.discards_unreplicated_data(host, *level) {
                // A host that cannot be read is marked as empty, so the gate refuses any data found there later.
                discarded.push((host.as_str(), read_data_dir(self.observations, host).ok()));
            }
        }

        let up_to = if self.is_loss_deliberate() { UpTo::Stop } else { UpTo::Revision };
        LossLimit::of(&discarded, self.observed, up_to)
    }

    /// Whether the plan changes the data directory of a member that is not part of the serving cluster.
    fn discards_unreplicated_data(&self, host: &str, level: ChangeLevel) -> bool {
        let has_data = self.targets.0.get(host).is_some_and(|target| target.ids.is_some());
        level == ChangeLevel::Data && has_data && !is_in_serving_cluster(host, self.observed)
    }

    /// Whether the operator has chosen to replace the data, with all writes until etcd is stopped.
    fn is_loss_deliberate(&self) -> bool {
        if self.origin.source.kind == SourceKind::Custom {
            return true;
        }
        // In a full recovery, etcdops has chosen the data, and not the operator. That also holds for an override.
        self.summary.data_loss.is_some() && self.request.name != FULL_RECOVERY
    }
}
