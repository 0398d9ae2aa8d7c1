//! Judges by ports whether a unit runs another etcd than the member of its host.

use std::collections::BTreeSet;

use super::{ADVERTISED, Mismatch, Misplaced, PlacementCheck};
use crate::base::quote::{join, quote};
use crate::cluster::host::Host;
use crate::cluster::inventory::address::parse_url;
use crate::cluster::observed::MemberHealth;
use crate::host::service::{ActiveState, ServiceState};
use crate::host::settings::next_start::LISTENERS;
use crate::host::settings::next_start::needs::OutsideProcess;

/// The placeholder for a unit whose name is not known yet, in a line to correct.
const NAME: &str = "NAME";

pub fn parse_url_ports<U: AsRef<str>>(urls: impl IntoIterator<Item = U>) -> BTreeSet<u16> {
    urls.into_iter().filter_map(|url| Some(parse_url(url.as_ref())?.port)).collect()
}

/// The ports at which the etcd of this unit listens, or at which others find it. Empty: they are not known.
fn list_service_ports(service: &ServiceState) -> BTreeSet<u16> {
    let read_error = if service.process.main_pid.is_some() { &service.process.read_error } else { &service.unreadable };
    if service.settings.is_empty() || read_error.is_some() {
        return BTreeSet::new();
    }

    // The metrics port does not identify a member.
    let listens = LISTENERS
        .iter()
        .filter(|listener| listener.key != "listen-metrics-urls")
        .map(|listener| service.setting(listener.key).unwrap_or(listener.default));
    let advertised = ADVERTISED.iter().filter_map(|key| service.setting(key));
    parse_url_ports(listens.chain(advertised).flat_map(|urls| urls.split(',')))
}

/// Whether the unit clearly belongs to another etcd than the member with these ports.
fn has_other_ports(service: &ServiceState, member_ports: &BTreeSet<u16>) -> bool {
    let own = list_service_ports(service);
    !own.is_empty() && !member_ports.is_empty() && own.is_disjoint(member_ports)
}

/// Whether another etcd than the member with these ports runs in the unit. Ports in a file that was changed after the start are not open yet.
pub fn runs_other_etcd(service: &ServiceState, member_ports: &BTreeSet<u16>) -> bool {
    service.process.main_pid.is_some()
        && !service.network.ports_open.is_empty()
        && has_other_ports(service, member_ports)
}

impl PlacementCheck<'_> {
    /// Detects that the unit runs another etcd than the host's member, or is stopped although that member responds. This
    /// needs no access to the member's process, and so cannot name the right unit.
    pub(super) fn find_wrong_unit(&self, host: &Host, service: &ServiceState) -> Option<Misplaced> {
        let ports = self.list_member_ports(host);
        let responds =
            || self.observed.on_host(&host.name).is_some_and(|state| state.standing != MemberHealth::Unreachable);
        let is_stopped = service.process.main_pid.is_none()
            && matches!(service.unit.active, ActiveState::Inactive | ActiveState::Failed);
        // A member that was stopped a moment ago may have responded before.
        let is_elsewhere = || !service.network.ports_open.is_empty() || has_other_ports(service, &ports);

        let unit_state = if runs_other_etcd(service, &ports) {
            format!("has port {}", format_ports(&list_service_ports(service)))
        } else if service.unit.exists && is_stopped && responds() && is_elsewhere() && !service.has_foreign_listener() {
            format!("is {}", service.unit.active)
        } else {
            return None;
        };

        let name = &host.name;
        let unit = &host.service.unit;
        Some(Misplaced {
            host: name.clone(),
            text: format!(
                "the unit `{unit}` on {name} {unit_state}, and the member there has port {}: it runs in another unit",
                format_ports(&ports)
            ),
            line: format_unit_line(name),
            cluster_line: None,
            wrong: Mismatch::Service,
            stop_outside: None,
        })
    }

    /// The ports of the host's members, and of its URLs in the inventory. A loopback address there may be the end of a tunnel.
    pub(super) fn list_member_ports(&self, host: &Host) -> BTreeSet<u16> {
        let members = self.members_on(&host.name);
        let listed = parse_url_ports(members.flat_map(|member| member.peer_urls.iter().chain(&member.client_urls)));
        let is_remote = |url: &&String| parse_url(url).is_some_and(|at| !at.is_loopback());
        let in_inventory = parse_url_ports([&host.peer_url, &host.client_url].into_iter().flatten().filter(is_remote));
        &listed | &in_inventory
    }
}

/// Detects an etcd that was started by hand and has the unit's data open.
pub(super) fn find_etcd_outside_unit(host: &Host, service: &ServiceState) -> Option<Misplaced> {
    let OutsideProcess { pid, user } = service.start_environment.needs.outside_unit.as_ref()?;
    let mut commands = format!("kill {pid} && tail --pid={pid} -f /dev/null");
    // The files that it has written may belong to another user.
    if let Some(owner) = service.unit.user.as_ref().filter(|owner| *owner != user) {
        let directories = join(service.storage.data_dir.iter().chain(&service.storage.wal_dir));
        commands += &format!(" && chown -R {}: {directories}", quote(owner));
    }
    Some(Misplaced {
        host: host.name.clone(),
        text: format!("etcd on {} (pid {pid}) runs as {user} outside the unit `{}`", host.name, host.service.unit),
        line: String::new(),
        cluster_line: None,
        wrong: Mismatch::Service,
        stop_outside: Some(commands),
    })
}

/// The line that names the unit of a host.
pub(super) fn format_unit_line(host: &str) -> String {
    format!("{host}: {{service: {{unit: {NAME}}}}}")
}

fn format_ports(ports: &BTreeSet<u16>) -> String {
    let ports: Vec<String> = ports.iter().map(u16::to_string).collect();
    ports.join(", ")
}

#[cfg(test)]
mod tests {
    use super::super::tests::{member, numbered_etcd, running_etcd};
    use super::*;
    use crate::cluster::host::{ClusterConfig, Shell};
    use crate::cluster::inventory::ClusterEntry;
    use crate::cluster::observed::{LastKnownState, MemberState, Observed};
    use crate::host::service::NetworkState;

    fn wrong_unit(in_unit: &ServiceState, listed: &ServiceState, standing: MemberHealth) -> Option<Misplaced> {
        let host = Host { shell: Shell::Local, ..Host::named("etcd-1") };
        let cluster = ClusterConfig { hosts: vec![host], ..ClusterEntry::empty("events").config };
        let state = MemberState {
            member: Some(member(1, listed)),
            host: Some("etcd-1".to_owned()),
            standing,
            ..MemberState::unreachable("")
        };
        let observed = Observed { members: vec![state], ..Observed::default() };
        let before = LastKnownState::default();
        PlacementCheck::new(&cluster, &observed, &before).find_misplaced(&cluster.hosts[0], &|_| Some(in_unit))
    }

    /// Kubernetes often has a second cluster, for its events, on the same hosts.
    #[test]
    fn the_unit_of_another_cluster_on_the_same_host_is_found() {
        let mut main = numbered_etcd(1);
        main.process.main_pid = Some(7);
        main.network.ports_open = vec![2379, 2380];
        let mut off = numbered_etcd(1);
        off.unit.active = ActiveState::Inactive;
        let events = running_etcd("events-1", "http://etcd-1:2480", "http://etcd-1:2479");
        let found = wrong_unit(&main, &events, MemberHealth::Healthy).unwrap();
        assert_eq!(
            found.text,
            "the unit `etcd` on etcd-1 has port 2379, 2380, and the member there has port 2479, 2480: it runs in another unit"
        );
        assert_eq!(found.line, "etcd-1: {service: {unit: NAME}}");
        assert!(wrong_unit(&main, &events, MemberHealth::Unreachable).is_some(), "the member is stopped");
        assert!(wrong_unit(&off, &events, MemberHealth::Healthy).is_some(), "only the other one is stopped");
        let mut held = off.clone();
        held.network.ports_open = vec![2379];
        assert!(
            wrong_unit(&held, &numbered_etcd(1), MemberHealth::Healthy).is_some(),
            "a second unit has the same ports"
        );

        assert_eq!(wrong_unit(&main, &numbered_etcd(1), MemberHealth::Healthy), None);
        assert_eq!(wrong_unit(&off, &events, MemberHealth::Unreachable), None, "both are stopped");
        assert_eq!(
            wrong_unit(&off, &numbered_etcd(1), MemberHealth::Healthy),
            None,
            "it was stopped after it had answered"
        );
        let mapped = ServiceState { settings: events.settings.clone(), ..main.clone() };
        assert_eq!(wrong_unit(&mapped, &events, MemberHealth::Healthy), None, "a container maps the ports");
        let changed = ServiceState { network: NetworkState { ports_open: Vec::new(), ..main.network }, ..main };
        assert_eq!(wrong_unit(&changed, &events, MemberHealth::Healthy), None, "not in force yet");
        let balanced = running_etcd("etcd-1", "http://etcd-1:2380", "https://etcd:443");
        assert_eq!(wrong_unit(&changed, &balanced, MemberHealth::Healthy), None);
    }
}
