//! The settings that one member needs in each pass.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{Goal, is_plain, refusal};
use crate::base::hint::{Hint, etcdops};
use crate::base::sort::CollectMap;
use crate::cluster::host::{Host, ServiceKind};
use crate::cluster::inventory::address::{Address, parse_url, to_https, to_https_at};
use crate::cluster::member::Member;
use crate::cluster::version::Version;
use crate::host::service::ServiceState;
use crate::host::settings::next_start::LISTENERS;
use crate::op::Observations;
use crate::procedures::settings::change::Change;
use crate::procedures::settings::member::MemberChange;
use crate::step::{NotDone, StepContext};

/// 2381 is the usual port for metrics.
const SUGGESTED_PORT: u16 = 2382;

const DEFAULT_DIRECTORY: &str = "/etc/etcd/pki";
const CERT_FILE: &str = "server.crt";

const LISTEN_PEERS: &str = "listen-peer-urls";
const LISTEN_CLIENTS: &str = "listen-client-urls";
const LISTEN_HTTP_CLIENTS: &str = "listen-client-http-urls";
const ADVERTISE_CLIENTS: &str = "advertise-client-urls";

static NO_CHANGE: Change = Change(BTreeMap::new());

/// The second pass of one member.
#[derive(Debug, Serialize)]
pub(super) struct PeerMove {
    id: String,
    /// Its peer URLs in the member list during the restart.
    both: String,
    after: String,
    set: Vec<String>,
}

pub(super) struct TlsMember<'a> {
    pub host: &'a Host,
    pub member: &'a Member,
    present: MemberChange<'a>,
    /// Where new files go.
    directory: String,
}

impl<'a> TlsMember<'a> {
    pub(super) fn inspect(
        context: &StepContext<'a>,
        host: &'a Host,
        member: &'a Member,
        directory: Option<&str>,
        observations: &'a Observations,
    ) -> Result<Self, NotDone> {
        let present = MemberChange::of(context, &host.name, &NO_CHANGE, observations)?;
        let directory = match directory {
            Some(directory) => directory.trim_end_matches('/').to_owned(),
            None => choose_directory(host, &present),
        };
        Ok(Self { host, member, present, directory })
    }

    pub(super) fn service(&self) -> &'a ServiceState {
        self.present.service
    }

    pub(super) fn configured(&self, flag: &str) -> Option<String> {
        self.present.configured(flag)
    }

    /// The configured path of a TLS file, or else the one that it gets.
    pub(super) fn path_for(&self, flag: &str) -> String {
        let file = match flag.trim_start_matches("peer-") {
            "cert-file" => CERT_FILE,
            "key-file" => "server.key",
            _ => "ca.crt",
        };
        self.configured(flag).unwrap_or_else(|| format!("{}/{file}", self.directory))
    }

    pub(super) fn client_listeners(&self) -> Vec<String> {
        self.list_urls(LISTEN_CLIENTS)
    }

    fn list_urls(&self, flag: &str) -> Vec<String> {
        let default = LISTENERS.iter().find(|listener| listener.key == flag).map_or("", |listener| listener.default);
        let value = self.configured(flag).unwrap_or_else(|| default.to_owned());
        value.split(',').map(str::trim).filter(|url| !url.is_empty()).map(str::to_owned).collect()
    }

    fn has_tls_listener(&self) -> bool {
        self.client_listeners().iter().filter_map(|url| parse_url(url)).any(|listener| listener.is_https)
    }

    /// Whether the running etcd does, and not only its configuration.
    pub(super) fn serves_tls_clients(&self) -> bool {
        let is_pending = self.service().is_outdated(LISTEN_CLIENTS) == Some(true);
        if is_pending {
            return self.service().setting(LISTEN_CLIENTS).is_some_and(|urls| urls.contains("https://"));
        }
        self.has_tls_listener()
    }

    pub(super) fn serves_plain_clients(&self) -> bool {
        self.client_listeners().iter().any(|url| is_plain(url))
    }

    pub(super) fn has_plain_peer_url(&self) -> bool {
        self.member.peer_urls.iter().chain(&self.list_urls(LISTEN_PEERS)).any(|url| is_plain(url))
    }

    /// Whether etcd generates the certificate for clients (`side` is empty) or for peers (`peer-`).
    pub(super) fn uses_auto_tls(&self, side: &str) -> bool {
        let is_on = self.configured(&format!("{side}auto-tls")).is_some_and(|value| value == "true");
        is_on && self.configured(&format!("{side}cert-file")).is_none()
    }

    /// The flags of the files that etcd needs afterwards.
    ///
    /// `trusted-ca-file` is left out until it is wanted, because it alone makes etcd demand client certificates.
    pub(super) fn list_file_flags(&self, goal: Goal, moves_peers: bool) -> Vec<&'static str> {
        let mut flags = Vec::new();
        if !self.uses_auto_tls("") {
            flags.extend(["cert-file", "key-file"]);
        }
        if goal == Goal::ClientCertificates {
            flags.push("trusted-ca-file");
        }
        if moves_peers {
            flags.extend(["peer-cert-file", "peer-key-file", "peer-trusted-ca-file"]);
        }
        flags
    }

    /// The settings of the first pass, unless etcd runs with them.
    pub(super) fn plan_client_pass(
        &self,
        goal: Goal,
        moves_peers: bool,
        port: Option<u16>,
    ) -> Result<Option<Vec<String>>, NotDone> {
        self.check_auto_tls(goal, moves_peers)?;

        let mut set = BTreeMap::new();
        for flag in self.list_file_flags(goal, moves_peers) {
            set.insert(flag, self.path_for(flag));
        }
        if moves_peers && self.configured("peer-trusted-ca-file").is_none() {
            set.insert("peer-client-cert-auth", "true".to_owned());
        }
        if goal == Goal::ClientCertificates {
            set.insert("client-cert-auth", "true".to_owned());
        }

        if goal.closes_http() {
            self.check_probes()?;
            self.close_http(&mut set);
        } else {
            self.offer_https(port, &mut set)?;
        }
        self.keep_if_needed(set)
    }

    /// The advertised URLs stay plain. Patroni, and clients with auto-sync, connect to all of them, and those that have
    /// not moved yet do not know the CA.
    fn offer_https(&self, port: Option<u16>, set: &mut BTreeMap<&'static str, String>) -> Result<(), NotDone> {
        let listeners = self.client_listeners();
        if self.has_tls_listener() {
            set.insert(LISTEN_CLIENTS, listeners.join(","));
            return Ok(());
        }

        // etcd then gives a shared port to two servers, and each rejects the connections of the other.
        if self.configured(LISTEN_HTTP_CLIENTS).is_some() {
            let host = &self.host.name;
            return Err(refusal(
                format!("etcd on {host} cannot serve both HTTP and HTTPS, because it has {LISTEN_HTTP_CLIENTS}"),
                Hint::repair(format!("remove that setting on {host}")).and_run(etcdops("restart").arg(host)),
            ));
        }

        self.check_tls_port(port)?;
        set.insert(LISTEN_CLIENTS, add_https(&listeners, port).join(","));
        // etcd does not start with only the listeners set.
        if self.configured(ADVERTISE_CLIENTS).is_none() {
            set.insert(ADVERTISE_CLIENTS, self.member.client_urls.join(","));
        }
        Ok(())
    }

    fn check_tls_port(&self, port: Option<u16>) -> Result<(), NotDone> {
        let host = &self.host.name;
        let version = self.check_version()?;
        let client_ports = list_ports(&self.client_listeners());

        let Some(port) = port.filter(|port| !client_ports.contains(port)) else {
            if version.can_share_client_port() {
                return Ok(());
            }
            return Err(refusal(
                format!(
                    "etcd {version} on {host} can reject plain clients on a port that also serves TLS. \
                     That is fixed in 3.4.25 and 3.5.8"
                ),
                Hint::when("give TLS a port of its own", super::command().arg("--port").arg(SUGGESTED_PORT)),
            ));
        };

        let sockets = self.service().start_environment.needs.sockets.iter();
        let is_open =
            sockets.flat_map(|sockets| sockets.own.iter().chain(&sockets.foreign)).any(|at| at.port() == port);
        if is_open || list_ports(&self.list_urls(LISTEN_PEERS)).contains(&port) {
            return Err(refusal(format!("port {port} is in use on {host}"), "choose another --port"));
        }
        Ok(())
    }

    /// A plain port that has no TLS listener is closed, and its clients are sent to the TLS port.
    fn close_http(&self, set: &mut BTreeMap<&'static str, String>) {
        let mut listeners = self.client_listeners();
        let tls_ports: Vec<u16> = parse_urls(&listeners).filter(|at| at.is_https).map(|at| at.port).collect();
        let has_tls_port = |url: &String| parse_url(url).is_none_or(|at| tls_ports.contains(&at.port));

        listeners.retain(has_tls_port);
        set.insert(LISTEN_CLIENTS, replace_with_https(&listeners).join(","));
        self.switch_to_https(LISTEN_HTTP_CLIENTS, set);

        let separate_port = find_separate_port(self.host, self.service());
        let advertised = self.list_urls(ADVERTISE_CLIENTS).into_iter().map(|url| to_https_at(&url, separate_port));
        let advertised = remove_duplicates(advertised);
        if !advertised.is_empty() {
            set.insert(ADVERTISE_CLIENTS, advertised.join(","));
        }
    }

    fn switch_to_https(&self, flag: &'static str, set: &mut BTreeMap<&'static str, String>) {
        let urls = self.list_urls(flag);
        if !urls.is_empty() {
            set.insert(flag, replace_with_https(&urls).join(","));
        }
    }

    /// The second pass, unless the member has had it.
    pub(super) fn plan_peer_pass(&self) -> Result<Option<PeerMove>, NotDone> {
        let is_pending = self.service().is_outdated(LISTEN_PEERS) == Some(true)
            && self.service().setting(LISTEN_PEERS).is_none_or(|urls| urls.contains("http://"));
        if !self.has_plain_peer_url() && !is_pending {
            return Ok(None);
        }

        let after = replace_with_https(&self.member.peer_urls).join(",");
        let mut set = BTreeMap::from([("initial-advertise-peer-urls", after.clone())]);
        self.switch_to_https(LISTEN_PEERS, &mut set);
        // Only a member that loses its data reads this again.
        if let Some(members) = self.configured("initial-cluster") {
            set.insert("initial-cluster", members.replace("=http://", "=https://"));
        }

        let assignments = format_assignments(&set);
        self.keep_if_needed(set)?;
        let both = add_https(&self.member.peer_urls, None).join(",");
        Ok(Some(PeerMove { id: self.member.id.to_string(), both, after, set: assignments }))
    }

    /// Returns the settings as `NAME=VALUE` if etcd does not run with them. Refuses those that cannot be written.
    fn keep_if_needed(&self, set: BTreeMap<&str, String>) -> Result<Option<Vec<String>>, NotDone> {
        let assignments = format_assignments(&set);
        let is_configured = set.iter().all(|(flag, value)| self.has_value(flag, value));
        let change = Change(set.into_iter().map(|(flag, value)| (flag.to_owned(), Some(value))).collect_map());
        let changed = self.present.with_change(&change);
        if is_configured && !changed.is_outdated() {
            return Ok(None);
        }

        self.check_version()?;
        // Lines to write by hand would be those of one pass only.
        if self.service().kind == ServiceKind::StandaloneContainer {
            return Err(refusal(
                format!("etcdops cannot change the settings of the container on {}", self.host.name),
                "follow \"Enable TLS by hand\" in docs/guide/certificates.md",
            ));
        }
        for (flag, path) in change.0.iter().filter(|(flag, _)| flag.ends_with("-file")) {
            if let (None, Some(path)) = (self.configured(flag), path) {
                self.check_visible(path)?;
            }
        }
        if let Err(rejection) = changed.edits() {
            return Err(refusal(rejection.reason, rejection.hint.unwrap_or_default()));
        }
        Ok(Some(assignments))
    }

    fn has_value(&self, flag: &str, value: &str) -> bool {
        if flag.ends_with("-urls") {
            return self.list_urls(flag).join(",") == value;
        }
        self.configured(flag).as_deref() == Some(value)
    }

    fn check_version(&self) -> Result<Version, NotDone> {
        let host = &self.host.name;
        match self.present.version() {
            None => Err(refusal(format!("the etcd version of {host} is unknown"), etcdops("health"))),
            Some(version) if !version.can_enable_tls() => Err(refusal(
                format!("{host} has etcd {version}, and enabling TLS needs 3.3 or later"),
                etcdops("upgrade").args(["--to", "3.3"]),
            )),
            Some(version) => Ok(version),
        }
    }

    /// A generated certificate has no CA, so it cannot be mixed with ours.
    fn check_auto_tls(&self, goal: Goal, moves_peers: bool) -> Result<(), NotDone> {
        let needs_client_ca = goal == Goal::ClientCertificates || !self.has_tls_listener();
        for (side, needs_ca) in [("", needs_client_ca), ("peer-", moves_peers)] {
            if needs_ca && self.uses_auto_tls(side) {
                let host = &self.host.name;
                return Err(refusal(
                    format!("{host} has {side}auto-tls, whose certificate no CA has signed"),
                    Hint::repair(format!("remove that setting on {host}")).and_run(etcdops("restart").arg(host)),
                ));
            }
        }
        Ok(())
    }

    /// kubelet kills etcd minutes after its probe begins to fail, which is too late for a rollback.
    fn check_probes(&self) -> Result<(), NotDone> {
        let probes_client_port = self.configured("listen-metrics-urls").is_none();
        if self.service().kind == ServiceKind::StaticPod && probes_client_port && self.serves_plain_clients() {
            return Err(refusal(
                format!("kubelet on {} may probe etcd over plain HTTP on the client port", self.host.name),
                Hint::repair("set listen-metrics-urls in the manifest, and point its probes there"),
            ));
        }
        Ok(())
    }

    /// Refuses a new file that etcd would not see from inside its container.
    fn check_visible(&self, path: &str) -> Result<(), NotDone> {
        let mounts = self.present.config.mounts();
        if mounts.is_none_or(|container| container.to_container_path(path).is_some()) {
            return Ok(());
        }
        Err(refusal(
            format!("etcd on {} runs in a container that does not mount {}", self.host.name, self.directory),
            Hint::repair("mount that directory, or name a mounted one with --host-dir DIR"),
        ))
    }
}

/// The port of a member's TLS clients, if it is not the port at which it serves or served plain HTTP.
pub fn find_separate_port(host: &Host, service: &ServiceState) -> Option<u16> {
    let listeners = service.config.setting_for(LISTEN_CLIENTS)?.value.split(',').filter_map(parse_url);
    let (secure, mut plain): (Vec<Address>, Vec<Address>) = listeners.partition(|at| at.is_https);
    plain.extend(host.client_url.as_deref().and_then(parse_url).filter(|at| !at.is_https));

    let is_shared = secure.iter().any(|tls| plain.iter().any(|at| at.port == tls.port));
    if is_shared || plain.is_empty() { None } else { secure.first().map(|at| at.port) }
}

fn parse_urls(urls: &[String]) -> impl Iterator<Item = Address> {
    urls.iter().filter_map(|url| parse_url(url))
}

pub(super) fn list_ports(urls: &[String]) -> BTreeSet<u16> {
    parse_urls(urls).map(|at| at.port).collect()
}

/// The directory of an earlier run, or else the default.
fn choose_directory(host: &Host, present: &MemberChange<'_>) -> String {
    let certificate = present.configured("cert-file").unwrap_or_default();
    if let Some((directory, CERT_FILE)) = certificate.rsplit_once('/') {
        return directory.to_owned();
    }
    match &host.service.process_dir {
        Some(directory) => format!("{}/pki", directory.display()),
        None => DEFAULT_DIRECTORY.to_owned(),
    }
}

fn format_assignments(set: &BTreeMap<&str, String>) -> Vec<String> {
    set.iter().map(|(flag, value)| format!("{flag}={value}")).collect()
}

fn add_https(urls: &[String], port: Option<u16>) -> Vec<String> {
    remove_duplicates(urls.iter().cloned().chain(urls.iter().map(|url| to_https_at(url, port))))
}

fn replace_with_https(urls: &[String]) -> Vec<String> {
    remove_duplicates(urls.iter().map(|url| to_https(url)))
}

fn remove_duplicates(urls: impl Iterator<Item = String>) -> Vec<String> {
    let mut distinct = Vec::new();
    for url in urls {
        if !distinct.contains(&url) {
            distinct.push(url);
        }
    }
    distinct
}

#[cfg(test)]
mod tests {
    use super::*;

    fn urls(list: &str) -> Vec<String> {
        list.split(',').map(str::to_owned).collect()
    }

    #[test]
    fn only_releases_without_the_race_share_a_port() {
        let shares = |version: &str| version.parse::<Version>().unwrap().can_share_client_port();
        assert!(["3.4.25", "3.5.8", "3.6.0"].into_iter().all(shares));
        assert!(!["3.3.27", "3.4.24", "3.5.7"].into_iter().any(shares));
    }

    #[test]
    fn each_address_gets_one_https_url_and_sockets_stay() {
        let listeners = urls("http://[::1]:2379,unix://etcd.sock:0,http://a:2379,https://a:2379");

        assert_eq!(add_https(&listeners, None), [listeners.clone(), urls("https://[::1]:2379")].concat());
        assert_eq!(replace_with_https(&listeners), urls("https://[::1]:2379,unix://etcd.sock:0,https://a:2379"));
    }
}
