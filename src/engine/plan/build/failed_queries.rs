//! Keeps a failed query from passing for an empty answer, whichever check or fact has read it.
//!
//! A check that protects data or quorum refuses the plan itself. Other readers may do without an answer, and the
//! operator is told so here.

use indexmap::IndexMap;

use super::Builder;
use super::facts::connection_test_hint;
use crate::cluster::observed::FailedQuery;
use crate::cluster::version::table::V3_3;
use crate::engine::plan::request::Refusal;
use crate::engine::plan::scope::SourcedFact;
use crate::op::host::HostOp;
use crate::op::{BackupStoreOp, CallError, Fault, Observation, Query};

/// More of them would only repeat one cause.
const MAX_NAMED: usize = 3;

impl Builder<'_> {
    /// Refuses a plan whose expressions have read a fact without a source, because such a fact looks empty.
    pub(super) fn check_facts_have_sources(&mut self) {
        // A recovery expects that no member responds, and has its own assessment.
        if !self.refusals.is_empty() || self.is_recovery {
            return;
        }

        for fact in SourcedFact::ALL {
            if self.has_read(fact)
                && let Some(cause) = self.explain_missing_source(fact)
            {
                let reason = format!("{} is unknown, because {cause}", fact.subject());
                let hint = Some(connection_test_hint());
                self.refusals.push(Refusal { hint, ..Refusal::at("", reason) });
            }
        }
    }

    fn has_read(&self, fact: SourcedFact) -> bool {
        self.expression_caches.iter().any(|cache| cache.has_read(fact))
    }

    fn explain_missing_source(&self, fact: SourcedFact) -> Option<String> {
        let members = &self.observed.members;
        let cause = members.iter().find_map(|state| state.cause.as_ref());
        let cause = cause.map_or_default(|cause| format!(": {}", cause.message));

        match fact {
            SourcedFact::Backups => {
                self.observations.backup_list().err().map(|error| format!("the backup store is unreadable: {error}"))
            }
            SourcedFact::Members if !self.observed.member_list_known => Some(format!("no member returned it{cause}")),
            SourcedFact::Alarms | SourcedFact::DatabaseSize if !self.has_member_status() => {
                Some(format!("no member reported its status{cause}"))
            }
            SourcedFact::Members | SourcedFact::Alarms | SourcedFact::DatabaseSize => None,
        }
    }

    /// Whether any member has reported its status.
    fn has_member_status(&self) -> bool {
        self.observed.members.iter().any(|state| state.db_size.is_some())
    }

    /// Adds a warning for each failed query that the plan does not mention yet.
    pub(super) fn warn_of_failed_queries(&mut self) {
        let shown = [&self.summary.warnings[..], &self.notes].concat();
        for failed in self.list_failed_queries() {
            if !shown.iter().any(|text| text.contains(&failed.message)) {
                self.warn_once(format!("Not checked: {failed}."));
            }
        }

        let are_alarms_unknown = self.observed.members.iter().all(|state| state.alarms.is_none());
        if self.has_read(SourcedFact::Alarms) && self.has_member_status() && are_alarms_unknown {
            let (major, minor) = self.observed.lowest_version().unwrap_or(V3_3).series();
            self.warn_once(format!("Not checked: the active alarms, which etcd {major}.{minor} does not report."));
        }
    }

    /// The failed queries that may have caused these refusals, and that none of them mentions.
    pub(super) fn list_unmentioned_failures(&self, refusals: &[Refusal]) -> Vec<String> {
        let is_mentioned = |message: &str| refusals.iter().any(|refusal| refusal.reason.contains(message));
        let unmentioned = self.list_failed_queries().into_iter().filter(|failed| !is_mentioned(&failed.message));
        unmentioned.take(MAX_NAMED).map(|failed| failed.to_string()).collect()
    }

    fn list_failed_queries(&self) -> Vec<FailedQuery> {
        let mut failures = self.observed.failed_queries.clone();
        for (query, observation) in self.observations.all() {
            if let Observation::Failed(error) = observation
                && !self.is_expected_failure(query, error)
            {
                failures.push(FailedQuery::from(error));
            }
        }
        merge_targets(failures)
    }

    /// Whether the failure is a result in itself: a host or a port is down, or lacks a file or a feature.
    fn is_expected_failure(&self, query: &Query, error: &CallError) -> bool {
        match query {
            Query::Host { host, .. } if self.request.is_dead(host) => true,
            // If a host cannot even be inspected, its other queries add nothing.
            Query::Host { host, .. } if self.observations.has_failed(&Query::service(host)) => {
                error.is_unreachable() || *query != Query::service(host)
            }
            // The search for a key also ends with an error if the key belongs to another CA.
            Query::Host { op: HostOp::FindCa(_) | HostOp::FindLocalCa(_), .. } => true,
            Query::Host { .. } => matches!(error.fault, Fault::Unsupported | Fault::Missing | Fault::Masked),
            // A recovery learns from the backups how far the cluster had come. Other plans can do without them.
            Query::BackupStore(BackupStoreOp::List) => !self.is_recovery,
            _ => error.is_unreachable() || error.fault == Fault::Unsupported,
        }
    }
}

/// Makes one entry of the queries that failed in the same way on several hosts.
fn merge_targets(failures: Vec<FailedQuery>) -> Vec<FailedQuery> {
    let mut groups: IndexMap<(String, String), Vec<String>> = IndexMap::new();
    for FailedQuery { operation, target, message } in failures {
        let targets = groups.entry((operation, message)).or_default();
        if !targets.contains(&target) {
            targets.push(target);
        }
    }

    groups
        .into_iter()
        .map(|((operation, message), targets)| FailedQuery { operation, target: targets.join(", "), message })
        .collect()
}
