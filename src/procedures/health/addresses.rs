//! Running members whose URLs still have an address that their host has lost.

use super::next_start::{UnitOnHost, own_units};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::{ClusterConfig, ServiceKind};
use crate::cluster::inventory::address::{Address, parse_url};
use crate::cluster::member::Member;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::findings::problem::{Code, Problem, warning};
use crate::findings::{CheckResult, Links, Outcome};
use crate::host::service::{AddressChange, ServiceState};
use crate::step::explain::fill_member_hint;

pub(super) fn check(
    cluster: &ClusterConfig,
    observed: &Observed,
    hosts: &[UnitOnHost],
    links: &Links,
) -> Vec<CheckResult> {
    let is_alone = observed.members.iter().filter(|state| state.member.is_some()).count() == 1;
    let names: Vec<&str> = hosts.iter().map(|(host, _)| host.as_str()).collect();
    let found = own_units(cluster, observed, hosts).into_iter().filter_map(|(host, service)| {
        let member = observed.on_host(host).filter(|state| state.standing == MemberHealth::Healthy)?.member.as_ref()?;
        // A peer URL that the other members reach is correct, whatever addresses the host has.
        let is_cut = || matches!(links.reached(host, &names), Outcome::Failed(_));
        let peer = || stale_peer_url(host, service, member).filter(|_| is_alone || is_cut());
        let problem = stale_client_url(host, service, member).or_else(peer)?;
        Some(CheckResult::failed(vec![host.clone()], problem))
    });
    found.collect()
}

fn stale_client_url(host: &str, service: &ServiceState, member: &Member) -> Option<Problem> {
    let AddressChange { old, new } = service.find_address_change(&member.client_urls.join(","))?;
    let restart = etcdops("restart").arg(host);
    let hint = match service.find_address_change(service.config.value("advertise-client-urls").unwrap_or_default()) {
        None => restart.into(),
        Some(_) if service.kind == ServiceKind::StaticPod => service.advise_address_change(old, Some(new)),
        Some(_) => service.advise_address_change(old, Some(new)).line(Hint::after("Then run", restart)),
    };
    let text = format!("{host} advertises {old} to clients, but its address is now {new}.");
    Some(warning(Code::ClientUrlWrong, text, fill_member_hint(&hint, host, host)))
}

fn stale_peer_url(host: &str, service: &ServiceState, member: &Member) -> Option<Problem> {
    let [listed] = member.peer_urls.as_slice() else { return None };
    let new = service.find_address_change(listed)?.new;
    let url = Address { host: new.to_string(), ..parse_url(listed)? }.url();
    Some(warning(
        Code::PeerUrlWrong,
        format!("The peer URL of {host} is {listed}, but its address is now {new}. No member can connect to it."),
        Hint::from(etcdops("update-member").args([host, "--peer-url", url.as_str()]))
            .line(service.advise_kubernetes_address()),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::observed::MemberState;
    use crate::host::service::UnitState;
    use crate::host::settings::{ConfigState, Setting, SettingFrom};
    use crate::observe::sample;
    use crate::step::explain::explain;

    /// A static pod on a host that has only the address 10.0.0.21.
    fn pod(listens: &str, advertises: &str) -> ServiceState {
        let mut config = ConfigState::default();
        for (key, address) in [("listen-client-urls", listens), ("advertise-client-urls", advertises)] {
            let setting = Setting { value: format!("https://{address}:2379"), from: SettingFrom::Process };
            config.settings.insert(key.to_owned(), setting);
        }
        let mut service = ServiceState {
            kind: ServiceKind::StaticPod,
            unit: UnitState { exists: true, ..UnitState::default() },
            config: config.into(),
            ..ServiceState::default()
        };
        service.start_environment.addresses = Some(vec!["10.0.0.21".parse().unwrap()]);
        service
    }

    fn problems(service: ServiceState, client: &str, peer: &str) -> Vec<(Code, String)> {
        let (client_urls, peer_urls) = (vec![format!("https://{client}:2379")], vec![format!("https://{peer}:2380")]);
        let member = Some(Member { peer_urls, client_urls, ..sample::member(1) });
        let state = MemberState {
            member,
            host: Some("cp".to_owned()),
            standing: MemberHealth::Healthy,
            ..MemberState::default()
        };
        let observed = Observed { members: vec![state], ..Observed::default() };
        let results = check(&ClusterConfig::default(), &observed, &[("cp".to_owned(), service)], &Links::default());
        let problem = |result: CheckResult| match result.outcome {
            Outcome::Failed(problem) => Some((problem.code, problem.hint.to_string())),
            _ => None,
        };
        results.into_iter().filter_map(problem).collect()
    }

    #[test]
    fn each_step_after_a_changed_address_names_the_next() {
        let (old, new) = ("10.0.0.11", "10.0.0.21");
        let down = explain(&pod(old, old), false).unwrap().hint.to_string();
        assert!(down.contains("replace every 10.0.0.11") && down.contains("API server"), "{down}");
        let found = problems(pod(new, old), old, old);
        assert!(matches!(&found[..], [(Code::ClientUrlWrong, hint)] if hint.contains("with 10.0.0.21")), "{found:?}");
        let found = problems(pod(new, new), new, old);
        let update = "etcdops update-member cp --peer-url https://10.0.0.21:2380";
        assert!(matches!(&found[..], [(Code::PeerUrlWrong, hint)] if hint.starts_with(update)), "{found:?}");
        assert_eq!(problems(pod(new, new), new, new), []);
    }

    #[test]
    fn an_address_that_a_router_forwards_is_not_stale() {
        let public = "198.51.100.7";
        assert_eq!(problems(pod("10.0.0.21", public), public, public), []);
        assert_eq!(problems(pod("0.0.0.0", "10.0.0.11"), "10.0.0.11", "10.0.0.11"), []);
        let unit = ServiceState { kind: ServiceKind::Systemd, ..pod("10.0.0.21", "172.16.0.5") };
        assert_eq!(problems(unit, "172.16.0.5", "172.16.0.5"), []);
    }
}
