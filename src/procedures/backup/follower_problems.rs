//! The problems of the continuous backup that `health` reports. Pure.

use jiff::{SignedDuration, Timestamp};

use crate::backup_list::follower::{FollowerProcess, FollowerRecord};
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::{format_count, format_seconds};
use crate::base::printable::escape_line;
use crate::base::quote::join;
use crate::cluster::host::OffSite;
use crate::findings::problem::{Code, Problem, warning};

/// This allows for an election, a restart of the follower, and the clocks of machines that share a store.
const MAX_LAG: SignedDuration = SignedDuration::from_mins(1);
const MAX_OFF_SITE_LAG: SignedDuration = SignedDuration::from_mins(5);
/// The time that a new follower has for its first base, and for the upload of that base.
const START_TIME: SignedDuration = SignedDuration::from_mins(15);

/// Reports a follower whose changes are behind the cluster, here or off-site. The cluster must have quorum.
pub fn find_lag(record: &FollowerRecord, store: &BackupList, places: &[OffSite], now: Timestamp) -> Vec<Problem> {
    if record.is_ended {
        return Vec::new();
    }
    let age = |time: Timestamp| format_seconds(now.duration_since(time).as_secs());
    let cause = |error: &Option<String>| error.as_ref().map_or_default(|text| format!(" Cause: {}", escape_line(text)));
    let is_starting = now.duration_since(record.process.started) < START_TIME;
    let follower = format!("The follower on {}", escape_line(&record.process.machine));

    let text = match record.find_restore_point(store) {
        Some(point) if now.duration_since(point.time) > MAX_LAG => {
            Some(format!("{follower} is behind. A restore would lose the writes of the last {}.", age(point.time)))
        }
        None if !record.bases.is_empty() || !is_starting => Some(format!("{follower} has no usable base backup.")),
        _ => None,
    };
    if let Some(text) = text {
        return vec![warning(Code::FollowerBehind, text + &cause(&record.error), suggest_restart(&record.process))];
    }

    let mut problems = Vec::new();
    for OffSite { to, .. } in places {
        let copied = record.copies.get(to).cloned().unwrap_or_default();
        let text = match copied.confirmed {
            Some(time) if now.duration_since(time) > MAX_OFF_SITE_LAG => {
                format!("The changes in {to} lack the writes of the last {}.", age(time))
            }
            None if !is_starting => format!("No changes have been copied to {to} yet."),
            _ => continue,
        };
        problems.push(warning(Code::FollowerBehind, text + &cause(&copied.error), etcdops("backups sync")));
    }
    problems
}

fn suggest_restart(process: &FollowerProcess) -> Hint {
    let machine = escape_line(&process.machine);
    let account = if process.service.is_some() && !process.is_user_unit { "root" } else { &process.account };
    let place = format!("as {} on {machine}", escape_line(account));

    let restart = match &process.service {
        Some(service) => {
            let manager = process.is_user_unit.then_some("--user");
            let argv: Vec<&str> = ["systemctl"].into_iter().chain(manager).chain(["restart", service]).collect();
            Hint::text(format!("Restart it, {place}: {}", escape_line(&join(&argv))))
        }
        None => Hint::when(format!("Start it again, {place}"), etcdops("backup").arg("--follow")),
    };
    restart.or(Hint::when("If it is no longer wanted", etcdops("backup").args(["--follow", "--remove-timer"])))
}

/// Reports each chain that has given other keys than the next backup.
pub fn find_mismatches(store: &BackupList) -> Vec<Problem> {
    let mut problems = Vec::new();
    for StoredBackup { manifest, .. } in &store.backups {
        let Some(mismatch) = &manifest.chain_mismatch else { continue };
        let name = &manifest.name;
        let text = format!(
            "The changes of backup {name} differ from backup {} in {} at revision {}. One of them is wrong.",
            escape_line(&mismatch.backup),
            format_count(mismatch.keys, "key", "keys"),
            mismatch.revision,
        );

        let compare = etcdops("backups diff").args([name, &mismatch.backup]).arg("--revision").arg(mismatch.revision);
        let hint = Hint::when("List the keys", compare)
            .line(Hint::after("Once the cause is known, end this alert", etcdops("backups remove").arg(name)));
        problems.push(warning(Code::ChainMismatch, text, hint));
    }
    problems
}

#[cfg(test)]
mod tests;
