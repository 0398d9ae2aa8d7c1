//! `--revision` and `--at`: the state of the keys that a command reads.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use tokio::task::block_in_place;

use super::reader::unreadable_backup_error;
use crate::backup_list::follower::FollowerRecord;
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::clock;
use crate::base::hint::{Hint, etcdops};
use crate::base::moment::Moment;
use crate::cluster::host::ClusterConfig;
use crate::procedures::backup::store::{BackupStore, read_follower_record};
use crate::session::Failure;
use crate::ui::Ui;

/// A follower stores a write within 2 seconds, and then records that.
const MAX_WAIT: SignedDuration = SignedDuration::from_secs(5);
const POLL_PERIOD: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug)]
pub(crate) enum Point<'a> {
    Revision(u64),
    Time(&'a Moment),
}

impl<'a> Point<'a> {
    /// The two flags exclude each other.
    pub(crate) fn from_flags(revision: Option<u64>, at: Option<&'a Moment>) -> Option<Self> {
        revision.map(Self::Revision).or(at.map(Self::Time))
    }
}

/// The record of the follower. If one is running, this waits until it has stored the writes up to `time`.
///
/// List the backups afterwards, so that their chains go at least as far as the record says.
pub(crate) async fn wait_for_follower(cluster: &ClusterConfig, time: Timestamp) -> Option<FollowerRecord> {
    let dir = cluster.backup_store_dir()?;
    loop {
        let record = read_follower_record(&dir)?;
        let is_running = !record.is_ended && clock::now().duration_since(record.confirmed).abs() < MAX_WAIT;
        if record.confirmed >= time || !is_running {
            return Some(record);
        }
        tokio::time::sleep(POLL_PERIOD).await;
    }
}

/// The backup whose chain has the state at this time. `named` is the only candidate, if it is given.
pub(crate) fn choose_base<'s>(
    store: &'s BackupList,
    follower: Option<&FollowerRecord>,
    named: Option<&'s StoredBackup>,
    at: &Moment,
) -> Result<&'s StoredBackup, Failure> {
    let time = at.timestamp();
    let refuse = |reason: &str| Failure::refused(format!("cannot read the keys as of {at}: {reason}"));

    let mut candidates: Vec<&StoredBackup> = store.list_bases_before(time).collect();
    if let Some(named) = named {
        let name = &named.manifest.name;
        if named.manifest.taken > time {
            return Err(
                refuse(&format!("backup {name} was taken later")).hint("repeat this command without naming a backup")
            );
        }
        candidates = vec![named];
    }

    if let Some(base) = candidates.iter().find(|backup| store.reaches(backup, time, follower)) {
        return Ok(base);
    }

    let end_of = |backup: &StoredBackup| backup.at_chain_end().map_or(backup.manifest.taken, |end| end.manifest.taken);
    let Some(nearest) = candidates.into_iter().rev().max_by_key(|backup| end_of(backup)) else {
        return Err(refuse("no backup is that old").hint(etcdops("backups list")));
    };

    let (name, revision) = (&nearest.manifest.name, nearest.last_revision());
    let mut failure = refuse("no stored changes reach that time").cause(format!(
        "The last state before it is revision {revision} of backup {name}, from {}.",
        at.format_other(end_of(nearest))
    ));
    match nearest.chain.as_ref().map(|chain| &chain.ends_early) {
        Some(Some(reason)) => failure = failure.cause(format!("Its changes end early, because {reason}.")),
        None if follower.is_none() => failure = failure.cause("Only `backup --follow` stores the times of writes."),
        _ => {}
    }
    Err(failure
        .hint(Hint::text(format!("repeat this command for backup {name}, with --revision {revision} instead of --at"))))
}

/// The revision of the keys at this time, in the chain of `base`. Tells the operator which one it is.
pub(crate) fn find_revision(ui: &Ui, store: &BackupStore, base: &StoredBackup, at: &Moment) -> Result<u64, Failure> {
    let name = &base.manifest.name;
    let found = block_in_place(|| store.find_revision_at(base, at.timestamp()));
    let found = found.map_err(|damage| unreadable_backup_error(name, &damage))?;

    let revision = found.revision;
    let origin = match found.written {
        Some(time) => format!("written at {}", at.format_other(time)),
        None => format!("as in backup {name}"),
    };
    ui.info(&format!("At {at}, the cluster was at revision {revision}\n({origin})."));

    if found.is_next_late {
        ui.warn(&format!(
            "the follower was disconnected when revision {} was written. It may be from before that time, and is left out.",
            revision + 1
        ));
    }
    Ok(revision)
}

/// Warns if a revision comes from a chain that has failed its verification.
pub(crate) fn warn_of_mismatch(ui: &Ui, backup: &StoredBackup, revision: u64) {
    if let Some(mismatch) = backup.manifest.chain_mismatch.as_ref().filter(|_| backup.needs_chain_for(revision)) {
        ui.warn_once(&format!(
            "the changes of backup {} may be wrong. At revision {}, they differ from backup {}.",
            backup.manifest.name, mismatch.revision, mismatch.backup
        ));
    }
}
