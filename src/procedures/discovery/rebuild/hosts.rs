//! The hosts of a lost cluster. Blank hosts cannot tell their URLs, so each host gets both.

use serde_json::Value;

use super::{
    Keys, Omissions, Rebuild, format_route, insert, insert_mapping, is_host_name, is_host_path, is_name, is_printable,
    is_url,
};
use crate::cluster::description::HostDescription;
use crate::cluster::host::{Become, Engine, Host, Service, ServiceKind, Shell};
use crate::cluster::inventory::address::{Address, parse_url};
use crate::cluster::member::Member;
use crate::cluster::url_policy::UrlPolicy;
use crate::procedures::discovery::draft::{ClusterDraft, HostLine};

#[derive(Clone, Default)]
struct HostEntry {
    name: String,
    /// `None`: SSH reaches it by its name.
    destination: Option<String>,
    peer_url: Option<String>,
    client_url: Option<String>,
    /// Only set if it differs from the cluster's.
    api: Option<&'static str>,
    /// The keys that move to the cluster if all hosts have the same value.
    shared: Keys,
}

pub(super) fn add_hosts(rebuild: &Rebuild, draft: &mut ClusterDraft, omissions: &mut Omissions) {
    let old = &rebuild.description.inventory;
    // A host that was the bastion itself gets the login of the others.
    let remote = old.hosts.iter().find(|host| matches!(host.shell, Shell::Ssh { .. }));

    let mut entries: Vec<HostEntry> = Vec::new();
    for host in &old.hosts {
        if !is_name(&host.name) || has_host(&entries, &host.name) {
            omissions.invalid.insert("hosts");
            continue;
        }
        let with_login = if matches!(host.shell, Shell::Ssh { .. }) { Some(host) } else { remote };
        let login = read_login(with_login, draft, omissions);
        let mut entry = read_host(host, rebuild.description.hosts.get(&host.name), login, omissions);
        entry.api = host.route.filter(|route| *route != old.route).map(format_route);
        entries.push(entry);
    }

    let shared = match entries.first() {
        Some(first) => first.shared.clone(),
        None => {
            let mut shared = Keys::new();
            insert_mapping(&mut shared, "ssh", read_login(None, draft, omissions));
            shared
        }
    };
    let policy = UrlPolicy::of(old);
    for member in rebuild.members {
        let listed = old.host_of_member(member).map(|host| host.name.as_str());
        add_member(&mut entries, member, listed, &policy, &shared);
    }
    for name in rebuild.spares {
        add_spare(&mut entries, name);
    }

    if draft.endpoints.is_empty() {
        draft.endpoints = entries.iter().filter_map(|entry| entry.client_url.clone()).collect();
    }
    write_entries(entries, draft);
}

fn has_host(entries: &[HostEntry], name: &str) -> bool {
    entries.iter().any(|entry| entry.name == name)
}

fn read_host(host: &Host, described: Option<&HostDescription>, login: Keys, omissions: &mut Omissions) -> HostEntry {
    let mut shared = Keys::new();
    insert_mapping(&mut shared, "ssh", login);
    insert_mapping(&mut shared, "service", read_service(&host.service, omissions));

    // A blank host cannot tell its directories either.
    for (key, setting, listed) in [("data_dir", "data-dir", &host.data_dir), ("wal_dir", "wal-dir", &host.wal_dir)] {
        let path = listed.clone().or_else(|| Some(described?.find_directory(setting)?.to_owned()));
        insert(&mut shared, key, omissions.check(key, path.as_ref(), is_host_path));
    }

    let destination = match &host.shell {
        Shell::Ssh { destination, .. } => omissions.check("ssh.destination", Some(destination), is_host_name),
        Shell::Local | Shell::Pod => None,
    };
    HostEntry {
        name: host.name.clone(),
        destination,
        peer_url: omissions.check("peer_url", host.peer_url.as_ref(), is_url),
        client_url: omissions.check("client_url", host.client_url.as_ref(), is_url),
        api: None,
        shared,
    }
}

/// The keys under `ssh`, without the destination. The draft has those that the operator has given.
fn read_login(host: Option<&Host>, draft: &ClusterDraft, omissions: &mut Omissions) -> Keys {
    let mut login = Keys::new();
    insert(&mut login, "config", draft.ssh_config.clone());
    insert(&mut login, "user", draft.ssh_user.clone());
    let Some(Host { shell: Shell::Ssh { user, port, config, .. }, elevate, .. }) = host else { return login };

    if config.is_some() && draft.ssh_config.is_none() {
        omissions.left_out.insert("ssh.config");
    }
    if draft.ssh_user.is_none() {
        insert(&mut login, "user", omissions.check("ssh.user", user.as_ref(), is_user_name));
    }
    insert(&mut login, "port", port.filter(|port| *port > 0));

    // Whether sudo is needed depends on the user.
    let is_same_user = draft.ssh_user.is_none() || draft.ssh_user == *user;
    let unusual = match (*elevate, user.as_deref() == Some("root")) {
        (Become::None, false) => Some("none"),
        (Become::Sudo, true) => Some("sudo"),
        _ => None,
    };
    insert(&mut login, "become", unusual.filter(|_| is_same_user));
    login
}

/// A `ProxyCommand` may pass the user to a shell, so this is stricter than the inventory.
fn is_user_name(text: &str) -> bool {
    is_name(text) && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.@".contains(letter))
}

fn read_service(service: &Service, omissions: &mut Omissions) -> Keys {
    let mut keys = Keys::new();
    match service.kind {
        _ if service.assumed => {}
        // Its directory has the command line.
        ServiceKind::Process => _ = omissions.left_out.insert("service"),
        ServiceKind::StandaloneContainer => {
            if let Some(container) = omissions.check("service.container", Some(&service.unit), is_name) {
                insert(&mut keys, "container", Some(container));
                insert(&mut keys, "engine", service.engine.map(Engine::name));
            }
        }
        kind => {
            let unit = omissions.check("service.unit", Some(&service.unit), is_name).filter(|unit| unit != "etcd");
            let env_file = omissions.check("service.env_file", service.env_file.as_ref(), is_host_path);
            let is_implied = kind == ServiceKind::Systemd && (unit.is_some() || env_file.is_some());
            if !is_implied {
                insert(&mut keys, "kind", Some(kind.name()));
            }
            insert(&mut keys, "unit", unit);
            insert(&mut keys, "env_file", env_file);
        }
    }
    keys
}

/// Gives the member's host the URLs that it lacks. Adds a host if the old inventory had none for the member.
fn add_member(entries: &mut Vec<HostEntry>, member: &Member, listed: Option<&str>, policy: &UrlPolicy, shared: &Keys) {
    // Members may share a URL, such as that of a load balancer, but hosts may not.
    let is_free = |url: &str| {
        let mut used = entries.iter().flat_map(|entry| [&entry.peer_url, &entry.client_url]).flatten();
        is_url(url) && is_printable(url) && !used.any(|used| used == url)
    };
    let peer_url = member.peer_urls.iter().find(|url| is_free(url)).cloned();
    let client_url = policy.pick_client_url(member.client_urls.iter().filter(|url| is_free(url))).map(str::to_owned);

    if let Some(entry) = entries.iter_mut().find(|entry| Some(entry.name.as_str()) == listed) {
        entry.peer_url = entry.peer_url.take().or(peer_url);
        entry.client_url = entry.client_url.take().or(client_url);
        return;
    }

    let Some(address) = peer_url.as_deref().and_then(parse_url) else { return };
    let has_usable_name = is_name(&member.name) && !has_host(entries, &member.name);
    entries.push(HostEntry {
        name: if has_usable_name { member.name.clone() } else { address.host_and_port() },
        destination: Some(address.host),
        peer_url,
        client_url,
        api: None,
        shared: shared.clone(),
    });
}

/// Adds a host that has the settings, schemes and ports of the first member.
fn add_spare(entries: &mut Vec<HostEntry>, name: &str) {
    if has_host(entries, name) {
        return;
    }

    let model = entries.iter().find(|entry| entry.peer_url.is_some()).cloned().unwrap_or_default();
    let move_url = |url: Option<&str>| Some(Address { host: name.to_owned(), ..parse_url(url?)? }.url());
    entries.push(HostEntry {
        name: name.to_owned(),
        destination: None,
        peer_url: move_url(model.peer_url.as_deref()),
        client_url: move_url(model.client_url.as_deref()),
        ..model
    });
}

fn write_entries(entries: Vec<HostEntry>, draft: &mut ClusterDraft) {
    let mut common = entries.first().map_or_default(|first| first.shared.clone());
    common.retain(|key, value| entries.iter().all(|entry| entry.shared.get(key) == Some(&*value)));

    for entry in entries {
        let mut own = entry.shared.clone();
        own.retain(|key, _| !common.contains_key(key));
        insert(&mut own, "api", entry.api);

        let mut keys = Vec::new();
        if let Some(destination) = choose_destination(&entry) {
            match own.get_mut("ssh") {
                Some(Value::Object(login)) => insert(login, "destination", Some(destination)),
                _ => keys.push(("ssh", destination)),
            }
        }
        keys.extend(entry.peer_url.map(|url| ("peer_url", url)));
        keys.extend(entry.client_url.map(|url| ("client_url", url)));

        draft.more_host_keys.insert(entry.name.clone(), own);
        draft.hosts.push(HostLine { name: entry.name, keys, ..HostLine::default() });
    }

    // The keys under `ssh` now include these two.
    draft.ssh_user = None;
    draft.ssh_config = None;
    draft.more_keys.extend(common);
}

/// Returns `None` if SSH shall use the host's name. Not every name in an inventory is safe as a destination.
fn choose_destination(entry: &HostEntry) -> Option<String> {
    if let Some(destination) = &entry.destination {
        return Some(destination.clone()).filter(|destination| *destination != entry.name);
    }
    if is_host_name(&entry.name) {
        return None;
    }

    let address = entry.peer_url.as_deref().or(entry.client_url.as_deref()).and_then(parse_url);
    Some(address.map_or_else(|| "unknown.invalid".to_owned(), |address| address.host))
}
