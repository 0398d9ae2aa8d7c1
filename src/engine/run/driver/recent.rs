//! Runs the driver's queries. Service states are cached briefly, so that a step can reuse those of the previous step.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use jiff::{SignedDuration, Timestamp};

use super::Driver;
use crate::engine::run::lock::LockLost;
use crate::engine::run::queries::together;
use crate::op::host::HostOp;
use crate::op::{Call, CallTarget, Observation, Observations, Query};

/// How long a service state is cached. The query itself takes about half as long, so repeating it would gain little.
const FRESH: SignedDuration = SignedDuration::from_millis(200);

#[derive(Default)]
pub(super) struct Recent {
    /// The service state of each host, with the start time of its query.
    units: Mutex<BTreeMap<String, (Timestamp, Observation)>>,
    /// The step path and result of the last lock check. The calls of a step start together and share one check.
    lost: tokio::sync::Mutex<Option<(String, Option<LockLost>)>>,
}

impl Recent {
    fn units(&self) -> MutexGuard<'_, BTreeMap<String, (Timestamp, Observation)>> {
        self.units.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Forgets the observations that a call may have made outdated.
    pub(super) fn forget(&self, call: &Call) {
        let mut units = self.units();
        match &call.to {
            CallTarget::Host { host, .. } => drop(units.remove(host)),
            _ => units.clear(),
        }
    }
}

/// The host, if the query inspects its service.
fn unit(query: &Query) -> Option<&String> {
    match query {
        Query::Host { host, op: HostOp::InspectService(_) } => Some(host),
        _ => None,
    }
}

impl Driver<'_, '_> {
    /// Runs the queries in parallel, and caches the service states.
    pub(in crate::engine::run) async fn see(&self, queries: &[Query]) -> Vec<Observation> {
        let (cluster, began) = (&self.plan.cluster, self.transport.now());
        let observations = together(queries, cluster, self.transport, cluster.call_timeout).await;
        let units =
            queries.iter().zip(&observations).filter_map(|(query, observation)| Some((unit(query)?, observation)));
        let succeeded = units.filter(|(_, observation)| !matches!(observation, Observation::Failed(_)));
        self.recent.units().extend(succeeded.map(|(host, observation)| (host.clone(), (began, observation.clone()))));
        observations
    }

    /// Runs every query that `read` requests, and returns its result with the observations.
    pub(in crate::engine::run) async fn observe<T>(&self, read: impl Fn(&Observations) -> T) -> (T, Observations) {
        self.complete(Observations::default(), read).await
    }

    /// Like `observe`, but reuses cached service states.
    pub(in crate::engine::run) async fn observe_or_recall<T>(
        &self,
        read: impl Fn(&Observations) -> T,
    ) -> (T, Observations) {
        let queries = Observations::required_queries(&read);
        let observations = self.see_or_recall(&queries).await;
        self.complete(queries.into_iter().zip(observations).collect(), read).await
    }

    /// Like `observe`, but starts from existing observations.
    pub(in crate::engine::run) async fn complete<T>(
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

            let responses = self.see(&missing).await;
            std::iter::zip(missing, responses).for_each(|(query, observation)| observations.add(query, observation));
        }
    }

    /// Like `run_queries`, but reuses cached service states.
    pub(in crate::engine::run) async fn see_or_recall(&self, queries: &[Query]) -> Vec<Observation> {
        let now = self.transport.now();
        let recalled: Vec<Option<Observation>> = {
            let units = self.recent.units();
            let fresh = |(began, _): &&(Timestamp, Observation)| now.duration_since(*began) <= FRESH;
            let known =
                |query: &Query| units.get(unit(query)?).filter(fresh).map(|(_, observation)| observation.clone());
            queries.iter().map(known).collect()
        };
        let unknown = queries.iter().zip(&recalled).filter(|(_, known)| known.is_none());
        let unknown: Vec<Query> = unknown.map(|(query, _)| query.clone()).collect();
        let mut observations = self.see(&unknown).await.into_iter();
        recalled.into_iter().filter_map(|known| known.or_else(|| observations.next())).collect()
    }

    /// Like `check_lock`, but all calls of a step share the result.
    pub(in crate::engine::run) async fn lost_before(&self, step: &str) -> Option<LockLost> {
        let mut known = self.recent.lost.lock().await;
        if let Some((_, lost)) = known.as_ref().filter(|(of, _)| of == step) {
            return lost.clone();
        }
        let lost = self.lost().await;
        known.insert((step.to_owned(), lost)).1.clone()
    }
}
