//! Runs the driver's queries. Service states are cached briefly, so that a step can reuse those of the previous step.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use jiff::{SignedDuration, Timestamp};

use super::Driver;
use crate::engine::run::lock::LockLost;
use crate::engine::run::queries::dispatch_in_parallel;
use crate::op::host::HostOp;
use crate::op::{Call, CallTarget, Observation, Observations, Query};

/// A service state is reused for this long after it has arrived, which is about the time that another query would take.
const MAX_AGE: SignedDuration = SignedDuration::from_millis(200);
/// The limit from the start of its query. A state that has waited for slower queries is older than it seems.
const MAX_AGE_SINCE_REQUEST: SignedDuration = SignedDuration::from_secs(1);

#[derive(Default)]
pub(super) struct QueryCache {
    /// The service state of each host, with the time at which it expires.
    units: Mutex<BTreeMap<String, (Timestamp, Observation)>>,
    /// The step path and result of the last lock check. The calls of a step start together and share one check.
    lock_check: tokio::sync::Mutex<Option<(String, Option<LockLost>)>>,
}

impl QueryCache {
    fn units(&self) -> MutexGuard<'_, BTreeMap<String, (Timestamp, Observation)>> {
        self.units.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Forgets the observations that a call may have made outdated.
    pub(super) fn invalidate(&self, call: &Call) {
        let mut units = self.units();
        match &call.to {
            CallTarget::Host { host, .. } => drop(units.remove(host)),
            _ => units.clear(),
        }
    }
}

/// The host, if the query inspects its service.
fn inspected_host(query: &Query) -> Option<&String> {
    match query {
        Query::Host { host, op: HostOp::InspectService(_) } => Some(host),
        _ => None,
    }
}

impl Driver<'_, '_> {
    /// Runs the queries in parallel, and caches the service states.
    pub(in crate::engine::run) async fn run_queries(&self, queries: &[Query]) -> Vec<Observation> {
        let cluster = &self.plan.cluster;
        let began = self.transport.now();
        let observations = dispatch_in_parallel(queries, cluster, self.transport, cluster.call_timeout).await;
        let expires = (self.transport.now() + MAX_AGE).min(began + MAX_AGE_SINCE_REQUEST);
        let units = queries
            .iter()
            .zip(&observations)
            .filter_map(|(query, observation)| Some((inspected_host(query)?, observation)));
        let succeeded = units.filter(|(_, observation)| !matches!(observation, Observation::Failed(_)));
        self.cache.units().extend(succeeded.map(|(host, observation)| (host.clone(), (expires, observation.clone()))));
        observations
    }

    /// Runs every query that `read` requests, and returns its result with the observations.
    pub(in crate::engine::run) async fn observe<T>(&self, read: impl Fn(&Observations) -> T) -> (T, Observations) {
        self.observe_missing(Observations::default(), read).await
    }

    /// Like `observe`, but reuses cached service states.
    pub(in crate::engine::run) async fn observe_cached<T>(
        &self,
        read: impl Fn(&Observations) -> T,
    ) -> (T, Observations) {
        let queries = Observations::required_queries(&read);
        let observations = self.run_queries_cached(&queries).await;
        self.observe_missing(queries.into_iter().zip(observations).collect(), read).await
    }

    /// Like `observe`, but starts from existing observations.
    pub(in crate::engine::run) async fn observe_missing<T>(
        &self,
        mut observations: Observations,
        read: impl Fn(&Observations) -> T,
    ) -> (T, Observations) {
        loop {
            let result = read(&observations);
            let missing = observations.take_missing();
            if missing.is_empty() {
                return (result, observations);
            }

            let responses = self.run_queries(&missing).await;
            std::iter::zip(missing, responses).for_each(|(query, observation)| observations.add(query, observation));
        }
    }

    /// Like `run_queries`, but reuses cached service states.
    pub(in crate::engine::run) async fn run_queries_cached(&self, queries: &[Query]) -> Vec<Observation> {
        let now = self.transport.now();
        let cached: Vec<Option<Observation>> = {
            let units = self.cache.units();
            let fresh = |(expires, _): &&(Timestamp, Observation)| now <= *expires;
            let known = |query: &Query| {
                units.get(inspected_host(query)?).filter(fresh).map(|(_, observation)| observation.clone())
            };
            queries.iter().map(known).collect()
        };
        let unknown = queries.iter().zip(&cached).filter(|(_, known)| known.is_none());
        let unknown: Vec<Query> = unknown.map(|(query, _)| query.clone()).collect();
        let mut observations = self.run_queries(&unknown).await.into_iter();
        cached.into_iter().filter_map(|known| known.or_else(|| observations.next())).collect()
    }

    /// Like `check_lock`, but all calls of a step share the result.
    pub(in crate::engine::run) async fn check_lock_once(&self, step: &str) -> Option<LockLost> {
        let mut known = self.cache.lock_check.lock().await;
        if let Some((_, lost)) = known.as_ref().filter(|(of, _)| of == step) {
            return lost.clone();
        }
        let lost = self.check_lock().await;
        known.insert((step.to_owned(), lost)).1.clone()
    }
}
