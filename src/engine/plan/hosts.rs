//! Resolves the hosts of a plan. Fills in URLs that the inventory lacks, and drops hosts that no longer exist.

use std::collections::BTreeSet;

use super::request::{Refusal, Request};
use crate::base::hint::Hint;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::inventory::address::{Address, parse_url};
use crate::cluster::member::Member;
use crate::cluster::member_lookup::find_observed_host;
use crate::cluster::observed::Observed;
use crate::cluster::observed::Symptom;
use crate::cluster::url_policy::UrlPolicy;
use crate::host::service::ServiceState;
use crate::host::settings::understood::Known;
use crate::op::{self, DataDirState, Fault, Observation, Observations, Query};
use crate::procedures::recovery::assess::{Assessment, Footprint, History};

/// The cluster configuration to plan with.
pub(super) struct ResolvedCluster {
    pub cluster: ClusterConfig,
    /// The names of the dropped hosts.
    pub retired_hosts: Vec<String>,
}

pub(super) fn resolve_cluster(
    request: &Request<'_>,
    observed: &Observed,
    observations: &Observations,
) -> ResolvedCluster {
    let mut members: Vec<&Member> = observed.members.iter().filter_map(|state| state.member.as_ref()).collect();
    // Without a quorum the member list may be outdated.
    let assessment = (!observed.quorum_verified).then(|| assess_known_data_dirs(request, observed, observations));
    if let Some(assessment) = &assessment {
        members.extend(assessment.newest_members());
        members.extend(&request.remembered.members);
    }

    let retired_hosts = find_retired_hosts(request, observed, &members, observations);
    let mut cluster = request.cluster.clone();
    cluster.hosts.retain(|host| !retired_hosts.contains(&host.name));
    add_urls(&mut cluster, observed, &members, observations);
    ResolvedCluster { cluster, retired_hosts }
}

/// Unreachable hosts without a member, such as hosts that were replaced long ago. Hosts that the request names do not
/// count.
fn find_retired_hosts(
    request: &Request<'_>,
    observed: &Observed,
    members: &[&Member],
    observations: &Observations,
) -> Vec<String> {
    let config = request.cluster;
    let member_hosts: Vec<Option<&str>> =
        members.iter().map(|member| find_observed_host(config, member, observed)).collect();
    // A member whose host is unknown may be on any of them.
    if member_hosts.is_empty() || member_hosts.contains(&None) {
        return Vec::new();
    }

    let mut retired = Vec::new();
    for Host { name, .. } in &config.hosts {
        let has_member = member_hosts.contains(&Some(name.as_str()));
        let is_named = request.names_host(name) || request.is_dead(name);
        if !has_member && !is_named && is_unreachable(observations, name) {
            retired.push(name.clone());
        }
    }
    retired
}

/// Spare hosts that another cluster uses, unless the request names them.
pub(super) fn find_foreign_hosts(
    request: &Request<'_>,
    observed: &Observed,
    observations: &Observations,
) -> Vec<String> {
    let footprint = Footprint { cluster: request.cluster, known: &observed.merge_with_last_known(request.remembered) };

    let mut foreign = Vec::new();
    for host in &request.cluster.hosts {
        if let Some(data_dir) = peek_data_dir(observations, &host.name)
            && footprint.is_taken(host, data_dir)
            && !request.names_host(&host.name)
        {
            foreign.push(host.name.clone());
        }
    }
    foreign
}

/// The host's data directory, if it was already read. This requests no query.
pub(super) fn peek_data_dir<'a>(observations: &'a Observations, host: &str) -> Option<&'a DataDirState> {
    observations.peek(&Query::on_host(host, op::ReadDataDir))
}

/// Whether a query failed because the host could not be reached.
fn is_unreachable(observations: &Observations, host: &str) -> bool {
    observations.all().any(|made| match made {
        (Query::Host { host: asked, .. }, Observation::Failed(error)) => {
            asked == host
                && error.symptom != Some(Symptom::ProxyFailed)
                && matches!(error.fault, Fault::Dns | Fault::Connect | Fault::Timeout)
        }
        _ => false,
    })
}

/// Assesses the data directories that were already read, without requesting more.
fn assess_known_data_dirs<'a>(
    request: &Request<'a>,
    observed: &Observed,
    observations: &'a Observations,
) -> Assessment<'a> {
    let hosts = request.cluster.hosts.iter().map(|host| host.name.as_str());
    let read = hosts.filter_map(|host| Some((host, Ok(peek_data_dir(observations, host)?))));
    Assessment::new(request.cluster, read, History::of(&observed.merge_with_last_known(request.remembered)))
}

/// The refusal for a host whose peer URL is not known, with the line to add to the inventory. It replaces the many
/// refusals that follow from it.
pub(super) fn missing_peer_url(cluster: &ClusterConfig, name: &str) -> Refusal {
    let scheme = if cluster.endpoints.iter().any(|url| url.starts_with("https:")) { "https" } else { "http" };
    let cluster = &cluster.name;
    Refusal {
        hint: Some(Hint::repair(format!(
            "add its peer address under `hosts:` of cluster {cluster} in the inventory:\n{name}: {{peer_url: \"{scheme}://{name}:2380\"}}"
        ))),
        ..Refusal::at("", format!("the peer URL of {name} is not set in the inventory or in etcd's configuration"))
    }
}

/// Adds URLs that the inventory lacks, from the member list or else from etcd's settings on the host. Steps need them
/// to find the host of a member, also after that member was removed.
fn add_urls(cluster: &mut ClusterConfig, observed: &Observed, members: &[&Member], observations: &Observations) {
    let inventory = cluster.clone();
    let policy = UrlPolicy::of(&inventory);
    let usual_client_url = policy
        .pick_client_url(members.iter().flat_map(|member| &member.client_urls))
        .or_else(|| policy.pick_client_url(&inventory.endpoints));

    let urls = inventory.hosts.iter().flat_map(|host| [&host.peer_url, &host.client_url]);
    let mut taken: BTreeSet<String> = urls.flatten().cloned().collect();

    for host in &mut cluster.hosts {
        let member =
            members.iter().find(|member| find_observed_host(&inventory, member, observed) == Some(host.name.as_str()));
        let service = observations.peek::<ServiceState>(&Query::service(&host.name));
        let setting = |key: &str| service.and_then(|service| service.setting(key)).unwrap_or_default().split(',');

        if let Some(service) = service
            && service.unit.exists
            && host.service.assumed
        {
            host.service.kind = service.kind;
            host.service.assumed = false;
        }

        if host.peer_url.is_none() {
            let listed = member.and_then(|member| member.peer_urls.first()).map(String::as_str);
            let configured = setting("initial-advertise-peer-urls").next().and_then(filter_configured_url);
            host.peer_url = claim_url(listed.or(configured), &mut taken);
        }

        if host.client_url.is_none() {
            let listed = member.and_then(|member| policy.pick_client_url(&member.client_urls));
            let configured = policy.pick_client_url(setting("advertise-client-urls")).and_then(filter_configured_url);
            host.client_url = claim_url(listed.or(configured), &mut taken);
        }

        if host.client_url.is_none()
            && let (Some(service), Some(peer_url), Some(usual)) = (service, &host.peer_url, usual_client_url)
            && let Some(derived) = derive_client_url(service, peer_url, usual)
        {
            host.client_url = claim_url(filter_configured_url(&derived), &mut taken);
        }
    }
}

/// Returns the URL unless another host has it. Settings that were copied from another host contain that host's URLs.
fn claim_url(url: Option<&str>, taken: &mut BTreeSet<String>) -> Option<String> {
    let url = url?;
    let is_free = taken.insert(url.to_owned());
    is_free.then(|| url.to_owned())
}

/// The client URL of a host whose etcd has none configured: the address of its peer URL, with the cluster's scheme and
/// port.
fn derive_client_url(service: &ServiceState, peer_url: &str, usual: &str) -> Option<String> {
    let is_unset = |key| service.config.known(key) == Known::Unset;
    if !service.config.exists || !is_unset("listen-client-urls") || !is_unset("advertise-client-urls") {
        return None;
    }
    Some(Address { host: parse_url(peer_url)?.host, ..parse_url(usual)? }.url())
}

/// Rejects loopback URLs. They come from a package's sample configuration, unless the whole cluster runs on one
/// machine.
fn filter_configured_url(url: &str) -> Option<&str> {
    let url = url.trim().trim_end_matches('/');
    if parse_url(url)?.is_loopback() { None } else { Some(url) }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::{Value, json};

    use super::{ResolvedCluster, resolve_cluster};
    use crate::base::id::RunId;
    use crate::cluster::host::{ClusterConfig, Host};
    use crate::cluster::inventory::ClusterEntry;
    use crate::cluster::member::{Id, Member};
    use crate::cluster::observed::{LastKnownState, MemberState, Observed};
    use crate::engine::plan::request::Request;
    use crate::engine::runbook::types::Runbook;
    use crate::host::service::ServiceState;
    use crate::host::settings::{Setting, SettingFrom};
    use crate::op::host::HostResponse;
    use crate::op::{CallError, Fault, Observation, Observations, Query};

    fn member(number: u64, peer: &str) -> Member {
        Member {
            id: Id(number),
            name: format!("etcd-{number}"),
            peer_urls: vec![peer.to_owned()],
            client_urls: vec![format!("http://etcd-{number}:2379")],
            learner: false,
        }
    }

    /// Resolves an inventory of four hosts that have only client URLs.
    fn resolve_sample(
        observed: &Observed,
        members: Vec<Member>,
        observations: &Observations,
        named: &str,
    ) -> (ClusterConfig, Vec<String>) {
        let host = |number: u8| Host {
            client_url: Some(format!("http://etcd-{number}:2379")),
            ..Host::named(&format!("etcd-{number}"))
        };
        let cluster = ClusterConfig { hosts: (1..=4).map(host).collect(), ..ClusterEntry::empty("c").config };
        let remembered = LastKnownState { members, ..LastKnownState::default() };
        let request = Request {
            name: "x",
            runbook: &serde_json::from_value::<Runbook>(json!({"title": "x", "steps": []})).unwrap(),
            includes: &|_| Err(String::new()),
            cluster: &cluster,
            parameters: &BTreeMap::from([("host".to_owned(), Value::from(named))]),
            run: &RunId::from_parts(jiff::Timestamp::UNIX_EPOCH, 1),
            dead: &[],
            remembered: &remembered,
            accept: &[],
            is_urgent: false,
        };
        let ResolvedCluster { cluster, retired_hosts } = resolve_cluster(&request, observed, observations);
        (cluster, retired_hosts)
    }

    fn set_peer_url(observations: &mut Observations, host: &str, peer: &str) {
        let setting = Setting { value: peer.to_owned(), from: SettingFrom::EnvFile("/etc/default/etcd".to_owned()) };
        let service = ServiceState {
            settings: [("initial-advertise-peer-urls".to_owned(), setting)].into(),
            ..ServiceState::default()
        };
        observations.add(Query::service(host), Observation::Host(HostResponse::Service(Box::new(service))));
    }

    #[test]
    fn urls_come_from_the_member_list_or_from_the_hosts_own_settings() {
        let state = MemberState {
            member: Some(member(1, "http://10.0.0.1:2380")),
            host: Some("etcd-1".to_owned()),
            ..MemberState::unreachable("http://etcd-1:2379")
        };
        let observed = Observed { members: vec![state], quorum_verified: true, ..Observed::default() };
        let mut observations = Observations::default();
        set_peer_url(&mut observations, "etcd-1", "http://unit:2380");
        set_peer_url(&mut observations, "etcd-3", "http://10.0.0.3:2380/");
        let peers = |observed: &Observed, observations: &Observations| -> Vec<Option<String>> {
            let before = vec![member(1, "http://10.0.0.1:2380"), member(2, "http://10.0.0.2:2380")];
            let (cluster, _) = resolve_sample(observed, before, observations, "");
            cluster.hosts.into_iter().map(|host| host.peer_url).collect()
        };
        let url = |number: u8| Some(format!("http://10.0.0.{number}:2380"));
        assert_eq!(peers(&observed, &observations), [url(1), None, url(3), None]);
        // If no member responds, the last known member list is used.
        assert_eq!(peers(&Observed::default(), &observations), [url(1), url(2), url(3), None]);
        assert!(observations.take_missing().is_empty(), "nothing is looked at only for this");
        for useless in ["http://localhost:2380", "http://10.0.0.1:2380"] {
            set_peer_url(&mut observations, "etcd-4", useless);
            assert_eq!(peers(&observed, &observations)[3], None, "{useless}");
        }
    }

    #[test]
    fn unreachable_spare_host_is_dropped_unless_named() {
        let members = || (1..=3).map(|number| member(number, &format!("http://etcd-{number}:2380"))).collect();
        let mut observations = Observations::default();
        let gone = |observations: &Observations, members: Vec<Member>, named: &str| {
            resolve_sample(&Observed::default(), members, observations, named).1
        };
        assert_eq!(gone(&observations, members(), ""), [""; 0], "it has not been asked");
        for host in ["etcd-3", "etcd-4"] {
            let error = CallError::new(Fault::Connect, "look at the unit", host, "No route to host");
            observations.add(Query::service(host), Observation::Failed(error));
        }
        assert_eq!(gone(&observations, members(), ""), ["etcd-4"]);
        assert_eq!(gone(&observations, members(), "etcd-4"), [""; 0]);
        assert_eq!(gone(&observations, members(), "etcd-1, etcd-4"), [""; 0], "one of a list");
        assert_eq!(gone(&observations, Vec::new(), ""), [""; 0], "the members are unknown");
        let mut unknown_voter = member(9, "http://elsewhere:2380");
        unknown_voter.client_urls = vec!["http://elsewhere:2379".to_owned()];
        let with = [members(), vec![unknown_voter]].concat();
        assert_eq!(gone(&observations, with, ""), [""; 0], "it may be there");
    }

    #[test]
    fn the_hosts_of_a_tls_cluster_get_no_plain_client_url() {
        let mut cluster = ClusterConfig {
            endpoints: vec!["https://balancer:2379".to_owned()],
            hosts: vec![Host::named("etcd-1"), Host::named("etcd-2")],
            ..ClusterConfig::default()
        };
        let (mut both, plain) = (member(1, "https://etcd-1:2380"), member(2, "https://etcd-2:2380"));
        both.client_urls.push("https://etcd-1:2479".to_owned());
        super::add_urls(&mut cluster, &Observed::default(), &[&both, &plain], &Observations::default());
        let urls: Vec<_> = cluster.hosts.iter().map(|host| host.client_url.as_deref()).collect();
        assert_eq!(urls, [Some("https://etcd-1:2479"), None]);
    }
}
