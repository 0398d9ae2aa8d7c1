//! The action `backup.prune`.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::backup_list::BackupList;
use crate::backup_list::Upcoming;
use crate::base::humanize::abbreviate_inline;
use crate::base::id::RunId;
use crate::cluster::host::Keep;
use crate::op::{BackupStoreOp, Call, CallTarget, Observations};
use crate::procedures::backup::retention;
use crate::step::effects::{BackupEffect, Pruning};
use crate::step::{
    Action, ActionKind, Brief, Effects, NamedDeletions, Output, Probe, SUMMARY_KEY, StepContext, not_yet,
};

/// Deletes expired snapshots. It keeps the newest verified backup, the one that a recovery would select, and those in use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupPrune {
    /// Delete no other backups than these. By default, the plan lists the backups that will have expired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only: Option<Vec<String>>,
}

pub const KIND: ActionKind = ActionKind::new::<BackupPrune>("backup.prune").shows_output().with_outputs(&[
    Output::number("kept", "How many backups are left."),
    Output::list("deleted", "The names of the deleted backups."),
]);

impl Action for BackupPrune {
    fn effects(&self) -> Effects {
        let pruning = match self.only.as_deref() {
            None => Pruning::ChosenDuringRun,
            Some([]) => Pruning::Nothing,
            Some(_) => Pruning::Named,
        };
        BackupEffect::Prunes(pruning).into()
    }

    fn brief(&self) -> Brief {
        if self.effects().deletes_backups() { Brief::Description } else { Brief::text("remove old backups") }
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        let rules = rules(&context.cluster.backups.keep);
        match self.only.as_deref() {
            None => format!("remove backups that the rules no longer keep ({rules})"),
            Some([]) => format!("apply the retention rules ({rules}); no backup expires"),
            Some(names) => format!("delete expired backups {} (keep: {rules})", abbreviate_inline(names)),
        }
    }

    fn resolve_deletions(
        &self,
        context: &StepContext<'_>,
        upcoming: &Upcoming,
        observations: &Observations,
    ) -> Option<NamedDeletions> {
        // If the store is unreadable, the plan names no backup, so the run deletes none.
        let unreadable = BackupList::default();
        let existing = observations.backup_list().unwrap_or(&unreadable);
        let expected = upcoming.added_to(&existing.backups, &[]);
        let mut names = retention::leaving(&expected, &context.cluster.backups.keep, upcoming.taken);

        let stored = existing.collect_names();
        names.retain(|name| stored.contains(name.as_str()));
        self.retain_allowed(&mut names);
        Some(NamedDeletions { with: json!(Self { only: Some(names) }), notes: Vec::new() })
    }

    fn probe(&self, context: &StepContext<'_>, before: Option<&Value>, observations: &Observations) -> Probe {
        let found = observations.backup_list()?;
        let expired = self.expired(context, observations);
        if !expired.is_empty() {
            return not_yet(format!("{} are kept by no rule", expired.len()));
        }
        let kept = found.backups.len();
        let names = before.and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
        let stored = found.collect_names();
        let deleted: Vec<&str> = names.filter(|name| !stored.contains(name)).collect();
        let message = match deleted.len() {
            // Older versions recorded only a count.
            0 => format!("{kept} kept, {} removed", before.and_then(Value::as_u64).unwrap_or(0)),
            count => format!("{kept} kept, {count} removed: {}", abbreviate_inline(&deleted)),
        };
        Ok(json!({ "kept": kept, "deleted": deleted, SUMMARY_KEY: message }))
    }

    fn capture_before(&self, context: &StepContext<'_>, observations: &Observations) -> Value {
        json!(self.expired(context, observations))
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let names = self.expired(context, observations);
        Some(context.call(CallTarget::BackupStore(BackupStoreOp::Remove { names })))
    }
}

impl BackupPrune {
    fn retain_allowed(&self, names: &mut Vec<String>) {
        let Some(only) = &self.only else { return };
        let allowed: BTreeSet<&String> = only.iter().collect();
        names.retain(|name| allowed.contains(name));
    }

    /// The backups that have expired by now and that the plan names.
    fn expired(&self, context: &StepContext<'_>, observations: &Observations) -> Vec<String> {
        let Ok(store) = observations.backup_list() else { return Vec::new() };
        let mut names = expired_in(store, context.run, &context.cluster.backups.keep);
        self.retain_allowed(&mut names);
        names
    }
}

/// The backups that the rules no longer keep, except those of this run, whatever the clock says. The time of its newest backup counts as the
/// present one: other backups with a later date have a wrong date.
fn expired_in(backup_list: &BackupList, run: &RunId, keep: &Keep) -> Vec<String> {
    let all = backup_list.backups.iter().map(|backup| &backup.manifest);
    let own: Vec<_> = all.filter(|manifest| manifest.run.as_ref() == Some(run)).collect();
    let now = own.iter().map(|manifest| manifest.taken).max().or(run.latest_start_time());

    let mut names = retention::leaving(&backup_list.backups, keep, now.unwrap_or_default());
    names.retain(|name| own.iter().all(|manifest| manifest.name != *name));
    names
}

/// `last 3, daily 7`.
fn rules(keep: &Keep) -> String {
    let rules = [
        ("last", keep.last),
        ("hourly", keep.hourly),
        ("daily", keep.daily),
        ("weekly", keep.weekly),
        ("monthly", keep.monthly),
    ];
    let given = rules.iter().filter_map(|(name, count)| Some(format!("{name} {}", (*count)?)));
    given.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use jiff::{SignedDuration, Timestamp};

    use super::*;
    use crate::backup_list::samples::sample;

    #[test]
    fn a_run_keeps_its_own_backup_also_when_its_clock_has_gone_back() {
        let now: Timestamp = "2026-11-20T12:30:00Z".parse().unwrap();
        let run = RunId::from_parts(now, 7);
        let backups = (-3..4).map(|hours| {
            let mut backup = sample(&format!("b{hours}"), now - SignedDuration::from_hours(hours));
            backup.manifest.run = (hours == 0).then(|| run.clone());
            backup
        });
        let backup_list = BackupList { backups: backups.collect(), broken: Vec::new() };
        let keep = Keep { last: Some(2), ..Keep::default() };
        assert_eq!(expired_in(&backup_list, &run, &keep), ["b2", "b3"]);
    }
}
