//! How long an expectation is waited for: beyond its time limit while there is progress, and not to the limit if progress stops or the
//! expected state can no longer be reached.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::holding::{Conditions, Objection};
use super::{Attempt, later};
use crate::base::duration::Span;
use crate::op::Observations;
use crate::step::condition::WaitProgress;

/// A crashed etcd counts as ended only after this time, in which systemd may restart it.
const GRACE: Duration = Duration::from_secs(15);
/// The longest time without progress, or without an answer from a host.
pub(super) const SILENCE: Span = Span::seconds(120);
/// With steady progress a wait ends after this multiple of its time limit.
const MOST: u32 = 12;
/// The interval between looks at the progress.
const WATCH_EVERY: Duration = Duration::from_secs(5);

/// One wait.
pub(super) struct Patience {
    within: Span,
    began: Timestamp,
    /// The highest value of each measure, by the index of its condition and its own.
    highest: BTreeMap<(usize, usize), u64>,
    /// When a measure last exceeded its highest value.
    last_growth: Timestamp,
    /// Since when the expected state cannot be reached.
    ended_since: Option<Timestamp>,
    /// The last additional observations, with their time.
    watched: (Observations, Timestamp),
}

/// The unmet conditions: the index of each, and its progress if it reports any.
type UnmetConditions = Vec<(usize, Option<WaitProgress>)>;

impl Patience {
    pub(super) fn new(within: Span, now: Timestamp) -> Self {
        Self {
            within,
            began: now,
            highest: BTreeMap::new(),
            last_growth: now,
            ended_since: None,
            watched: (Observations::default(), now),
        }
    }

    /// The reason to end the wait without the expected state. `None`: the wait continues.
    fn give_up(&mut self, now: Timestamp, reports: &UnmetConditions) -> Option<Objection> {
        self.measure(now, reports);
        let mut known = reports.iter().filter_map(|(_, progress)| progress.as_ref());
        let ended = known.clone().find_map(|one| one.ended.as_ref());
        self.ended_since = ended.and(self.ended_since.or(Some(now)));
        if let (Some((why, first)), Some(since)) = (ended, self.ended_since)
            && now >= later(since, GRACE)
        {
            let saw = format!("the expected state cannot be reached: {why}");
            return Some(Objection { saw, hint: Some(first.clone()) });
        }
        let within = self.within;
        // If a condition reports no progress, the whole time limit applies.
        let all_report = reports.iter().all(|(_, progress)| progress.is_some());
        let silence =
            if all_report { known.try_fold(Span::default(), |most, one| Some(most.max(one.silence?))) } else { None };
        let no_growth_for = |length: Span| now >= later(self.last_growth, length.0);
        let saw = if now < later(self.began, within.0) {
            let silence = silence.filter(|silence| no_growth_for(*silence))?;
            format!("no progress for {silence}")
        } else if no_growth_for(silence.unwrap_or(SILENCE).min(within)) {
            format!("the expected state was not reached within {within}")
        } else if now >= later(self.began, within.0.saturating_mul(MOST)) {
            format!("still making progress, but not finished after {MOST} times the timeout of {within}")
        } else {
            return None;
        };
        Some(Objection { saw, hint: Some("etcdops health".to_owned()) })
    }

    fn measure(&mut self, now: Timestamp, reports: &UnmetConditions) {
        for (condition, progress) in reports {
            let measures = progress.iter().flat_map(|progress| &progress.measures);
            for (place, measure) in measures.enumerate() {
                let highest = self.highest.entry((*condition, place)).or_default();
                if let Some(measure) = measure.filter(|measure| measure > highest) {
                    *highest = measure;
                    self.last_growth = now;
                }
            }
        }
    }
}

impl Attempt<'_, '_, '_> {
    /// Whether to wait on, by the progress of the unmet expectations. `Ok`: a text about the progress, or an empty one.
    pub(super) async fn check_progress(
        &self,
        patience: &mut Patience,
        conditions: &Conditions,
        seen: &Observations,
        earlier: Option<&Observations>,
    ) -> Result<String, Objection> {
        let now = self.driver.transport.now();
        let site = self.site();
        // Most waits end in the first seconds, and need no additional looks.
        if now >= later(patience.watched.1, WATCH_EVERY) {
            let watch =
                |watched: &Observations| conditions.0.iter().for_each(|one| drop(one.progress(&site, seen, watched)));
            patience.watched = (self.driver.observe(watch).await.1, now);
        }
        let unmet = conditions.0.iter().enumerate().filter(|(_, one)| one.judge(&site, seen, earlier).is_err());
        let reports: UnmetConditions =
            unmet.map(|(place, one)| (place, one.progress(&site, seen, &patience.watched.0))).collect();
        let says: Vec<String> =
            reports.iter().filter_map(|(_, one)| Some(format!("; {}", one.as_ref()?.says.as_ref()?))).collect();
        patience.give_up(now, &reports).map_or(Ok(says.concat()), Err)
    }
}
