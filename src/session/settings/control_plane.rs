//! The cluster of a Kubernetes control-plane node, for commands that run on the node itself without an inventory.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, UdpSocket};
use std::path::{Path, PathBuf};

use super::{ClusterEntry, Origin};
use crate::base::clock;
use crate::base::hint::{Hint, etcdops};
use crate::base::sort::StableSort;
use crate::cluster::certificate::Certificate;
use crate::cluster::host::{Become, Host, Shell, TlsFiles};
use crate::cluster::inventory::address::{self, Address, parse_url};
use crate::cluster::member::{Id, Member};
use crate::etcd_files::source::FileSource;
use crate::etcd_files::summary::{self, ReadingDepth};
use crate::host::settings::tls::{TlsSide, find_tls_file};
use crate::host::settings::{ConfigKind, ConfigState, ConfigText, manifest};
use crate::session::Failure;

/// The name of the cluster, which is also kubeadm's default. Backups and runs are stored under it.
pub const NAME: &str = "kubernetes";

/// Larger files in kubelet's directory are not manifests.
const MAX_MANIFEST_BYTES: u64 = 1 << 20;

struct ManifestFile {
    path: PathBuf,
    text: String,
}

/// The cluster of the etcd static pod below `root`. Its first host is this machine.
///
/// Only local files are read, so etcd may be down.
pub fn find(root: &Path, last_known_members: &[Member]) -> Result<Option<ClusterEntry>, Failure> {
    let Some(ManifestFile { path, text }) = find_etcd_manifest(root)? else { return Ok(None) };

    let path = path.display().to_string();
    let file = |path: &str, kind| ConfigText::new(path, kind, fs::read_to_string(path).ok());
    let version = manifest::read_version(&text);
    let config = manifest::read(ConfigText::new(&path, ConfigKind::Manifest, Some(text)), version, &file);

    let client = find_client_address(&config).ok_or_else(|| {
        Failure::usage(format!("cannot find the client URL of etcd in {path}"))
            .hint(Hint::when("create an inventory instead", etcdops("init").placeholder("https://HOST:2379")))
    })?;

    let stored = read_stored_members(&config);
    let current = if !stored.is_empty() {
        stored
    } else if !last_known_members.is_empty() {
        last_known_members.to_vec()
    } else {
        parse_initial_members(&config)
    };

    let mut entry = ClusterEntry::empty(NAME);
    entry.template.service.assumed = true;
    let mut hosts = vec![build_local_host(&config, &client, &entry.template)];
    add_hosts(&mut hosts, &current, &client, &entry.template);
    entry.config.endpoints = hosts.iter().filter_map(|host| host.client_url.clone()).collect();
    // A node that lost its data may have bootstrapped a cluster of its own, and its former peers may still serve.
    add_hosts(&mut hosts, last_known_members, &client, &entry.template);
    entry.listed = hosts.iter().map(|host| host.name.clone()).collect();
    entry.config.hosts = hosts;

    if client.is_https {
        entry.config.tls = find_tls_files(&config)?;
    }
    for key in ["endpoints", "tls.ca", "tls.cert", "tls.key"] {
        entry.origins.set(key, Origin::Discovered(path.clone()));
    }
    Ok(Some(entry))
}

fn permission_error(path: &Path) -> Failure {
    Failure::usage(format!("cannot read {}: permission denied", path.display()))
        .cause("This is a control-plane node. Without an inventory, etcdops needs root here.")
        .hint(
            Hint::text("run the command with sudo")
                .or("connect as a client: add --endpoints, --cacert, --cert and --key"),
        )
}

/// Kubelet's directory of static pods.
fn locate_manifest_directory(root: &Path) -> PathBuf {
    let text = fs::read_to_string(root.join("var/lib/kubelet/config.yaml")).unwrap_or_default();
    let config: serde_yaml::Value = serde_yaml::from_str(&text).unwrap_or_default();
    let named = config.get("staticPodPath").and_then(serde_yaml::Value::as_str).filter(|path| path.starts_with('/'));
    root.join(named.unwrap_or("/etc/kubernetes/manifests").trim_matches('/'))
}

/// Also finds a manifest that etcdops has moved away from kubelet.
fn find_etcd_manifest(root: &Path) -> Result<Option<ManifestFile>, Failure> {
    let live = locate_manifest_directory(root);
    let directories = [live.clone(), PathBuf::from(format!("{}.etcdops", live.display())), live.join(".etcdops")];
    let is_denied = |error: &io::Error| error.kind() == ErrorKind::PermissionDenied;

    let mut files = Vec::new();
    let mut denied_path = None;
    for (rank, directory) in directories.iter().enumerate() {
        match fs::read_dir(directory) {
            Ok(entries) => files.extend(entries.flatten().map(|entry| (rank, entry.path()))),
            // Workers have such a directory too, but no certificate of etcd.
            Err(error) if is_denied(&error) && root.join("etc/kubernetes/pki/etcd/server.crt").exists() => {
                denied_path = denied_path.or_else(|| Some(directory.clone()));
            }
            Err(_) => {}
        }
    }

    // A link may lead to a copy with temporary settings.
    files.stable_sort_by_key(|(rank, path)| (path.is_symlink(), *rank, !path.ends_with("etcd.yaml"), path.clone()));
    for (_, path) in files {
        let is_hidden = path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
        if is_hidden || !path.metadata().is_ok_and(|file| file.is_file() && file.len() <= MAX_MANIFEST_BYTES) {
            continue;
        }
        match fs::read_to_string(&path) {
            Ok(text) if manifest::runs_etcd(&text) => return Ok(Some(ManifestFile { path, text })),
            Err(error) if is_denied(&error) && path.ends_with("etcd.yaml") => denied_path = Some(path),
            _ => {}
        }
    }

    denied_path.map_or(Ok(None), |path| Err(permission_error(&path)))
}

fn parse_addresses(config: &ConfigState, key: &str) -> Vec<Address> {
    config.value(key).unwrap_or_default().split(',').filter_map(parse_url).collect()
}

/// The advertised client URL. If this machine no longer has that address, a URL on which etcd listens.
fn find_client_address(config: &ConfigState) -> Option<Address> {
    let mut listeners = parse_addresses(config, "listen-client-urls");
    for listener in &mut listeners {
        if listener.host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified()) {
            "127.0.0.1".clone_into(&mut listener.host);
        }
    }
    listeners.stable_sort_by_key(Address::is_loopback);
    let mut all = [parse_addresses(config, "advertise-client-urls"), listeners].concat();
    all.stable_sort_by_key(|url| !url.is_https);
    // Binding sends nothing, and fails only for an address of another machine.
    let is_local = |url: &&Address| url.host.parse::<IpAddr>().ok().is_none_or(|ip| UdpSocket::bind((ip, 0)).is_ok());
    all.iter().find(is_local).or(all.first()).cloned()
}

/// The members in etcd's database. Empty if it cannot be read.
fn read_stored_members(config: &ConfigState) -> Vec<Member> {
    let read = || {
        let database = Path::new(config.value("data-dir")?).join("member/snap/db");
        let source = FileSource::new(File::open(database).ok()?).ok()?;
        // A running etcd may reuse a page while it is read.
        (0..3).find_map(|_| summary::read_summary(&source, ReadingDepth::Few).ok())
    };
    let members = read().map_or_default(|summary| summary.members);
    members.iter().filter_map(|text| Member::from_json(text.as_bytes()).ok()).collect()
}

/// The members at the time when this node joined.
fn parse_initial_members(config: &ConfigState) -> Vec<Member> {
    let pairs = config.value("initial-cluster").unwrap_or_default().split(',').filter_map(|pair| pair.split_once('='));
    let member = |(name, url): (&str, &str)| Member {
        id: Id(0),
        name: name.to_owned(),
        peer_urls: vec![url.to_owned()],
        client_urls: Vec::new(),
        learner: false,
    };
    pairs.map(member).collect()
}

fn is_host_name(name: &str) -> bool {
    address::check_name("host", name).is_ok()
}

fn build_local_host(config: &ConfigState, client: &Address, template: &Host) -> Host {
    Host {
        name: config.value("name").filter(|name| is_host_name(name)).unwrap_or(&client.host).to_owned(),
        shell: Shell::Local,
        elevate: if rustix::process::geteuid().is_root() { Become::None } else { Become::Sudo },
        peer_url: parse_addresses(config, "initial-advertise-peer-urls").first().map(Address::url),
        client_url: Some(client.url()),
        ..template.clone()
    }
}

/// Adds a host for each started member that has none yet. SSH connects to the address of its peer URL.
fn add_hosts(hosts: &mut Vec<Host>, members: &[Member], local_client: &Address, template: &Host) {
    let mut members: Vec<&Member> = members.iter().filter(|member| member.has_started()).collect();
    members.stable_sort_by(|one, other| one.name.cmp(&other.name));
    for member in members {
        let peer = member.peer_urls.iter().find_map(|url| parse_url(url));
        let Some(peer) = peer.filter(|peer| address::check_host_name(&peer.host).is_ok()) else { continue };
        let name = if is_host_name(&member.name) { &member.name } else { &peer.host };
        if hosts.iter().any(|host| host.name == *name || host.peer_url == Some(peer.url())) {
            continue;
        }
        // A restored member has no client URL until it starts.
        let mut advertised = member.client_urls.iter().filter_map(|url| parse_url(url));
        let client = advertised.find(|url| url.is_https == local_client.is_https && !url.is_loopback());
        let client = client.unwrap_or_else(|| Address { host: peer.host.clone(), ..local_client.clone() });
        hosts.push(Host {
            name: name.clone(),
            shell: Shell::Ssh { destination: peer.host.clone(), user: None, port: None, config: None },
            peer_url: Some(peer.url()),
            client_url: Some(client.url()),
            ..template.clone()
        });
    }
}

/// etcd's CA, and the first of kubeadm's client certificates that is valid. etcd's own certificate is the last resort.
fn find_tls_files(config: &ConfigState) -> Result<TlsFiles, Failure> {
    let setting = |name| find_tls_file(&config.settings, TlsSide::Client, name).map(PathBuf::from);
    let ca = setting("trusted-ca-file");
    let directory = ca.as_deref().and_then(Path::parent);
    let stems = [
        directory.map(|directory| directory.join("healthcheck-client")),
        directory.and_then(Path::parent).map(|directory| directory.join("apiserver-etcd-client")),
    ];
    let pairs = stems.into_iter().flatten().map(|stem| (stem.with_extension("crt"), stem.with_extension("key")));
    let pairs = pairs.chain(setting("cert-file").zip(setting("key-file")));

    let mut usable = Vec::new();
    for (cert, key) in pairs {
        match File::open(&key) {
            Ok(_) => usable.push((cert, key)),
            Err(error) if error.kind() == ErrorKind::PermissionDenied => return Err(permission_error(&key)),
            Err(_) => {}
        }
    }

    let is_valid = |(cert, _): &&(PathBuf, PathBuf)| {
        let certificate = fs::read_to_string(cert).ok().and_then(|pem| Certificate::first_from_pem(&pem));
        certificate.is_some_and(|certificate| certificate.validity_error(clock::now()).is_none())
    };
    let (cert, key) = usable.iter().find(is_valid).or(usable.first()).cloned().unzip();
    Ok(TlsFiles { ca, cert, key, ..TlsFiles::default() })
}

#[cfg(test)]
mod tests;
