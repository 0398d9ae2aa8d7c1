//! The action `backup.prune`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Action, ActionKind, Output, Probe, SAYS, Site, not_yet};
use crate::base::id::RunId;
use crate::cluster::host::Keep;
use crate::op::{Call, LibraryOp, Observations, To};
use crate::snapshot::{Shelf, retention};

/// Removes live backups that the inventory's rules no longer keep; never the newest verified one, nor the newest that a recovery restores.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupPrune {}

pub const KIND: ActionKind = ActionKind::of::<BackupPrune>("backup.prune")
    .in_library()
    .gives(&[Output::number("kept", "How many backups are left.")]);

impl Action for BackupPrune {
    fn describe(&self, site: &Site<'_>) -> String {
        format!("remove backups that the rules no longer keep ({})", rules(&site.cluster.backups.keep))
    }

    fn probe(&self, site: &Site<'_>, before: Option<&Value>, seen: &Observations) -> Probe {
        let found = seen.library()?;
        let expired = expired(site, seen);
        if !expired.is_empty() {
            return not_yet(format!("{} are kept by no rule", expired.len()));
        }
        let kept = found.backups.len();
        let removed = before.and_then(Value::as_u64).unwrap_or(0);
        Ok(json!({ "kept": kept, SAYS: format!("{kept} kept, {removed} removed") }))
    }

    fn before(&self, site: &Site<'_>, seen: &Observations) -> Value {
        json!(expired(site, seen).len())
    }

    fn call(&self, site: &Site<'_>, seen: &Observations) -> Option<Call> {
        let names = expired(site, seen);
        Some(site.call(To::Library(LibraryOp::Remove { names })))
    }
}

fn expired(site: &Site<'_>, seen: &Observations) -> Vec<String> {
    let shelf = seen.library();
    shelf.map_or_else(|_| Vec::new(), |shelf| expired_in(shelf, site.run, &site.cluster.backups.keep))
}

/// The backups that the rules no longer keep, except those of this run, whatever the clock says. The time of its newest backup counts as the
/// present one: other backups with a later date have a wrong date.
fn expired_in(shelf: &Shelf, run: &RunId, keep: &Keep) -> Vec<String> {
    let own = || {
        let all = shelf.backups.iter().map(|kept| &kept.manifest);
        all.filter(|manifest| manifest.run.as_ref() == Some(run))
    };
    let now = own().map(|manifest| manifest.taken).max().or(run.begun_by());
    let mut names = retention::leaving(&shelf.backups, keep, now.unwrap_or_default());
    names.retain(|name| own().all(|manifest| manifest.name != *name));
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
    use crate::snapshot::manifest::tests::sample;

    #[test]
    fn a_run_keeps_its_own_backup_also_when_its_clock_has_gone_back() {
        let now: Timestamp = "2026-11-20T12:30:00Z".parse().unwrap();
        let run = RunId::from_parts(now, 7);
        let backups = (-3..4).map(|hours| {
            let mut kept = sample(&format!("b{hours}"), now - SignedDuration::from_hours(hours));
            kept.manifest.run = (hours == 0).then(|| run.clone());
            kept
        });
        let shelf = Shelf { backups: backups.collect(), broken: Vec::new() };
        let keep = Keep { last: Some(2), ..Keep::default() };
        assert_eq!(expired_in(&shelf, &run, &keep), ["b2", "b3"]);
    }
}
