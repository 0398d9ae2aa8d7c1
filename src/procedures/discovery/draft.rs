//! The inventory that `init` makes: only what cannot be found out at each command.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde_json::{Map, Value};

use super::agents::FreezeSuggestion;
use super::defaults::Defaults;
use super::hosts::FoundHost;
use crate::base::printable::escape_line;
use crate::base::text::wrap_text;
use crate::base::yaml::line::{format_inline, format_scalar};
use crate::cluster::host::{AuthUser, Become, ClusterConfig, Discovery, TlsFiles};
use crate::cluster::inventory::address::parse_url;
use crate::cluster::inventory::{Inventory, Origin};
use crate::cluster::member::Id;
use crate::cluster::observed::Observed;
use crate::cluster::statefulset::StatefulSet;
use crate::cluster::url_policy::UrlPolicy;
use crate::host::service::identity::ServiceName;

/// A longer list of endpoints has a line for each.
const WIDEST: usize = 110;
/// Comments fit in 80 columns with their indentation.
const COMMENT_WIDTH: usize = 74;

/// A cluster as it will be written.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterDraft {
    pub(crate) name: String,
    /// Only the values that differ from these are written.
    pub(crate) defaults: Defaults,
    pub(crate) endpoints: Vec<String>,
    pub(crate) discovery: Option<Discovery>,
    pub(crate) statefulset: Option<StatefulSet>,
    pub(crate) tls: TlsFiles,
    /// Written as `tls.ca_key`. A location in `tls` was found, and is found again by each command.
    pub(crate) ca_key: Option<String>,
    pub(crate) auth: AuthUser,
    /// etcd's own ports are only reached through ssh.
    pub(crate) through_ssh: bool,
    pub(crate) ssh_user: Option<String>,
    pub(crate) ssh_config: Option<String>,
    /// The service, if it is not the default.
    pub(crate) unit: Option<ServiceName>,
    /// Those of hosts with another one, by their names in the inventory.
    pub(crate) units: BTreeMap<String, ServiceName>,
    /// For some members, one more name under which SSH may reach the host.
    pub(crate) other_names: BTreeMap<Id, String>,
    pub(crate) hosts: Vec<HostLine>,
    /// Further keys of the cluster, which the other fields must not write too.
    pub(crate) more_keys: Map<String, Value>,
    /// Further keys of hosts, by their names in the inventory.
    pub(crate) more_host_keys: BTreeMap<String, Map<String, Value>>,
    /// The host that is this machine.
    pub(crate) local: Option<LocalHost>,
    /// Limits of the written values, as comments. A failed connection is only reported, because it may work next time.
    pub(crate) comments: Vec<String>,
    /// Written as comments, because the operator must decide which commands run on the hosts.
    pub(crate) freezes: Vec<FreezeSuggestion>,
}

/// A host that is reached without SSH.
#[derive(Clone, Debug)]
pub(crate) struct LocalHost {
    pub(crate) name: String,
    pub(crate) elevate: Become,
}

/// A host with keys of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HostLine {
    pub(crate) name: String,
    pub(crate) keys: Vec<(&'static str, String)>,
    pub(crate) unit: Option<ServiceName>,
    /// What could not be found out.
    pub(crate) unsure: Option<String>,
}

impl ClusterDraft {
    /// The lines below `clusters:`.
    pub(crate) fn text(&self) -> String {
        let mut out = format!("  {}:\n", format_scalar(&self.name));
        let mut line = |key: &str, value: String| {
            let space = if value.starts_with('\n') { "" } else { " " };
            let _ = writeln!(out, "    {key}:{space}{value}");
        };

        match (&self.statefulset, &self.discovery) {
            (Some(set), _) => line("kubernetes", format_statefulset(set)),
            (None, Some(found)) => {
                let name = found.name.as_ref().map(|name| ("name", name.clone()));
                line("discovery_srv", map([Some(("domain", found.domain.clone())), name]));
            }
            (None, None) => line("endpoints", list(&self.endpoints)),
        }
        if self.through_ssh != (self.defaults.get("api") == "ssh") {
            line("api", if self.through_ssh { "ssh" } else { "direct" }.to_owned());
        }
        for (key, values) in [("tls", self.list_tls_values()), ("auth", self.list_auth_values())] {
            if let Some(section) = self.format_section(key, &values) {
                line(key, section);
            }
        }
        for key in ["data_dir", "wal_dir"].into_iter().filter(|key| self.defaults.is_removed(key)) {
            line(key, "null".to_owned());
        }

        let elevate = (self.ssh_user.as_deref() == Some("root")).then(|| ("become", "none".to_owned()));
        let ssh = [
            self.ssh_config.clone().map(|file| ("config", file)),
            self.ssh_user.clone().map(|user| ("user", user)),
            elevate,
        ];
        if ssh.iter().any(Option::is_some) {
            line("ssh", map(ssh));
        }
        if let Some(unit) = &self.unit {
            line("service", service(unit));
        }
        for (key, value) in &self.more_keys {
            line(key, format_value(value));
        }

        for comment in self.comment_lines() {
            let _ = writeln!(out, "    # {comment}");
        }

        if !self.hosts.is_empty() {
            out.push_str("    hosts:\n");
        }
        for host in &self.hosts {
            let keys = self.format_host_keys(host);
            let unsure = host.unsure.as_ref().map_or_else(String::new, |reason| format!("      # {reason}"));
            let _ = writeln!(out, "      {}: {{{}}}{unsure}", format_scalar(&host.name), keys.join(", "));
        }
        out
    }

    /// The `key: value` entries of a host.
    fn format_host_keys(&self, host: &HostLine) -> Vec<String> {
        let mut keys = Vec::new();

        let local = self.local.as_ref().filter(|local| local.name == host.name);
        if let Some(local) = local {
            keys.push(match local.elevate {
                Become::None => "ssh: {local: true}".to_owned(),
                Become::Sudo => "ssh: {local: true, become: sudo}".to_owned(),
            });
        }

        for (key, value) in &host.keys {
            if local.is_none() || *key != "ssh" {
                keys.push(format!("{key}: {}", format_scalar(value)));
            }
        }
        if let Some(unit) = &host.unit {
            keys.push(format!("service: {}", service(unit)));
        }
        for (key, value) in self.more_host_keys.get(&host.name).into_iter().flatten() {
            keys.push(format!("{key}: {}", format_inline(value)));
        }
        keys
    }

    fn list_tls_values(&self) -> Vec<(&'static str, String)> {
        let TlsFiles { ca, cert, key, server_name, .. } = &self.tls;
        let files = [("ca", ca), ("cert", cert), ("key", key)].into_iter();
        let files = files.filter_map(|(name, file)| Some((name, file.as_ref()?.display().to_string())));
        let files = files.chain(self.ca_key.clone().map(|location| ("ca_key", location)));
        files.chain(server_name.clone().map(|name| ("server_name", name))).collect()
    }

    fn list_auth_values(&self) -> Vec<(&'static str, String)> {
        let Some(user) = &self.auth.user else { return Vec::new() };
        let file = self.auth.password_file.as_ref().map(|file| ("password_file", file.display().to_string()));
        std::iter::once(("user", user.clone())).chain(file).collect()
    }

    /// A section whose keys are inherited one by one. Returns `None` if there is nothing to write.
    fn format_section(&self, section: &str, values: &[(&'static str, String)]) -> Option<String> {
        if values.is_empty() {
            return self.defaults.is_removed(section).then(|| "null".to_owned());
        }

        let own = values.iter().map(|(key, value)| format!("{key}: {}", format_scalar(value)));
        let removed = self.defaults.list_removed_keys(section).filter(|key| values.iter().all(|(own, _)| own != key));
        let entries: Vec<String> = own.chain(removed.map(|key| format!("{key}: null"))).collect();
        Some(format!("{{{}}}", entries.join(", ")))
    }

    pub(crate) fn inherits_login(&self) -> bool {
        self.auth.user.is_none() && !self.defaults.get("auth")["user"].is_null()
    }

    /// Removes the defaults that the endpoints and the hosts contradict.
    pub(crate) fn remove_wrong_defaults(&mut self, found: &[FoundHost]) {
        if self.discovery.is_none() && self.endpoints.iter().all(|url| url.starts_with("http:")) {
            self.defaults.remove("tls");
        }

        for service in found.iter().filter_map(|host| host.service.as_deref()) {
            let data_dir = self.defaults.get("data_dir").as_str().map(|path| path.trim_end_matches('/'));
            let is_default = |path: &Option<String>| path.as_deref() == data_dir;
            if service.storage.data_dir.is_some()
                && !is_default(&service.storage.data_dir)
                && !is_default(&service.storage.data_dir_link)
            {
                self.defaults.remove("data_dir");
            }
            if service.unit.exists && self.defaults.get("wal_dir").as_str() != service.setting("wal-dir") {
                self.defaults.remove("wal_dir");
            }
        }
    }

    fn comment_lines(&self) -> Vec<String> {
        let wrap = |line: &str| wrap_text(&escape_line(line), COMMENT_WIDTH);
        let mut lines: Vec<String> = self.comments.iter().flat_map(|comment| comment.lines()).flat_map(wrap).collect();
        for freeze in &self.freezes {
            lines.extend(wrap(&format!("{} {}", freeze.finding, freeze.instruction)));
            lines.push(freeze.entry.clone());
        }
        lines
    }

    /// Replaces the given endpoints with one advertised URL for each member, unless that leaves fewer endpoints.
    pub(crate) fn take_advertised_endpoints(&mut self, observed: &Observed, policy: &UrlPolicy) {
        let members = observed.members.iter().filter_map(|state| state.member.as_ref());
        let urls: Vec<String> = members
            .filter_map(|member| policy.pick_client_url(&member.client_urls))
            .filter(|url| parse_url(url).is_some_and(|address| !address.is_local()))
            .map(|url| url.trim_end_matches('/').to_owned())
            .collect();
        if self.discovery.is_none() && urls.len() >= self.endpoints.len() {
            self.endpoints = urls;
        }
    }

    /// Adds the units that were found. One that all `members` have is a key of the cluster: later members have it, too.
    pub(crate) fn take_units(&mut self, units: BTreeMap<String, ServiceName>, members: usize) {
        let mut values = units.values();
        let first = values.next().cloned();
        if self.unit.is_none() && units.len() >= members && values.all(|unit| Some(unit) == first.as_ref()) {
            self.unit = first;
        } else {
            self.units.extend(units);
        }
    }

    /// The cluster as every other command will read it.
    ///
    /// # Errors
    /// What the reader does not accept.
    pub(crate) fn cluster(&self) -> Result<ClusterConfig, String> {
        let inventory = Inventory::load(&self.defaults.inventory_with(&self.text())).map_err(|found| {
            let found = found.into_iter().map(|one| one.message);
            found.collect::<Vec<_>>().join("; ")
        })?;
        let mut entry = inventory.clusters.into_iter().next().ok_or("it has no cluster")?;
        // The text has only the domain. Its records were resolved when the draft was created.
        if let Some(discovery) = &self.discovery {
            entry.set_endpoints(self.endpoints.clone(), Origin::Discovered("SRV records".to_owned()));
            entry.config.discovery = Some(discovery.clone());
        }
        Ok(entry.config)
    }
}

fn format_statefulset(set: &StatefulSet) -> String {
    let files: Vec<String> = set.kubeconfig.iter().map(|file| format_scalar(&file.to_string_lossy())).collect();
    let kubeconfig = match files.as_slice() {
        [] => None,
        [only] => Some(only.clone()),
        several => Some(format!("[{}]", several.join(", "))),
    };
    let names = [("context", &set.context), ("namespace", &set.namespace), ("statefulset", &set.name)];
    let keys = kubeconfig
        .map(|files| ("kubeconfig", files))
        .into_iter()
        .chain(names.map(|(key, name)| (key, format_scalar(name))));
    keys.map(|(key, value)| format!("\n      {key}: {value}")).collect()
}

/// A long mapping has a line for each key.
fn format_value(value: &Value) -> String {
    let line = format_inline(value);
    match value.as_object() {
        Some(keys) if line.len() > COMMENT_WIDTH => {
            keys.iter().map(|(key, value)| format!("\n      {key}: {}", format_inline(value))).collect()
        }
        _ => line,
    }
}

fn service(name: &ServiceName) -> String {
    let (key, value) = name.key();
    map([Some((key, value.to_owned()))])
}

fn list(items: &[String]) -> String {
    let items: Vec<String> = items.iter().map(|item| format_scalar(item)).collect();
    let line = format!("[{}]", items.join(", "));
    if line.len() <= WIDEST {
        return line;
    }
    items.iter().map(|item| format!("\n      - {item}")).collect()
}

fn map(pairs: impl IntoIterator<Item = Option<(&'static str, String)>>) -> String {
    let pairs = pairs.into_iter().flatten();
    let pairs: Vec<String> = pairs.map(|(key, value)| format!("{key}: {}", format_scalar(&value))).collect();
    format!("{{{}}}", pairs.join(", "))
}

/// A name for the cluster, from the names of its members: `tools-etcd-1`, `tools-etcd-2` give `tools-etcd`.
pub(crate) fn common_name(members: &[String]) -> Option<String> {
    let first = members.first()?;
    let is_common = |end: &usize| members.iter().all(|name| name.get(..*end) == first.get(..*end));
    let end = (0..=first.len()).rev().filter(|end| first.is_char_boundary(*end)).find(is_common)?;
    let name = first[..end].trim_end_matches(|letter: char| letter.is_ascii_digit() || "-_.".contains(letter));
    (name.len() > 1).then(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::Member;
    use crate::cluster::observed::MemberState;

    #[test]
    fn the_written_inventory_can_be_read_back() {
        let draft = ClusterDraft {
            name: "on".to_owned(),
            endpoints: vec!["https://etcd-1:2379".to_owned(), "https://[2001:db8::1]:2379".to_owned()],
            tls: TlsFiles { ca: Some("/etc/my certs/ca.crt".into()), ..TlsFiles::default() },
            ssh_user: Some("root".to_owned()),
            unit: Some(ServiceName::Unit("etcd3".to_owned())),
            comments: vec!["no CA\napi: [\rbroken".to_owned()],
            hosts: vec![HostLine {
                name: "etcd-9".to_owned(),
                keys: vec![("peer_url", "https://etcd-9:2380".to_owned())],
                unit: Some(ServiceName::Unit("etcd-events".to_owned())),
                unsure: Some("no answer".to_owned()),
            }],
            ..ClusterDraft::default()
        };
        let cluster = draft.cluster().unwrap();
        assert_eq!((cluster.name.as_str(), &cluster.endpoints), ("on", &draft.endpoints));
        assert_eq!(cluster.tls, draft.tls);
        assert_eq!(cluster.host("etcd-9").unwrap().peer_url.as_deref(), Some("https://etcd-9:2380"));
        assert_eq!(cluster.host("etcd-1").unwrap().service.unit, "etcd3");
        assert_eq!(cluster.host("etcd-9").unwrap().service.unit, "etcd-events");
    }

    #[test]
    fn this_machine_is_written_as_a_local_host() {
        let draft = ClusterDraft {
            name: "kubernetes".to_owned(),
            endpoints: vec!["https://10.0.0.1:2379".to_owned()],
            ssh_user: Some("ops".to_owned()),
            local: Some(LocalHost { name: "cp".to_owned(), elevate: Become::None }),
            hosts: vec![HostLine {
                name: "cp".to_owned(),
                keys: vec![("ssh", "cp".to_owned())],
                ..HostLine::default()
            }],
            ..ClusterDraft::default()
        };
        let cluster = draft.cluster().unwrap();
        let host = cluster.host("cp").unwrap();
        assert_eq!((&host.shell, host.elevate), (&crate::cluster::host::Shell::Local, Become::None));
    }

    #[test]
    fn a_unit_that_all_members_have_is_written_once() {
        let units = |names: &[(&str, &str)]| {
            names.iter().map(|(host, unit)| ((*host).to_owned(), ServiceName::Unit((*unit).to_owned()))).collect()
        };
        let taken = |names: &[(&str, &str)], members| {
            let mut draft = ClusterDraft::default();
            draft.take_units(units(names), members);
            (draft.unit, draft.units.len())
        };
        let two = [("a", "events"), ("b", "events")];
        assert_eq!(taken(&two, 2), (Some(ServiceName::Unit("events".to_owned())), 0));
        assert_eq!(taken(&two, 3), (None, 2), "the third has the usual one");
        assert_eq!(taken(&[("a", "one"), ("b", "two")], 2), (None, 2));
    }

    #[test]
    fn the_cluster_is_named_after_its_members() {
        let named = |names: &[&str]| common_name(&names.iter().map(ToString::to_string).collect::<Vec<_>>());
        assert_eq!(named(&["tools-etcd-01", "tools-etcd-02"]).unwrap(), "tools-etcd");
        assert_eq!(named(&["alpha", "beta"]), None);
        assert_eq!(named(&[]), None);
    }

    #[test]
    fn advertised_endpoints_keep_the_scheme_that_was_given() {
        let endpoints = |given: &str, advertised: &[&[&str]]| {
            let seen = |urls: &&[&str]| {
                let client_urls = urls.iter().map(ToString::to_string).collect();
                let member = Member { id: Id(1), name: "m".to_owned(), peer_urls: vec![], client_urls, learner: false };
                MemberState { member: Some(member), ..MemberState::unreachable("") }
            };
            let observed = Observed { members: advertised.iter().map(seen).collect(), ..Observed::default() };
            let mut draft =
                ClusterDraft { name: "c".to_owned(), endpoints: vec![given.to_owned()], ..ClusterDraft::default() };
            let policy = UrlPolicy::of(&draft.cluster().unwrap());
            draft.take_advertised_endpoints(&observed, &policy);
            draft.endpoints
        };
        let both: [&[&str]; 2] = [&["http://a:2378", "https://a:2379"], &["http://b:2378", "https://b:2379"]];
        assert_eq!(endpoints("https://a:2379", &both), ["https://a:2379", "https://b:2379"]);
        assert_eq!(endpoints("http://a:2378", &both), ["http://a:2378", "http://b:2378"]);
        assert_eq!(endpoints("https://a:2379", &[&["http://a:2378"], &["http://b:2378"]]), ["https://a:2379"]);
    }
}
