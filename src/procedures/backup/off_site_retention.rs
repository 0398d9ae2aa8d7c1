//! Decides which off-site copies are sent and which are deleted. Pure.

use jiff::Timestamp;

use super::retention;
use crate::cluster::host::Keep;
use crate::etcd_files::backup_list::{Protection, StoredBackup};
use crate::etcd_files::off_site::{SyncPlan, sort_newest_first};

pub fn due(backup_store: &[StoredBackup], there: &[StoredBackup], keep: &Keep, now: Timestamp) -> SyncPlan {
    let intact = || there.iter().filter(|copy| copy.manifest.damage.is_none());
    let is_there = |kept: &StoredBackup| intact().any(|copy| copy.manifest.name == kept.manifest.name);
    let missing = || backup_store.iter().filter(|kept| !is_there(kept));
    let mut all: Vec<StoredBackup> = missing().cloned().collect();
    for backup in &mut all {
        // A temporary protection is no reason to upload an expired backup.
        backup.protection.take_if(|protection| *protection != Protection::OtherCluster);
    }
    all.extend(intact().cloned());
    sort_newest_first(&mut all);
    let fates = retention::decide(&all, keep, now);
    let is_wanted = |kept: &&StoredBackup| {
        let name = &kept.manifest.name;
        kept.manifest.is_good()
            && kept.manifest.is_regular()
            && fates.iter().any(|fate| fate.keep && fate.name == *name)
    };
    let send: Vec<String> = missing().filter(is_wanted).map(|kept| kept.manifest.name.clone()).collect();
    all.retain(|kept| is_there(kept) || send.contains(&kept.manifest.name));
    SyncPlan { remove: retention::leaving(&all, keep, now), send }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd_files::manifest::tests::{keep_last, sample};
    use crate::etcd_files::off_site::DestinationRecord;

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
            let due = due(&backup_store, there, keep, at(10));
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
}
