//! Notes for the operator about the backups of a cluster that has some, or has a configured place for them.

use jiff::Timestamp;

use crate::backup_list::BackupList;
use crate::backup_list::lineage::ClusterFilter;
use crate::base::clock::rfc3339;
use crate::base::hint::{Hint, etcdops};
use crate::etcd_files::Manifest;
use crate::findings::problem::{Code, Problem, warning};

/// From this age on, in hours, the newest verified backup counts as old: one that is taken each day is never that old.
const OLD: i64 = 25;

/// Reports a missing or old verified backup, and one that is dated in the future, whose age is not judged.
pub fn problems(backup_list: &BackupList, whose: impl ClusterFilter, now: Timestamp) -> Vec<Problem> {
    let mut problems = Vec::new();

    match backup_list.newest_for_monitoring(whose, now) {
        Some(newest) if newest.manifest.is_dated_in_future(now) => {}
        Some(newest) => {
            if let Some(age) = too_old(now.duration_since(newest.manifest.taken).as_hours()) {
                let text = format!("The newest verified backup is {age} old.");
                problems.push(warning(Code::BackupOld, text, etcdops("backup")));
            }
        }
        None => {
            let text = "The backup store has no verified backup of this cluster.".to_owned();
            problems.push(warning(Code::BackupMissing, text, etcdops("backup")));
        }
    }

    if let Some(backup) = backup_list.backups.iter().find(|backup| backup.manifest.is_dated_in_future(now)) {
        let Manifest { name, taken, .. } = &backup.manifest;
        problems.push(warning(
            Code::BackupInFuture,
            format!(
                "Backup {name} is dated in the future ({}). The time on this machine is {}.",
                rfc3339(*taken),
                rfc3339(now)
            ),
            Hint::when(
                "Check the clock. Retention never removes this backup, so remove it once newer backups exist",
                etcdops("backups remove").arg(name),
            ),
        ));
    }

    problems
}

/// The formatted age of the backup, if it is old.
pub(super) fn too_old(hours: i64) -> Option<String> {
    match hours {
        ..OLD => None,
        OLD..48 => Some(format!("{hours} hours")),
        _ => Some(format!("{} days", hours / 24)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup_list::samples::sample;
    use crate::cluster::member::Id;
    use crate::findings::problem::Severity;
    use crate::observe::sample::assert_contains;

    #[test]
    fn only_an_old_or_a_missing_backup_is_reported() {
        let now: Timestamp = "2026-11-20T12:00:00Z".parse().unwrap();
        let reported = |hours: i64| {
            let taken = now - jiff::SignedDuration::from_hours(hours);
            let backup_list = BackupList { backups: vec![sample("b", taken)], broken: Vec::new() };
            let found = problems(&backup_list, Some(Id(0x1a)), now);
            found.into_iter().next().map(|problem| (problem.text, problem.hint.to_string()))
        };
        let text = |hours| reported(hours).map(|(text, _)| text);
        assert_eq!(text(24), None);
        assert_eq!(text(30).unwrap(), "The newest verified backup is 30 hours old.");
        assert_eq!(text(100).unwrap(), "The newest verified backup is 4 days old.");
        let (ahead, hint) = reported(-24).unwrap();
        assert_contains(
            &ahead,
            "in the future (2026-11-21T12:00:00Z). The time on this machine is 2026-11-20T12:00:00Z.",
        );
        assert!(hint.ends_with("etcdops backups remove b"), "{hint}");
        let none = problems(&BackupList::default(), None, now);
        assert!(none[0].text.contains("no verified backup") && none[0].severity == Severity::Warning);
    }
}
