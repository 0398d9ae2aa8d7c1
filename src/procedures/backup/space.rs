//! The disk space that the next backups need, and the warning before it runs out. Pure.

use jiff::{SignedDuration, Timestamp};

use super::retention;
use crate::backup_list::BackupList;
use crate::base::hint::{Hint, etcdops};
use crate::base::size::format_bytes;
use crate::cluster::host::{Backups, Keep};
use crate::cluster::observed::Observed;
use crate::etcd_files::BackupMethod;
use crate::findings::problem::{Code, Problem, warning};

/// For the journal of a run, which shares the disk by default. Its plan may name thousands of backups.
const JOURNAL_BYTES: u64 = 4 << 20;

/// The space that one backup needs while it is taken.
pub fn estimate_next_backup(settings: &Backups, store: &BackupList, observed: &Observed) -> u64 {
    let last = store.regular().map(|backup| &backup.manifest).find(|manifest| manifest.how == BackupMethod::Live);
    let database = observed.members.iter().filter_map(|state| state.db_size).max();
    let snapshot = database.or(last.map(|manifest| manifest.size)).unwrap_or(0);

    // The snapshot is deleted only after its encrypted copy is complete.
    let encrypted = match last.and_then(|manifest| manifest.encrypted.as_ref()) {
        _ if settings.encrypt.to.is_empty() => 0,
        Some(earlier) => earlier.size,
        None => snapshot,
    };
    snapshot.saturating_add(encrypted).saturating_add(JOURNAL_BYTES)
}

/// A backup store and its disk at one time.
pub struct StoreUsage<'a> {
    pub settings: &'a Backups,
    pub store: &'a BackupList,
    pub free_bytes: u64,
    pub now: Timestamp,
}

impl StoreUsage<'_> {
    /// Warns while at least one more backup fits. Without retention rules, it warns a day ahead.
    pub fn find_problem(&self, observed: &Observed) -> Option<Problem> {
        let next = estimate_next_backup(self.settings, self.store, observed);
        let has_rules = self.settings.keep != Keep::default();
        let daily_growth = if has_rules { 0 } else { self.measure_last_day() };
        if self.free_bytes >= next.saturating_add(next.max(daily_growth)) {
            return None;
        }

        let mut text = format!(
            "The disk of the backup store has {} free, and a backup needs {}.",
            format_bytes(self.free_bytes),
            format_bytes(next)
        );
        if daily_growth > next {
            text.push_str(&format!(" The store grew by {} in the last day.", format_bytes(daily_growth)));
        }
        Some(warning(Code::BackupStoreNearlyFull, text, self.suggest_cleanup()))
    }

    fn measure_last_day(&self) -> u64 {
        let manifests = self.store.backups.iter().map(|backup| &backup.manifest);
        let recent = manifests.filter(|manifest| {
            let age = self.now.duration_since(manifest.taken);
            manifest.how == BackupMethod::Live && age < SignedDuration::from_hours(24)
        });
        recent.fold(0, |sum, manifest| sum.saturating_add(manifest.stored_size()))
    }

    fn suggest_cleanup(&self) -> Hint {
        let prune = etcdops("backups prune");
        if has_expired_backups(self.settings, self.store, self.now) {
            return prune.into();
        }
        if self.store.regular().nth(1).is_none() {
            return Hint::repair("Free disk space, or set `backups.store` in the inventory to a larger disk.");
        }
        if self.settings.keep == Keep::default() {
            return Hint::repair("Set `backups.keep` in the inventory").and_run(prune);
        }
        Hint::repair("Free disk space, or lower `backups.keep` in the inventory").and_run(prune)
    }
}

/// Whether `backups prune` would free space.
pub fn has_expired_backups(settings: &Backups, store: &BackupList, now: Timestamp) -> bool {
    !retention::leaving(&store.backups, &settings.keep, now).is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup_list::samples::{keep_last, sample};
    use crate::cluster::observed::MemberState;

    const GIB: u64 = 1 << 30;

    /// The problem of a store with 48 hourly backups of 1 GiB.
    fn find_problem(keep: Keep, free_gib: u64, database_gib: u64) -> Option<Problem> {
        let now: Timestamp = "2026-11-20T12:30:00Z".parse().unwrap();
        let mut store = BackupList::default();
        for hours in 0..48 {
            let mut backup = sample(&format!("b{hours}"), now - SignedDuration::from_hours(hours));
            backup.manifest.size = GIB;
            store.backups.push(backup);
        }

        let member = MemberState { db_size: Some(database_gib * GIB), ..MemberState::default() };
        let observed = Observed { members: vec![member], ..Observed::default() };
        let settings = Backups { keep, ..Backups::default() };
        StoreUsage { settings: &settings, store: &store, free_bytes: free_gib * GIB, now }.find_problem(&observed)
    }

    #[test]
    fn a_store_that_keeps_everything_is_reported_a_day_ahead() {
        assert!(find_problem(Keep::default(), 26, 1).is_none());
        let problem = find_problem(Keep::default(), 25, 1).unwrap();
        assert!(problem.hint.to_string().starts_with("Set `backups.keep`"), "{problem:?}");
    }

    #[test]
    fn a_store_with_rules_needs_space_for_two_backups_of_the_present_size() {
        assert!(find_problem(keep_last(48), 3, 1).is_none());
        let grown = find_problem(keep_last(48), 3, 2).unwrap();
        assert!(grown.hint.to_string().contains("lower `backups.keep`"), "{grown:?}");
        assert_eq!(find_problem(keep_last(47), 2, 1).unwrap().hint.to_string(), "etcdops backups prune");
    }
}
