//! Warns about the Kubernetes API servers that a plan interrupts.

use std::collections::BTreeSet;

use super::Builder;
use crate::base::humanize::and_list;
use crate::cluster::model::Model;
use crate::engine::plan::types::PlannedCall;
use crate::step::api_server::ApiServer;
use crate::step::effects::DependentEffect;

impl Builder<'_> {
    pub(super) fn warn_about_api_servers(&mut self) {
        let stopped = self.hosts_with(|call| call.effects().dependents == Some(DependentEffect::StopsControlPlane));
        if !stopped.is_empty() {
            self.warn_once(format!(
                "The Kubernetes control plane on {} is stopped first. It is started again afterwards, and kubelet is restarted.",
                and_list(&stopped)
            ));
        }

        let now = self.observed.model();
        let mut interrupted = self.hosts_with(|call| call.takes_member_down);
        interrupted.retain(|host| !stopped.contains(host) && self.has_dependent_api_server(host, &now));
        match interrupted.as_slice() {
            [] => {}
            [host] => self.warn_once(format!(
                "The API server on {host} is interrupted while etcd is down there, because it uses only the local member."
            )),
            hosts => self.warn_once(format!(
                "The API servers on {} use only their local members. Each is interrupted while its member is down.",
                and_list(hosts)
            )),
        }
    }

    /// Whether the host's member serves, and is the only member that the host's API server uses.
    fn has_dependent_api_server(&self, host: &str, now: &Model) -> bool {
        let api_server = ApiServer::find_on_host(self.request.cluster, host, self.observations);
        let serves = now.has_quorum() && now.on_host(host).is_some_and(|member| member.up);
        serves && api_server.is_some_and(|api_server| api_server.uses_only_local_member())
    }

    /// The hosts of the matching calls, sorted by name.
    fn hosts_with(&self, matches: impl Fn(&PlannedCall) -> bool) -> Vec<String> {
        let calls = self.planned_calls().filter(|call| matches(call));
        calls.filter_map(|call| call.host.clone()).collect::<BTreeSet<_>>().into_iter().collect()
    }
}
