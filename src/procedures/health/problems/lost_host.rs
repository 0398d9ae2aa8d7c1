//! The command for a member whose host is gone for good. `replace-member` without `--host` would need that host.

use super::is_ssh_down;
use crate::base::hint::{Command, etcdops};
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::observed::{MemberSeen, Observed};
use crate::host::service::ServiceSeen;
use crate::observe::Evidence;
use crate::step::explain::{MEMBER, SINGLE_HOST};

/// The hosts among those that responded on which a new member can be added.
pub(crate) fn spares(cluster: &ClusterConfig, observed: &Observed, hosts: &[(String, ServiceSeen)]) -> Vec<String> {
    let is_free = |host: &&Host| {
        let is_idle = hosts.iter().any(|(name, service)| *name == host.name && service.exists && !service.is_active());
        is_idle && host.peer_url.is_some() && observed.on_host(&host.name).is_none_or(|seen| seen.member.is_none())
    };
    cluster.hosts.iter().filter(is_free).map(|host| host.name.clone()).collect()
}

/// Replaces the member on a spare host, or removes it if no spare is left. Each lost member gets another spare.
pub(super) fn command(evidence: &Evidence, seen: &MemberSeen) -> Command {
    let mut lost = evidence.observed.members.iter().filter(|row| row.member.is_some() && is_ssh_down(evidence, row));
    let spare = lost.position(|row| row.host == seen.host).and_then(|index| evidence.spares.get(index));
    let command = match spare {
        Some(spare) => etcdops("replace-member").args([MEMBER, "--host", spare]),
        None => etcdops("remove-member").arg(MEMBER),
    };
    command.args(["--dead", SINGLE_HOST])
}
