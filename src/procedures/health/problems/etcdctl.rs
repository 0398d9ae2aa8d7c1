//! Complete `etcdctl` commands, with the certificates and the time that they need.

use std::path::PathBuf;

use crate::base::quote::quote;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{MemberHealth, MemberState};
use crate::cluster::url_policy::UrlPolicy;
use crate::cluster::version::Version;
use crate::observe::Evidence;

/// The lowest rate at which a database is rewritten, in bytes per second.
const REWRITTEN_A_SECOND: u64 = 4 << 20;

/// The first started voter that responds; the leader only if there is no other.
fn serving(evidence: &Evidence) -> Option<&MemberState> {
    let observed = &evidence.observed;
    let serves = |state: &&MemberState| {
        let votes = state.member.as_ref().is_some_and(|member| !member.learner);
        votes && state.standing == MemberHealth::Healthy && state.revision.is_some()
    };
    let leads = |state: &&MemberState| state.member.as_ref().map(|member| member.id) == observed.leader;
    observed.members.iter().filter(serves).min_by_key(leads)
}

/// Builds an etcdctl command that targets a serving member.
pub(super) fn command(evidence: &Evidence, cluster: &ClusterConfig, arguments: &str) -> String {
    let configured = || cluster.endpoints.first().map(String::as_str);
    let endpoint = serving(evidence).map(|state| state.endpoint.as_str()).or_else(configured);
    let endpoint = endpoint.unwrap_or_default();
    let rows = &evidence.observed.members;
    let largest = rows.iter().filter_map(|state| state.db_size).max().unwrap_or(0);
    let minutes = 1 + largest / REWRITTEN_A_SECOND / 60;
    let tls = cluster.host_of_url(endpoint).and_then(|host| host.tls.as_ref());
    let tls = tls.unwrap_or(&cluster.tls);
    let file = |path: &Option<PathBuf>| path.as_ref().map(|path| path.to_string_lossy().into_owned());
    let flags = [
        ("endpoints", Some(endpoint.trim_end_matches('/').to_owned())),
        ("cacert", file(&tls.ca)),
        ("cert", file(&tls.cert)),
        ("key", file(&tls.key)),
        ("user", UrlPolicy::of(cluster).user_for(endpoint).map(str::to_owned)),
        ("command-timeout", Some(format!("{minutes}m"))),
    ];
    let flags = flags.into_iter().filter_map(|(name, value)| Some(format!("--{name}={} ", quote(&value?))));
    let mut versions = rows.iter().filter_map(|state| state.version);
    let api = if versions.any(Version::etcdctl_defaults_to_v2) { "ETCDCTL_API=3 " } else { "" };
    format!("{api}etcdctl {}{arguments}", flags.collect::<String>())
}
