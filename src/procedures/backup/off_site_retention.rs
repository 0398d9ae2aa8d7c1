//! Decides which off-site copies are sent and which are deleted. Pure.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::retention;
use crate::backup_list::off_site::{SyncPlan, UnusableCopy, sort_newest_first};
use crate::backup_list::{Protection, StoredBackup};
use crate::cluster::host::Keep;

pub fn due(
    backup_store: &[StoredBackup],
    there: &[StoredBackup],
    unusable: &[UnusableCopy],
    keep: &Keep,
    now: Timestamp,
) -> SyncPlan {
    let intact: Vec<&StoredBackup> = there.iter().filter(|copy| copy.manifest.damage.is_none()).collect();
    let intact_names: BTreeSet<&String> = intact.iter().map(|copy| &copy.manifest.name).collect();

    // Another upload would undo the bucket's lifecycle rule, again and again.
    let unreadable: BTreeSet<&String> =
        unusable.iter().filter(|copy| !copy.is_replaceable).map(|copy| &copy.name).collect();
    let is_missing = |name: &String| !intact_names.contains(name) && !unreadable.contains(name);
    let missing: Vec<&StoredBackup> = backup_store.iter().filter(|backup| is_missing(&backup.manifest.name)).collect();

    let mut all: Vec<StoredBackup> = missing.iter().copied().cloned().collect();
    for backup in &mut all {
        // A temporary protection is no reason to upload an expired backup.
        backup.protection.take_if(|protection| *protection != Protection::OtherCluster);
    }
    all.extend(intact.into_iter().cloned());
    sort_newest_first(&mut all);

    let expired: BTreeSet<String> = retention::leaving(&all, keep, now).into_iter().collect();
    let manifests = missing.iter().map(|backup| &backup.manifest);
    let wanted = manifests.filter(|manifest| manifest.is_good() && manifest.is_regular());
    let send: Vec<String> =
        wanted.map(|manifest| manifest.name.clone()).filter(|name| !expired.contains(name)).collect();

    let there_afterwards: BTreeSet<&String> = intact_names.iter().copied().chain(&send).collect();
    all.retain(|backup| there_afterwards.contains(&backup.manifest.name));
    SyncPlan { remove: retention::leaving(&all, keep, now), send }
}

/// The names of the backups whose chains go further than those of their intact copies.
pub fn list_longer_chains(backup_store: &[StoredBackup], there: &[StoredBackup]) -> Vec<String> {
    let intact = there.iter().filter(|copy| copy.manifest.damage.is_none());
    let copied: BTreeMap<&String, u64> = intact.map(|copy| (&copy.manifest.name, copy.last_revision())).collect();

    let longer = backup_store
        .iter()
        .filter(|backup| copied.get(&backup.manifest.name).is_some_and(|end| *end < backup.last_revision()));
    longer.map(|backup| backup.manifest.name.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup_list::off_site::DestinationRecord;
    use crate::backup_list::samples::{keep_last, sample};

    #[test]
    fn missing_copies_that_the_rules_keep_are_sent() {
        let at = |hour: i64| Timestamp::from_second(hour * 3600).unwrap();
        let backup = |hour: i64| sample(&format!("b{hour}"), at(hour));
        let names = |hours: &[i64]| hours.iter().map(|hour| format!("b{hour}")).collect::<Vec<_>>();
        let mut backup_store: Vec<StoredBackup> = [9, 8, 7, 6].map(backup).into();
        backup_store[1].manifest.damage = Some("page 3".to_owned());
        let mut there: Vec<StoredBackup> = [7, 2].map(backup).into();
        let all = Keep::default();
        let three = keep_last(3);
        let due = |there: &[StoredBackup], keep: &Keep| {
            let due = due(&backup_store, there, &[], keep, at(10));
            (due.send, due.remove)
        };
        assert_eq!(due(&there, &all), (names(&[9, 6]), names(&[])), "a damaged one stays here");
        assert_eq!(due(&[], &three), (names(&[9, 7, 6]), names(&[])));
        assert_eq!(due(&there, &three), (names(&[9, 6]), names(&[2])));
        there[0].manifest.damage = Some("it has 512 bytes".to_owned());
        assert_eq!(due(&there, &all).0, names(&[9, 7, 6]), "what was cut off goes again");
        let known = DestinationRecord::of(&there);
        assert_eq!((known.backups, known.newest), (names(&[2]), Some(at(2))));
    }

    #[test]
    fn an_unusable_copy_is_sent_again_only_if_it_is_corrupt() {
        let backup_store = [sample("b", Timestamp::UNIX_EPOCH)];
        for is_replaceable in [false, true] {
            let copy =
                UnusableCopy { name: "b".to_owned(), why: String::new(), taken: Timestamp::UNIX_EPOCH, is_replaceable };
            let plan = due(&backup_store, &[], &[copy], &keep_last(1), Timestamp::UNIX_EPOCH);
            assert_eq!((plan.send.len(), plan.remove.len()), (usize::from(is_replaceable), 0));
        }
    }
}
