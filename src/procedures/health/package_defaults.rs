//! What remains when the etcd package starts etcd before it is configured: a loopback peer URL in the member list, or
//! a cluster of one on a spare host. Only the host shows these, because etcd then listens on loopback alone.

use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::ServiceKind;
use crate::findings::CheckResult;
use crate::findings::problem::{Code, Problem, warning};
use crate::host::service::ServiceState;
use crate::host::settings::called::LISTEN_PEER_URLS;
use crate::observe::Evidence;
use crate::step::peer_links::{configured_url, is_loopback, peer_urls};

/// The problems of these hosts. The checks that they belong to report their own passes.
pub(super) fn check(evidence: &Evidence, hosts: &[(String, ServiceState)]) -> Vec<CheckResult> {
    // The hint for a split cluster has these steps already, in the right order.
    if evidence.separate_clusters.iter().any(|separate| separate.has_same_ids) {
        return Vec::new();
    }
    let result = |(host, service): &(String, ServiceState)| {
        let problem =
            loopback_member(evidence, host, service).or_else(|| unconfigured_spare(evidence, host, service))?;
        Some(CheckResult::failed(vec![host.clone()], problem))
    };
    hosts.iter().filter_map(result).collect()
}

fn loopback_member(evidence: &Evidence, host: &str, service: &ServiceState) -> Option<Problem> {
    let listed = peer_urls(evidence.observed.on_host(host)?);
    let first = listed.first()?;
    let configured = configured_url(service)?;
    listed.iter().all(|url| is_loopback(url)).then(|| {
        warning(
            Code::PeerLinkDown,
            format!("{host} is registered with the loopback peer URL {first}. Members on other hosts cannot reach it."),
            etcdops("update-member").args([host, "--peer-url", configured]),
        )
    })
}

fn unconfigured_spare(evidence: &Evidence, host: &str, service: &ServiceState) -> Option<Problem> {
    let is_reported = evidence.separate_clusters.iter().any(|separate| separate.host.as_deref() == Some(host));
    let is_spare = evidence.observed.on_host(host).is_none() && evidence.observed.is_new_on(host);
    let runs_etcd =
        service.kind == ServiceKind::Systemd && service.process.main_pid.is_some() && service.wrapper().is_none();
    let has_defaults = service.process.read_error.is_none() && service.setting(LISTEN_PEER_URLS).is_none();
    (is_spare && runs_etcd && has_defaults && !is_reported).then(|| {
        warning(
            Code::UnconfiguredEtcd,
            format!("{host} runs a separate cluster. The etcd package may have started it before it was configured."),
            Hint::from(etcdops("stop").arg(host)).line(etcdops("add-member").arg(host)),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::Member;
    use crate::cluster::observed::MemberState;
    use crate::findings::Outcome;
    use crate::host::service::ProcessState;
    use crate::host::settings::{Setting, SettingFrom};
    use crate::observe::sample::member;

    /// The hints for a host that advertises `configured`, if the only member is on etcd-1 and registered at `listed`.
    fn hints(listed: &str, host: &str, configured: Option<&str>) -> Vec<String> {
        let member = Member { peer_urls: vec![listed.to_owned()], ..member(1) };
        let mut evidence = Evidence::default();
        evidence.observed.member_list_known = true;
        evidence.observed.members =
            vec![MemberState { member: Some(member), host: Some("etcd-1".to_owned()), ..MemberState::default() }];
        let setting =
            |key: &str| Some((key.to_owned(), Setting { value: configured?.to_owned(), from: SettingFrom::Flag }));
        let settings = [LISTEN_PEER_URLS, "initial-advertise-peer-urls"].into_iter().filter_map(setting).collect();
        let service = ServiceState {
            process: ProcessState { main_pid: Some(7), ..ProcessState::default() },
            settings,
            ..ServiceState::default()
        };
        let hint = |result: CheckResult| match result.outcome {
            Outcome::Failed(problem) => problem.hint.to_string(),
            other => panic!("{other:?}"),
        };
        check(&evidence, &[(host.to_owned(), service)]).into_iter().map(hint).collect()
    }

    #[test]
    fn a_loopback_peer_url_is_a_problem_only_if_the_host_has_a_better_one() {
        let (loopback, own) = ("http://localhost:2380", "http://etcd-1:2380");
        assert_eq!(hints(loopback, "etcd-1", Some(own)), [format!("etcdops update-member etcd-1 --peer-url {own}")]);
        assert!(hints(loopback, "etcd-1", Some(loopback)).is_empty());
        assert!(hints(loopback, "etcd-1", None).is_empty());
        assert!(hints(own, "etcd-1", Some(own)).is_empty());
    }

    #[test]
    fn a_spare_with_the_packages_cluster_is_stopped_first() {
        let listed = "http://etcd-1:2380";
        assert_eq!(hints(listed, "etcd-4", None), ["etcdops stop etcd-4\netcdops add-member etcd-4"]);
        assert!(hints(listed, "etcd-4", Some("http://etcd-4:2380")).is_empty());
    }
}
