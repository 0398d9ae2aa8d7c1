//! The action `members.tell`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cluster::host::{ClusterConfig, Discovery};
use crate::cluster::member::Member;
use crate::cluster::url_policy::UrlPolicy;
use crate::op::Observations;
use crate::step::effects::Message;
use crate::step::{
    Action, ActionKind, Effects, Output, Probe, Risk, SUMMARY_KEY, StepContext, membership, observation,
};

/// Shows what to update in clients, load balancers, firewalls and discovery records, with the exact new values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MembersTell {
    /// The client URLs before the change.
    #[schemars(extend("x-supplied" = "cluster.client_urls"))]
    pub client_urls: Vec<String>,
    /// The peer URLs before the change.
    #[schemars(extend("x-supplied" = "cluster.peer_urls"))]
    pub peer_urls: Vec<String>,
}

pub const KIND: ActionKind = ActionKind::new::<MembersTell>("members.tell").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::list("client_urls", "The client URLs of all members now."),
    Output::list("peer_urls", "The current peer URLs of all members."),
    Output::list("gone", "The client URLs that were removed."),
    Output::list("new", "The client URLs that were added."),
    Output::SUMMARY,
];

/// `host:port` of a URL, for load balancers and firewalls.
pub fn address(url: &str) -> String {
    url.split_once("://").map_or(url, |(_, rest)| rest).to_owned()
}

/// The discovery record for a URL, or the reason why there can be none.
pub fn record(discovery: &Discovery, service: &str, url: &str) -> Option<String> {
    let parsed = url::Url::parse(url).ok()?;
    let records = discovery.record_name(service, parsed.scheme() == "https");
    let port = parsed.port_or_known_default()?;
    Some(match parsed.host()? {
        url::Host::Domain(host) => {
            format!("{records}. SRV 0 0 {port} {}.", host.trim_end_matches('.'))
        }
        url::Host::Ipv4(_) | url::Host::Ipv6(_) => {
            format!("{records}.: none for {url}: an SRV record needs a name, not an address")
        }
    })
}

/// Placeholders for the names of the records, if the inventory does not contain them.
fn placeholder() -> Discovery {
    Discovery { domain: "DOMAIN".to_owned(), name: None }
}

fn sorted(urls: impl Iterator<Item = String>) -> Vec<String> {
    let mut urls: Vec<String> = urls.map(|url| url.trim_end_matches('/').to_owned()).collect();
    urls.sort();
    urls.dedup();
    urls
}

/// The entries of `from` that `of` lacks.
fn missing<'a>(from: &'a [String], of: &[String]) -> Vec<&'a String> {
    from.iter().filter(|url| !of.contains(url)).collect()
}

/// The necessary updates, grouped by the systems that need them.
fn updates(before: &MembersTell, clients: &[String], peers: &[String], cluster: &ClusterConfig) -> String {
    let old_clients = sorted(before.client_urls.iter().cloned());
    let old_peers = sorted(before.peer_urls.iter().cloned());
    if old_clients == clients && old_peers == peers {
        return "all client and peer URLs are unchanged: nothing else needs an update".to_owned();
    }

    let diff = |was: &[String], is: &[String], show: &dyn Fn(&str) -> Option<String>| {
        let gone = missing(was, is).into_iter().map(|url| ('-', url));
        let new = missing(is, was).into_iter().map(|url| ('+', url));
        let lines = gone.chain(new).filter_map(|(sign, url)| Some(format!("  {sign} {}", show(url)?)));
        lines.collect::<Vec<String>>()
    };

    let mut lines = vec!["update elsewhere:".to_owned()];
    if old_clients != clients {
        let all = UrlPolicy::of(cluster).urls_to_contact(clients).join(",");
        lines.push(format!("clients, such as kube-apiserver: --etcd-servers={all}"));
        lines.push("  not needed if kube-apiserver uses only its local etcd, as with kubeadm".to_owned());
    }

    let discovery = cluster.discovery.as_ref();
    let records = match discovery {
        Some(_) => "discovery records:",
        None => "discovery records, if you use them (with your DOMAIN, and -NAME after the service if yours have one):",
    };
    let discovery = discovery.cloned().unwrap_or_else(placeholder);
    let mut changed_records = diff(&old_clients, clients, &|url| record(&discovery, "client", url));
    changed_records.extend(diff(&old_peers, peers, &|url| record(&discovery, "server", url)));

    for (readers, values) in [
        (
            "load balancers, and firewalls in front of the client ports:",
            diff(&old_clients, clients, &|url| Some(address(url))),
        ),
        (
            "firewalls between the members (peer ports), and configuration management's list of members:",
            diff(&old_peers, peers, &|url| Some(address(url))),
        ),
        (records, changed_records),
    ] {
        // Systems without a change are left out.
        if !values.is_empty() {
            lines.push(readers.to_owned());
            lines.extend(values);
        }
    }
    lines.join("\n")
}

impl Action for MembersTell {
    fn effects(&self) -> Effects {
        Message::ReportsMembers.into()
    }

    fn risk(&self) -> Risk {
        Risk::ReadOnly
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "list what to update in clients, load balancers, firewalls and discovery records".to_owned()
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let observed = membership::require_member_list(observations)?;
        let members: Vec<&Member> = observation::members(observed).collect();
        let clients = sorted(members.iter().flat_map(|member| member.client_urls.clone()));
        let peers = sorted(members.iter().flat_map(|member| member.peer_urls.clone()));
        let was = sorted(self.client_urls.iter().cloned());
        Ok(json!({
            "gone": missing(&was, &clients),
            "new": missing(&clients, &was),
            SUMMARY_KEY: updates(self, &clients, &peers, context.cluster),
            "client_urls": clients,
            "peer_urls": peers,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::{MembersTell, updates};
    use crate::cluster::host::{ClusterConfig, Discovery};

    fn urls(port: u16, hosts: &[u8]) -> Vec<String> {
        hosts.iter().map(|host| format!("https://etcd-{host}:{port}")).collect()
    }

    #[test]
    fn each_reader_gets_the_exact_new_values() {
        let before = MembersTell { client_urls: urls(2379, &[1, 2, 3]), peer_urls: urls(2380, &[1, 2, 3]) };
        let text = updates(&before, &urls(2379, &[1, 2, 4]), &urls(2380, &[1, 2, 4]), &ClusterConfig::default());
        for line in [
            "--etcd-servers=https://etcd-1:2379,https://etcd-2:2379,https://etcd-4:2379",
            "  - etcd-3:2379",
            "  + etcd-4:2379",
            "  - etcd-3:2380",
            "  + etcd-4:2380",
            "  + _etcd-client-ssl._tcp.DOMAIN. SRV 0 0 2379 etcd-4.",
            "  - _etcd-server-ssl._tcp.DOMAIN. SRV 0 0 2380 etcd-3.",
        ] {
            assert!(text.contains(line), "{line}\n{text}");
        }
        let same = updates(&before, &urls(2379, &[1, 2, 3]), &urls(2380, &[1, 2, 3]), &ClusterConfig::default());
        assert!(same.contains("nothing else needs an update"), "{same}");
        // A member that never started had no client URL: only those who deal with peers have something to change.
        let peers = updates(&before, &urls(2379, &[1, 2, 3]), &urls(2380, &[1, 2]), &ClusterConfig::default());
        assert!(peers.contains("  - etcd-3:2380") && !peers.contains("client"), "{peers}");
    }

    #[test]
    fn discovery_records_are_those_of_the_inventory_and_never_lead_to_an_address() {
        let before = MembersTell { client_urls: Vec::new(), peer_urls: Vec::new() };
        let urls = |urls: &[&str]| urls.iter().map(|url| (*url).to_owned()).collect::<Vec<_>>();
        let clients = urls(&["https://etcd-4.example.org:2379"]);
        let peers = urls(&["http://10.0.0.5:2380", "http://[fd00::5]:2380", "https://etcd-4.example.org:2380"]);
        let discovery = Discovery { domain: "lab.example.org.".to_owned(), name: Some("c1".to_owned()) };
        let text = updates(
            &before,
            &clients,
            &peers,
            &ClusterConfig { discovery: Some(discovery), ..ClusterConfig::default() },
        );
        for line in [
            "  + _etcd-client-ssl-c1._tcp.lab.example.org. SRV 0 0 2379 etcd-4.example.org.",
            "  + _etcd-server-ssl-c1._tcp.lab.example.org. SRV 0 0 2380 etcd-4.example.org.",
            "  + _etcd-server-c1._tcp.lab.example.org.: none for http://10.0.0.5:2380: an SRV record needs a name",
        ] {
            assert!(text.lines().any(|told| told.starts_with(line)), "{line}\n{text}");
        }
        assert!(!text.contains("10.0.0.5."), "{text}");
        assert!(!text.contains("SRV 0 0 2380 ["), "{text}");
    }

    #[test]
    fn clients_of_a_tls_cluster_are_given_only_tls_urls() {
        let before = MembersTell { client_urls: Vec::new(), peer_urls: Vec::new() };
        let cluster = ClusterConfig { endpoints: urls(2379, &[1]), ..ClusterConfig::default() };
        let clients = [vec!["http://etcd-1:2378".to_owned()], urls(2379, &[1])].concat();
        let text = updates(&before, &clients, &[], &cluster);
        assert!(text.contains("--etcd-servers=https://etcd-1:2379\n"), "{text}");
    }
}
