//! Records which etcd runs on each changed host, refuses hosts of other clusters, and computes the plan's data loss
//! limit.

use std::collections::BTreeMap;

use super::Builder;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member::Id;
use crate::engine::plan::request::Refusal;
use crate::engine::plan::targets::Target;
use crate::engine::runbook::types::SourceKind;
use crate::host::misplaced::{IDENTITY, SAME_CLUSTER};
use crate::host::service::ServiceState;
use crate::op::{self, DataDirState, Query};
use crate::procedures::recovery::assess::text::list;
use crate::procedures::recovery::assess::{
    FULL_RECOVERY, Footprint, LossLimit, UpTo, is_in_serving_cluster, read_data_dir,
};
use crate::step::Risk;
use crate::step::effects::ChangeLevel;

impl Builder<'_> {
    /// Returns the refusals for hosts of other clusters. `inventory` must not include the URLs that planning adds.
    pub(super) fn check_targets(&mut self, inventory: &ClusterConfig) -> Vec<Refusal> {
        let touched = self.touched_hosts();
        let known = self.observed.or_last_known(self.request.remembered);
        let footprint = Footprint { cluster: inventory, known: &known };
        let mut refusals = Vec::new();
        let mut unreadable = Vec::new();
        for host in &inventory.hosts {
            let Some(service) = self.observations.peek::<ServiceState>(&Query::service(&host.name)) else { continue };
            let touch = touched.get(&host.name);
            // Hosts that are only read count too, because another cluster's data would mislead a recovery.
            let is_read =
                self.observations.has(&Query::on_host(&host.name, op::ReadDataDir)) && footprint.has_host(host);
            if touch.is_some() {
                self.targets.0.insert(host.name.clone(), Target::from_service(service));
            }
            match service.ids {
                Some(ids) if !footprint.has_id(ids.cluster) && (touch.is_some() || is_read) => {
                    refusals.extend(self.check_cluster(footprint, host, ids.cluster));
                }
                None if touch >= Some(&ChangeLevel::Data) && service.data_size.is_some_and(|size| size > 0) => {
                    unreadable.push(&host.name);
                }
                _ => {}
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

    /// The gate skips a host only if the plan says that it serves. The built-in restores say so about a whole cluster.
    fn announce_unlimited_loss(&mut self) {
        let hosts = self.loss.list_unlimited_hosts();
        if hosts.is_empty() || self.observed.is_serving() && self.origin.is_built_in() {
            return;
        }
        self.summary.warnings.push(format!("etcd on {} is serving. All its data is replaced.", list(&hosts)));
    }

    fn touched_hosts(&self) -> BTreeMap<String, ChangeLevel> {
        let mut touched = BTreeMap::new();
        for call in self.steps.iter().filter(|step| step.risk > Risk::ReadOnly).flat_map(|step| &step.calls) {
            if let Some(host) = &call.host
                && let Some(Ok(service)) = self.service(host)
            {
                let highest = touched.entry(host.clone()).or_insert(ChangeLevel::Nothing);
                *highest = Target::from_service(service).change_level(call).max(*highest);
            }
        }
        touched.retain(|_, touch| *touch > ChangeLevel::Nothing);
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
        if !data_dir.running && !footprint.has_host(host) && self.request.parameter_values().any(|word| word == name) {
            self.summary.warnings.push(format!("Check the host: {found}."));
            return None;
        }
        self.refuse_identity(name, found)
    }

    fn refuse_identity(&mut self, name: &str, found: String) -> Option<Refusal> {
        if self.accept_guard((IDENTITY, SAME_CLUSTER), &found) {
            return None;
        }
        let hint = format!("check `ssh:` and `service:` of {name} in the inventory: etcdops config show");
        Some(Refusal { hint: Some(hint), accept: Some(IDENTITY.to_owned()), ..Refusal::at("", found) })
    }

    /// A plan that replaces the cluster's history discards the data on all hosts that it touches. Other plans discard
    /// only the data directories that they change, and only if the member is not part of the serving cluster.
    fn compute_loss_limit(&self, touched: &BTreeMap<String, ChangeLevel>) -> LossLimit {
        let ends_history = touched.values().any(|touch| *touch == ChangeLevel::History);
        let is_discarded = |host: &str, touch: ChangeLevel| {
            let has_data = self.targets.0.get(host).is_some_and(|target| target.ids.is_some());
            ends_history || touch == ChangeLevel::Data && has_data && !is_in_serving_cluster(host, self.observed)
        };
        let hosts = touched.iter().filter(|(host, touch)| is_discarded(host, **touch));
        // A host that cannot be read is marked as empty, so the gate refuses any data that it finds there later.
        let data_dirs: Vec<(&str, Option<&DataDirState>)> =
            hosts.map(|(host, _)| (host.as_str(), read_data_dir(self.observations, host).ok())).collect();
        // In a full recovery, etcdops has chosen the data, and not the operator. That also holds for an override.
        let is_deliberate = self.origin.source.kind == SourceKind::Custom
            || self.summary.data_loss.is_some() && self.request.name != FULL_RECOVERY;
        LossLimit::of(&data_dirs, self.observed, if is_deliberate { UpTo::Stop } else { UpTo::Revision })
    }
}
