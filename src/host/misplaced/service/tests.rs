use super::super::tests::{member, numbered_etcd, running_etcd};
use super::*;
use crate::cluster::host::{ClusterConfig, Service};
use crate::cluster::inventory::ClusterEntry;
use crate::cluster::observed::{LastKnownState, MemberState, Observed};
use crate::host::service::identity::Candidate;
use crate::host::service::{ActiveState, UnitState};

fn unit(name: &str) -> ServiceName {
    ServiceName::Unit(name.to_owned())
}

fn named(unit: &str) -> Service {
    Service { unit: unit.to_owned(), ..Service::default() }
}

fn default_service() -> Service {
    Service { assumed: true, ..named("etcd") }
}

fn server(service: Option<ServiceName>, at: &[&str]) -> Server {
    Server { pid: 9, listens: at.iter().map(|at| at.parse().unwrap()).collect(), service, ..Server::default() }
}

/// A package's stopped and disabled unit, next to an enabled unit with this name.
fn leftover(next_to: &str) -> ServiceState {
    let mut service = ServiceState {
        unit: UnitState { exists: true, active: ActiveState::Inactive, enabled: Some(false), ..UnitState::default() },
        ..ServiceState::default()
    };
    service.identity.units = Some(["etcd".to_owned(), next_to.to_owned()].into());
    service.identity.candidates = vec![Candidate { service: unit(next_to), enabled: true }];
    service
}

/// The package's unit while this server runs.
fn beside(server: Server) -> ServiceState {
    let mut service = leftover("etcd-docker");
    (service.identity.servers, service.identity.candidates) = (vec![server], Vec::new());
    service
}

fn running_in(service: ServiceName) -> ServiceState {
    beside(server(Some(service), &["0.0.0.0:2379", "0.0.0.0:2380"]))
}

fn running_in_own_unit(number: u64) -> ServiceState {
    let mut service = numbered_etcd(number);
    service.identity.servers = vec![Server { is_own: true, ..server(None, &["0.0.0.0:2379", "0.0.0.0:2380"]) }];
    service
}

/// The finding for the first host. The hosts are etcd-1, etcd-2 and so on, and all members respond.
fn check_first_host(hosts: &[(Service, ServiceState)]) -> Option<Misplaced> {
    let name = |number: u64| format!("etcd-{number}");
    let listed = hosts
        .iter()
        .zip(1..)
        .map(|((service, _), number)| Host { service: service.clone(), ..Host::named(&name(number)) });
    let cluster = ClusterConfig { hosts: listed.collect(), ..ClusterEntry::empty("c").config };
    let row = |(_, number)| MemberState {
        member: Some(member(number, &numbered_etcd(number))),
        host: Some(name(number)),
        standing: MemberHealth::Healthy,
        ..MemberState::unreachable("")
    };
    let observed = Observed { members: hosts.iter().zip(1_u64..).map(row).collect(), ..Observed::default() };
    let before = LastKnownState::default();
    let units = |host: &str| cluster.hosts.iter().position(|known| known.name == host).map(|at| &hosts[at].1);
    PlacementCheck::new(&cluster, &observed, &before).find_misplaced(&cluster.hosts[0], &units)
}

fn find_correction(hosts: &[(Service, ServiceState)]) -> Option<(Mismatch, String)> {
    check_first_host(hosts).map(|found| (found.wrong, found.line))
}

fn expected(wrong: Mismatch, keys: &str) -> (Mismatch, String) {
    (wrong, format!("etcd-1: {{service: {{{keys}}}}}"))
}

#[test]
fn the_service_of_a_running_member_is_suggested() {
    for (service, keys) in [
        (unit("etcd-docker"), "unit: etcd-docker"),
        (unit("etcd@main"), "unit: etcd@main"),
        (ServiceName::Container("etcd".to_owned()), "container: etcd"),
        (ServiceName::Container("123".to_owned()), "container: \"123\""),
        (ServiceName::StaticPod, "kind: static-pod"),
    ] {
        let mut missing = running_in(service.clone());
        missing.unit.exists = false;
        for service_state in [running_in(service), missing] {
            assert_eq!(find_correction(&[(default_service(), service_state)]), Some(expected(Mismatch::Service, keys)));
        }
    }
    let published = Server { published: vec!["0.0.0.0:2380".parse().unwrap()], ..server(Some(unit("kv")), &[]) };
    assert_eq!(find_correction(&[(named("etcd"), beside(published))]), Some(expected(Mismatch::Service, "unit: kv")));
    let unmanaged = beside(server(None, &["0.0.0.0:2380"]));
    assert_eq!(find_correction(&[(named("etcd"), unmanaged)]), Some((Mismatch::Service, String::new())));
}

#[test]
fn a_container_that_a_unit_starts_is_not_managed_through_the_engine() {
    let mut service = ServiceState { kind: ServiceKind::StandaloneContainer, ..running_in_own_unit(1) };
    let container = Service::of_container("etcd", None);
    assert_eq!(find_correction(&[(container.clone(), service.clone())]), None);
    service.identity.servers[0].service = Some(unit("etcd"));
    assert_eq!(find_correction(&[(container, service)]), Some(expected(Mismatch::Service, "unit: etcd")));
}

#[test]
fn other_servers_on_the_host_are_not_reported() {
    for at in ["0.0.0.0:2480", "127.0.0.1:2380"] {
        assert_eq!(find_correction(&[(named("etcd"), beside(server(Some(unit("other")), &[at])))]), None, "{at}");
    }
    let neighbor = server(Some(unit("other")), &["10.0.0.9:2379", "10.0.0.9:2380"]);
    let mut running = running_in_own_unit(1);
    running.identity.servers.insert(0, neighbor.clone());
    assert_eq!(find_correction(&[(named("etcd"), running)]), None);
    let stopped = ServiceState { settings: numbered_etcd(1).settings, ..beside(neighbor) };
    assert_eq!(find_correction(&[(named("etcd"), stopped)]), None, "the same ports at another address");
    let mut alias = running_in(unit("etcd"));
    alias.identity.aliases = vec!["etcd".to_owned(), "etcd2".to_owned()];
    assert_eq!(find_correction(&[(named("etcd2"), alias)]), None);
}

#[test]
fn the_record_counts_until_the_member_runs_elsewhere_or_its_unit_is_gone() {
    let remembering = |mut service: ServiceState| {
        service.identity.last_seen = [("etcd-1".to_owned(), unit("etcd-docker"))].into();
        service
    };
    let stopped = remembering(leftover("etcd-docker"));
    let refused = Some(expected(Mismatch::ServiceOfStopped, "unit: etcd-docker"));
    assert_eq!(find_correction(&[(named("etcd"), stopped.clone()), (named("etcd"), running_in_own_unit(2))]), refused);
    assert_eq!(find_correction(&[(named("etcd-docker"), stopped)]), None);
    assert_eq!(find_correction(&[(named("etcd"), remembering(running_in_own_unit(1)))]), None);
    assert_eq!(find_correction(&[(named("etcd"), remembering(leftover("something-else")))]), None);
    let mut events = remembering(running_etcd("events", "http://etcd-1:2480", "http://etcd-1:2479"));
    for key in ["listen-peer-urls", "listen-client-urls"] {
        events.settings.insert(key.to_owned(), events.settings["advertise-client-urls"].clone());
    }
    (events.process.main_pid, events.network.ports_open) = (Some(9), vec![2479]);
    events.identity.servers = vec![Server { is_own: true, ..server(None, &["0.0.0.0:2479"]) }];
    assert_eq!(find_correction(&[(named("etcd"), events)]), refused, "the unit runs another cluster");
}

#[test]
fn a_unit_that_is_wrong_on_a_running_host_is_wrong_on_the_stopped_one() {
    let living = || running_in(unit("etcd-docker"));
    let refused = Some(expected(Mismatch::ServiceOfStopped, "unit: etcd-docker"));
    assert_eq!(find_correction(&[(named("etcd"), leftover("etcd-docker")), (named("etcd"), living())]), refused);
    let corrected = (named("etcd-docker"), living());
    assert_eq!(find_correction(&[(default_service(), leftover("etcd-docker")), corrected.clone()]), refused);
    assert_eq!(
        find_correction(&[(named("etcd"), leftover("etcd-docker")), corrected]),
        None,
        "the hosts differ on purpose"
    );
    assert_eq!(
        find_correction(&[(default_service(), leftover("etcd-events")), (default_service(), running_in_own_unit(2))]),
        None
    );
    let numbered = [(named("etcd"), leftover("kv1")), (named("etcd"), running_in(unit("kv2")))];
    assert_eq!(find_correction(&numbered), Some(expected(Mismatch::ServiceOfStopped, "unit: kv1")));
}

#[test]
fn without_any_running_member_a_disabled_default_is_not_used() {
    let refused = Some(expected(Mismatch::ServiceOfStopped, "unit: etcd-docker"));
    assert_eq!(find_correction(&[(default_service(), leftover("etcd-docker"))]), refused);
    assert_eq!(find_correction(&[(named("etcd"), leftover("etcd-docker"))]), None);
    let stopped_pod = ServiceState { kind: ServiceKind::StaticPod, ..leftover("etcd") };
    assert_eq!(find_correction(&[(default_service(), stopped_pod)]), None);
    assert_eq!(
        find_correction(&[(
            default_service(),
            ServiceState {
                unit: UnitState { enabled: Some(true), ..leftover("etcd-docker").unit },
                ..leftover("etcd-docker")
            }
        )]),
        None
    );
}

#[test]
fn one_line_corrects_an_inventory_without_services_if_all_hosts_agree() {
    let advice = |service: Service, other: &str| {
        let hosts = [(service.clone(), running_in(unit("kv"))), (service, running_in(unit(other)))];
        check_first_host(&hosts).unwrap().format_refusal_hint("c").lines().last().unwrap().to_string()
    };
    assert_eq!(advice(default_service(), "kv"), "service: {unit: kv}");
    assert_eq!(advice(default_service(), "other"), "etcd-1: {service: {unit: kv}}");
    assert_eq!(advice(named("etcd"), "kv"), "etcd-1: {service: {unit: kv}}");
}
