//! Advice for a person at a terminal. A note is not a problem: JSON, monitoring output and exit codes never include it.

use super::verdict::{ClusterVerdict, Health};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::Observed;
use crate::etcd_files::Shelf;
use crate::findings::problem::Code;

/// A fact, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    pub text: String,
    pub hint: Hint,
}

/// For a healthy cluster that has no backup on this machine. Backups may be taken with another tool, so it is no warning.
pub fn no_backup(cluster: &ClusterConfig, health: &Health, backups: &Shelf) -> Option<Note> {
    let is_reported = health.report.problems().any(|problem| problem.code == Code::BackupMissing);
    (health.verdict == ClusterVerdict::Healthy && backups.regular().next().is_none() && !is_reported).then(|| Note {
        text: format!("This machine has no backup of {}.", cluster.name),
        hint: etcdops("backup").into(),
    })
}

/// For a cluster with one member whose inventory has further hosts. `dead`: the hosts that were declared dead.
pub fn single_member(cluster: &ClusterConfig, observed: &Observed, health: &Health, dead: &[String]) -> Option<Note> {
    let members = || observed.members.iter().filter(|seen| seen.member.is_some());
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
