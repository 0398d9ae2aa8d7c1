//! The files of the playground: one directory per host, and the inventory that names them.
//!
//! A host's directory has the files of the service kind `process`: `argv` (one word per line), `env` (one `NAME=value` per line, no quoting),
//! `pid` (process and its start time), `log`, `data` and `state/` (the replacement for `/var/lib/etcdops`). All settings are in `env`,
//! because every version accepts them there: an unknown variable is only a warning, but an unknown flag ends etcd.

use std::fmt::Write as _;
use std::io;
use std::path::{Path, PathBuf};

use super::state::{PlayHost, PlaygroundState};
use super::{PlaygroundError, certificates, drill, map_io_error};
use crate::base::files::{create_private_dir, write_private};
use crate::base::ownership::{self, Kind};
use crate::base::yaml::SourceFile;
use crate::cluster::host::ClusterConfig;
use crate::cluster::inventory::Inventory;
use crate::cluster::version::Version;

/// The cluster's name in the inventory.
pub const CLUSTER: &str = "playground";

/// The name of a rehearsal's cluster, and the prefix of its hosts.
pub const REHEARSAL: &str = "rehearsal";

/// The name of the data directory in a host's directory.
pub(super) const DATA_DIR: &str = "data";

/// The inventory, which etcdops finds without a flag.
pub fn inventory_path(root: &Path) -> PathBuf {
    root.join("inventory.yaml")
}

pub fn host_dir(root: &Path, host: &str) -> PathBuf {
    root.join("hosts").join(host)
}

pub fn log_path(root: &Path, host: &str) -> PathBuf {
    host_dir(root, host).join("log")
}

/// Deletes a file or directory of a host. Links are not followed, so nothing outside the playground is deleted.
pub(super) fn delete_from_host(root: &Path, host: &str, name: &str) -> io::Result<()> {
    ownership::claim(root, Kind::Playground)?.delete_below(&["hosts", host], name)
}

/// Whether a command has fenced etcd on this host.
pub(super) fn is_fenced(root: &Path, host: &str) -> bool {
    host_dir(root, host).join(format!("state/{CLUSTER}.fenced")).exists()
}

/// Sets the variable `ETCD_{name}` for the next start of etcd on this host.
pub(super) fn set_setting(root: &Path, host: &str, name: &str, value: &str) -> Result<(), PlaygroundError> {
    let path = host_dir(root, host).join("env");
    let old = std::fs::read_to_string(&path).map_err(map_io_error("read", &path))?;

    let prefix = format!("ETCD_{name}=");
    let setting = format!("{prefix}{value}\n");
    let lines: Vec<&str> = old.lines().filter(|line| !line.starts_with(&prefix)).chain([setting.as_str()]).collect();
    Ok(write_private(&path, lines.join("\n").as_bytes())?)
}

/// Writes the missing files of a host. Existing ones stay: commands may have changed them.
pub fn write_host(root: &Path, state: &PlaygroundState, host: &PlayHost) -> Result<(), PlaygroundError> {
    let dir = host_dir(root, &host.name);
    create_private_dir(&dir.join("state"))?;
    for (name, content) in [("argv", format!("{}\n", state.etcd.display())), ("env", environment(root, state, host))] {
        let path = dir.join(name);
        if !path.exists() {
            write_private(&path, content.as_bytes())?;
        }
    }
    Ok(())
}

fn environment(root: &Path, state: &PlaygroundState, host: &PlayHost) -> String {
    let data = host_dir(root, &host.name).join(DATA_DIR);
    let mut settings = vec![
        ("NAME", host.name.clone()),
        ("DATA_DIR", data.display().to_string()),
        ("LISTEN_CLIENT_URLS", host.client_url()),
        ("ADVERTISE_CLIENT_URLS", host.client_url()),
        ("LISTEN_PEER_URLS", host.peer_url()),
        ("INITIAL_ADVERTISE_PEER_URLS", host.peer_url()),
        ("INITIAL_CLUSTER_TOKEN", state.token.clone()),
    ];

    if !host.spare {
        let peers: Vec<String> =
            state.members().map(|member| format!("{}={}", member.name, member.peer_url())).collect();
        settings.push(("INITIAL_CLUSTER", peers.join(",")));
        settings.push(("INITIAL_CLUSTER_STATE", "new".to_owned()));
    }
    if host.tls {
        settings.extend(certificates::settings(root));
    }
    if state.enables_v2 {
        settings.push(("ENABLE_V2", "true".to_owned()));
    }
    if needs_arch_waiver(std::env::consts::ARCH, state.version) {
        settings.push(("UNSUPPORTED_ARCH", "arm64".to_owned()));
    }

    let mut text = if host.tls { format!("{}={}\n", drill::VARIABLE, root.display()) } else { String::new() };
    for (name, value) in settings {
        let _ = writeln!(text, "ETCD_{name}={value}");
    }
    text
}

/// Before 3.5, etcd starts on 64-bit ARM only with a variable that accepts the missing support.
fn needs_arch_waiver(arch: &str, version: Version) -> bool {
    arch == "aarch64" && !version.supports_arm64()
}

/// Writes the inventory. An existing one is replaced: no other program writes it.
pub fn write_inventory(root: &Path, state: &PlaygroundState) -> Result<(), PlaygroundError> {
    write_private(&inventory_path(root), inventory(root, state).as_bytes())?;
    Ok(())
}

fn inventory(root: &Path, state: &PlaygroundState) -> String {
    let members = state.hosts.iter().filter(|host| state.was_last_member(host).unwrap_or(!host.spare));
    let endpoints: Vec<String> = members.map(PlayHost::client_url).collect();
    let mut text = format!(
        "# The playground overwrites this file.\n\
         clusters:\n  {}:\n    endpoints: [{}]\n    ssh: {{local: true}}\n",
        state.cluster_name(),
        endpoints.join(", ")
    );

    if state.hosts.iter().any(|host| host.tls) {
        let [ca, cert, key] = certificates::files(root).map(|file| yaml_text(&file));
        let _ = writeln!(text, "    tls: {{ca: {ca}, cert: {cert}, key: {key}}}");
    }

    text.push_str("    hosts:\n");
    for host in &state.hosts {
        let dir = host_dir(root, &host.name);
        let service =
            format!("kind: process, env_file: {}, process_dir: {}", yaml_text(&dir.join("env")), yaml_text(&dir));
        let _ = write!(
            text,
            "      {}:\n        client_url: {}\n        peer_url: {}\n        data_dir: {}\n        service: {{{service}}}\n",
            host.name,
            host.client_url(),
            host.peer_url(),
            yaml_text(&dir.join(DATA_DIR)),
        );
    }
    text
}

/// The configuration that the inventory describes.
pub fn cluster_config(root: &Path, state: &PlaygroundState) -> ClusterConfig {
    let source = SourceFile::new("inventory.yaml", inventory(root, state));
    let read = Inventory::load(&source).expect("the playground inventory is valid");
    read.cluster(state.cluster_name()).expect("the inventory has this cluster alone").config.clone()
}

/// A path as a double-quoted YAML scalar; JSON's quoting is a part of YAML's.
fn yaml_text(path: &Path) -> String {
    serde_json::Value::from(path.to_string_lossy()).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::host::{Become, ServiceKind, Shell};

    fn state() -> PlaygroundState {
        let created = "2026-11-20T13:00:00Z".parse().unwrap();
        PlaygroundState::new("/opt/e t/etcd".into(), Version::new(3, 5, 30), created, &[21, 22, 23, 24, 25, 26], 2)
    }

    #[test]
    fn a_host_gets_its_files_and_keeps_what_was_changed() {
        let root = tempfile::tempdir().unwrap();
        let state = state();
        write_host(root.path(), &state, &state.hosts[0]).unwrap();
        let dir = host_dir(root.path(), "etcd-1");
        let env = std::fs::read_to_string(dir.join("env")).unwrap();
        assert!(env.contains("ETCD_INITIAL_CLUSTER=etcd-1=http://127.0.0.1:22,etcd-2=http://127.0.0.1:24\n"), "{env}");
        assert!(!env.contains("etcd-3"), "a spare is no member: {env}");
        assert_eq!(std::fs::read_to_string(dir.join("argv")).unwrap(), "/opt/e t/etcd\n");
        write_private(&dir.join("env"), b"ETCD_NAME=x\n").unwrap();
        write_host(root.path(), &state, &state.hosts[0]).unwrap();
        assert_eq!(std::fs::read_to_string(dir.join("env")).unwrap(), "ETCD_NAME=x\n");
        write_host(root.path(), &state, &state.hosts[2]).unwrap();
        let spare = std::fs::read_to_string(host_dir(root.path(), "etcd-3").join("env")).unwrap();
        assert!(!spare.contains("INITIAL_CLUSTER="), "{spare}");
    }

    #[test]
    fn the_inventory_describes_processes_of_this_user_also_below_an_odd_path() {
        let root = Path::new("/home/o\"dd: {x}/etcdops/playground");
        let config = cluster_config(root, &state());
        assert_eq!(config.endpoints, ["http://127.0.0.1:21", "http://127.0.0.1:23"]);
        assert_eq!(config.hosts.len(), 3, "the spare one too");
        let (host, dir) = (&config.hosts[0], root.join("hosts/etcd-1"));
        assert_eq!((&host.shell, host.elevate, host.service.kind), (&Shell::Local, Become::None, ServiceKind::Process));
        assert_eq!(host.service.process_dir.as_ref(), Some(&dir));
        assert_eq!(host.data_dir.as_deref(), dir.join("data").to_str());
        assert_eq!(config.tls.key, None);

        let closed = cluster_config(root, &state().for_rehearsal());
        assert_eq!(closed.tls.key, Some(root.join("pki/own.key")));
        assert!(closed.endpoints[0].starts_with("https://"));
    }

    #[test]
    fn only_old_versions_on_arm_need_the_waiver() {
        assert!(needs_arch_waiver("aarch64", Version::new(3, 4, 23)));
        assert!(!needs_arch_waiver("aarch64", Version::new(3, 5, 0)));
        assert!(!needs_arch_waiver("x86_64", Version::new(3, 4, 23)));
    }
}
