//! Advice for a person at a terminal. A note is not a problem: JSON, monitoring output and exit codes never include it.

use jiff::{SignedDuration, Timestamp};

use super::verdict::{ClusterVerdict, Health};
use crate::backup_list::BackupList;
use crate::base::clock::rfc3339;
use crate::base::hint::{Hint, etcdops};
use crate::base::printable::escape_line;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::Observed;
use crate::findings::problem::Code;
use crate::observe::known_runs::KnownRuns;

/// How long a recovery by another account is mentioned.
const RECENT: SignedDuration = SignedDuration::from_hours(24);

/// A fact, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    pub text: String,
    pub hint: Hint,
}

/// For a healthy cluster that has no backup on this machine. Backups may be taken with another tool, so it is no warning.
pub fn no_backup(cluster: &ClusterConfig, health: &Health, backups: &BackupList, runs: &KnownRuns) -> Option<Note> {
    let is_reported = health.has(Code::BackupMissing);
    let elsewhere = backup_elsewhere(runs).map_or_default(|sentence| format!(" {sentence}"));
    (health.verdict == ClusterVerdict::Healthy && backups.regular().next().is_none() && !is_reported).then(|| Note {
        text: format!("This machine has no backup of {}.{elsewhere}", cluster.name),
        hint: etcdops("backup").into(),
    })
}

/// Where the last backup is that a run of another account has recorded on the hosts.
pub fn backup_elsewhere(runs: &KnownRuns) -> Option<String> {
    let mut others = runs.all().iter().filter(|run| run.source_host.is_some()).map(|run| &run.summary);
    let (run, backup) = others.find_map(|run| Some((run, run.changes.backup.as_ref()?)))?;
    Some(escape_line(&format!("{} saved one at {} as {}.", run.operator.who, rfc3339(run.began), backup.path)))
}

/// The last recovery, if another account has finished it within a day.
pub fn recovery_elsewhere(runs: &KnownRuns, now: Timestamp) -> Option<Note> {
    let last = runs.all().iter().find(|run| run.summary.is_recovery() && run.summary.rewrites_history())?;
    let run = &last.summary;
    let what = match &run.changes.restored {
        Some(backup) => format!("restored backup {backup}"),
        None => "recovered the cluster".to_owned(),
    };
    (last.source_host.is_some() && run.is_done() && now.duration_since(run.last) < RECENT).then(|| Note {
        text: format!("{} {what} at {}.", run.operator.who, rfc3339(run.last)),
        hint: Hint::when("For details", etcdops("runs show").arg(run.run.to_string())),
    })
}

/// For a check without a last known state.
pub fn first_check(cluster: &ClusterConfig) -> Note {
    let text =
        format!("This account has not checked {} before, so an earlier loss of data is not detected.", cluster.name);
    Note { text, hint: Hint::default() }
}

/// For a cluster with one member whose inventory has further hosts. `dead`: the hosts that were declared dead.
pub fn single_member(cluster: &ClusterConfig, observed: &Observed, health: &Health, dead: &[String]) -> Option<Note> {
    let members = || observed.members.iter().filter(|state| state.member.is_some());
    if health.verdict != ClusterVerdict::Healthy || members().count() != 1 {
        return None;
    }
    let used = members().next()?.host.as_ref()?;
    let is_proxy = |url: &String| observed.proxies.iter().any(|proxy| proxy.url == *url);
    let mut hosts = cluster.hosts.iter().filter(|host| !host.client_url.as_ref().is_some_and(is_proxy));
    let spare = hosts.find(|host| host.name != *used && !dead.contains(&host.name))?;
    Some(Note {
        text: format!("{} has only one member and cannot survive its failure.", cluster.name),
        hint: Hint::when("To add a member", etcdops("add-member").arg(&spare.name)),
    })
}
