//! Keeps the descriptions of healthy hosts on this machine, and compares the hosts with them when something is wrong.

use crate::cluster::observed::Observed;
use crate::host::service::ServiceState;
use crate::observe::known_runs::KnownRuns;
use crate::observe::last_healthy::LastHealthy;
use crate::procedures::health::changes;
use crate::procedures::health::examine::HostResponse;
use crate::procedures::health::verdict::{ClusterVerdict, Health};
use crate::session::Context;
use crate::session::bastion::dirs;

/// The hosts of one cluster that were inspected.
pub(crate) struct Inspected<'a> {
    pub(crate) cluster: &'a str,
    pub(crate) observed: &'a Observed,
    pub(crate) services: Vec<(&'a str, &'a ServiceState)>,
}

impl<'a> Inspected<'a> {
    pub(crate) fn from_responses(cluster: &'a str, observed: &'a Observed, responses: &'a [HostResponse]) -> Self {
        let services = responses.iter().filter_map(|(host, response)| Some((host.as_str(), response.as_ref().ok()?)));
        Self { cluster, observed, services: services.collect() }
    }

    /// Does nothing unless the cluster is healthy. A failure is not fatal, and is reported with `-v`.
    pub(crate) fn remember(&self, context: &Context, health: &Health) {
        if health.verdict != ClusterVerdict::Healthy || health.alert.is_some() || self.services.is_empty() {
            return;
        }

        let records = dirs::records();
        let mut last = LastHealthy::read(&records, self.cluster);
        let hosts = changes::classify_hosts(self.observed, &self.services, health);
        if last.update(&hosts, context.now())
            && let Err(error) = last.write(&records, self.cluster)
        {
            context.ui.detail(&format!("failed to save the descriptions of the hosts: {error}"));
        }
    }

    /// Adds the differences of the affected hosts to `health`, and the repairs that follow from them.
    pub(crate) fn add_changes(&self, context: &Context, runs: &KnownRuns, health: &mut Health) {
        let hosts = changes::classify_hosts(self.observed, &self.services, health);
        if hosts.iter().any(|host| host.is_affected) {
            let last = LastHealthy::read(&dirs::records(), self.cluster);
            let differences = last.find_differences(&hosts, runs, context.now());
            changes::apply(health, self.observed, &hosts, differences);
        }
    }
}
