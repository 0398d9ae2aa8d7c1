//! Chooses the service of each host from what runs there.

use super::hosts::FoundHost;
use crate::cluster::host::Service;
use crate::cluster::inventory::address::parse_url;
use crate::host::misplaced::{parse_url_ports, runs_other_etcd};
use crate::host::service::ServiceState;
use crate::host::service::identity::{Identity, MemberUrls, Server, ServiceName};

/// What a host shows about the service that was inspected there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Choice {
    /// The inspected service stays.
    Keep,
    Use(ServiceName),
    /// The member runs in no service that etcdops can manage.
    Unmanaged,
}

/// For the host that was named, before the members are known: any etcd is right, preferably one at the port of an endpoint.
pub(super) fn of_first(listed: &Service, service: &ServiceState, endpoints: &[String]) -> Choice {
    let servers = &service.identity.servers;
    let ports: Vec<u16> = endpoints.iter().filter_map(|url| Some(parse_url(url)?.port)).collect();
    let open = |server: &Server| [server.listens.as_slice(), server.published.as_slice()].concat();
    let at_port = servers.iter().filter(|server| open(server).iter().any(|at| ports.contains(&at.port())));
    // Other pods listen only in their own network.
    let reachable = servers.iter().filter(|server| !open(server).is_empty());
    let own = servers.iter().find(|server| server.is_own);
    // The usual port may be a guess. A package's unit that nobody has configured serves only the loopback address.
    let usual = own.filter(|own| ports == [2379] && open(own).iter().any(|at| !at.ip().is_loopback()));
    let named = || service.find_server_at(&MemberUrls::new([], endpoints));
    match usual.or_else(named).or(own).or_else(|| at_port.chain(reachable).next()) {
        Some(server) if service.runs_server(listed, server) => Choice::Keep,
        Some(server) => server.service.clone().map_or(Choice::Unmanaged, Choice::Use),
        None => of_stopped(service, false),
    }
}

/// One choice for each host. `listed`: the service that was inspected on all of them.
pub(super) fn of_all(listed: &Service, found: &[FoundHost]) -> Vec<Choice> {
    let running: Vec<Option<Choice>> = found.iter().map(|one| of_running(listed, one)).collect();
    let is_confirmed = running.contains(&Some(Choice::Keep));
    let other = found.iter().zip(&running).find_map(|(one, choice)| match choice {
        Some(Choice::Use(service)) => Some((one.name.as_str(), service)),
        _ => None,
    });

    let stopped = |one: &FoundHost| match (one.service.as_deref(), other) {
        (None, Some((name, service))) if !is_confirmed => {
            Choice::Use(Identity::default().find_counterpart(service, name, &one.name))
        }
        (None, _) => Choice::Keep,
        (Some(service_state), Some((name, service))) => {
            let same = service_state.identity.find_counterpart(service, name, &one.name);
            let is_here = service_state
                .identity
                .candidates
                .iter()
                .any(|candidate| candidate.service == same && candidate.enabled);
            if !is_confirmed || is_here && service_state.unit.enabled != Some(true) {
                Choice::Use(same)
            } else {
                of_stopped(service_state, true)
            }
        }
        // The unit of a spare host is called like those of the members.
        (Some(_), None) if one.member.is_none() && !listed.assumed => Choice::Keep,
        (Some(service), None) => of_stopped(service, is_confirmed || one.member.is_none()),
    };

    found.iter().zip(&running).map(|(one, choice)| choice.clone().unwrap_or_else(|| stopped(one))).collect()
}

/// `None`: the host's member is not running, or the host cannot be inspected.
fn of_running(listed: &Service, found: &FoundHost) -> Option<Choice> {
    let member = found.member.as_ref()?;
    let service = found.service.as_deref()?;
    let Some(server) = service.find_server_at(&MemberUrls::new(&member.peer_urls, &member.client_urls)) else {
        let ports = parse_url_ports(member.peer_urls.iter().chain(&member.client_urls));
        let has_server = service.identity.servers.iter().any(|server| server.is_own);
        return (has_server && !runs_other_etcd(service, &ports)).then_some(Choice::Keep);
    };
    if service.runs_server(listed, server) {
        return Some(Choice::Keep);
    }
    Some(server.service.clone().map_or(Choice::Unmanaged, Choice::Use))
}

/// `is_confirmed`: another member runs in a service with the inspected name.
fn of_stopped(service: &ServiceState, is_confirmed: bool) -> Choice {
    let is_better = |enabled: bool| !service.unit.exists || !is_confirmed && enabled && service.is_disabled_unit();
    let candidate = service.identity.best_candidate().filter(|candidate| is_better(candidate.enabled));
    candidate.map_or(Choice::Keep, |candidate| Choice::Use(candidate.service.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::host::Host;
    use crate::cluster::member::{Id, Member};
    use crate::host::service::UnitState;
    use crate::host::service::identity::Candidate;

    fn unit(name: &str) -> ServiceName {
        ServiceName::Unit(name.to_owned())
    }

    /// A disabled unit `etcd`, next to these running units with their ports, and an enabled unit that is stopped.
    fn leftover(running: &[(&str, u16)], stopped: Option<&str>) -> ServiceState {
        let server = |(name, port): &(&str, u16)| Server {
            listens: vec![([0, 0, 0, 0], *port).into()],
            service: Some(unit(name)),
            ..Server::default()
        };
        let mut service = ServiceState {
            unit: UnitState { exists: true, enabled: Some(false), ..UnitState::default() },
            ..ServiceState::default()
        };
        service.identity.servers = running.iter().map(server).collect();
        service.identity.candidates.extend(stopped.map(|name| Candidate { service: unit(name), enabled: true }));
        service
    }

    fn choices(hosts: Vec<Option<ServiceState>>) -> Vec<Choice> {
        let found = hosts.into_iter().zip(1..).map(|(service_state, number)| {
            let name = format!("node-{number}");
            let urls = |port: u16| vec![format!("http://{name}:{port}")];
            let member = Member {
                id: Id(number),
                name: name.clone(),
                peer_urls: urls(2380),
                client_urls: urls(2379),
                learner: false,
            };
            let (ssh, service) = (Ok(name.clone()), service_state.map(Box::new));
            FoundHost {
                member: Some(member),
                name,
                ssh,
                service,
                no_sudo: None,
                certificate: None,
                is_unmanaged: false,
            }
        });
        of_all(&Host::named("").service, &found.collect::<Vec<_>>())
    }

    #[test]
    fn the_first_host_prefers_the_server_at_the_endpoint() {
        let first = |service: &ServiceState, url: &str| of_first(&Host::named("").service, service, &[url.to_owned()]);
        let two = leftover(&[("etcd@events", 2479), ("etcd@main", 2379)], None);
        assert_eq!(first(&two, "https://a:2379"), Choice::Use(unit("etcd@main")));
        assert_eq!(first(&two, "https://a:2479"), Choice::Use(unit("etcd@events")));
        assert_eq!(first(&leftover(&[("kv", 4001)], None), "https://a:2379"), Choice::Use(unit("kv")));
        assert_eq!(first(&leftover(&[], Some("kv")), "https://a:2379"), Choice::Use(unit("kv")));
        assert_eq!(first(&leftover(&[], None), "https://a:2379"), Choice::Keep);
    }

    #[test]
    fn stopped_and_unreachable_hosts_do_not_keep_a_unit_that_is_wrong_elsewhere() {
        let running = leftover(&[("etcd-events", 2480), ("etcd-docker", 2380)], None);
        let found = choices(vec![Some(running), Some(leftover(&[], None)), None]);
        assert_eq!(found, vec![Choice::Use(unit("etcd-docker")); 3]);
        let found = choices(vec![Some(leftover(&[("etcd@node-1", 2380)], None)), Some(leftover(&[], None))]);
        assert_eq!(found[1], Choice::Use(unit("etcd@node-2")));
        let found = choices(vec![Some(leftover(&[("etcd", 2380)], None)), Some(leftover(&[], Some("etcd-events")))]);
        assert_eq!(found, [Choice::Keep, Choice::Keep]);
    }
}
