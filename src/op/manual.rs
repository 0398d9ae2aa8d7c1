//! Calls as commands for a person to type. They never contain a secret, only the source of one.

mod backup_store;

use std::path::Path;

use crate::base::quote::{join, quote};
use crate::cluster::host::{Become, ClusterConfig, Host, Shell, TlsFiles, encode_cluster_name};
use crate::cluster::url_policy::UrlPolicy;
use crate::host::service::ServiceState;
use crate::op::etcd::EtcdOp;
use crate::op::host::{HostOp, ManualContext};
use crate::op::http::HttpRequest;
use crate::op::{self, Call, CallTarget};

/// The call as shell commands, one per line. A line with `#` describes a step without a short command. If the service was inspected, it
/// decides the form of an override.
pub fn format_manual_commands(call: &Call, cluster: &ClusterConfig, service: Option<&ServiceState>) -> String {
    match &call.to {
        CallTarget::Host { host, op, .. } => match cluster.host(host) {
            Some(host) => format_host_call(host, cluster, op, service),
            None => format!("# {} on {}", op.description(), quote(host)),
        },
        CallTarget::Etcd { endpoint, op } => format_etcd_call(cluster, endpoint, op),
        CallTarget::Http(request) => format_curl_command(cluster, request),
        CallTarget::V2(op) => format!("# {}", op.description()),
        CallTarget::Bastion { command, .. } => command.clone(),
        CallTarget::Local { command, .. } => command.manual_commands().join("\n"),
        CallTarget::BackupStore(op) => backup_store::format_store_call(cluster, op),
    }
}

fn format_host_call(host: &Host, cluster: &ClusterConfig, op: &HostOp, service: Option<&ServiceState>) -> String {
    if let HostOp::PutFile(op::PutFile { local, path, .. }) = op
        && let Shell::Ssh { destination, .. } = &host.shell
    {
        let put = wrap_in_sudo(host, &join(["tee", path]));
        let ssh = format_ssh_prefix(host).unwrap_or_else(|| quote(destination));
        let put = quote(&put);
        let in_backup_store = cluster.backup_store_dir().is_some_and(|dir| Path::new(local).starts_with(dir));
        if in_backup_store && Path::new(local).extension().is_some_and(|ending| ending == "age") {
            let key = cluster.backups.encrypt.identity.as_ref();
            let key = key.map_or("KEY_FILE".to_owned(), |path| quote(&path.display().to_string()));
            let unpack = if local.ends_with(".zst.age") { " | zstd -d" } else { "" };
            return format!("age -d -i {key} {}{unpack} | {ssh} {put} >/dev/null", quote(local));
        }
        return format!("{ssh} {put} <{} >/dev/null", quote(local));
    }

    if let HostOp::RelayFile(op::RelayFile { from, file, path, .. }) = op
        && let Some(source) = cluster.host(from)
    {
        let read = wrap_in_ssh(source, vec![join(["cat", file])]);
        return format!("{read} | {}", wrap_in_ssh(host, vec![format!("tee {} >/dev/null", quote(path))]));
    }

    if let HostOp::SendData(op::SendData { data_dir, wal_dir, to, path }) = op
        && let Some(destination) = cluster.host(to)
    {
        let pack = wrap_in_ssh(host, vec![format_pack_command(data_dir, wal_dir.as_deref())]);
        let keep = format!("(umask 077; cat >{})", quote(path));
        return format!("{pack} | {}", wrap_in_ssh(destination, vec![keep]));
    }

    let fence = format!("{}/{}.fenced", host.state_root(), encode_cluster_name(&cluster.name));
    let lines = op.manual_commands(&ManualContext { host, fence: &fence, service });
    wrap_in_ssh(host, lines.unwrap_or_else(|| vec![format!("# {}", op.description())]))
}

/// Packs a data directory; a separate WAL gets its default place in the archive.
fn format_pack_command(data_dir: &str, wal_dir: Option<&str>) -> String {
    let pack = join(["tar", "-C", data_dir, "-cf", "-", "."]);
    let Some((above, log)) = wal_dir.and_then(|log| log.trim_end_matches('/').rsplit_once('/')) else {
        return pack;
    };
    let above = if above.is_empty() { "/" } else { above };
    format!("{pack} {}", join(["--transform=s,^[^.][^/]*,./member/wal,", "-C", above, log]))
}

/// The lines as they are typed on the bastion.
fn wrap_in_ssh(host: &Host, lines: Vec<String>) -> String {
    let lines: Vec<String> = lines
        .into_iter()
        .map(|line| match format_ssh_prefix(host) {
            _ if line.starts_with('#') => format!("{line} (on {})", host.name),
            Some(ssh) => format!("{ssh} {}", quote(&wrap_in_sudo(host, &line))),
            None => line,
        })
        .collect();
    lines.join("\n")
}

/// `ssh …` up to the command, unless the host is this machine.
fn format_ssh_prefix(host: &Host) -> Option<String> {
    let Shell::Ssh { destination, user, port, config } = &host.shell else {
        return None;
    };
    let config = config.as_ref().map(|path| path.display().to_string());
    let port = port.map(|port| port.to_string());
    let mut argv = vec!["ssh".to_owned()];
    for (flag, value) in [("-F", config), ("-p", port), ("-l", user.clone())] {
        argv.extend(value.into_iter().flat_map(|value| [flag.to_owned(), value]));
    }
    argv.extend([destination.clone(), "--".to_owned()]);
    Some(join(argv))
}

fn wrap_in_sudo(host: &Host, line: &str) -> String {
    let simple = !line.contains(['|', ';', '>', '<', '&']);
    match host.elevate {
        Become::None => line.to_owned(),
        Become::Sudo if simple => format!("sudo {line}"),
        Become::Sudo => format!("sudo sh -c {}", quote(line)),
    }
}

fn list_tls_flags(tls: &TlsFiles) -> Vec<String> {
    [("--cacert", &tls.ca), ("--cert", &tls.cert), ("--key", &tls.key)]
        .into_iter()
        .filter_map(|(flag, path)| path.as_ref().map(|path| format!("{flag}={}", path.display())))
        .collect()
}

fn format_etcd_call(cluster: &ClusterConfig, endpoint: &str, op: &EtcdOp) -> String {
    let Some(verb) = op.etcdctl_args(cluster) else { return String::new() };
    match op {
        EtcdOp::Compact { revision: 0 } => format_compaction(cluster, endpoint),
        EtcdOp::LogEntries { count } => format!("# {count} times: {}", format_etcdctl_line(cluster, endpoint, &verb)),
        _ => format_etcdctl_line(cluster, endpoint, &verb),
    }
}

/// The revision is read when the typed line runs.
fn format_compaction(cluster: &ClusterConfig, endpoint: &str) -> String {
    let status = ["endpoint", "status", "--write-out=json"].map(str::to_owned);
    let compact = ["compact", "--physical"].map(str::to_owned);
    let status = format_etcdctl_command(cluster, endpoint, &status);
    let compact = format_etcdctl_command(cluster, endpoint, &compact);
    let revision = "grep -o '\"revision\":[0-9]*' | cut -d: -f2 | sort -n | tail -n 1";
    format!("{compact} \"$({status} | {revision})\"{}", format_etcdctl_comment(cluster))
}

fn format_etcdctl_line(cluster: &ClusterConfig, endpoint: &str, verb: &[String]) -> String {
    format_etcdctl_command(cluster, endpoint, verb) + &format_etcdctl_comment(cluster)
}

fn format_etcdctl_command(cluster: &ClusterConfig, endpoint: &str, verb: &[String]) -> String {
    let tls = cluster.host_of_url(endpoint).map_or(&cluster.tls, |host| cluster.tls_for(host));
    let mut argv = vec!["etcdctl".to_owned(), format!("--endpoints={endpoint}")];
    argv.extend(list_tls_flags(tls));
    argv.extend(UrlPolicy::of(cluster).user_for(endpoint).map(|user| format!("--user={user}")));
    argv.extend_from_slice(verb);
    join(argv)
}

/// Up to 3.3 etcdctl uses the old API unless a variable is set. From 3.6 on, that variable only causes a warning.
fn format_etcdctl_comment(cluster: &ClusterConfig) -> String {
    let password = if cluster.auth.user.is_some() { ", asks for the password" } else { "" };
    format!("  # etcdctl 3.3: with ETCDCTL_API=3{password}")
}

fn format_curl_command(cluster: &ClusterConfig, request: &HttpRequest) -> String {
    let mut argv = vec!["curl".to_owned(), "-X".to_owned(), request.method.clone()];
    if request.cluster_tls {
        for word in list_tls_flags(&cluster.tls) {
            argv.extend(word.splitn(2, '=').map(str::to_owned));
        }
    }
    if let Some(body) = &request.body {
        argv.extend(["-d".to_owned(), body.clone()]);
    }
    argv.push(request.url.clone());
    join(argv)
}
