//! Builds clusters and hosts from the keys of the file, with every value resolved.

use std::collections::{BTreeMap, BTreeSet};

use super::backups::read_backups;
use super::cluster_keys::{ListedEndpoint, read_auth, read_clients, read_discovery, read_endpoints, read_install};
use super::hooks::read_hooks;
use super::host_keys::{HostKeys, ListedHost, read_hosts, read_route};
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
pub(super) fn read_cluster_entry<'a>(
    reader: &InventoryReader<'a>,
    source: &SourceFile,
    name: &str,
    node: &Node<'a>,
    defaults: &Fields<'a>,
) -> ClusterEntry {
    let fields = reader.read_fields(node, &[keys::LOCATION, &keys::DEFAULTS.concat()].concat());
    let fields = reader.with_defaults(fields, defaults);

    let tls = HostKeys { reader, own: &Fields::default(), cluster: &fields }.read_tls();
    if tls.cert.is_some() != tls.key.is_some() {
        let message = "`cert` and `key` belong together: one of them is missing";
        reader.refuse_key(fields.get("tls").unwrap_or(node), message, None);
    }

    let own = Fields { path: TEMPLATE_PATH.to_owned(), ..Fields::default() };
    let template = HostKeys { reader, own: &own, cluster: &fields }.read_host(&tls);
    let endpoints = read_endpoints(reader, &fields, tls.is_used());
    let hosts = read_hosts(reader, &fields, &tls);
    refuse_duplicates(reader, &endpoints, &hosts);

    let hosts: Vec<Host> = hosts.into_iter().map(|listed| listed.host).collect();
    let listed = hosts.iter().map(|host| host.name.clone()).collect();
    let (hooks, hook_problems) = reader.isolate_problems(|| read_hooks(reader, &fields));
    let config = ClusterConfig {
        name: name.to_owned(),
        endpoints: endpoints.iter().map(|endpoint| endpoint.url.clone()).collect(),
        route: reader.read_key(&fields, "api", read_route).unwrap_or_default(),
        tls,
        auth: read_auth(reader, &fields),
        clients: reader.read_key(&fields, "clients", read_clients),
        backups: read_backups(reader, &fields),
        hosts,
        discovery: None,
        statefulset: read_statefulset(reader, &fields),
        tools: reader.read_key(&fields, "tools", InventoryReader::read_local_path),
        install: reader.read_key(&fields, "install", read_install),
        hooks,
        call_timeout: reader.read_key(&fields, "timeout", InventoryReader::parse_value).unwrap_or(DEFAULT_CALL_TIMEOUT),
    };

    let runs = reader.read_section(&fields, "runs", keys::RUNS);
    let health = reader.read_section(&fields, "health", keys::HEALTH);
    let read_codes = |reader: &InventoryReader<'a>, node: &Node<'a>| {
        Some(reader.read_list(node).iter().filter_map(|code| reader.parse_value(code)).collect())
    };
    let want = reader.read_section(&fields, "want", keys::WANT);
    let mut entry = ClusterEntry {
        file: source.name.clone(),
        config,
        discovery: reader.read_key(&fields, "discovery_srv", read_discovery),
        template,
        listed,
        runbooks: reader.read_key(&fields, "runbooks", InventoryReader::read_local_path),
        hook_problems,
        want_version: reader.read_key(&want, "version", InventoryReader::parse_value),
        want_members: reader.read_key(&want, "members", InventoryReader::read_count).filter(|members| *members > 0),
        keep_runs: reader.read_key(&runs, "keep", InventoryReader::read_count).unwrap_or(DEFAULT_KEEP_RUNS),
        ignored: reader.read_key(&health, "ignore", read_codes).unwrap_or_default(),
        warnings: reader.take_warnings(),
        origins: reader.take_origins(),
    };

    if let Some(ListedEndpoint { node: first, .. }) = endpoints.first() {
        entry.origins.set("endpoints", reader.origin(first));
        if entry.discovery.is_some() {
            let message = "`endpoints` and `discovery_srv` are both given";
            reader.refuse(first, message, Some("keep one of them".into()));
        }
    }

    if entry.lacks_endpoints() {
        entry.use_client_urls_as_endpoints();
    }
    if entry.lacks_endpoints() && !mentions_endpoints(node) {
        reader.refuse_key(
            node,
            format!("the cluster `{name}` has no endpoints"),
            Some("give `endpoints`, `discovery_srv`, or a `client_url` for each host".into()),
        );
    }

    entry.assign_endpoints_to_hosts();
    entry
}

/// Whether the cluster has a key for endpoints, perhaps misspelled. If it gives none, its problem is already reported.
fn mentions_endpoints(node: &Node) -> bool {
    let mut keys = node.value.as_object().into_iter().flat_map(|map| map.keys());
    keys.any(|key| closest_match(key, ["endpoints", "discovery_srv", "kubernetes"]).is_some())
}

/// Reports endpoints that are listed twice, and URLs that two hosts have.
fn refuse_duplicates(reader: &InventoryReader, endpoints: &[ListedEndpoint], hosts: &[ListedHost]) {
    let mut seen: BTreeSet<&str> = BTreeSet::new();
    for ListedEndpoint { url, node } in endpoints {
        if !seen.insert(url) {
            reader.refuse(node, format!("the endpoint `{url}` appears twice"), None);
        }
    }

    let mut owners: BTreeMap<(&str, &str), &str> = BTreeMap::new();
    for ListedHost { host, node } in hosts {
        for (key, url) in [("peer_url", &host.peer_url), ("client_url", &host.client_url)] {
            let Some(url) = url else { continue };
            if let Some(owner) = owners.insert((key, url), &host.name) {
                let url_node = Node { pointer: format!("{}/{key}", node.pointer), ..node.clone() };
                reader.refuse(&url_node, format!("`{url}` is also the {key} of `{owner}`"), None);
            }
        }
    }
}

impl ClusterEntry {
    fn lacks_endpoints(&self) -> bool {
        self.config.endpoints.is_empty() && self.discovery.is_none()
    }

    fn use_client_urls_as_endpoints(&mut self) {
        let urls = self.config.hosts.iter().filter_map(|host| host.client_url.clone());
        self.config.endpoints = urls.collect();
        self.origins.set("endpoints", Origin::Discovered("client URLs of the hosts".into()));
    }

    /// Gives each listed host its own endpoint, and derives further hosts from the other endpoints.
    pub(super) fn assign_endpoints_to_hosts(&mut self) {
        let is_listed = |host: &Host| self.listed.contains(&host.name);
        let (mut hosts, previously_derived): (Vec<Host>, Vec<Host>) = self.config.hosts.drain(..).partition(is_listed);

        for host in hosts.iter_mut().filter(|host| host.client_url.is_none()) {
            let mut own = self.config.endpoints.iter().filter(|url| is_url_of(host, url));
            if let (Some(url), None) = (own.next(), own.next()) {
                host.client_url = Some(url.clone());
                let path = format!("hosts.{}.client_url", host.name);
                self.origins.set(path, Origin::Discovered("endpoints".into()));
            }
        }

        let previous_urls: Vec<String> = previously_derived.into_iter().filter_map(|host| host.client_url).collect();
        let derived = self.derive_hosts(&self.find_unlisted_endpoints(&hosts, &previous_urls), &previous_urls);
        for host in &derived {
            self.origins.copy_subtree(TEMPLATE_PATH, &format!("hosts.{}.", host.name));
            for key in ["ssh.destination", "client_url"] {
                let path = format!("hosts.{}.{key}", host.name);
                self.origins.set(path, Origin::Discovered("endpoints".into()));
            }
        }

        hosts.extend(derived);
        self.config.hosts = hosts;
    }

    /// The endpoints of hosts that the file does not list.
    ///
    /// An endpoint that leads to no listed host may also be an alias of one, or a load balancer. It counts as another
    /// host if there are more such endpoints than hosts they could belong to, or if it counted before. Names that
    /// differ from listed ones only in their numbers need less evidence.
    fn find_unlisted_endpoints(&self, listed: &[Host], previous_urls: &[String]) -> Vec<String> {
        let endpoints = self.config.endpoints.iter();
        let (matched, unmatched): (Vec<&String>, Vec<&String>) =
            endpoints.partition(|url| listed.iter().any(|host| is_url_of(host, url)));

        let unmatched_hosts: Vec<&Host> =
            listed.iter().filter(|host| !matched.iter().any(|url| is_url_of(host, url))).collect();
        let hosts_without_urls =
            unmatched_hosts.iter().filter(|host| host.client_url.is_none() && host.peer_url.is_none()).count();

        let counted_before = unmatched.iter().any(|url| previous_urls.contains(url));
        let too_many_for_aliases = unmatched.len() > matched.len().max(unmatched_hosts.len());
        let continue_numbering =
            unmatched.len() > hosts_without_urls && unmatched.iter().all(|url| is_named_like_any(url, listed));

        if counted_before || too_many_for_aliases || continue_numbering {
            unmatched.into_iter().cloned().collect()
        } else {
            Vec::new()
        }
    }

    /// Makes a host for each endpoint. If some of them were known before, they are only a part of the cluster, and the
    /// other earlier hosts stay.
    fn derive_hosts(&self, endpoints: &[String], previous_urls: &[String]) -> Vec<Host> {
        let is_same_cluster = previous_urls.iter().any(|url| endpoints.contains(url));
        let kept_urls = previous_urls.iter().filter(|url| is_same_cluster && !endpoints.contains(url));
        let addresses: Vec<_> =
            endpoints.iter().chain(kept_urls).filter_map(|url| address::parse_address(url, false).ok()).collect();

        let mut hosts = Vec::new();
        for address in &addresses {
            let shares_machine = addresses.iter().filter(|other| other.host == address.host).count() > 1;
            let mut host = self.template.clone();
            host.name = if shares_machine { address.host_and_port() } else { address.host.clone() };
            host.client_url = Some(address.url());
            if let Shell::Ssh { destination, .. } = &mut host.shell {
                destination.clone_from(&address.host);
            }
            hosts.push(host);
        }
        hosts
    }
}

fn parse_machine_name(url: &str) -> Option<String> {
    address::parse_address(url, false).ok().map(|address| address.host)
}

/// The names and addresses by which the file knows a host.
fn list_machine_names(host: &Host) -> Vec<String> {
    let mut names = vec![host.name.clone()];
    if let Shell::Ssh { destination, .. } = &host.shell {
        names.push(destination.clone());
    }

    let urls = [&host.client_url, &host.peer_url].into_iter().flatten();
    names.extend(urls.filter_map(|url| parse_machine_name(url)));
    names
}

fn is_url_of(host: &Host, url: &str) -> bool {
    parse_machine_name(url).is_some_and(|name| list_machine_names(host).contains(&name))
}

/// Whether the name in the URL differs from a name of one of the hosts only in its digits.
fn is_named_like_any(url: &str, hosts: &[Host]) -> bool {
    let Some(stem) = parse_machine_name(url).and_then(|name| name_without_digits(&name)) else { return false };
    hosts.iter().flat_map(list_machine_names).any(|name| name_without_digits(&name).as_ref() == Some(&stem))
}

/// An IP address does not count as a name.
fn name_without_digits(name: &str) -> Option<String> {
    let is_address = name.parse::<std::net::IpAddr>().is_ok();
    (!is_address).then(|| name.chars().filter(|letter| !letter.is_ascii_digit()).collect())
}
