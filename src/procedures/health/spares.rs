//! Spare hosts that could not join, so that a replacement or a repair would be refused when it is needed.

use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::observed::Observed;
use crate::findings::CheckResult;
use crate::findings::problem::{Code, Problem, warning};
use crate::host::service::ServiceState;
use crate::procedures::membership::checks::version::check_may_join;
use crate::step::condition::Unmet;

/// Uses the hosts that were inspected anyway.
pub(super) fn check(
    cluster: &ClusterConfig,
    observed: &Observed,
    hosts: &[(String, ServiceState)],
) -> Vec<CheckResult> {
    let mut results = Vec::new();
    for (name, service) in hosts {
        let Some(host) = cluster.host(name) else { continue };
        if let Some(problem) =
            check_version(observed, name, service).or_else(|| check_peer_url(observed, host, service))
        {
            results.push(CheckResult::failed(vec![name.clone()], problem));
        }
    }
    results
}

/// A fenced host was taken out on purpose. Without quorum, a recovery applies rules of its own.
fn is_spare(observed: &Observed, host: &str, service: &ServiceState) -> bool {
    let has_member = observed.on_host(host).is_some_and(|state| state.member.is_some());
    observed.quorum_verified
        && !has_member
        && observed.is_new_on(host)
        && service.unit.exists
        && !service.changes.fenced
}

pub fn check_version(observed: &Observed, host: &str, service: &ServiceState) -> Option<Problem> {
    let version = service.software.version.filter(|_| is_spare(observed, host, service))?;
    let model = observed.model();
    let Err(Unmet::Failed { detail, .. }) = check_may_join(host, version, &model) else { return None };

    let needed = model.lowest_version()?;
    Some(warning(
        Code::SpareCannotJoin,
        format!("The spare host {detail}."),
        format!("Install etcd {needed} on {host}."),
    ))
}

fn check_peer_url(observed: &Observed, host: &Host, service: &ServiceState) -> Option<Problem> {
    let written = host.peer_url.as_deref().filter(|_| is_spare(observed, &host.name, service))?;
    let right = correct_scheme(written, observed)?;
    Some(warning(
        Code::SpareCannotJoin,
        format!("The spare host {} cannot join at {written}, because the members use another scheme.", host.name),
        format!("Set its `peer_url` in the inventory to {right}."),
    ))
}

pub fn has_tls_peers(observed: &Observed) -> bool {
    let members = observed.members.iter().filter_map(|state| state.member.as_ref());
    members.flat_map(|member| &member.peer_urls).any(|url| url.starts_with("https:"))
}

/// The peer URL with the scheme of the members. `None`: it has that scheme.
pub fn correct_scheme(url: &str, observed: &Observed) -> Option<String> {
    let (wrong, right) = if has_tls_peers(observed) { ("http:", "https:") } else { ("https:", "http:") };
    Some(format!("{right}{}", url.strip_prefix(wrong)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::inventory::ClusterEntry;
    use crate::step::membership::tests::three_voters;

    fn find_hints(version: &str, peer_url: &str, is_fenced: bool) -> Vec<String> {
        let mut members = three_voters();
        for member in &mut members {
            member.version = "3.6.16".parse().ok();
        }
        let observed = Observed { members, member_list_known: true, quorum_verified: true, ..Observed::default() };

        let spare = Host { peer_url: Some(peer_url.to_owned()), ..Host::named("etcd-4") };
        let cluster = ClusterConfig { hosts: vec![spare], ..ClusterEntry::empty("c").config };
        let mut service = ServiceState::default();
        service.unit.exists = true;
        service.software.version = version.parse().ok();
        service.changes.fenced = is_fenced;

        let results = check(&cluster, &observed, &[("etcd-4".to_owned(), service)]);
        let report = crate::findings::Report { results, ..Default::default() };
        report.problems().map(|problem| problem.hint.to_string()).collect()
    }

    #[test]
    fn a_spare_host_needs_the_version_and_the_scheme_of_the_members() {
        assert_eq!(find_hints("3.6.16", "http://etcd-4:2380", false), [""; 0]);
        assert_eq!(find_hints("3.5.35", "http://etcd-4:2380", false), ["Install etcd 3.6.16 on etcd-4."]);
        assert!(find_hints("3.6.16", "https://etcd-4:2380", false)[0].ends_with("to http://etcd-4:2380."));
        assert_eq!(find_hints("3.5.35", "https://etcd-4:2380", true), [""; 0]);
    }
}
