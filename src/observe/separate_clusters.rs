//! Finds endpoints that serve a separate cluster. This happens if a member is restored alone, or if etcd starts with
//! default settings, for example right after a package installation.

use std::collections::BTreeMap;

use super::responses::EndpointResponses;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::{Id, Member};

/// The precision of the kernel's process start times. Closer values are treated as the same process.
const START_TOLERANCE_SECONDS: f64 = 2.0;

/// An etcd that responds at one of this cluster's endpoints but belongs to another cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SeparateCluster {
    pub endpoint: String,
    pub host: Option<String>,
    /// The operator named its endpoint, so clients may use it too.
    pub configured: bool,
    /// The member of the cluster that should be there.
    pub member: Option<Id>,
    /// The number of members in its own cluster, if reported.
    pub member_count: Option<usize>,
    pub revision: u64,
    pub keys: Option<u64>,
    /// It has the same IDs as a member of the cluster: both were started alone with the same defaults.
    pub has_same_ids: bool,
}

/// Separate clusters, each by the index of its endpoint.
pub(super) fn find_separate_clusters(
    cluster: &ClusterConfig,
    endpoints: &[EndpointResponses],
    cluster_id: Option<Id>,
    members: &[Member],
) -> BTreeMap<usize, SeparateCluster> {
    let mut found = BTreeMap::new();
    for (index, endpoint) in endpoints.iter().enumerate() {
        let Some(status) = endpoint.status_ok() else { continue };
        let has_other_id = cluster_id.is_some_and(|id| id.0 != status.cluster_id);
        if !has_other_id && !is_duplicate(endpoints, index) {
            continue;
        }

        let host = cluster.host_of_url(&endpoint.url).map(|host| host.name.clone());
        let expected = |member: &&Member| {
            let member_host = cluster.host_of_member(member).map(|host| &host.name);
            endpoint.expected_member == Some(member.id)
                || member.client_urls.iter().any(|url| same_url(url, &endpoint.url))
                || member_host.is_some() && member_host == host.as_ref()
        };
        let separate = SeparateCluster {
            endpoint: endpoint.url.clone(),
            configured: endpoint.configured,
            member: members.iter().find(expected).filter(|_| has_other_id).map(|member| member.id),
            member_count: endpoint.member_list().map(<[Member]>::len),
            revision: status.revision,
            keys: endpoint.keys.map(|counted| counted.keys),
            has_same_ids: !has_other_id,
            host,
        };
        found.insert(index, separate);
    }
    found
}

fn same_url(one: &str, other: &str) -> bool {
    one.trim_end_matches('/') == other.trim_end_matches('/')
}

/// Whether another process with the same IDs should count as the member instead. The one with more data wins, then the
/// earlier endpoint.
fn is_duplicate(endpoints: &[EndpointResponses], index: usize) -> bool {
    let weight = |endpoint: &EndpointResponses| {
        let revision = endpoint.status_ok().map(|status| status.revision);
        (endpoint.keys.map(|counted| counted.keys), revision)
    };
    let own = &endpoints[index];
    endpoints.iter().enumerate().any(|(other, endpoint)| {
        let better = weight(endpoint) > weight(own) || other < index && weight(endpoint) == weight(own);
        better && have_same_ids(own, endpoint) && !is_same_process(own, endpoint)
    })
}

pub(super) fn have_same_ids(one: &EndpointResponses, other: &EndpointResponses) -> bool {
    let ids = |endpoint: &EndpointResponses| endpoint.status_ok().map(|status| (status.cluster_id, status.member_id));
    ids(one).is_some() && ids(one) == ids(other)
}

/// Two endpoints of one member (a load balancer, an alias) report the same name, URLs and start time.
fn is_same_process(one: &EndpointResponses, other: &EndpointResponses) -> bool {
    let own = |endpoint: &EndpointResponses| {
        let id = Id(endpoint.status_ok()?.member_id);
        let member = endpoint.member_list()?.iter().find(|member| member.id == id)?.clone();
        Some((member.name, member.client_urls))
    };
    if let (Some(one), Some(other)) = (own(one), own(other))
        && one != other
    {
        return false;
    }
    // A load balancer may send the query for the start time to another member than the query for the status.
    let state = |endpoint: &EndpointResponses| endpoint.status_ok().map(|status| (status.leader, status.raft_term));
    if one.member_list().is_some_and(|members| members.len() > 1) && state(one) == state(other) {
        return true;
    }
    match (one.started, other.started) {
        (Some(one), Some(other)) => (one - other).abs() < START_TOLERANCE_SECONDS,
        _ => true,
    }
}
