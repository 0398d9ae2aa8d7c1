//! Reads the records of `identify.sh`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::sockets::parse_proc_address;
use crate::base::frame::Frame;
use crate::base::sort::CollectMap;
use crate::cluster::inventory::address;
use crate::host::service::identity::{Candidate, Identity, Server, ServiceName};

pub(super) fn parse_identity(frame: &Frame) -> Identity {
    let text = |key: &str| frame.text(key).unwrap_or_default();
    let listening = text("listen");
    let sockets = listening.lines().filter_map(|line| line.strip_prefix("socket ")?.split_once('='));
    let sockets: BTreeMap<&str, SocketAddr> =
        sockets.filter_map(|(at, inode)| Some((inode, parse_proc_address(at)?))).collect_map();

    let shown = text("show");
    let aliases = shown.lines().find_map(|line| line.strip_prefix("Names=")).unwrap_or_default();
    let mut identity = Identity {
        servers: frame.all_texts("server").iter().filter_map(|record| parse_server(record, &sockets)).collect(),
        units: frame.text("unit_names").map(|names| parse_unmasked_units(&names)),
        aliases: aliases.split(' ').filter_map(|name| name.strip_suffix(".service")).map(str::to_owned).collect(),
        ..Identity::default()
    };

    let units = text("other_units");
    let units = units.lines().filter_map(|line| {
        let name = line.strip_suffix(" enabled");
        Some(Candidate {
            service: ServiceName::Unit(parse_service_name(name.unwrap_or(line))?),
            enabled: name.is_some(),
        })
    });
    let containers = text("other_containers");
    let containers = containers.lines().filter_map(|name| {
        Some(Candidate { service: ServiceName::Container(parse_service_name(name)?), enabled: true })
    });

    let is_running = |name: &ServiceName| identity.servers.iter().any(|server| server.service.as_ref() == Some(name));
    let is_idle =
        |candidate: &Candidate| !is_running(&candidate.service) && !identity.lacks_service(&candidate.service);
    let mut candidates: Vec<Candidate> = units.filter(is_idle).collect();
    // A container probably belongs to one of the units.
    if candidates.iter().all(|unit| !unit.enabled) {
        candidates.extend(containers.filter(is_idle));
    }
    identity.candidates = candidates;
    identity
}

/// Accepts only a name that an inventory can hold.
fn parse_service_name(name: &str) -> Option<String> {
    address::check_name("service", name).ok().map(|()| name.to_owned())
}

/// A masked unit is listed again, after a dash.
fn parse_unmasked_units(names: &str) -> BTreeSet<String> {
    let names = names.split(' ').filter_map(|name| name.strip_suffix(".service"));
    let masked: Vec<&str> = names.clone().filter_map(|name| name.strip_prefix('-')).collect();
    names.filter(|name| !name.starts_with('-') && !masked.contains(name)).map(str::to_owned).collect()
}

/// Skips the temporary etcd of a run.
fn parse_server(record: &str, sockets: &BTreeMap<&str, SocketAddr>) -> Option<Server> {
    let mut server = Server::default();
    for line in record.lines() {
        match line.split_once(' ').unwrap_or((line, "")) {
            ("pid", pid) => server.pid = pid.parse().ok()?,
            ("own", _) => server.is_own = true,
            ("socket", inode) => server.listens.extend(sockets.get(inode)),
            ("published", ports) => server.published = ports.split(' ').filter_map(parse_published_port).collect(),
            ("unit", name) => server.service = parse_service_name(name).map(ServiceName::Unit),
            ("container", name) => server.service = parse_service_name(name).map(ServiceName::Container),
            ("pod", _) => server.service = Some(ServiceName::StaticPod),
            ("k3s", _) => server.service = Some(ServiceName::K3s),
            ("temporary", _) => return None,
            _ => {}
        }
    }
    Some(server)
}

/// `ADDRESS:PORT`. podman leaves out the address that means all.
fn parse_published_port(text: &str) -> Option<SocketAddr> {
    let (address, port) = text.rsplit_once(':')?;
    let address = if address.is_empty() { IpAddr::from(Ipv4Addr::UNSPECIFIED) } else { address.parse().ok()? };
    Some(SocketAddr::new(address, port.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity(records: &[(&str, &str)]) -> Identity {
        let records: Vec<String> =
            records.iter().map(|(key, text)| format!("{key}:{}\n{text}\n", text.len())).collect();
        parse_identity(&Frame::parse(format!("{}end x 0\n", records.concat()).as_bytes(), "x").unwrap())
    }

    #[test]
    fn servers_have_their_listeners_published_ports_and_services() {
        let found = identity(&[
            ("listen", "0100000A:094C\nsocket 0100000A:094C=77"),
            ("server", "pid 5\nsocket 77\nunit etcd@main"),
            ("server", "pid 6\ncontainer kv\npublished :3379 :::3379 10.0.0.1:3380"),
            ("server", "pid 7\ntemporary"),
            ("server", "pid 8\nunit a;b"),
        ]);
        let [unit, container, invalid] = &found.servers[..] else { panic!("{found:?}") };
        assert_eq!(unit.listens, ["10.0.0.1:2380".parse().unwrap()]);
        assert_eq!(unit.service, Some(ServiceName::Unit("etcd@main".to_owned())));
        let published: Vec<String> = container.published.iter().map(ToString::to_string).collect();
        assert_eq!(published, ["0.0.0.0:3379", "[::]:3379", "10.0.0.1:3380"]);
        assert_eq!(invalid.service, None);
    }

    #[test]
    fn running_and_masked_units_are_no_candidates() {
        let found = identity(&[
            ("server", "pid 5\nunit etcd@events"),
            ("unit_names", " -old.service etcd@.service old.service"),
            ("other_units", "old enabled\netcd@events enabled\netcd@main enabled"),
            ("other_containers", "etcd-main"),
        ]);
        assert_eq!(found.candidates, [Candidate { service: ServiceName::Unit("etcd@main".to_owned()), enabled: true }]);
    }
}
