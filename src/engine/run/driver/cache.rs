//! Runs the driver's queries. Service states are cached briefly, so that a step can reuse those of the previous step.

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
    /// The latest states of services and units.
    services: Mutex<Vec<CachedService>>,
    /// The calls of a step start together and share one check.
    last_lock_check: tokio::sync::Mutex<Option<LockCheck>>,
}

struct CachedService {
    query: Query,
    observation: Observation,
    expires: Timestamp,
}

struct LockCheck {
    step: String,
    lost: Option<LockLost>,
}

impl QueryCache {
    fn services(&self) -> MutexGuard<'_, Vec<CachedService>> {
        self.services.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn get(&self, query: &Query, now: Timestamp) -> Option<Observation> {
        let services = self.services();
        let cached = services.iter().find(|cached| cached.query == *query)?;
        (now <= cached.expires).then(|| cached.observation.clone())
    }

    /// Keeps the observation only if it is the state of a service or a unit.
    fn store(&self, query: &Query, observation: &Observation, expires: Timestamp) {
        if inspected_host(query).is_none() || matches!(observation, Observation::Failed(_)) {
            return;
        }

        let mut services = self.services();
        services.retain(|cached| cached.query != *query);
        services.push(CachedService { query: query.clone(), observation: observation.clone(), expires });
    }

    /// Forgets the observations that a call may have made outdated.
    pub(super) fn invalidate(&self, call: &Call) {
        let mut services = self.services();
        if let CallTarget::Host { host, .. } = &call.to {
            services.retain(|cached| inspected_host(&cached.query) != Some(host));
        } else {
            services.clear();
        }
    }
}

/// The host, if the query inspects its service or its unit.
fn inspected_host(query: &Query) -> Option<&String> {
    match query {
        Query::Host { host, op: HostOp::InspectService(_) | HostOp::InspectUnit(_) } => Some(host),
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
        for (query, observation) in queries.iter().zip(&observations) {
            self.cache.store(query, observation, expires);
        }
        observations
    }

    /// Runs every query that `read` requests, and returns its result with the observations.
    pub(in crate::engine::run) async fn observe<T>(&self, read: impl Fn(&Observations) -> T) -> (T, Observations) {
        self.observe_missing(Observations::default(), read).await
    }

    /// Like `observe`, but returns only the result.
    pub(in crate::engine::run) async fn evaluate<T>(&self, read: impl Fn(&Observations) -> T) -> T {
        let (result, _) = self.observe(read).await;
        result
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
            for (query, observation) in missing.into_iter().zip(responses) {
                observations.add(query, observation);
            }
        }
    }

    /// Like `run_queries`, but reuses cached service states.
    pub(in crate::engine::run) async fn run_queries_cached(&self, queries: &[Query]) -> Vec<Observation> {
        let now = self.transport.now();
        let cached: Vec<Option<Observation>> = queries.iter().map(|query| self.cache.get(query, now)).collect();

        let mut uncached = Vec::new();
        for (query, known) in queries.iter().zip(&cached) {
            if known.is_none() {
                uncached.push(query.clone());
            }
        }

        // Fill the gaps, so that the observations are in the order of the queries.
        let mut responses = self.run_queries(&uncached).await.into_iter();
        cached.into_iter().filter_map(|known| known.or_else(|| responses.next())).collect()
    }

    /// Like `check_lock`, but all calls of a step share the result.
    pub(in crate::engine::run) async fn check_lock_once(&self, step: &str) -> Option<LockLost> {
        let mut last_check = self.cache.last_lock_check.lock().await;
        if let Some(check) = last_check.as_ref()
            && check.step == step
        {
            return check.lost.clone();
        }

        let lost = self.check_lock().await;
        *last_check = Some(LockCheck { step: step.to_owned(), lost: lost.clone() });
        lost
    }
}
