//! Decides which backups are kept, and gives the reason for each. Pure.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use crate::backup_list::off_site::sort_newest_first;
use crate::backup_list::{Protection, StoredBackup, Upcoming};
use crate::base::sort::StableSort;
use crate::cluster::host::Keep;
use crate::etcd_files::manifest::{BackupMethod, Manifest};

/// The number of days for which a history snapshot is kept.
const HISTORY_DAYS: i64 = 14;

/// The decision about a backup, and its reason.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct BackupDecision {
    pub name: String,
    pub keep: bool,
    pub why: String,
}

/// A rule: its name, the number of backups to keep, and the period that a time belongs to.
type Rule = (&'static str, Option<u32>, fn(Timestamp) -> String);

/// The decision about each backup. The newest comes first in both lists.
///
/// - Without any rule, everything is kept.
/// - Rules count and remove only verified live backups. Copies of a stopped member, files of other tools and damaged backups stay until they are
///   removed by name.
/// - History snapshots are not counted, and expire by age.
/// - Of each period (in UTC), the newest backup is kept.
/// - These stay regardless of the rules: the newest verified backup, the newest one that a recovery chooses automatically (the former may be a cold
///   copy, or a file that does not name its cluster), and the last one of each cluster.
/// - A chain is part of its base. The base stays while its chain has the latest writes.
/// - The last backup with v2 keys stays while newer ones fail to save them.
/// - A backup that is dated after `now` stays and is not counted, because its age is unknown.
/// - A backup with a [`Protection`] stays.
pub fn decide(backups: &[StoredBackup], keep: &Keep, now: Timestamp) -> Vec<BackupDecision> {
    let (ahead, dated) = backups.split_at(backups.partition_point(|backup| backup.manifest.taken > now));
    let ahead = ahead.iter().map(|backup| BackupDecision {
        name: backup.manifest.name.clone(),
        keep: true,
        why: "dated in the future (check the clocks)".to_owned(),
    });
    ahead.chain(by_rules(dated, keep, now)).collect()
}

fn by_rules(backups: &[StoredBackup], keep: &Keep, now: Timestamp) -> Vec<BackupDecision> {
    let no_rules = *keep == Keep::default();

    let mut decisions = Vec::new();
    for (backup, reasons) in backups.iter().zip(list_reasons_to_keep(backups, keep)) {
        let reason = if no_rules {
            Some("no retention policy is set".to_owned())
        } else if !reasons.is_empty() {
            Some(reasons.join(", "))
        } else {
            exempt(backup, now).or_else(|| describe_protection(backup))
        };
        decisions.push(BackupDecision {
            name: backup.manifest.name.clone(),
            keep: reason.is_some(),
            why: reason.unwrap_or_else(|| "no rule keeps it".to_owned()),
        });
    }
    decisions
}

/// For each backup, the reasons to keep it that depend on its position among the others.
fn list_reasons_to_keep(backups: &[StoredBackup], keep: &Keep) -> Vec<Vec<String>> {
    let mut reasons: Vec<Vec<String>> = vec![Vec::new(); backups.len()];

    // These backups stay regardless of the rules.
    let verified = find_newest(backups, |_| true);
    let restorable = find_newest(backups, |manifest| manifest.is_restorable() && manifest.source.cluster_id.is_some())
        .or_else(|| find_newest(backups, Manifest::is_restorable));
    if let Some(place) = verified {
        reasons[place].push("newest verified backup".to_owned());
    }
    if let Some(place) = restorable
        && restorable != verified
    {
        reasons[place].push("default backup for recovery".to_owned());
    }
    for (place, reason) in last_of_clusters(backups) {
        if reasons[place].is_empty() {
            reasons[place].push(reason);
        }
    }

    if let Some(place) = find_last_v2_keys(backups) {
        reasons[place].push("last backup with v2 keys".to_owned());
    }

    if let Some(place) = find_latest_changes(backups) {
        reasons[place].push("has the latest changes".to_owned());
    }

    // Each rule keeps the newest backup of each of its most recent periods.
    let counted: Vec<usize> = (0..backups.len()).filter(|place| counts(&backups[*place])).collect();
    for (rule, limit, period) in rules(keep) {
        let Some(limit) = limit else { continue };
        let mut newest = counted.clone();
        newest.dedup_by_key(|place| period(backups[*place].manifest.taken));
        for (place, number) in newest.into_iter().zip(1..=limit) {
            reasons[place].push(format!("{rule} {number} of {limit}"));
        }
    }

    reasons
}

/// The position of the newest good, original backup that `fits`.
fn find_newest(backups: &[StoredBackup], fits: fn(&Manifest) -> bool) -> Option<usize> {
    backups.iter().position(|backup| {
        is_own(backup) && backup.manifest.is_good() && backup.manifest.is_original() && fits(&backup.manifest)
    })
}

/// The position of the backup whose chain has later writes than any other backup or chain.
fn find_latest_changes(backups: &[StoredBackup]) -> Option<usize> {
    let newest = backups.iter().position(counts)?;
    let end_of = |backup: &StoredBackup| backup.chain.as_ref().map_or(backup.manifest.taken, |chain| chain.last_write);

    let own = (newest..backups.len()).filter(|place| is_own(&backups[*place]) && backups[*place].manifest.is_good());
    let latest = own.min_by_key(|place| Reverse(end_of(&backups[*place])))?;
    (latest != newest).then_some(latest)
}

/// The position of the last backup with v2 keys, if all later ones have failed to save them.
fn find_last_v2_keys(backups: &[StoredBackup]) -> Option<usize> {
    let newest = backups.iter().position(counts)?;
    let complete = backups.iter().position(|backup| counts(backup) && backup.manifest.source.v2_error.is_none())?;

    (complete != newest && backups[complete].manifest.content.v2_keys.is_some()).then_some(complete)
}

/// The names of the backups to remove.
pub fn leaving(backups: &[StoredBackup], keep: &Keep, now: Timestamp) -> Vec<String> {
    let fates = decide(backups, keep, now).into_iter();
    fates.filter(|fate| !fate.keep).map(|fate| fate.name).collect()
}

impl Upcoming {
    /// Returns `backups` with placeholders for the upcoming backups, newest first.
    ///
    /// The placeholders are modeled on one of `backups` or `others` to which the rules apply. Without such a backup they are omitted,
    /// because nothing can expire.
    pub fn added_to(&self, backups: &[StoredBackup], others: &[StoredBackup]) -> Vec<StoredBackup> {
        let mut all = backups.to_vec();
        if let Some(model) = backups.iter().chain(others).find(|backup| counts(backup)) {
            all.extend((0..self.count).map(|number| {
                let mut placeholder = StoredBackup { protection: None, chain: None, ..model.clone() };
                let manifest = &mut placeholder.manifest;
                // No backup can have a name with a space.
                manifest.name = format!("upcoming {number}");
                manifest.taken = self.taken - SignedDuration::from_nanos(i64::try_from(number).unwrap_or_default());
                manifest.source.cluster_id = self.cluster_id;
                manifest.content.revision = self.revision.unwrap_or(u64::MAX);
                manifest.content.compacted = None;
                placeholder
            }));
        }
        sort_newest_first(&mut all);
        all
    }
}

/// The last backups of each cluster, in case its members start again with empty data directories: the backups of the new cluster are then valid,
/// but empty. With the same settings the new cluster gets the same ID, so the backup with the highest revision is kept too.
fn last_of_clusters(backups: &[StoredBackup]) -> Vec<(usize, String)> {
    let restorable = |backup: &StoredBackup| {
        is_own(backup) && backup.manifest.is_good() && backup.manifest.is_restorable() && backup.manifest.is_original()
    };
    let mut places: Vec<usize> = (0..backups.len()).filter(|place| restorable(&backups[*place])).collect();
    let newest = first_of_clusters(backups, &places, "newest one");
    places.stable_sort_by_key(|place| Reverse(backups[*place].manifest.content.store_revision()));
    let highest = first_of_clusters(backups, &places, "highest revision");
    [newest, highest].concat()
}

fn first_of_clusters(backups: &[StoredBackup], places: &[usize], which: &str) -> Vec<(usize, String)> {
    let mut seen = BTreeSet::new();
    let first = places.iter().filter_map(|place| {
        let id = backups[*place].manifest.source.cluster_id?;
        seen.insert(id).then(|| (*place, format!("the {which} of cluster {id}")))
    });
    first.collect()
}

fn rules(keep: &Keep) -> [Rule; 5] {
    [
        ("last", keep.last, |at| at.to_string()),
        ("hourly", keep.hourly, |at| at.strftime("%Y-%m-%d-%H").to_string()),
        ("daily", keep.daily, |at| at.strftime("%Y-%m-%d").to_string()),
        ("weekly", keep.weekly, |at| at.strftime("%G-%V").to_string()),
        ("monthly", keep.monthly, |at| at.strftime("%Y-%m").to_string()),
    ]
}

fn is_own(backup: &StoredBackup) -> bool {
    backup.protection != Some(Protection::OtherCluster)
}

fn describe_protection(backup: &StoredBackup) -> Option<String> {
    Some(match backup.protection.as_ref()? {
        Protection::Pinned(run) => format!("needed by unfinished run {run}"),
        Protection::InUse => "in use by another process".to_owned(),
        Protection::WriteProtected => "expired, but its directory is not writable".to_owned(),
        Protection::OtherCluster => format!("belongs to cluster {} (never pruned)", backup.manifest.cluster),
    })
}

/// Whether the rules apply to this backup.
fn counts(backup: &StoredBackup) -> bool {
    let manifest = &backup.manifest;
    is_own(backup)
        && manifest.how == BackupMethod::Live
        && manifest.is_good()
        && !manifest.is_altered()
        && manifest.suspect_reason().is_none()
}

/// The reason why no rule may remove this backup.
fn exempt(backup: &StoredBackup, now: Timestamp) -> Option<String> {
    let reason = match backup.manifest.how {
        _ if backup.manifest.damage.is_some() => "corrupt (never pruned)",
        _ if backup.manifest.is_altered() => "derived from another backup (never pruned)",
        _ if let Some(reason) = backup.manifest.suspect_reason() => {
            return Some(format!("{} (never pruned)", reason.label()));
        }
        BackupMethod::Cold => "offline backup (never pruned)",
        BackupMethod::Added => "imported (never pruned)",
        BackupMethod::Live if backup.manifest.verified.is_none() => "not verified (never pruned)",
        BackupMethod::History if now.duration_since(backup.manifest.taken).as_hours() < HISTORY_DAYS * 24 => {
            return Some(format!("history snapshot (kept for {HISTORY_DAYS} days)"));
        }
        BackupMethod::Live | BackupMethod::History => return None,
    };
    Some(reason.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup_list::BackupList;
    use crate::backup_list::chain::tests::followed;
    use crate::backup_list::samples::during_alarm;
    use crate::backup_list::samples::{keep_last, sample};
    use crate::cluster::member::Id;
    use crate::etcd_files::manifest::{Extracted, Form};
    use crate::etcd_files::suspect::Agreement;
    use crate::etcd_files::v2_export::V2Summary;

    /// One backup each hour, the newest first.
    fn hourly(count: i64) -> Vec<StoredBackup> {
        let newest: Timestamp = "2026-11-20T12:30:00Z".parse().unwrap();
        let at = |hours: i64| newest - jiff::SignedDuration::from_hours(hours);
        (0..count).map(|hours| sample(&format!("b{hours}"), at(hours))).collect()
    }

    const NOW: Timestamp = Timestamp::MAX;

    fn kept(backups: &[StoredBackup], keep: &Keep) -> Vec<String> {
        let fates = decide(backups, keep, NOW).into_iter();
        fates.filter(|fate| fate.keep).map(|fate| fate.name).collect()
    }

    #[test]
    fn each_rule_keeps_the_newest_of_its_periods() {
        let backups = hourly(60);
        let keep = Keep { last: Some(2), daily: Some(3), ..Keep::default() };
        // 12:30 today; the days before end at 23:30.
        assert_eq!(kept(&backups, &keep), ["b0", "b1", "b13", "b37"]);
        let fates = decide(&backups, &keep, NOW);
        assert_eq!(fates[0].why, "newest verified backup, last 1 of 2, daily 1 of 3");
        assert_eq!(fates[2].why, "no rule keeps it");
        let monthly = Keep { monthly: Some(12), ..Keep::default() };
        assert_eq!(kept(&backups, &monthly), ["b0"]);
    }

    #[test]
    fn the_last_v2_keys_stay_while_newer_backups_fail_to_save_them() {
        let mut backups = hourly(4);
        for backup in &mut backups[..2] {
            backup.manifest.source.v2_error = Some("denied".to_owned());
        }
        for backup in &mut backups[2..] {
            backup.manifest.content.v2_keys = Some(V2Summary::default());
        }
        assert_eq!(kept(&backups, &keep_last(1)), ["b0", "b2"]);

        // The keys were dropped, as after a migration to v3.
        backups[0].manifest.source.v2_error = None;
        assert_eq!(kept(&backups, &keep_last(1)), ["b0"]);
    }

    #[test]
    fn the_base_with_the_latest_writes_stays() {
        let expired = |new: StoredBackup| leaving(&[new, followed("old", 10, &[(11, 30)])], &keep_last(1), NOW);

        assert_eq!(expired(followed("new", 20, &[])), [""; 0]);
        assert_eq!(expired(followed("new", 20, &[(11, 30)])), ["old"]);
        assert_eq!(expired(followed("new", 35, &[])), ["old"]);
    }

    #[test]
    fn the_newest_verified_backup_always_stays() {
        let mut backups = hourly(4);
        backups[0].manifest.verified = None;
        backups[1].manifest.damage = Some("page 3".to_owned());
        let none = keep_last(0);
        assert_eq!(kept(&backups, &none), ["b0", "b1", "b2"]);
        assert_eq!(leaving(&backups, &none, NOW), ["b3"]);
    }

    /// It is as old as the backup that it was written from, and has no history.
    #[test]
    fn a_logical_copy_does_not_replace_a_backup() {
        let mut backups = hourly(3);
        backups[0].manifest.taken = backups[1].manifest.taken;
        backups[0].manifest.extracted = Some(Extracted {
            from: "b1".to_owned(),
            applied_entries: 0,
            missing_entries: 0,
            uncertain_entries: 0,
            logical: true,
            ..Extracted::default()
        });
        let one = keep_last(1);
        assert_eq!(kept(&backups, &one), ["b0", "b1"]);
        let backup_list = BackupList { backups, broken: Vec::new() };
        assert_eq!(backup_list.newest_verified(None, NOW).unwrap().manifest.name, "b1");
    }

    #[test]
    fn the_newest_restorable_backup_stays_behind_a_newer_unrestorable_one() {
        let none = keep_last(0);
        for (how, form) in [
            (BackupMethod::Cold, Form::DataDir),
            (BackupMethod::Cold, Form::V2Backup),
            (BackupMethod::Added, Form::DataDir),
        ] {
            let mut backups = hourly(4);
            (backups[0].manifest.how, backups[0].manifest.form) = (how, form);
            backups[1].manifest.damage = Some("page 3".to_owned());
            assert_eq!(kept(&backups, &none), ["b0", "b1", "b2"], "{form:?}");
            let fates = decide(&backups, &none, NOW);
            assert_eq!(fates[0].why, "newest verified backup");
            assert_eq!(fates[2].why, "default backup for recovery");
        }
        // A bare database comes back: it is both.
        let mut backups = hourly(3);
        (backups[0].manifest.how, backups[0].manifest.form) = (BackupMethod::Cold, Form::Database);
        assert_eq!(kept(&backups, &none), ["b0"]);
    }

    /// A recovery never chooses that one automatically: its origin is unknown.
    #[test]
    fn a_newer_file_of_another_tool_does_not_replace_our_newest_backup() {
        let mut backups = hourly(3);
        backups[0].manifest.how = BackupMethod::Added;
        backups[0].manifest.source.cluster_id = None;
        let none = keep_last(0);
        assert_eq!(kept(&backups, &none), ["b0", "b1"]);
        backups[1].manifest.source.cluster_id = None;
        backups[2].manifest.source.cluster_id = None;
        assert_eq!(kept(&backups, &none), ["b0"], "where none tells, the newest is taken");
    }

    #[test]
    fn backups_from_the_future_stay_and_are_not_counted() {
        let backups = hourly(5);
        let two = keep_last(2);
        let now = backups[2].manifest.taken;
        assert_eq!(leaving(&backups, &two, now), ["b4"]);
        let fates = decide(&backups, &two, now);
        assert!(fates[1].why.contains("in the future"), "{fates:?}");
        assert_eq!(fates[2].why, "newest verified backup, last 1 of 2");
        assert!(leaving(&backups, &two, Timestamp::MIN).is_empty());
    }

    /// Its members started again with empty data directories, under a new ID or the same.
    #[test]
    fn the_last_backup_of_a_cluster_always_stays() {
        let one = keep_last(1);
        for (id, reason) in [(0x2b, "the newest one of cluster 1a"), (0x1a, "the highest revision of cluster 1a")] {
            let mut backups = hourly(8);
            for (place, kept) in backups.iter_mut().enumerate() {
                let old = place >= 3;
                kept.manifest.source.cluster_id = Some(Id(if old { 0x1a } else { id }));
                kept.manifest.content.revision = if old { 500 } else { 1 };
            }
            assert_eq!(kept(&backups, &one), ["b0", "b3"]);
            assert_eq!(decide(&backups, &one, NOW)[3].why, reason);
        }
    }

    #[test]
    fn added_and_cold_backups_stay_and_without_rules_everything_stays() {
        let mut backups = hourly(5);
        backups[2].manifest.how = BackupMethod::Added;
        backups[3].manifest.how = BackupMethod::Cold;
        let one = keep_last(1);
        assert_eq!(kept(&backups, &one), ["b0", "b2", "b3"]);
        assert!(leaving(&backups, &Keep::default(), NOW).is_empty());
        assert!(decide(&[], &one, NOW).is_empty());
    }

    #[test]
    fn history_snapshots_displace_no_backup_and_expire_by_age() {
        let mut backups = hourly(4);
        for backup in &mut backups[..2] {
            (backup.manifest.how, backup.manifest.content.revision) = (BackupMethod::History, 99);
        }
        let after = |days: i64| backups[0].manifest.taken + SignedDuration::from_hours(days * 24);
        assert_eq!(leaving(&backups, &keep_last(2), after(13)), [""; 0]);
        assert_eq!(leaving(&backups, &keep_last(0), after(13)), ["b3"]);
        assert_eq!(leaving(&backups, &keep_last(2), after(14)), ["b0", "b1"]);
    }

    #[test]
    fn a_suspect_backup_is_chosen_last_and_displaces_no_other() {
        let mut suspect = during_alarm("suspect", 9, None);
        suspect.manifest.content.revision += 100;
        let good = |name, second| during_alarm(name, second, Some(Agreement::Majority));
        let mut backup_list =
            BackupList { backups: vec![suspect, good("good", 8), good("older", 7)], broken: Vec::new() };
        let now = Timestamp::from_second(10).unwrap();
        let keep = Keep { last: Some(2), ..Keep::default() };
        assert_eq!(leaving(&backup_list.backups, &keep, now), Vec::<String>::new());
        assert_eq!(backup_list.newest_verified(None, now).unwrap().manifest.name, "good");
        assert_eq!(backup_list.find_highest_revision_before(None, now).unwrap().manifest.name, "good");
        backup_list.backups.truncate(1);
        assert_eq!(backup_list.newest_verified(None, now).unwrap().manifest.name, "suspect");
    }
}
