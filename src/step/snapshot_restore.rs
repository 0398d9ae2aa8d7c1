//! What restoring a snapshot needs: the host's tool, the initial cluster, and the file that marks a complete restore.

use super::StepContext;
use crate::cluster::host::Host;
use crate::cluster::version::Version;
use crate::host::service::ServiceState;
use crate::op::host::Restore;

/// The names and peer URLs of the members, in the order of the text.
pub(crate) fn parse_initial_cluster(initial_cluster: &str) -> Result<Vec<(String, Vec<String>)>, String> {
    let mut found: Vec<(String, Vec<String>)> = Vec::new();
    for part in initial_cluster.split(',').filter(|part| !part.is_empty()) {
        let Some((name, url)) = part.split_once('=').filter(|(name, url)| !name.is_empty() && !url.is_empty()) else {
            return Err(format!(
                "`{part}` is not a member: a name and its peer URL are needed, as in name=http://host:2380"
            ));
        };
        if found.iter().any(|(_, urls)| urls.iter().any(|known| known == url)) {
            return Err(format!("two members have the peer URL {url}"));
        }
        match found.iter().position(|(known, _)| known == name) {
            None => found.push((name.to_owned(), vec![url.to_owned()])),
            Some(index) if index + 1 == found.len() => found[index].1.push(url.to_owned()),
            Some(_) => {
                return Err(format!("two members have the name {name}: give each host's etcd a name of its own"));
            }
        }
    }
    if found.is_empty() {
        return Err("the new cluster has no members".to_owned());
    }
    Ok(found)
}

/// The tool that restores on this host, and its version.
pub fn find_restore_tool(service: &ServiceState, host: &str) -> Result<(&'static str, Version), String> {
    if let Some(version) = service.software.tools.get("etcdutl") {
        return Ok(("etcdutl", *version));
    }
    match service.software.tools.get("etcdctl") {
        Some(version) if version.etcdctl_can_restore() => Ok(("etcdctl", *version)),
        Some(version) => Err(format!(
            "{host} has no etcdutl, and its etcdctl {version} cannot restore (from 3.6 on only etcdutl can): install etcdutl there"
        )),
        None => Err(format!(
            "{host} has neither etcdutl nor etcdctl: install {} there",
            restore_tool_name(service.software.version)
        )),
    }
}

/// The name of the tool that restores for this version of etcd.
pub(crate) fn restore_tool_name(version: Option<Version>) -> &'static str {
    if version.is_some_and(|version| !version.has_etcdutl()) { "etcdctl" } else { "etcdutl" }
}

/// The path of the marker file that records a complete restore to `into`.
pub(crate) fn restore_marker_path(context: &StepContext<'_>, into: &str) -> String {
    Restore::stamp_path(&context.host.map_or_default(Host::state_root), into)
}
