//! Finds the peer connections that the network blocks.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::duration::Span;
use crate::base::join::join_all;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Member;
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::findings::Outcome;
use crate::host::service::{LinkFault, ServiceState};
use crate::op::InspectWithLinks;
use crate::step::peer_links::{LinkTests, responsive_members, urls_to_test};
use crate::transport::{Transport, query_host};

/// Tests the connections between running members, and adds the results to `services`. Returns the source and
/// destination of each blocked one. A fault of certificates, settings or name records is not a cut, because it has a
/// repair that needs no recovery.
pub(super) async fn test(
    cluster: &ClusterConfig,
    observed: &Observed,
    services: &mut BTreeMap<String, ServiceState>,
    transport: &dyn Transport,
    timeout: Span,
) -> BTreeSet<(String, String)> {
    let running: Vec<&MemberState> = responsive_members(observed).collect();
    if running.len() < 2 || running.iter().all(|state| state.standing == MemberHealth::Healthy) {
        return BTreeSet::new();
    }

    let members: Vec<Member> = running.iter().filter_map(|state| state.member.clone()).collect();
    let inspections = running.iter().filter_map(|state| state.host.as_ref()).map(async |host| {
        let inspect = InspectWithLinks { peer_urls: urls_to_test(cluster, &members, host), ..Default::default() };
        Some((host.clone(), query_host(host, inspect, transport, timeout).await.ok()?))
    });
    let hosts: Vec<_> = join_all(inspections).await.into_iter().flatten().collect();
    for (host, inspected) in &hosts {
        if let Some(service) = services.get_mut(host) {
            service.network.peer_links.clone_from(&inspected.network.peer_links);
        }
    }

    let tested = LinkTests { observed, hosts: &hosts };
    // A member that has exited meanwhile refuses connections too.
    let runs = |host: &str| {
        tested.service(host).is_some_and(|service| service.process.main_pid.is_some() && !service.has_just_crashed())
    };

    let mut cuts = BTreeSet::new();
    for from in &running {
        for to in &running {
            if let Outcome::Failed(link) = tested.check_link(from, to)
                && matches!(link.fault, LinkFault::TimedOut | LinkFault::NoRoute | LinkFault::Refused)
                && link.measured.is_none()
                && runs(&link.to)
            {
                cuts.insert((link.from, link.to));
            }
        }
    }
    cuts
}
