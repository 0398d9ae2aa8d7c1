//! Decides whether a known run caused or reverted a loss. Does no I/O.

use jiff::{SignedDuration, Timestamp};

use super::known_runs::KnownRuns;
use super::losses::{CurrentState, LossKind};
use super::record::{LastKnown, LossPredicate};
use crate::cluster::member::Member;
use crate::cluster::runs::summary::{Effect, RunSummary};

/// Runs dated further in the future than this are ignored. Such a run would otherwise explain every loss until that
/// date.
const MAX_CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(10);

impl KnownRuns {
    /// Updates the record from the current state. A loss is not reported if one of these runs explains it, or if
    /// `is_intended` returns true.
    pub fn updated_record(
        &self,
        before: Option<&LastKnown>,
        current: &CurrentState<'_>,
        is_intended: LossPredicate<'_>,
    ) -> Option<LastKnown> {
        let recorded_id = before.and_then(|before| before.cluster_id);
        if self.placement().is_unconfirmed(current.cluster, current.observed, recorded_id) {
            return LastKnown::updated(Some(before?), current, &|_, _, _| false);
        }

        let is_explained = |current: &CurrentState<'_>, before: &LastKnown, lost: &LossKind| {
            self.explains_loss(current, before, lost) || is_intended(current, before, lost)
        };
        let mut record = LastKnown::updated(before, current, &is_explained)?;
        if !record.findings.is_empty() || current.observed.read_revision.is_none() {
            return Some(record);
        }

        let is_rewritten =
            before.is_some_and(|before| self.runs_since(before, current.now).any(RunSummary::rewrites_history));
        if is_rewritten {
            record.hashes.agreed = None;
        }
        if is_rewritten && current.keys.is_none() {
            record.keys = None;
            record.permanent_keys = None;
        }

        let is_over = |run: &&RunSummary| run.is_closed() && run.last <= current.now;
        let ended = self.runs_since(&record, current.now).filter(is_over).filter(|run| !run.changes.effects.is_empty());
        for run in ended.map(|run| run.run.clone()).collect::<Vec<_>>() {
            record.mark_run_applied(&run);
        }
        Some(record)
    }

    /// Whether runs since the record have caused the loss, or have undone it.
    fn explains_loss(&self, current: &CurrentState<'_>, before: &LastKnown, lost: &LossKind) -> bool {
        let found: Option<Timestamp> = before.find_loss(lost).and_then(|finding| finding.found.parse().ok());
        let effects = |counts: &dyn Fn(&RunSummary) -> bool| -> Vec<Effect> {
            self.runs_since(before, current.now)
                .filter(|run| counts(run))
                .flat_map(|run| run.changes.effects.clone())
                .collect()
        };
        // A check without SSH cannot see other accounts' runs, so it may have recorded a loss that such a run caused.
        let earlier = effects(&|run| found.is_none_or(|found| run.began < found));
        // An abandoned run has not verified that the data is back.
        let later = effects(&|run| !run.progress.abandoned && found.is_none_or(|found| run.last >= found));
        effects_cause_loss(&earlier, current, before, lost) || effects_undo_loss(&later, current, before, lost)
    }

    /// The runs that were active after `record` was saved, except those whose result it already includes.
    pub fn runs_since<'a>(&'a self, record: &'a LastKnown, now: Timestamp) -> impl Iterator<Item = &'a RunSummary> {
        let since: Timestamp = record.at.parse().unwrap_or(Timestamp::MAX);
        self.summaries().filter(move |run| {
            run.last >= since
                && run.last.duration_since(now) <= MAX_CLOCK_SKEW
                && !record.applied_runs.contains(&run.run)
        })
    }
}

/// Whether the loss is part of a state that an operator has accepted or restored since the record.
pub fn is_accepted(accepted: &LastKnown, current: &CurrentState<'_>, before: &LastKnown, lost: &LossKind) -> bool {
    let time = |record: &LastKnown| record.at.parse::<Timestamp>().ok();
    let is_comparable = *lost != LossKind::Keys || accepted.keys.is_some();
    let is_new = |other: &LossKind| {
        other.is_same_kind(lost) || matches!(other, LossKind::Cluster { .. } | LossKind::Revision { .. })
    };
    is_comparable
        && time(accepted) >= time(before)
        && !current.unresolved_losses(accepted).iter().any(|finding| is_new(&finding.lost))
}

fn effects_undo_loss(effects: &[Effect], current: &CurrentState<'_>, before: &LastKnown, lost: &LossKind) -> bool {
    effects.iter().any(|effect| match (effect, lost) {
        (Effect::ReplacesData, _) | (Effect::KeepsSurvivor { .. }, LossKind::Members { .. }) => true,
        // A survivor that had lost its data as well brings nothing back.
        (Effect::KeepsSurvivor { .. }, LossKind::Revision { .. }) => current.observed.read_revision >= before.revision,
        (Effect::RestoresKeys { .. }, LossKind::Keys) => current.has_most_keys(before),
        _ => false,
    })
}

fn effects_cause_loss(effects: &[Effect], current: &CurrentState<'_>, before: &LastKnown, lost: &LossKind) -> bool {
    let explains = |effect: &Effect| match (effect, lost) {
        (Effect::ReplacesData, _)
        | (Effect::KeepsSurvivor { .. }, LossKind::Members { .. } | LossKind::Revision { .. }) => true,
        (Effect::KeepsSurvivor { cluster }, LossKind::Cluster { now }) => *cluster == now.to_string(),
        (Effect::RestoresKeys { deletes }, LossKind::Keys) => *deletes,
        _ => false,
    };
    let removes = |effect: &Effect, member: &Member| match effect {
        Effect::RemovesMember(Some(name)) => {
            let host = current.cluster.host_of_member(member).map(|host| &host.name);
            *name == member.id.to_string() || *name == member.name || Some(name) == host
        }
        other => *other == Effect::RemovesMember(None),
    };
    let all_removed = |names: &[String]| {
        let mut gone = before.members.iter().filter(|member| names.contains(&member.name));
        gone.all(|member| effects.iter().any(|effect| removes(effect, member)))
    };
    effects.iter().any(explains) || matches!(lost, LossKind::Members { names } if all_removed(names))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::Id;
    use crate::cluster::observed::{MemberState, Observed};
    use crate::cluster::runs::summary::tests::sample;
    use crate::observe::known_runs::tests::cluster;
    use crate::observe::sample::member;

    fn minute(minute: i64) -> Timestamp {
        Timestamp::from_second(minute * 60).unwrap()
    }

    fn observed(cluster: u64, revision: u64, members: u64) -> Observed {
        let row = |number| MemberState { member: Some(member(number)), ..MemberState::default() };
        let (cluster_id, read_revision) = (Some(Id(cluster)), Some(revision));
        let members = (1..=members).map(row).collect();
        Observed { cluster_id, read_revision, members, member_list_known: true, ..Observed::default() }
    }

    /// The record after a check at minute `at`. `run` gives the minute and the effect of a known run.
    fn after(before: Option<&LastKnown>, (at, observed): (i64, &Observed), run: Option<(i64, Effect)>) -> LastKnown {
        let cluster = cluster();
        let runs = run.map(|(at, effect)| {
            let mut run = sample(at, "some");
            run.changes.effects.push(effect);
            run
        });
        let current = CurrentState { cluster: &cluster, observed, keys: None, now: minute(at) };
        KnownRuns::from_local(&cluster, runs).updated_record(before, &current, &|_, _, _| false).unwrap()
    }

    fn survivor() -> Effect {
        Effect::KeepsSurvivor { cluster: "7".to_owned() }
    }

    #[test]
    fn a_run_explains_only_what_it_can_have_caused() {
        let before = after(None, (10, &observed(7, 100, 3)), None);
        let explains = |now: Observed, run| after(Some(&before), (20, &now), Some(run)).findings.is_empty();
        let removal = || Effect::RemovesMember(Some("3".to_owned()));
        assert!(explains(observed(7, 100, 2), (15, removal())));
        assert!(!explains(observed(7, 100, 1), (15, removal())));
        assert!(!explains(observed(7, 5, 3), (15, removal())));
        assert!(explains(observed(7, 5, 1), (15, survivor())));
        assert!(!explains(observed(8, 5, 1), (15, survivor())));
        assert!(!explains(observed(8, 5, 3), (9, Effect::ReplacesData)), "it is older than the record");
        assert!(explains(observed(8, 5, 3), (30, Effect::ReplacesData)), "the clocks may differ by ten minutes");
        assert!(!explains(observed(8, 5, 3), (31, Effect::ReplacesData)), "it is dated in the future");
    }

    #[test]
    fn a_recorded_loss_is_closed_by_its_cause_or_by_a_restore() {
        let (before, fallen) = (after(None, (10, &observed(7, 100, 3)), None), observed(7, 5, 3));
        let lost = after(Some(&before), (20, &fallen), None);
        let explains = |run| after(Some(&lost), (30, &fallen), Some(run)).findings.is_empty();
        assert!(explains((15, survivor())), "the run was not known when the loss was found");
        assert!(!explains((25, survivor())), "the data was lost before, and is not back");
        assert!(explains((25, Effect::ReplacesData)));
    }

    #[test]
    fn an_abandoned_restore_closes_no_loss() {
        let (before, fallen) = (after(None, (10, &observed(7, 100, 3)), None), observed(7, 5, 3));
        let (lost, cluster, mut run) = (after(Some(&before), (20, &fallen), None), cluster(), sample(25, "some"));
        run.changes.effects.push(Effect::ReplacesData);
        run.progress.abandoned = true;
        let current = CurrentState { cluster: &cluster, observed: &fallen, keys: None, now: minute(30) };
        let record =
            KnownRuns::from_local(&cluster, [run]).updated_record(Some(&lost), &current, &|_, _, _| false).unwrap();
        assert_eq!(record.findings, lost.findings);
    }

    #[test]
    fn a_restore_does_not_explain_a_loss_right_after_it() {
        let before = after(None, (10, &observed(7, 100, 3)), None);
        let restore = || Some((20, Effect::ReplacesData));
        let restored = after(Some(&before), (20, &observed(7, 50, 3)), restore());
        assert_eq!(restored.findings, []);
        assert_eq!(after(Some(&restored), (21, &observed(7, 1, 3)), restore()).findings.len(), 1);
    }
}
