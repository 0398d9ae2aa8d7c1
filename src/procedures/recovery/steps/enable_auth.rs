//! The work that remains after a restore with authentication disabled.

use super::briefing::RecoveryBriefing;
use crate::base::quote::join;
use crate::cluster::host::ClusterConfig;

/// Adds the steps that close the cluster again. `host`: a restored member. `v2_default`: its etcdctl defaults to the v2
/// API.
pub(super) fn add_next_steps(
    briefing: &mut RecoveryBriefing<'_>,
    cluster: &ClusterConfig,
    host: Option<&str>,
    v2_default: bool,
) {
    let api = if v2_default { "ETCDCTL_API=3 " } else { "" };
    let etcdctl = format!("{api}{}", join(etcdctl_argv(cluster, host)));
    briefing.add_next_step("Set a new root password", format!("{etcdctl} user passwd root"));
    briefing.add_next_step("Enable authentication again", format!("{etcdctl} auth enable"));

    let is_root = cluster.auth.user.as_deref() == Some("root");
    let text = match cluster.auth.password_file.as_ref().filter(|_| is_root) {
        Some(file) => format!("Write the new password to {}.", file.display()),
        None => "Update the password wherever root logs in, such as `auth.password_file` in the inventory.".to_owned(),
    };
    briefing.add_next_step(text, "");
}

/// etcdctl with the endpoint and certificates of a member, and without a user.
pub(super) fn etcdctl_argv(cluster: &ClusterConfig, host: Option<&str>) -> Vec<String> {
    let host = host.and_then(|name| cluster.host(name));
    let endpoint = host.and_then(|host| host.client_url.as_ref()).or(cluster.endpoints.first());
    let tls = host.map_or(&cluster.tls, |host| cluster.tls_for(host));

    let mut argv = vec!["etcdctl".to_owned()];
    if let Some(url) = endpoint {
        argv.push(format!("--endpoints={url}"));
    }
    for (flag, file) in [("cacert", &tls.ca), ("cert", &tls.cert), ("key", &tls.key)] {
        if let Some(file) = file {
            argv.push(format!("--{flag}={}", file.display()));
        }
    }
    argv
}
