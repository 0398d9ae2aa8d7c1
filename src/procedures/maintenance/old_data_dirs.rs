//! Decides which data directories and files that earlier runs left on hosts can be deleted.

mod covers;
mod history;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use self::covers::Coverage;
pub use self::covers::Covers;
use crate::backup_list::BackupList;
use crate::base::duration::Span;
use crate::base::hint::etcdops;
use crate::base::join::join_all;
use crate::base::size;
use crate::base::sort::{CollectMap, StableSort};
use crate::cluster::host::Host;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::findings::problem::{Code, Problem, notice};
use crate::observe::query_hosts;
use crate::op::data_dir::DataDirState;
use crate::op::host::old_data_dirs::LeavingData;
use crate::op::host::{OldDataDir, OldDataDirList};
use crate::op::{self, CallError};
use crate::transport::{Transport, query_host};

/// A host, and what is on it.
pub type OldDataOnHost = (String, Result<OldDataDirList, CallError>);

/// Queries the hosts in parallel. `with_last_entry` also reads the last entry of each data directory, which is slower.
pub async fn ask(
    hosts: &[&Host],
    transport: &dyn Transport,
    timeout: Span,
    with_last_entry: bool,
) -> Vec<OldDataOnHost> {
    query_hosts(hosts, op::ListOldDataDirs { read_contents: with_last_entry }, transport, timeout).await
}

/// Reports old data directories and their size. Hosts that do not respond are reported elsewhere.
pub fn problems(found: &[OldDataOnHost]) -> Vec<Problem> {
    let problems = found.iter().filter_map(|(host, state)| {
        let data_dirs = &state.as_ref().ok()?.entries;
        let total = data_dirs.iter().map(|data_dir| data_dir.size).sum();
        let paths: Vec<String> = data_dirs
            .iter()
            .map(|data_dir| format!("{} ({})", data_dir.path, size::format_bytes(data_dir.size)))
            .collect();
        (!paths.is_empty()).then(|| {
            let total = size::format_bytes(total);
            let paths = paths.join(", ");
            notice(
                Code::OldData,
                format!("{host}: old data of earlier runs takes {total}: {paths}"),
                etcdops("clean").arg("--plan"),
            )
        })
    });
    problems.collect()
}

/// Whether an old data directory can be deleted, and why.
#[derive(Clone, Debug, PartialEq)]
pub struct CleanupDecision {
    pub host: String,
    pub data_dir: OldDataDir,
    pub is_removable: bool,
    pub reason: String,
    /// It may be deleted only after it was saved as a backup.
    pub needs_backup: bool,
    /// `recover --put-back` could use it now.
    pub put_back: bool,
}

/// An old data directory is removable only if all its entries are certainly in a healthy member, a verified backup, or
/// another directory that is kept.
pub fn decide(
    found: &[OldDataOnHost],
    mut covers: Covers,
    observed: &Observed,
    backup_list: &BackupList,
) -> Vec<CleanupDecision> {
    let states = found.iter().filter_map(|(host, state)| Some((host, &state.as_ref().ok()?.entries)));
    let mut data_dirs: Vec<(&String, &OldDataDir)> =
        states.flat_map(|(host, data_dirs)| data_dirs.iter().map(move |data_dir| (host, data_dir))).collect();
    // The newest first: it may cover the others.
    let last = |data_dir: &OldDataDir| data_dir.contents.as_ref().map(|held| (held.last_index, held.last_term));
    data_dirs.stable_sort_by_key(|(host, data_dir)| (Reverse(last(data_dir)), *host, &data_dir.path));

    let mut decisions: Vec<CleanupDecision> = Vec::new();
    for (host, data_dir) in data_dirs {
        let coverage = covers.find(data_dir);
        let judged = if data_dir.is_binary && !data_dir.in_use {
            judge_binaries(host, data_dir, observed)
        } else {
            judge(data_dir, &coverage, backup_list)
        };
        let is_removable = judged.is_ok();
        let needs_backup = is_removable && matches!(coverage, Coverage::Likely(_));

        // Coverage is transitive, which matters if members were replaced one after another.
        match coverage {
            Coverage::Verified(name, _) => covers.add(data_dir, name),
            _ if needs_backup || !is_removable => covers.add(data_dir, format!("{} on {host}", data_dir.path)),
            _ => {}
        }

        let (Ok(reason) | Err(reason)) = judged;
        decisions.push(CleanupDecision {
            host: host.clone(),
            data_dir: data_dir.clone(),
            is_removable,
            reason,
            needs_backup,
            put_back: false,
        });
    }

    keep_logs_with_their_data(&mut decisions);
    decisions.stable_sort_by(|one, other| (&one.host, &one.data_dir.path).cmp(&(&other.host, &other.data_dir.path)));
    decisions
}

/// Lets the old data that would be kept leave as a backup instead. So does data that `recover --put-back` could use.
pub fn move_kept_data(decisions: &mut [CleanupDecision]) {
    for decision in decisions.iter_mut().filter(|decision| decision.data_dir.can_move()) {
        if !decision.is_removable || decision.put_back {
            decision.is_removable = true;
            decision.needs_backup = true;
        }
    }
    keep_logs_with_their_data(decisions);
}

/// The data that must be saved before it is deleted. A separate WAL is saved in one archive with its data directory.
pub fn list_moves(decisions: &[&CleanupDecision]) -> Vec<LeavingData> {
    let moved = || decisions.iter().filter(|decision| decision.needs_backup);
    let mut leaving = Vec::new();
    for decision in moved().filter(|decision| !moved().any(|data| is_wal_of(decision, data))) {
        let wal = moved().find(|wal| is_wal_of(wal, decision));
        leaving.push(LeavingData {
            host: decision.host.clone(),
            path: decision.data_dir.path.clone(),
            wal_dir: wal.map(|wal| wal.data_dir.path.clone()),
            run: None,
        });
    }
    leaving
}

/// Marks data directories with which etcd could start again, on hosts without a healthy member. Those on hosts that do
/// not respond are not marked.
pub async fn find_put_back(
    decisions: &mut [CleanupDecision],
    observed: &Observed,
    transport: &dyn Transport,
    timeout: Span,
) {
    let hosts: BTreeSet<String> = decisions
        .iter()
        .filter(|decision| decision.data_dir.contents.is_some() && !healthy_on(observed, &decision.host))
        .map(|decision| decision.host.clone())
        .collect();
    let queries = hosts.iter().map(async |host| (host, query_host(host, op::ReadDataDir, transport, timeout).await));
    let read: BTreeMap<&String, Result<DataDirState, CallError>> = join_all(queries).await.into_iter().collect_map();
    for decision in decisions {
        let startable = read.get(&decision.host).into_iter().flatten().flat_map(|data_dir| &data_dir.set_aside);
        decision.put_back = startable.into_iter().any(|copy| copy.path == decision.data_dir.path);
    }
}

/// Whether `recover --put-back` could use this data directory, or the one whose WAL it is.
pub fn is_for_put_back(decision: &CleanupDecision, all: &[&CleanupDecision]) -> bool {
    decision.put_back || all.iter().any(|data| data.put_back && is_wal_of(decision, data))
}

/// Like `judge`, for binaries. They can be downloaded again, but those that an upgrade replaced allow the quickest
/// rollback.
fn judge_binaries(host: &str, data_dir: &OldDataDir, observed: &Observed) -> Result<String, String> {
    if !data_dir.path.contains("/programs-before-") {
        return Ok("binary uploaded by a run".to_owned());
    }
    if healthy_on(observed, host) {
        return Ok("binaries from before an upgrade, and etcd is healthy".to_owned());
    }
    Err("binaries from before an upgrade, kept until etcd is healthy".to_owned())
}

fn healthy_on(observed: &Observed, host: &str) -> bool {
    let mut members = observed.members.iter();
    members.any(|state| state.standing == MemberHealth::Healthy && state.host.as_deref() == Some(host))
}

/// Returns the reason to delete the directory (`Ok`) or to keep it (`Err`).
fn judge(data_dir: &OldDataDir, coverage: &Coverage, backup_list: &BackupList) -> Result<String, String> {
    if data_dir.is_needed {
        return Err(format!("an unfinished run needs it: {}", etcdops("runs list")));
    }
    if data_dir.in_use {
        let run = data_dir.run.as_deref().unwrap_or("a run");
        return Err(format!("{run} is unfinished"));
    }
    if data_dir.is_empty {
        return Ok("contains no files".to_owned());
    }
    let name = data_dir.path.rsplit('/').next();
    if name.is_some_and(|name| name.starts_with(".etcdops-") || name.ends_with(".etcdops-part")) {
        return Ok("left by an interrupted upload or restore".to_owned());
    }

    if let Some(sha256) = &data_dir.backup {
        let mut manifests = backup_list.backups.iter().map(|backup| &backup.manifest);
        return match manifests.find(|manifest| manifest.is_good() && manifest.sha256 == *sha256) {
            Some(manifest) => Ok(format!("made from backup {}", manifest.name)),
            None if data_dir.is_archive() => Err("may be the only copy of the old data of another host".to_owned()),
            None => Err("no verified backup has the same content".to_owned()),
        };
    }

    let Some(held) = &data_dir.contents else {
        return Err("contains no database".to_owned());
    };
    let Some(cluster) = held.cluster.filter(|_| held.is_intact()) else {
        return Err(format!("it cannot be read: {}", held.damage.join("; ")));
    };
    if held.is_blank() {
        return Ok("contains no writes".to_owned());
    }

    match coverage {
        Coverage::Verified(name, _) => Ok(format!("{name} has all of its data")),
        Coverage::Likely(name) => Ok(format!("cannot be compared with {name}, so it is saved as a backup first")),
        Coverage::None => {
            Err(format!("may be the only copy of its data (cluster {cluster}, revision {})", held.revision))
        }
    }
}

/// A log that was moved aside with a data directory goes or stays with it.
fn keep_logs_with_their_data(decisions: &mut [CleanupDecision]) {
    let data: Vec<_> = decisions.iter().filter(|decision| decision.data_dir.contents.is_some()).cloned().collect();
    for decision in decisions {
        if let Some(data) = data.iter().find(|data| is_wal_of(decision, data)) {
            decision.is_removable = data.is_removable;
            decision.needs_backup = data.needs_backup;
            decision.reason = format!("WAL of {}", data.data_dir.path);
        }
    }
}

/// Data and WAL that were moved aside together have names with the same ending.
fn is_wal_of(wal: &CleanupDecision, data: &CleanupDecision) -> bool {
    let OldDataDir { path, contents, backup, is_binary, .. } = &wal.data_dir;
    let Some((_, ending)) = path.rsplit_once(".etcdops-") else { return false };

    let may_be_wal = contents.is_none() && backup.is_none() && !is_binary;
    let has_same_ending = data.data_dir.path.rsplit_once(".etcdops-").is_some_and(|(_, other)| other == ending);
    may_be_wal && wal.host == data.host && data.data_dir.contents.is_some() && has_same_ending
}
