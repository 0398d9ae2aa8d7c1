//! The work that remains after a restore with authentication disabled.

use super::briefing::RecoveryBriefing;
use crate::base::quote::join;
use crate::cluster::host::ClusterConfig;
use crate::findings::login::etcdctl_argv;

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
