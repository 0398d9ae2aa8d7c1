//! Searches the recent logs if a member runs but does not work, or could not join. The cause may show only in the logs of its peers.

use super::Survey;
use crate::host::service::ServiceState;
use crate::observe::responses::EndpointQuery;
use crate::op::{CallError, Reply, SearchLog, extract_response};

impl Survey<'_> {
    /// Searches the log once on each host that runs etcd.
    pub(super) fn search_logs(&mut self) {
        if self.log_search().is_none() {
            return;
        }
        for endpoint in 0..self.responses.endpoints.len() {
            let is_active = self.service(endpoint).is_some_and(ServiceState::is_active);
            let runs = is_active || self.responses.endpoints[endpoint].status_ok().is_some();
            if runs && self.host(endpoint).is_some_and(|host| self.searched_hosts.insert(host.name.clone())) {
                self.send(endpoint, EndpointQuery::Log, self.short_timeout());
            }
        }
    }

    /// The longest search that a member without a leader needs.
    pub(super) fn log_search(&self) -> Option<SearchLog> {
        let endpoints = self.responses.endpoints.iter().enumerate();
        let leaderless = endpoints.filter(|(_, entry)| entry.status_ok().is_none_or(|status| status.leader.is_none()));
        let searches = leaderless.filter_map(|(endpoint, _)| SearchLog::for_service(self.service(endpoint)?));
        searches.max_by_key(|search| search.within)
    }

    /// A log that cannot be searched is left out. The diagnosis names those that were searched.
    pub(super) fn handle_log(&mut self, endpoint: usize, reply: Result<Reply, CallError>) {
        if let (Some(host), Ok(log)) = (self.host(endpoint), extract_response(reply)) {
            self.responses.logs.insert(host.name.clone(), log);
        }
    }

    fn service(&self, endpoint: usize) -> Option<&ServiceState> {
        self.responses.services.get(&self.host(endpoint)?.name)?.as_ref().ok()
    }
}
