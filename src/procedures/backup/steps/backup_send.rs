//! The action `backup.send`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::backup_list::Upcoming;
use crate::backup_list::off_site::{Deletions, OffSiteCopies, OffSiteRecord};
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::humanize::{abbreviate_inline, format_count};
use crate::op::{BackupStoreOp, Call, CallTarget, Observations, Query};
use crate::procedures::backup::off_site_retention::due;
use crate::step::effects::{BackupEffect, Pruning};
use crate::step::{
    Action, ActionKind, Brief, Effects, NamedDeletions, Output, Probe, SUMMARY_KEY, StepContext, not_yet,
};

/// Uploads encrypted backups to the inventory's off-site storage, and deletes expired copies there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupSend {
    /// Delete no other copies than these, listed by the `to` of their place. By default, the plan lists the copies that will have expired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only: Option<Deletions>,
}

pub const KIND: ActionKind = ActionKind::new::<BackupSend>("backup.send").shows_output().with_outputs(&[
    Output::number("copies", "The total number of off-site copies."),
    Output::object("deleted", "The names of the deleted copies, by destination."),
]);

impl Action for BackupSend {
    fn effects(&self) -> Effects {
        let pruning = match &self.only {
            None => Pruning::ChosenDuringRun,
            Some(places) if places.is_empty() => Pruning::Nothing,
            Some(_) => Pruning::Named,
        };
        BackupEffect::Prunes(pruning).into()
    }

    fn brief(&self) -> Brief {
        if self.effects().deletes_backups() { Brief::Description } else { Brief::text("copy backups off-site") }
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        let copy = format!("copy new backups, encrypted, to {}", places(context).collect::<Vec<_>>().join(" and "));
        let Some(only) = &self.only else {
            return format!("{copy}; copies there that the rules no longer keep are removed");
        };
        let deletions = only.iter().map(|(place, names)| format!("; delete {} from {place}", abbreviate_inline(names)));
        format!("{copy}{}", deletions.collect::<String>())
    }

    fn resolve_deletions(
        &self,
        context: &StepContext<'_>,
        upcoming: &Upcoming,
        observations: &Observations,
    ) -> Option<NamedDeletions> {
        let copies = observations.read::<Vec<OffSiteCopies>>(&Query::BackupStore(BackupStoreOp::OffSiteCopies));
        let backup_store = observations.backup_list();
        let backup_store = backup_store.map_or(&[][..], |backup_list| &backup_list.backups);
        let backups = &context.cluster.backups;

        let mut only = Deletions::new();
        let mut notes = Vec::new();
        for place in &backups.copies {
            let listed = copies.ok().and_then(|copies| copies.iter().find(|listed| listed.to == place.to));
            let Some(listed) = listed else { continue };
            let there = match &listed.found {
                Ok(found) => &found.backups,
                Err(reason) => {
                    notes.push(format!(
                        "This run deletes no copies from {}, which could not be listed: {reason}",
                        place.to
                    ));
                    continue;
                }
            };

            let due = due(
                &upcoming.added_to(backup_store, there),
                there,
                &listed.unusable,
                place.retention_rules(&backups.keep),
                upcoming.taken,
            );
            let mut names = due.deletions(&listed.abandoned);
            if let Some(allowed) = &self.only {
                names.retain(|name| allowed.get(&place.to).is_some_and(|allowed| allowed.contains(name)));
            }
            if !names.is_empty() {
                only.insert(place.to.clone(), names);
            }
        }

        Some(NamedDeletions { with: json!(Self { only: Some(only) }), notes })
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        // This machine's own record of the copies, which is written when they are complete.
        let record = observations.read::<OffSiteRecord>(&Query::BackupStore(BackupStoreOp::UploadRecord));
        let backup_store = observations.backup_list();
        let record = record?;
        let backup_store = backup_store?;

        if let Some(place) = places(context).find(|place| !is_current(record, place, backup_store)) {
            return not_yet(format!("{place} lacks the newest backup"));
        }

        let count = |place: &str| record.places.get(place).map_or(0, |known| known.backups.len() as u64);
        let mut deleted = Deletions::new();
        let mut summaries = Vec::new();
        for place in places(context) {
            let mut text = format!("{} in {place}", format_count(count(place), "copy", "copies"));
            // Before the first call, the record describes the deletions of another run.
            if let Some(known) = record.places.get(place)
                && context.attempts > 0
                && !known.deleted.is_empty()
            {
                text.push_str(&format!(" (deleted {})", abbreviate_inline(&known.deleted)));
                deleted.insert(place.to_owned(), known.deleted.clone());
            }
            summaries.push(text);
        }

        Ok(
            json!({ "copies": places(context).map(count).sum::<u64>(), "deleted": deleted, SUMMARY_KEY: summaries.join(", ") }),
        )
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        Some(context.call(CallTarget::BackupStore(BackupStoreOp::SyncOffSite { only: self.only.clone() })))
    }
}

fn places<'a>(context: &StepContext<'a>) -> impl Iterator<Item = &'a str> {
    context.cluster.backups.copies.iter().map(|place| place.to.as_str())
}

/// The last update of this place succeeded, and included the newest complete backup.
fn is_current(record: &OffSiteRecord, place: &str, backup_list: &BackupList) -> bool {
    let newest = |backup: &&StoredBackup| backup.manifest.is_good() && backup.manifest.is_original();
    let newest = backup_list.backups.iter().find(newest).map(|backup| &backup.manifest.name);
    let known = record.places.get(place).filter(|known| known.failed.is_none());
    known.is_some_and(|known| newest.is_none_or(|name| known.backups.contains(name)))
}
