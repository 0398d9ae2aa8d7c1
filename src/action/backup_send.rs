//! The action `backup.send`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Action, ActionKind, Output, Probe, SAYS, Site, not_yet};
use crate::base::counted::counted;
use crate::op::{Call, LibraryOp, Look, Observations, To};
use crate::snapshot::off_site::Sent;
use crate::snapshot::{Shelf, StoredBackup};

/// Copies backups, encrypted, to the places away from this machine that the inventory names, and removes copies there by its rules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupSend {}

pub const KIND: ActionKind = ActionKind::of::<BackupSend>("backup.send")
    .in_library()
    .gives(&[Output::number("copies", "How many copies all places have together.")]);

impl Action for BackupSend {
    fn describe(&self, site: &Site<'_>) -> String {
        format!(
            "copy new backups, encrypted, to {}; copies there that the rules no longer keep are removed",
            places(site).collect::<Vec<_>>().join(" and ")
        )
    }

    fn probe(&self, site: &Site<'_>, _before: Option<&Value>, seen: &Observations) -> Probe {
        // This machine's own record of the copies, which is written when they are complete.
        let (record, library) = (seen.read::<Sent>(&Look::Library(LibraryOp::Sent)), seen.library());
        let (record, library) = (record?, library?);
        if let Some(place) = places(site).find(|place| !is_current(record, place, library)) {
            return not_yet(format!("{place} lacks the newest backup"));
        }
        let count = |place: &str| record.places.get(place).map_or(0, |known| known.backups.len() as u64);
        let words: Vec<String> =
            places(site).map(|place| format!("{} in {place}", counted(count(place), "copy", "copies"))).collect();
        Ok(json!({ "copies": places(site).map(count).sum::<u64>(), SAYS: words.join(", ") }))
    }

    fn call(&self, site: &Site<'_>, _seen: &Observations) -> Option<Call> {
        Some(site.call(To::Library(LibraryOp::Send)))
    }
}

fn places<'a>(site: &Site<'a>) -> impl Iterator<Item = &'a str> {
    site.cluster.backups.copies.iter().map(|place| place.to.as_str())
}

/// The last update of this place succeeded, and included the newest complete backup.
fn is_current(record: &Sent, place: &str, library: &Shelf) -> bool {
    let newest = |kept: &&StoredBackup| kept.manifest.is_good() && !kept.manifest.is_logical();
    let newest = library.backups.iter().find(newest).map(|kept| &kept.manifest.name);
    let known = record.places.get(place).filter(|known| known.failed.is_none());
    known.is_some_and(|known| newest.is_none_or(|name| known.backups.contains(name)))
}
