//! The keys of a host. Those that it does not have are taken from its cluster.

use super::address;
use super::keys::{self, Key};
use super::kubernetes::read_file_or_secret;
use super::reader::{Fields, InventoryReader, Node};
use crate::base::expr::Template;
use crate::cluster::host::{
    Become, Engine, FreezeCommands, Host, Route, Service, ServiceKind, Shell, TlsFiles, is_host_location,
};

/// Reads the keys of a host and of its cluster. Origins are recorded below the path of its own keys.
pub(super) struct HostKeys<'r, 'a> {
    pub(super) reader: &'r InventoryReader<'a>,
    pub(super) own: &'r Fields<'a>,
    pub(super) cluster: &'r Fields<'a>,
}

/// Makes a local path absolute, because a run may be resumed from another directory.
fn read_key_location<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Option<String> {
    if node.value.as_str().is_some_and(is_host_location) {
        return reader.read_text(node);
    }
    let path = reader.read_local_path(node)?;
    Some(std::path::absolute(&path).unwrap_or(path).display().to_string())
}

impl<'a> HostKeys<'_, 'a> {
    /// Reads everything but the name and the URLs of the host.
    pub(super) fn read_host(&self, cluster_tls: &TlsFiles) -> Host {
        let reader = self.reader;
        let tls = self.read_tls();
        let (shell, elevate) = self.read_shell();
        let all = self.own.clone().or(self.cluster.clone());
        Host {
            shell,
            elevate,
            service: self.read_service(),
            data_dir: reader.read_key(&all, "data_dir", InventoryReader::read_host_path),
            wal_dir: reader.read_key(&all, "wal_dir", InventoryReader::read_host_path),
            freeze: reader.read_key(&all, "freeze", read_freeze_commands),
            route: reader.read_key(self.own, "api", read_route),
            tls: (tls != *cluster_tls).then_some(tls),
            ..Host::named("")
        }
    }

    pub(super) fn read_tls(&self) -> TlsFiles {
        let reader = self.reader;
        let tls = self.read_merged_section("tls", keys::TLS);
        let file = |key| reader.read_key(&tls, key, |reader, node| read_file_or_secret(reader, self.cluster, node));
        let server_name = reader
            .read_key(&tls, "server_name", |reader, node| reader.read_valid_text(node, address::check_server_name));
        let ca_key = reader.read_key(&tls, "ca_key", read_key_location);
        TlsFiles { ca: file("ca"), cert: file("cert"), key: file("key"), server_name, ca_key }
    }

    fn read_service(&self) -> Service {
        let reader = self.reader;
        let own = reader.read_section(self.own, "service", keys::SERVICE);
        let cluster = reader.read_section(self.cluster, "service", keys::SERVICE);

        // A host may have a unit although the others have a container, or the reverse.
        let is_container = |fields: &Fields<'a>| fields.get("container").is_some();
        let has_other_kind = if is_container(&cluster) { own.get("unit").is_some() } else { is_container(&own) };
        let inherits = !has_other_kind || cluster.get("engine").is_some() && !is_container(&cluster);
        let service = if inherits { own.or(cluster) } else { own };

        let kind = reader.read_key(&service, "kind", |reader, node| reader.read_choice(node, &ServiceKind::NAMES));
        if let Some(container) = self.read_container(&service, kind) {
            return container;
        }

        let unit = reader.read_key(&service, "unit", |reader, node| {
            let name = reader.read_valid_text(node, |text| address::check_name("unit", text))?;
            Some(name.strip_suffix(".service").unwrap_or(&name).to_owned())
        });
        let env_file = reader.read_key(&service, "env_file", InventoryReader::read_host_path);
        let process_dir = reader.read_key(&service, "process_dir", InventoryReader::read_local_path);
        let in_process_dir = || Some(process_dir.as_ref()?.join("env").to_string_lossy().into_owned());
        Service {
            // An inventory that names a unit or an environment file means systemd.
            assumed: kind.is_none() && unit.is_none() && env_file.is_none(),
            kind: kind.unwrap_or_default(),
            unit: unit.unwrap_or_else(|| "etcd".into()),
            env_file: env_file.or_else(in_process_dir),
            process_dir,
            engine: None,
        }
    }

    /// The service, if the keys name a container that no unit starts.
    fn read_container(&self, service: &Fields<'a>, kind: Option<ServiceKind>) -> Option<Service> {
        let reader = self.reader;
        let engine = reader.read_key(service, "engine", |reader, node| reader.read_choice(node, &Engine::NAMES));
        if service.get("container").is_none() {
            let key = if kind == Some(ServiceKind::StandaloneContainer) { "kind" } else { "engine" };
            let hint = "name the container as `docker ps` lists it: service: {container: NAME}".to_owned();
            reader.refuse_key(service.get(key)?, "the key `container` is missing", Some(hint));
            return None;
        }

        let mut conflicting_keys = vec!["unit", "env_file", "process_dir"];
        if !matches!(kind, None | Some(ServiceKind::Container | ServiceKind::StandaloneContainer)) {
            conflicting_keys.push("kind");
        }
        for key in conflicting_keys {
            if let Some(node) = service.get(key) {
                let hint = "`container` is for a container that no unit starts; otherwise set only `unit`".to_owned();
                reader.refuse_key(node, format!("`{key}` conflicts with `container`"), Some(hint));
            }
        }

        let name = reader.read_key(service, "container", |reader, node| {
            reader.read_valid_text(node, |text| address::check_name("container", text))
        });
        Some(Service::of_container(&name?, engine))
    }

    fn read_shell(&self) -> (Shell, Become) {
        let reader = self.reader;
        let cluster = reader.read_section(self.cluster, "ssh", keys::SSH);
        // Only a host has a destination. That may be all that it has, as text.
        let shorthand = self.own.get("ssh").filter(|node| node.value.is_string());
        let ssh = if shorthand.is_some() {
            Fields { path: format!("{}ssh.", self.own.path), ..cluster }
        } else {
            reader.read_section(self.own, "ssh", &[keys::DESTINATION, keys::SSH].concat()).or(cluster)
        };

        let is_local = reader.read_key(&ssh, "local", InventoryReader::read_boolean) == Some(true);
        let config = reader.read_key(&ssh, "config", InventoryReader::read_local_path);
        let mut user = reader.read_key(&ssh, "user", |reader, node| {
            reader.read_valid_text(node, |text| address::check_name("ssh user", text))
        });
        let mut port = reader.read_key(&ssh, "port", read_port);

        let mut host = String::new();
        if let Some(node) = shorthand.or_else(|| ssh.get("destination"))
            && let Some(destination) = reader.parse_with(node, address::parse_destination)
        {
            reader.record_origin(&ssh, "destination", node);
            if destination.user.is_some() {
                reader.record_origin(&ssh, "user", node);
                user = destination.user;
            }
            if destination.port.is_some() {
                reader.record_origin(&ssh, "port", node);
                port = destination.port;
            }
            host = destination.host;
        }

        let is_root = is_local || user.as_deref() == Some("root");
        let elevate = reader.read_key(&ssh, "become", |reader, node| reader.read_choice(node, &keys::BECOME));
        let shell = if is_local { Shell::Local } else { Shell::Ssh { destination: host, user, port, config } };
        (shell, elevate.unwrap_or(if is_root { Become::None } else { Become::Sudo }))
    }

    /// The keys of a section: those of the host, and for the others those of its cluster.
    fn read_merged_section(&self, key: &str, known: &[Key]) -> Fields<'a> {
        self.reader.read_section(self.own, key, known).or(self.reader.read_section(self.cluster, key, known))
    }
}

pub(super) fn read_route<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Option<Route> {
    reader.read_choice(node, &keys::ROUTES)
}

fn read_port<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Option<u16> {
    let port = reader.read_number(node, u32::from(u16::MAX))?;
    let port = u16::try_from(port).ok().filter(|port| *port > 0);
    if port.is_none() {
        reader.refuse(node, "a port is from 1 to 65535", None);
    }
    port
}

fn read_freeze_commands<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Option<FreezeCommands> {
    let fields = reader.read_fields(node, keys::FREEZE);
    Some(FreezeCommands {
        on: read_required_command(reader, node, &fields, "on")?,
        off: read_required_command(reader, node, &fields, "off")?,
        check: read_optional_command(reader, &fields, "check"),
        busy: read_optional_command(reader, &fields, "busy"),
    })
}

pub(super) fn read_required_command<'a>(
    reader: &InventoryReader<'a>,
    node: &Node<'a>,
    fields: &Fields<'a>,
    key: &str,
) -> Option<String> {
    if fields.get(key).is_none() {
        reader.refuse_key(node, format!("the key `{key}` is missing"), None);
    }
    read_optional_command(reader, fields, key)
}

/// A shell command for a host; its expressions are checked here and evaluated in a plan.
pub(super) fn read_optional_command<'a>(
    reader: &InventoryReader<'a>,
    fields: &Fields<'a>,
    key: &str,
) -> Option<String> {
    const KNOWN_VARIABLES: [&str; 3] = ["run", "host", "cluster"];
    let node = fields.get(key)?;
    let text = reader.read_text(node)?;
    if text.contains('\0') {
        reader.refuse(node, "a command may not hold a NUL character", None);
        return None;
    }

    // Word processors turn `--` into a dash. The command would then do something else, or fail in the middle of a run.
    let starts_with_typographic_dash = |word: &&str| {
        let rest = word.trim_start_matches(['\u{2013}', '\u{2014}']);
        rest.len() < word.len() && rest.starts_with(|letter: char| letter.is_ascii_alphabetic())
    };
    if let Some(word) = text.split_whitespace().find(starts_with_typographic_dash) {
        reader.refuse(node, format!("`{word}` begins with another dash than `-`"), None);
        return None;
    }

    let template = match Template::parse(&text) {
        Ok(template) => template,
        Err(error) => {
            reader.refuse(node, error.message, error.hint);
            return None;
        }
    };

    for path in template.references() {
        let first = path.split('.').next().unwrap_or_default();
        if !KNOWN_VARIABLES.contains(&first) {
            let hint = "a command of the inventory may use `run.id`, `host.…` and `cluster.…`";
            reader.refuse(node, format!("`{path}` has no value here"), Some(hint.into()));
            return None;
        }
    }
    Some(text)
}

/// A host with its entry in the file.
pub(super) struct ListedHost<'a> {
    pub(super) host: Host,
    pub(super) node: Node<'a>,
}

pub(super) fn read_hosts<'a>(
    reader: &InventoryReader<'a>,
    cluster: &Fields<'a>,
    cluster_tls: &TlsFiles,
) -> Vec<ListedHost<'a>> {
    let Some(node) = cluster.get("hosts") else {
        return Vec::new();
    };
    let entries = reader.read_entries(node);
    if entries.is_empty() && node.value.is_object() {
        reader.refuse_key(
            node,
            "no host is listed",
            Some("take the key out: hosts are then made of the endpoints".into()),
        );
    }

    let mut hosts = Vec::new();
    for (name, node) in entries {
        if let Err(error) = address::check_name("host", &name) {
            reader.refuse_key(&node, error.message, error.hint);
            continue;
        }

        let own = Fields { path: format!("hosts.{name}."), ..read_own_keys(reader, &node) };
        let mut host = HostKeys { reader, own: &own, cluster }.read_host(cluster_tls);
        if let Shell::Ssh { destination, .. } = &mut host.shell
            && destination.is_empty()
        {
            destination.clone_from(&name);
        }

        let url = |key| reader.read_key(&own, key, |reader, node| reader.read_url(node, cluster_tls.is_used()));
        host.peer_url = url("peer_url");
        host.client_url = url("client_url");
        host.name = name;
        hosts.push(ListedHost { host, node });
    }
    hosts
}

fn read_own_keys<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Fields<'a> {
    if node.value.is_null() {
        return Fields::default();
    }

    let cluster_keys = [keys::LOCATION, keys::CLUSTER_ONLY].concat();
    let mut misplaced = reader.read_entries(node);
    misplaced.retain(|(key, _)| keys::has_key(&cluster_keys, key));
    for (key, entry) in &misplaced {
        reader.refuse_key(entry, format!("`{key}` belongs to a whole cluster, not to one host"), None);
    }

    let mut known = [keys::HOST_ONLY, keys::HOST_SSH, keys::SHARED].concat();
    if !misplaced.is_empty() {
        // These keys are already reported.
        known.extend(cluster_keys);
    }
    reader.read_fields(node, &known)
}
