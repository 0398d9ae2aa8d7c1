//! Searches the recent logs if a member runs but does not work. The cause may show only in the logs of its peers.

use super::Survey;
use crate::observe::answers::EndpointQuestion;
use crate::op::{CallError, Reply, answer_in};

impl Survey<'_> {
    /// Asks each host that runs etcd, once.
    pub(super) fn search_logs(&mut self) {
        let endpoints = 0..self.answers.endpoints.len();
        let has_leader = |endpoint: usize| {
            self.answers.endpoints[endpoint].status_ok().is_some_and(|status| status.leader.is_some())
        };
        if !endpoints.clone().any(|endpoint| self.is_running(endpoint) && !has_leader(endpoint)) {
            return;
        }
        for endpoint in endpoints {
            let runs = self.is_running(endpoint) || self.answers.endpoints[endpoint].status_ok().is_some();
            if runs && self.host(endpoint).is_some_and(|host| self.logs_asked.insert(host.name.clone())) {
                self.ask(endpoint, EndpointQuestion::Log, self.short_timeout());
            }
        }
    }

    /// A log that cannot be searched is left out. The diagnosis names those that were searched.
    pub(super) fn take_log(&mut self, endpoint: usize, reply: Result<Reply, CallError>) {
        if let (Some(host), Ok(log)) = (self.host(endpoint), answer_in(reply)) {
            self.answers.logs.insert(host.name.clone(), log);
        }
    }

    /// Whether the host of this endpoint was inspected, and its service is active.
    fn is_running(&self, endpoint: usize) -> bool {
        let service = self.host(endpoint).and_then(|host| self.answers.services.get(&host.name));
        matches!(service, Some(Ok(service)) if service.is_active())
    }
}
