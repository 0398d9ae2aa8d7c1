//! Finds hosts whose ssh or unit leads to another etcd than that of their member. A plan for such a host would change the wrong one.

mod ids;
mod ports;
mod service;

pub use ids::{IDENTITY, SAME_CLUSTER};
use ports::{find_etcd_outside_unit, format_unit_line};
pub use ports::{parse_url_ports, runs_other_etcd};
pub use service::{SAME_SERVICE, SERVICE_MOVED};

use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::{ClusterConfig, Host, Shell};
use crate::cluster::inventory::address::parse_url;
use crate::cluster::member::Member;
use crate::cluster::member_lookup::find_observed_host;
use crate::cluster::observed::{LastKnownState, Observed};
use crate::host::service::ServiceState;

/// The settings with the URLs at which peers and clients reach a member.
const ADVERTISED: [&str; 2] = ["initial-advertise-peer-urls", "advertise-client-urls"];

/// The inspected service of a host, if the host has responded.
type ServiceLookup<'f, 's> = &'f dyn Fn(&str) -> Option<&'s ServiceState>;

/// The part of a host's entry that does not match its member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mismatch {
    Ssh,
    Service,
    /// The member is stopped, so the evidence is indirect. The operator may have moved it on purpose.
    ServiceOfStopped,
}

/// A host of the inventory that leads to another etcd.
#[derive(Debug, PartialEq, Eq)]
pub struct Misplaced {
    pub host: String,
    pub text: String,
    /// The correct line below `hosts:` of the inventory. Empty: no line would be correct.
    pub line: String,
    /// The `service:` line for the whole cluster, if it corrects all hosts at once.
    pub cluster_line: Option<String>,
    pub wrong: Mismatch,
    /// The commands that stop an etcd which runs outside its unit. The inventory is correct then.
    pub stop_outside: Option<String>,
}

impl Misplaced {
    pub fn hint(&self, cluster: &str) -> Hint {
        self.advice_if_moved().into_iter().fold(self.describe_correction(cluster), Hint::line)
    }

    /// The advice for an inventory that is right although the evidence is against it.
    pub fn advice_if_moved(&self) -> Option<String> {
        let advice = || format!("If etcd was moved on purpose, start it with --accept {SERVICE_MOVED}.");
        (self.wrong == Mismatch::ServiceOfStopped).then(advice)
    }

    fn describe_correction(&self, cluster: &str) -> Hint {
        if let Some(commands) = &self.stop_outside {
            let stop = Hint::repair(format!("On {}: {commands}", self.host));
            return stop.line(Hint::after("then", etcdops("start").arg(&self.host)));
        }
        if let Some(line) = &self.cluster_line {
            return Hint::repair(format!("add this to cluster {cluster} in the inventory:")).line(line.as_str());
        }
        match self.wrong {
            Mismatch::Ssh => Hint::repair(format!("correct the line below `hosts:` of {cluster}: {}", self.line))
                .line(Hint::after("then", etcdops("config check"))),
            _ if self.line.is_empty() => {
                Hint::repair(format!("On {}, run etcd in a systemd unit of its own, or in a container.", self.host))
            }
            _ => Hint::repair(format!("set the service under `hosts:` of cluster {cluster} in the inventory:"))
                .line(self.line.clone()),
        }
    }

    /// Why no change is made on the host.
    pub fn describe_refusal(&self) -> String {
        match (&self.stop_outside, self.wrong) {
            (None, Mismatch::Ssh) => format!("{}, so changes for {} would reach the wrong etcd", self.text, self.host),
            _ if self.line.is_empty() => format!("{}, so etcdops cannot stop or start it", self.text),
            _ => self.text.clone(),
        }
    }

    /// The hint of a refusal. A line for the inventory stands alone, so that it can be copied.
    pub fn format_refusal_hint(&self, cluster: &str) -> Hint {
        let has_line = self.wrong != Mismatch::Ssh && !self.line.is_empty();
        if has_line { self.describe_correction(cluster) } else { self.format_inline_hint(cluster, "; ") }
    }

    /// The hint on a single line.
    pub fn format_inline_hint(&self, cluster: &str, step_separator: &str) -> Hint {
        let join_lines = |joined: Hint, line: Hint| {
            let separator = if joined.to_string().ends_with(':') { " " } else { step_separator };
            joined + separator + line
        };
        self.hint(cluster).lines().reduce(join_lines).unwrap_or_default()
    }
}

/// Compares the members with the etcd that is found on each host.
pub struct PlacementCheck<'a> {
    cluster: &'a ClusterConfig,
    observed: &'a Observed,
    /// Each with its host in the inventory, if known.
    members: Vec<(&'a Member, Option<&'a str>)>,
}

/// The host that an etcd belongs to.
struct Owner<'a> {
    host: &'a Host,
    /// The advertised URL that identifies the host.
    url: String,
}

impl<'a> PlacementCheck<'a> {
    /// From the member list, or the last known one if no member reports it.
    pub fn new(cluster: &'a ClusterConfig, observed: &'a Observed, before: &'a LastKnownState) -> Self {
        let members = observed.members_or_last_known(before).into_iter();
        let members = members.map(|member| (member, find_observed_host(cluster, member, observed))).collect();
        Self { cluster, observed, members }
    }

    /// Finds clear evidence that ssh to this host, or its unit, leads to another etcd.
    pub fn find_misplaced<'s>(
        &self,
        host: &Host,
        services: &dyn Fn(&str) -> Option<&'s ServiceState>,
    ) -> Option<Misplaced> {
        self.find_wrong_ssh(host, services).or_else(|| {
            let service = services(&host.name)?;
            find_etcd_outside_unit(host, service)
                .or_else(|| self.find_wrong_service(host, service, services))
                .or_else(|| self.find_wrong_unit(host, service))
                .or_else(|| self.find_id_mismatch(host, service))
        })
    }

    /// Detects that ssh to the host leads to the etcd of another host.
    fn find_wrong_ssh(&self, host: &Host, services: ServiceLookup<'_, '_>) -> Option<Misplaced> {
        let service = services(&host.name)?;
        let Shell::Ssh { destination, .. } = &host.shell else {
            return None;
        };
        let Owner { host: owner, url } = self.find_owner(host, service)?;
        if owner.name == host.name {
            return None;
        }

        let service_there = services(&owner.name);
        let owner_there = service_there.and_then(|there| self.find_owner(owner, there));
        let owner_there = owner_there.map(|found| found.host.name.as_str());
        let is_same_unit = service_there.is_some_and(|there| is_same_unit(host, service, owner, there));
        // Settings that were copied from another host name that host's URLs.
        if owner_there == Some(owner.name.as_str()) && !is_same_unit {
            return None;
        }
        let has_data = service.storage.data_dir_exists && !service.storage.data_dir_empty;
        if !service.is_active() && !has_data && self.members_on(&host.name).next().is_none() {
            return None;
        }

        let correct_destination = match &owner.shell {
            Shell::Ssh { destination, .. } if owner_there == Some(host.name.as_str()) => destination.clone(),
            _ => self.guess_ssh_destination(host),
        };
        let name = &host.name;
        let (line, wrong) = if correct_destination == *destination {
            // Several members share this machine.
            if let Some(found) = self.find_wrong_service(host, service, services) {
                return Some(found);
            }
            (format_unit_line(name), Mismatch::Service)
        } else {
            (format!("{name}: {{ssh: {correct_destination}}}"), Mismatch::Ssh)
        };

        let text =
            format!("ssh to {name} (`ssh {destination}`) leads to the etcd of {}, which advertises {url}", owner.name);
        Some(Misplaced { host: name.clone(), text, line, cluster_line: None, wrong, stop_outside: None })
    }

    /// The advertised URLs and the name of the etcd must all indicate the same host.
    fn find_owner(&self, inspected: &Host, service: &ServiceState) -> Option<Owner<'a>> {
        let values = ADVERTISED.iter().filter_map(|key| service.setting(key));
        let urls = values.flat_map(|urls| urls.split(',')).map(|url| url.trim().trim_end_matches('/'));
        let mut owners = urls.filter_map(|url| Some((self.find_host_by_url(url, inspected)?, url)));
        let (owner, url) = owners.next()?;

        let is_owner = |host: &Host| host.name == owner.name;
        // After a change of addresses, a member may have the former one of another. Its name has not changed.
        let named = service.setting("name").and_then(|name| self.find_host_by_name(name));
        let is_unambiguous = owners.all(|(host, _)| is_owner(host)) && named.is_none_or(is_owner);
        is_unambiguous.then(|| Owner { host: owner, url: url.to_owned() })
    }

    /// Ignores a URL that several hosts share.
    fn find_host_by_url(&self, url: &str, inspected: &Host) -> Option<&'a Host> {
        let address = parse_url(url).filter(|address| !address.is_loopback())?;
        let is_same_url = |known: &String| known.trim_end_matches('/') == url;
        let has_url = |member: &Member| member.peer_urls.iter().chain(&member.client_urls).any(is_same_url);

        let mut members = self.members.iter().filter(|(member, _)| has_url(member));
        if let Some((_, home)) = members.next() {
            if members.next().is_some() {
                // The name of a load balancer, for example.
                return None;
            }
            if let Some(home) = home.filter(|home| self.members_on(home).count() == 1) {
                return self.cluster.host(home);
            }
        }

        let lists_url = |host: &&Host| [&host.peer_url, &host.client_url].into_iter().flatten().any(is_same_url);
        let mut in_inventory = self.cluster.hosts.iter().filter(lists_url);
        if let Some(host) = in_inventory.next() {
            return in_inventory.next().is_none().then_some(host);
        }

        // Several units on one machine share its name, and another cluster may have an etcd there.
        let named = self.cluster.host(&address.host)?;
        let ports = self.list_member_ports(named);
        let is_its_port = ports.is_empty() || ports.contains(&address.port);
        let has_same_unit = named.name == inspected.name || named.service.unit == inspected.service.unit;
        (is_its_port && has_same_unit).then_some(named)
    }

    /// The host of the only member with this name, or else the host with this name.
    fn find_host_by_name(&self, name: &str) -> Option<&'a Host> {
        let mut members = self.members.iter().filter(|(member, _)| member.name == name);
        match (members.next(), members.next()) {
            (None, _) => self.cluster.host(name),
            (Some((_, home)), None) => self.cluster.host((*home)?),
            (Some(_), Some(_)) => None,
        }
    }

    fn members_on(&self, host: &str) -> impl Iterator<Item = &'a Member> {
        self.members.iter().filter(move |(_, home)| *home == Some(host)).map(|(member, _)| *member)
    }

    /// The name or address in the host's own URLs, or else the host's name.
    fn guess_ssh_destination(&self, host: &Host) -> String {
        let listed = self.members_on(&host.name).next().and_then(|member| member.peer_urls.first());
        let url = listed.or(host.peer_url.as_ref()).or(host.client_url.as_ref());
        url.and_then(|url| parse_url(url)).map_or_else(|| host.name.clone(), |address| address.host)
    }
}

/// Whether two hosts of the inventory lead to one unit on one machine.
fn is_same_unit(host: &Host, service: &ServiceState, other_host: &Host, other_service: &ServiceState) -> bool {
    let same_target = host.shell == other_host.shell && host.service.unit == other_host.service.unit;
    same_target || service.unit.invocation.is_some() && service.unit.invocation == other_service.unit.invocation
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::cluster::inventory::ClusterEntry;
    use crate::cluster::member::Id;
    use crate::cluster::observed::MemberState;
    use crate::host::service::{ActiveState, UnitState};
    use crate::host::settings::{Setting, SettingFrom};

    pub(super) fn running_etcd(name: &str, peer: &str, client: &str) -> ServiceState {
        let setting = |value: &str| Setting { value: value.to_owned(), from: SettingFrom::Flag };
        let settings = [("name", name), (ADVERTISED[0], peer), (ADVERTISED[1], client)];
        ServiceState {
            unit: UnitState {
                exists: true,
                active: ActiveState::Active,
                invocation: Some(format!("{name} {peer}")),
                ..UnitState::default()
            },
            settings: settings.into_iter().map(|(key, value)| (key.to_owned(), setting(value))).collect(),
            ..ServiceState::default()
        }
    }

    /// The etcd of machine `number`, whose URLs contain the machine's name.
    pub(super) fn numbered_etcd(number: u64) -> ServiceState {
        let at = |port: u16| format!("http://etcd-{number}:{port}");
        running_etcd(&format!("etcd-{number}"), &at(2380), &at(2379))
    }

    /// A host of the inventory, with the destination of its ssh.
    fn host(name: &str, destination: &str) -> Host {
        let shell = Shell::Ssh { destination: destination.to_owned(), user: None, port: None, config: None };
        Host { shell, ..Host::named(name) }
    }

    /// The member that such an etcd is.
    pub(super) fn member(id: u64, service: &ServiceState) -> Member {
        let urls = |key: &str| vec![service.setting(key).unwrap().to_owned()];
        let (peer_urls, client_urls) = (urls(ADVERTISED[0]), urls(ADVERTISED[1]));
        let name = service.setting("name").unwrap().to_owned();
        Member { id: Id(id), name, peer_urls, client_urls, learner: false }
    }

    /// The lines to correct. `machines`: the etcds by ssh destination; the first `voters` of them are the members of the cluster.
    fn find_corrections(hosts: &[Host], machines: &[(&str, ServiceState)], voters: usize) -> Vec<String> {
        let cluster = ClusterConfig { hosts: hosts.to_vec(), ..ClusterEntry::empty("c").config };
        let members = machines[..voters].iter().zip(1..).map(|((_, service), id)| member(id, service));
        let seen = |member: Member| MemberState {
            host: cluster.host_of_member(&member).map(|host| host.name.clone()),
            member: Some(member),
            ..MemberState::unreachable("")
        };
        let observed = Observed { members: members.map(seen).collect(), ..Observed::default() };
        let before = LastKnownState::default();
        let homes = PlacementCheck::new(&cluster, &observed, &before);
        let services: BTreeMap<&str, &ServiceState> = machines.iter().map(|(at, service)| (*at, service)).collect();
        let units = |name: &str| match &cluster.host(name)?.shell {
            Shell::Ssh { destination, .. } => services.get(destination.as_str()).copied(),
            Shell::Local | Shell::Pod => None,
        };
        let found = cluster.hosts.iter().filter_map(|host| homes.find_misplaced(host, &units));
        found.map(|misplaced| misplaced.line).collect()
    }

    fn three_machines() -> Vec<(&'static str, ServiceState)> {
        vec![("etcd-1", numbered_etcd(1)), ("etcd-2", numbered_etcd(2)), ("etcd-3", numbered_etcd(3))]
    }

    #[test]
    fn swapped_ssh_lines_are_found_with_the_lines_to_correct() {
        let swapped = [host("etcd-1", "etcd-1"), host("etcd-2", "etcd-3"), host("etcd-3", "etcd-2")];
        let right = ["etcd-2: {ssh: etcd-2}", "etcd-3: {ssh: etcd-3}"];
        assert_eq!(find_corrections(&swapped, &three_machines(), 3), right);
        assert_eq!(find_corrections(&swapped, &three_machines(), 0), right, "without a member list");
        // Only one of them responds.
        assert_eq!(find_corrections(&swapped, &three_machines()[..2], 2), [right[1]]);
        let twice = [host("etcd-2", "etcd-3"), host("etcd-3", "etcd-3")];
        assert_eq!(find_corrections(&twice, &three_machines(), 3), right[..1]);
        let in_order = ["etcd-1", "etcd-2", "etcd-3"].map(|name| host(name, name));
        assert_eq!(find_corrections(&in_order, &three_machines(), 3), [""; 0]);
    }

    #[test]
    fn a_spare_host_that_leads_to_a_member_is_found_and_one_with_copied_settings_is_not() {
        let hosts = [host("etcd-1", "etcd-1"), host("etcd-4", "etcd-1")];
        assert_eq!(find_corrections(&hosts, &three_machines(), 3), ["etcd-4: {ssh: etcd-4}"]);
        let hosts = [host("etcd-1", "etcd-1"), host("etcd-4", "etcd-4")];
        let mut copy = numbered_etcd(1);
        copy.unit.active = ActiveState::Inactive;
        copy.unit.invocation = None;
        let with = |spare: ServiceState| [three_machines(), vec![("etcd-4", spare)]].concat();
        assert_eq!(find_corrections(&hosts, &with(copy.clone()), 3), [""; 0]);
        assert_eq!(find_corrections(&hosts, &with(copy)[1..], 2), [""; 0], "the other one does not answer");
        assert_eq!(find_corrections(&hosts, &with(ServiceState::default()), 3), [""; 0], "it has no settings");
    }

    #[test]
    fn shared_names_and_changed_addresses_are_not_reported() {
        let hosts = ["a", "b", "c"].map(|name| host(name, name));
        // One name for the clients of all, and etcd's default name for each.
        let behind_one = |at: &str| running_etcd("default", &format!("http://{at}:2380"), "http://etcd:2379");
        let machines = [("a", behind_one("10.0.0.1")), ("b", behind_one("10.0.0.2")), ("c", behind_one("10.0.0.3"))];
        assert_eq!(find_corrections(&hosts, &machines, 3), [""; 0]);
        let with_url = hosts.clone().map(|host| Host { client_url: Some("http://etcd:2379".to_owned()), ..host });
        assert_eq!(find_corrections(&with_url, &machines, 3), [""; 0]);
        // The first two have exchanged their addresses since the list was made.
        let at = |name: &str, number: u8| {
            running_etcd(name, &format!("http://10.0.0.{number}:2380"), &format!("http://10.0.0.{number}:2379"))
        };
        let before = [("x", at("a", 1)), ("y", at("b", 2)), ("a", at("a", 2)), ("b", at("b", 1))];
        assert_eq!(find_corrections(&hosts, &before, 2), [""; 0]);
        // Several on one machine.
        let unit = |name: &str, unit: &str| {
            let mut host = host(name, "box");
            host.service.unit = unit.to_owned();
            host
        };
        let second = running_etcd("second", "http://box:12380", "http://box:12379");
        assert_eq!(find_corrections(&[unit("box", "etcd"), unit("second", "etcd-2")], &[("box", second)], 0), [""; 0]);
    }
}
