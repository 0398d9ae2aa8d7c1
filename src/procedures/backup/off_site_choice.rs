//! Adds off-site copies to the backups that a restore chooses from, and tells whether a better one may be hidden. Pure.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use crate::backup_list::off_site::{OffSiteCopies, UnusableCopy, sort_newest_first};
use crate::backup_list::{BackupList, StoredBackup};

/// What the off-site locations could not contribute to a list of backups.
#[derive(Debug, Default)]
pub struct Gaps {
    /// One error for each location that could not be listed.
    pub listing_errors: Vec<String>,
    /// The newest unusable copy of a backup that is intact nowhere.
    newest_unusable: Option<Hidden>,
}

#[derive(Debug)]
struct Hidden {
    location: String,
    copy: UnusableCopy,
}

impl Gaps {
    /// The reason why `chosen` may not be the newest backup. `None` for `chosen`: no backup can be used.
    pub fn describe_doubt(&self, chosen: Option<&StoredBackup>) -> Option<String> {
        self.listing_errors.first().cloned().or_else(|| self.describe_newer_copy(chosen))
    }

    pub fn describe_newer_copy(&self, chosen: Option<&StoredBackup>) -> Option<String> {
        let Hidden { location, copy } = self.newest_unusable.as_ref()?;
        if chosen.is_some_and(|chosen| chosen.manifest.taken >= copy.taken) {
            return None;
        }
        Some(format!("the newest off-site copy in {location}, {}, is unusable: {}", copy.name, copy.why))
    }
}

fn is_better(copy: &StoredBackup, known: &StoredBackup) -> bool {
    let has_longer_chain = copy.manifest.damage.is_none() && copy.last_revision() > known.last_revision();
    known.manifest.damage.is_some() || has_longer_chain && known.manifest.chain_mismatch.is_none()
}

/// Adds the copies of backups that are missing or damaged in `backup_list`, or whose chains are shorter there.
pub fn add_copies(backup_list: &mut BackupList, locations: Vec<OffSiteCopies>) -> Gaps {
    let backups = std::mem::take(&mut backup_list.backups).into_iter();
    let mut by_name: BTreeMap<String, StoredBackup> =
        backups.map(|backup| (backup.manifest.name.clone(), backup)).collect();
    let mut listing_errors = Vec::new();
    let mut hidden = Vec::new();

    for OffSiteCopies { to, found, mut unusable, .. } in locations {
        let copies = match found {
            Ok(found) => found.backups,
            Err(reason) => {
                listing_errors.push(format!("failed to list the off-site copies in {to}: {reason}"));
                continue;
            }
        };

        for copy in copies {
            let name = copy.manifest.name.clone();
            if let Some(why) = copy.manifest.damage.clone() {
                unusable.push(UnusableCopy {
                    name: name.clone(),
                    why,
                    taken: copy.manifest.taken,
                    is_replaceable: true,
                });
            }
            match by_name.entry(name) {
                Entry::Vacant(entry) => _ = entry.insert(copy),
                Entry::Occupied(mut entry) if is_better(&copy, entry.get()) => _ = entry.insert(copy),
                Entry::Occupied(_) => {}
            }
        }
        hidden.extend(unusable.into_iter().map(|copy| Hidden { location: to.clone(), copy }));
    }

    hidden.retain(|hidden| by_name.get(&hidden.copy.name).is_none_or(|backup| backup.manifest.damage.is_some()));
    backup_list.backups = by_name.into_values().collect();
    sort_newest_first(&mut backup_list.backups);
    Gaps { listing_errors, newest_unusable: hidden.into_iter().max_by_key(|hidden| hidden.copy.taken) }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::backup_list::samples::sample;

    fn backup(hour: i64) -> StoredBackup {
        sample(&format!("b{hour}"), Timestamp::from_second(hour * 3600).unwrap())
    }

    fn location(backups: Vec<StoredBackup>, archived_hours: &[i64]) -> OffSiteCopies {
        let unusable = archived_hours.iter().map(|hour| {
            let manifest = backup(*hour).manifest;
            UnusableCopy {
                name: manifest.name,
                why: "archived".to_owned(),
                taken: manifest.taken,
                is_replaceable: false,
            }
        });
        OffSiteCopies {
            to: "s3://b".to_owned(),
            found: Ok(BackupList { backups, ..BackupList::default() }),
            abandoned: Vec::new(),
            unusable: unusable.collect(),
        }
    }

    /// The doubt about the newest intact backup, if the backup store has only `b5`.
    fn doubt(locations: Vec<OffSiteCopies>) -> Option<String> {
        let mut all = BackupList { backups: vec![backup(5)], ..BackupList::default() };
        let gaps = add_copies(&mut all, locations);
        gaps.describe_doubt(all.backups.iter().find(|backup| backup.manifest.is_good()))
    }

    #[test]
    fn only_a_newer_copy_that_is_intact_nowhere_is_a_doubt() {
        assert_eq!(doubt(vec![location(vec![], &[5, 1])]), None);
        assert_eq!(doubt(vec![location(vec![backup(7)], &[6])]), None);
        assert_eq!(doubt(vec![location(vec![], &[6]), location(vec![backup(6)], &[])]), None);
        assert!(doubt(vec![location(vec![], &[1, 6])]).unwrap().contains("b6, is unusable: archived"));

        let mut truncated = backup(6);
        truncated.manifest.damage = Some("truncated".to_owned());
        assert!(doubt(vec![location(vec![truncated], &[])]).unwrap().contains("b6, is unusable: truncated"));
    }

    #[test]
    fn a_failed_listing_is_a_doubt() {
        let failed = OffSiteCopies { found: Err("connection refused".to_owned()), ..location(vec![], &[]) };
        assert!(doubt(vec![location(vec![backup(7)], &[]), failed]).unwrap().contains("connection refused"));
    }
}
