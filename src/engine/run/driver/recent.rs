//! The looks of a run. What a step saw of a unit at its end is reused by the next step at its start.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use jiff::{SignedDuration, Timestamp};

use super::Driver;
use crate::engine::run::lock::LockLost;
use crate::engine::run::looks::together;
use crate::op::host::HostOp;
use crate::op::{Call, Look, Observation, Observations, To};

/// An observation of a unit is reused for this time. A look takes half as long, so a new one would hardly be fresher.
const FRESH: SignedDuration = SignedDuration::from_millis(200);

/// Observations of the last moments.
#[derive(Default)]
pub(super) struct Recent {
    /// By host: when the look began, and its observation.
    units: Mutex<BTreeMap<String, (Timestamp, Observation)>>,
    /// The state of the lock, and the path of the step for which it was checked: calls of one step start together and check it once.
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
            To::Host { host, .. } => drop(units.remove(host)),
            _ => units.clear(),
        }
    }
}

/// The host, if the look is at its unit.
fn unit(look: &Look) -> Option<&String> {
    match look {
        Look::Host { host, op: HostOp::InspectService(_) } => Some(host),
        _ => None,
    }
}

impl Driver<'_, '_> {
    /// Makes all looks in parallel.
    pub(in crate::engine::run) async fn see(&self, looks: &[Look]) -> Vec<Observation> {
        let (cluster, began) = (&self.plan.cluster, self.transport.now());
        let seen = together(looks, cluster, self.transport, cluster.call_timeout).await;
        let units = looks.iter().zip(&seen).filter_map(|(look, observation)| Some((unit(look)?, observation)));
        let answered = units.filter(|(_, observation)| !matches!(observation, Observation::Blind(_)));
        self.recent.units().extend(answered.map(|(host, observation)| (host.clone(), (began, observation.clone()))));
        seen
    }

    /// The result of `read`, with all looks that it asks for made now.
    pub(in crate::engine::run) async fn observe<T>(&self, read: impl Fn(&Observations) -> T) -> (T, Observations) {
        self.complete(Observations::default(), read).await
    }

    /// The same, but fresh observations of units are reused.
    pub(in crate::engine::run) async fn observe_or_recall<T>(
        &self,
        read: impl Fn(&Observations) -> T,
    ) -> (T, Observations) {
        let looks = Observations::wanted(&read);
        let seen = self.see_or_recall(&looks).await;
        self.complete(looks.into_iter().zip(seen).collect(), read).await
    }

    /// The result of `read`, after the looks that `seen` lacks for it.
    pub(in crate::engine::run) async fn complete<T>(
        &self,
        mut seen: Observations,
        read: impl Fn(&Observations) -> T,
    ) -> (T, Observations) {
        loop {
            let result = read(&seen);
            let missing = seen.take_missing();
            if missing.is_empty() {
                return (result, seen);
            }

            let answers = self.see(&missing).await;
            std::iter::zip(missing, answers).for_each(|(look, observation)| seen.add(look, observation));
        }
    }

    /// As `see`, but fresh observations of units are reused: right after a step they are still valid.
    pub(in crate::engine::run) async fn see_or_recall(&self, looks: &[Look]) -> Vec<Observation> {
        let now = self.transport.now();
        let recalled: Vec<Option<Observation>> = {
            let units = self.recent.units();
            let fresh = |(began, _): &&(Timestamp, Observation)| now.duration_since(*began) <= FRESH;
            let known = |look: &Look| units.get(unit(look)?).filter(fresh).map(|(_, observation)| observation.clone());
            looks.iter().map(known).collect()
        };
        let unknown = looks.iter().zip(&recalled).filter(|(_, known)| known.is_none());
        let unknown: Vec<Look> = unknown.map(|(look, _)| look.clone()).collect();
        let mut seen = self.see(&unknown).await.into_iter();
        recalled.into_iter().filter_map(|known| known.or_else(|| seen.next())).collect()
    }

    /// As `lost`, but asked only once for all calls of a step.
    pub(in crate::engine::run) async fn lost_before(&self, step: &str) -> Option<LockLost> {
        let mut known = self.recent.lost.lock().await;
        if let Some((_, lost)) = known.as_ref().filter(|(of, _)| of == step) {
            return lost.clone();
        }
        let lost = self.lost().await;
        known.insert((step.to_owned(), lost)).1.clone()
    }
}
