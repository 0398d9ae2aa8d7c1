//! Runs the driver's queries. Results are cached briefly, so that a step can reuse those of the previous step.

use std::sync::{Mutex, MutexGuard, PoisonError};

use jiff::{SignedDuration, Timestamp};

use super::Driver;
use crate::engine::run::lock::LockLost;
use crate::engine::run::queries::dispatch_in_parallel;
use crate::op::host::HostOp;
use crate::op::{Call, CallTarget, Observation, Observations, Query};

/// An observation is reused for this long after it has arrived, which is about the time that another query would take.
const MAX_AGE: SignedDuration = SignedDuration::from_millis(200);
/// The limit from the start of its query. A state that has waited for slower queries is older than it seems.
const MAX_AGE_SINCE_REQUEST: SignedDuration = SignedDuration::from_secs(1);

#[derive(Default)]
pub(super) struct QueryCache {
    /// The latest states of services and units.
    services: Mutex<Vec<CachedObservation>>,
    survey: Mutex<LastSurvey>,
    /// The calls of a step start together and share one check.
    last_lock_check: tokio::sync::Mutex<Option<LockCheck>>,
}

struct CachedObservation {
    query: Query,
    observation: Observation,
    expires: Timestamp,
}

/// The state of the cluster, while it is the last thing that the run has learned. After a call or any other query it
/// could predate an effect that is now known, and show a member as healthy before its restart.
#[derive(Default)]
struct LastSurvey {
    cached: Option<CachedObservation>,
    /// Counts the calls and other queries that have ended.
    generation: u64,
}

/// The cached observations that a round of queries may use.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::engine::run) enum Reuse {
    /// For guards, which always query the cluster again.
    Services,
    /// For the conditions that must hold after a call.
    ServicesAndCluster,
}

struct LockCheck {
    step: String,
    lost: Option<LockLost>,
}

impl QueryCache {
    fn services(&self) -> MutexGuard<'_, Vec<CachedObservation>> {
        self.services.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn survey(&self) -> MutexGuard<'_, LastSurvey> {
        self.survey.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn get(&self, query: &Query, reuse: Reuse, now: Timestamp) -> Option<Observation> {
        let services = self.services();
        let survey = self.survey();
        let cluster = survey.cached.as_ref().filter(|_| reuse == Reuse::ServicesAndCluster);

        let cached = services.iter().chain(cluster).find(|cached| cached.query == *query)?;
        (now <= cached.expires).then(|| cached.observation.clone())
    }

    /// Keeps the observation only if it is the state of a service or a unit.
    fn store_service(&self, query: &Query, observation: &Observation, expires: Timestamp) {
        if inspected_host(query).is_none() || matches!(observation, Observation::Failed(_)) {
            return;
        }

        let mut services = self.services();
        services.retain(|cached| cached.query != *query);
        services.push(CachedObservation { query: query.clone(), observation: observation.clone(), expires });
    }

    /// `generation` is that of the time when the survey was requested.
    fn store_survey(&self, observation: &Observation, generation: u64, expires: Timestamp) {
        let mut survey = self.survey();
        if survey.generation == generation {
            survey.cached =
                Some(CachedObservation { query: Query::Cluster, observation: observation.clone(), expires });
        }
    }

    fn forget_survey(&self) {
        let mut survey = self.survey();
        survey.cached = None;
        survey.generation += 1;
    }

    /// Forgets the observations that a call may have made outdated.
    pub(super) fn invalidate(&self, call: &Call) {
        self.forget_survey();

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
    /// Runs the queries in parallel, and caches the states of the services and the cluster.
    pub(in crate::engine::run) async fn run_queries(&self, queries: &[Query]) -> Vec<Observation> {
        let cluster = &self.plan.cluster;
        let began = self.transport.now();
        let generation = self.cache.survey().generation;
        let observations = dispatch_in_parallel(queries, cluster, self.transport, cluster.call_timeout).await;

        let expires = (self.transport.now() + MAX_AGE).min(began + MAX_AGE_SINCE_REQUEST);
        for (query, observation) in queries.iter().zip(&observations) {
            if *query == Query::Cluster {
                self.cache.store_survey(observation, generation, expires);
            } else {
                self.cache.forget_survey();
                self.cache.store_service(query, observation, expires);
            }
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

    /// Like `observe`, but reuses cached states of the services and the cluster. Not for guards.
    pub(in crate::engine::run) async fn observe_cached<T>(
        &self,
        read: impl Fn(&Observations) -> T,
    ) -> (T, Observations) {
        let queries = Observations::required_queries(&read);
        let observations = self.run_queries_cached(&queries, Reuse::ServicesAndCluster).await;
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

    /// Like `run_queries`, but reuses cached observations.
    pub(in crate::engine::run) async fn run_queries_cached(&self, queries: &[Query], reuse: Reuse) -> Vec<Observation> {
        let now = self.transport.now();
        let cached: Vec<Option<Observation>> = queries.iter().map(|query| self.cache.get(query, reuse, now)).collect();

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

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp::UNIX_EPOCH;

    fn has_survey(cache: &QueryCache, reuse: Reuse, now: Timestamp) -> bool {
        cache.get(&Query::Cluster, reuse, now).is_some()
    }

    #[test]
    fn a_survey_is_reused_briefly_and_never_for_a_guard() {
        let cache = QueryCache::default();
        cache.store_survey(&Observation::Cluster(Box::default()), 0, NOW);

        assert!(has_survey(&cache, Reuse::ServicesAndCluster, NOW));
        assert!(!has_survey(&cache, Reuse::ServicesAndCluster, NOW + MAX_AGE));
        assert!(!has_survey(&cache, Reuse::Services, NOW));
    }

    #[test]
    fn a_survey_is_not_reused_if_anything_has_ended_since_its_request() {
        let cache = QueryCache::default();
        let survey = Observation::Cluster(Box::default());

        cache.store_survey(&survey, 0, NOW);
        cache.forget_survey();
        assert!(!has_survey(&cache, Reuse::ServicesAndCluster, NOW));

        cache.store_survey(&survey, 0, NOW);
        assert!(!has_survey(&cache, Reuse::ServicesAndCluster, NOW));
    }
}
