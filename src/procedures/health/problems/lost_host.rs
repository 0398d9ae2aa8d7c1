//! Chooses between `replace-member` and `remove-member` for a member that has lost its host or its data.

use super::is_ssh_down;
use crate::base::hint::{Command, Hint, etcdops};
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::observed::{MemberState, Observed};
use crate::host::service::ServiceState;
use crate::observe::Evidence;
use crate::step::explain::{MEMBER, SINGLE_HOST};
use crate::step::membership::check_can_add;

/// The hosts among those that responded on which a new member can be added.
pub(crate) fn spares(cluster: &ClusterConfig, observed: &Observed, hosts: &[(String, ServiceState)]) -> Vec<String> {
    let is_free = |host: &&Host| {
        let is_idle =
            hosts.iter().any(|(name, service)| *name == host.name && service.unit.exists && !service.is_active());
        is_idle && host.peer_url.is_some() && observed.on_host(&host.name).is_none_or(|state| state.member.is_none())
    };
    cluster.hosts.iter().filter(is_free).map(|host| host.name.clone()).collect()
}

/// Replaces the member on a spare host, or removes it if no spare is left. Each lost member gets another spare.
pub(super) fn command(evidence: &Evidence, state: &MemberState) -> Command {
    let mut lost = evidence.observed.members.iter().filter(|row| row.member.is_some() && is_ssh_down(evidence, row));
    let spare = lost.position(|row| row.host == state.host).and_then(|index| evidence.spares.get(index));
    let command = match spare.filter(|_| can_replace(evidence, state)) {
        Some(spare) => etcdops("replace-member").args([MEMBER, "--host", spare]),
        None => etcdops("remove-member").arg(MEMBER),
    };
    command.args(["--dead", SINGLE_HOST])
}

/// The hint, with a removal and a later addition in place of a replacement that etcd would refuse.
pub(super) fn without_refused_replacement(evidence: &Evidence, state: &MemberState, hint: Hint) -> Hint {
    if can_replace(evidence, state) {
        return hint;
    }
    let in_two_steps = |line: Hint| {
        if line.first_step().is_none_or(|command| command.name() != "replace-member") {
            return line;
        }
        let add = Hint::when("Once all remaining members are healthy", etcdops("add-member").arg(SINGLE_HOST));
        Hint::from(etcdops("remove-member").arg(MEMBER)).line(add)
    };
    hint.lines().map(in_two_steps).collect()
}

/// Whether etcd accepts a new member once this one is removed. Older versions refuse while another voter is down.
fn can_replace(evidence: &Evidence, state: &MemberState) -> bool {
    let id = state.member.as_ref().map(|member| member.id);
    let mut rest = evidence.observed.model();
    rest.members.retain(|member| member.id != id);
    !evidence.observed.quorum_verified || check_can_add(&rest).is_ok()
}
