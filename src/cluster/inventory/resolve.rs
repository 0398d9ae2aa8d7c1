//! Builds clusters and hosts from the keys of the file, with every value resolved.

use std::collections::{BTreeMap, BTreeSet};

use super::backups::backups;
use super::cluster_keys::{auth, clients, discovery, endpoints, install};
use super::hooks::read_hooks;
use super::host_keys::{HostKeys, hosts, route};
use super::kubernetes::read_statefulset;
use super::origin::Origin;
use super::reader::{Fields, InventoryReader, Node};
use super::{ClusterEntry, DEFAULT_CALL_TIMEOUT, DEFAULT_KEEP_RUNS};
use super::{address, keys};
use crate::base::suggest::closest_match;
use crate::base::yaml::SourceFile;
use crate::cluster::host::{ClusterConfig, Host, Shell};

/// The prefix of the origins of `ClusterEntry::template`.
const TEMPLATE_PATH: &str = "hosts..";

/// Builds a cluster of the file, and reports keys that contradict each other.
pub(super) fn cluster<'a>(
    reader: &InventoryReader<'a>,
    source: &SourceFile,
    name: &str,
    node: &Node<'a>,
    defaults: &Fields<'a>,
) -> ClusterEntry {
    let fields = reader.fields(node, &[keys::LOCATION, &keys::DEFAULTS.concat()].concat());
    let fields = reader.with_defaults(fields, defaults);

    let tls = HostKeys { reader, own: &Fields::default(), cluster: &fields }.tls();
    if tls.cert.is_some() != tls.key.is_some() {
        let message = "`cert` and `key` belong together: one of them is missing";
        reader.refuse_key(fields.get("tls").unwrap_or(node), message, None);
    }

    let own = Fields { path: TEMPLATE_PATH.to_owned(), ..Fields::default() };
    let template = HostKeys { reader, own: &own, cluster: &fields }.host(&tls);
    let endpoints = endpoints(reader, &fields, tls.is_used());
    let hosts = hosts(reader, &fields, &tls);
    refuse_duplicates(reader, &endpoints, &hosts);

    let hosts: Vec<Host> = hosts.into_iter().map(|(host, _)| host).collect();
    let listed = hosts.iter().map(|host| host.name.clone()).collect();
    let (hooks, hook_problems) = reader.isolate_problems(|| read_hooks(reader, &fields));
    let config = ClusterConfig {
        name: name.to_owned(),
        endpoints: endpoints.iter().map(|(url, _)| url.clone()).collect(),
        route: reader.given(&fields, "api", route).unwrap_or_default(),
        tls,
        auth: auth(reader, &fields),
        clients: reader.given(&fields, "clients", clients),
        backups: backups(reader, &fields),
        hosts,
        discovery: None,
        statefulset: read_statefulset(reader, &fields),
        tools: reader.given(&fields, "tools", InventoryReader::local_path),
        install: reader.given(&fields, "install", install),
        hooks,
        call_timeout: reader.given(&fields, "timeout", InventoryReader::parsed).unwrap_or(DEFAULT_CALL_TIMEOUT),
    };

    let runs = reader.section(&fields, "runs", keys::RUNS);
    let health = reader.section(&fields, "health", keys::HEALTH);
    let codes = |reader: &InventoryReader<'a>, node: &Node<'a>| {
        Some(reader.list(node).iter().filter_map(|code| reader.parsed(code)).collect())
    };
    let want = reader.section(&fields, "want", keys::WANT);
    let mut entry = ClusterEntry {
        file: source.name.clone(),
        config,
        discovery: reader.given(&fields, "discovery_srv", discovery),
        template,
        listed,
        runbooks: reader.given(&fields, "runbooks", InventoryReader::local_path),
        hook_problems,
        want_version: reader.given(&want, "version", InventoryReader::parsed),
        want_members: reader.given(&want, "members", InventoryReader::count).filter(|members| *members > 0),
        keep_runs: reader.given(&runs, "keep", InventoryReader::count).unwrap_or(DEFAULT_KEEP_RUNS),
        ignored: reader.given(&health, "ignore", codes).unwrap_or_default(),
        warnings: reader.take_warnings(),
        origins: reader.take_origins(),
    };

    if let Some((_, first)) = endpoints.first() {
        entry.origins.set("endpoints", reader.origin(first));
        if entry.discovery.is_some() {
            let message = "`endpoints` and `discovery_srv` are both given";
            reader.refuse(first, message, Some("keep one of them".into()));
        }
    }

    let has_source = !entry.config.endpoints.is_empty() || entry.discovery.is_some();
    if !has_source && !entry.take_endpoints_of_hosts() && !mentions_endpoints(node) {
        reader.refuse_key(
            node,
            format!("the cluster `{name}` has no endpoints"),
            Some("give `endpoints`, `discovery_srv`, or a `client_url` for each host".into()),
        );
    }

    entry.place_endpoints();
    entry
}

/// Whether the cluster has a key for endpoints, perhaps misspelled. If it gives none, its problem is already reported.
fn mentions_endpoints(node: &Node) -> bool {
    let mut keys = node.value.as_object().into_iter().flat_map(|map| map.keys());
    keys.any(|key| closest_match(key, ["endpoints", "discovery_srv", "kubernetes"]).is_some())
}

/// Reports endpoints that are listed twice, and URLs that two hosts have.
fn refuse_duplicates(reader: &InventoryReader, endpoints: &[(String, Node)], hosts: &[(Host, Node)]) {
    let mut seen: BTreeSet<&str> = BTreeSet::new();
    for (url, node) in endpoints {
        if !seen.insert(url) {
            reader.refuse(node, format!("the endpoint `{url}` appears twice"), None);
        }
    }
    let mut owners: BTreeMap<(&str, &str), &str> = BTreeMap::new();
    for (host, entry) in hosts {
        for (key, url) in [("peer_url", &host.peer_url), ("client_url", &host.client_url)] {
            let owner = url.as_ref().and_then(|url| Some((url, owners.insert((key, url), &host.name)?)));
            if let Some((url, owner)) = owner {
                let node = Node { pointer: format!("{}/{key}", entry.pointer), ..entry.clone() };
                reader.refuse(&node, format!("`{url}` is also the {key} of `{owner}`"), None);
            }
        }
    }
}

impl ClusterEntry {
    /// Whether the hosts have client URLs, which are the endpoints then.
    fn take_endpoints_of_hosts(&mut self) -> bool {
        let urls = self.config.hosts.iter().filter_map(|host| host.client_url.clone());
        self.config.endpoints = urls.collect();
        self.origins.set("endpoints", Origin::Discovered("client URLs of the hosts".into()));
        !self.config.endpoints.is_empty()
    }

    /// Gives each listed host the endpoint that is its own, and makes hosts of the endpoints of all others.
    pub(crate) fn place_endpoints(&mut self) {
        let is_listed = |host: &Host| self.listed.contains(&host.name);
        let (mut hosts, made): (Vec<Host>, Vec<Host>) = self.config.hosts.drain(..).partition(is_listed);
        for host in hosts.iter_mut().filter(|host| host.client_url.is_none()) {
            let mut own = self.config.endpoints.iter().filter(|url| is_at(host, url));
            if let (Some(url), None) = (own.next(), own.next()) {
                host.client_url = Some(url.clone());
                let path = format!("hosts.{}.client_url", host.name);
                self.origins.set(path, Origin::Discovered("endpoints".into()));
            }
        }
        let before: Vec<String> = made.into_iter().filter_map(|host| host.client_url).collect();
        let others = self.hosts_of(&self.endpoints_of_unlisted(&hosts, &before), &before);
        for host in &others {
            self.origins.copy(TEMPLATE_PATH, &format!("hosts.{}.", host.name));
            for key in ["ssh.destination", "client_url"] {
                let path = format!("hosts.{}.{key}", host.name);
                self.origins.set(path, Origin::Discovered("endpoints".into()));
            }
        }
        hosts.extend(others);
        self.config.hosts = hosts;
    }

    /// The endpoints of hosts that the file does not list.
    ///
    /// An endpoint that leads to no listed host may also be an alias of one, or a load balancer. It counts as another host if there are
    /// more such endpoints than hosts they could belong to, or if it counted before. Names that differ from listed ones only in their
    /// numbers need less evidence.
    fn endpoints_of_unlisted(&self, listed: &[Host], before: &[String]) -> Vec<String> {
        let endpoints = self.config.endpoints.iter();
        let (known, unknown): (Vec<&String>, Vec<&String>) =
            endpoints.partition(|url| listed.iter().any(|host| is_at(host, url)));
        let hosts_without: Vec<&Host> =
            listed.iter().filter(|host| !known.iter().any(|url| is_at(host, url))).collect();
        let hosts_without_urls =
            hosts_without.iter().filter(|host| host.client_url.is_none() && host.peer_url.is_none());
        let is_named_like_listed = |url: &&String| {
            let family = machine(url).and_then(|name| family(&name));
            let mut own = listed.iter().flat_map(machines);
            family.is_some_and(|family| own.any(|name| self::family(&name).as_ref() == Some(&family)))
        };
        let are_other_hosts = unknown.iter().any(|url| before.contains(url))
            || unknown.len() > known.len().max(hosts_without.len())
            || unknown.len() > hosts_without_urls.count() && unknown.iter().all(is_named_like_listed);
        if are_other_hosts { unknown.into_iter().cloned().collect() } else { Vec::new() }
    }

    /// A host for each of these endpoints. If some of them were known before, they are only a part of the cluster: the other earlier hosts
    /// stay.
    fn hosts_of(&self, endpoints: &[String], before: &[String]) -> Vec<Host> {
        let is_same = before.iter().any(|url| endpoints.contains(url));
        let others = before.iter().filter(|url| is_same && !endpoints.contains(url));
        let addresses: Vec<_> =
            endpoints.iter().chain(others).filter_map(|url| address::address(url, false).ok()).collect();
        let made = addresses.iter().map(|at| {
            let shares = addresses.iter().filter(|other| other.host == at.host).count() > 1;
            let mut host = self.template.clone();
            host.name = if shares { at.host_and_port() } else { at.host.clone() };
            host.client_url = Some(at.url());
            if let Shell::Ssh { destination, .. } = &mut host.shell {
                destination.clone_from(&at.host);
            }
            host
        });
        made.collect()
    }
}

fn machine(url: &str) -> Option<String> {
    address::address(url, false).ok().map(|at| at.host)
}

/// The names and addresses by which the file knows a host.
fn machines(host: &Host) -> Vec<String> {
    let urls = [&host.client_url, &host.peer_url].into_iter().flatten();
    let destination = match &host.shell {
        Shell::Ssh { destination, .. } => Some(destination.clone()),
        Shell::Local | Shell::Pod => None,
    };
    let names = [host.name.clone()].into_iter().chain(destination);
    names.chain(urls.filter_map(|url| machine(url))).collect()
}

fn is_at(host: &Host, url: &str) -> bool {
    machine(url).is_some_and(|machine| machines(host).contains(&machine))
}

/// A name without its numbers; an address has none.
fn family(name: &str) -> Option<String> {
    let is_address = name.parse::<std::net::IpAddr>().is_ok();
    (!is_address).then(|| name.chars().filter(|letter| !letter.is_ascii_digit()).collect())
}
