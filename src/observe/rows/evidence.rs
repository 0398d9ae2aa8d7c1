//! Builds `Evidence` from the responses of a survey.

use super::{RowBuilder, belongs_to_cluster, identity, is_not_ready, is_stalled, most_reported_leader};
use crate::base::sort::{CollectMap, StableSort};
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Id;
use crate::cluster::observed::{Authentication, FailedQuery, Observed, PermanentKeys, Symptom};
use crate::cluster::proxy::Proxy;
use crate::etcd_files::wal::V2Kind;
use crate::observe::member_lists::{MemberListVersion, member_label, rank_member_lists};
use crate::observe::responses::{EndpointResponses, Responses};
use crate::observe::{Evidence, separate_clusters, sides};
use crate::op::etcd::EndpointStatus;
use crate::op::v2::V2Content;
use crate::op::{CallError, EtcdResponse, Fault};

pub fn build_evidence(cluster: &ClusterConfig, responses: Responses) -> Evidence {
    let Responses { endpoints, services, pods, logs } = responses;
    // Exclude proxies. A proxy reports the status of an arbitrary member, and may expose only one namespace.
    let (proxies, endpoints): (Vec<_>, Vec<_>) = endpoints.into_iter().partition(EndpointResponses::is_proxy);
    let proxies = proxies.into_iter().map(|proxy| Proxy { serves: proxy.confirms_quorum(), url: proxy.url });

    let mut views = rank_member_lists(&endpoints).into_iter();
    let chosen = views.next();
    let other_member_lists = describe_other_member_lists(&endpoints, chosen.as_ref(), views);
    let member_list_known = chosen.is_some();
    let (cluster_id, mut members) = chosen.map_or((None, Vec::new()), |view| (view.cluster_id, view.members));
    let statuses = || endpoints.iter().filter_map(EndpointResponses::status_ok);
    let cluster_id = cluster_id.or_else(|| statuses().next().map(|status| Id(status.cluster_id)));
    // Sorted by name; members without one come last.
    members.stable_sort_by(|left, right| {
        (left.name.is_empty(), &left.name, left.id).cmp(&(right.name.is_empty(), &right.name, right.id))
    });

    let separate = separate_clusters::find_separate_clusters(cluster, &endpoints, cluster_id, &members);
    if separate.values().any(|found| found.has_same_ids) {
        // Separate clusters with the same IDs can have different member names, so use the list from this cluster's
        // endpoints.
        let mut own = (0..endpoints.len()).filter(|index| !separate.contains_key(index));
        let list = own.find_map(|index| endpoints[index].member_list());
        members = list.map_or(members, <[_]>::to_vec);
    }

    let hosts = &identity::locate_members(cluster, cluster_id, &members, &endpoints, &services);
    let builder =
        RowBuilder { cluster, hosts, cluster_id, member_list_known, endpoints: &endpoints, separate: &separate };
    let rows = builder.rows(&members);

    let urls_where = |condition: fn(&EndpointResponses) -> bool| {
        let matching = endpoints.iter().filter(|endpoint| condition(endpoint));
        matching.map(|endpoint| endpoint.url.clone()).collect()
    };
    let counts = endpoints.iter().filter_map(|endpoint| Some((endpoint.url.clone(), endpoint.keys?)));
    let quorum_verified = endpoints.iter().any(|endpoint| {
        endpoint.confirms_quorum() && endpoint.status_ok().is_none_or(|status| belongs_to_cluster(status, cluster_id))
    });
    Evidence {
        observed: Observed {
            cluster_id,
            leader: most_reported_leader(&rows),
            quorum_verified,
            failed_queries: list_failed_queries(&endpoints, quorum_verified),
            read_revision: builder.read_revision(),
            downgrade_to: statuses()
                .find_map(|status| status.downgrade_to.filter(|_| belongs_to_cluster(status, cluster_id))),
            member_list_known,
            members: rows,
            proxies: proxies.collect(),
            sides: sides::find_serving_sides(cluster, &endpoints),
            permanent_keys: builder.permanent_keys(),
            authentication: detect_authentication(cluster, &endpoints, cluster_id),
            ..Observed::default()
        },
        login_failure: login_failure(&endpoints),
        auth_disabled: endpoints.iter().any(|endpoint| match endpoint.read {
            Some(Ok(EtcdResponse::Read { cluster_id: of, auth_disabled, .. })) => {
                auth_disabled && cluster_id == Some(of)
            }
            _ => false,
        }),
        refused_writes: urls_where(|endpoint| endpoint.refused_writes),
        stalled_endpoints: urls_where(is_stalled),
        not_ready: urls_where(is_not_ready),
        leaderless: urls_where(is_leaderless),
        read_denied: endpoints
            .iter()
            .any(|endpoint| matches!(&endpoint.read, Some(Err(error)) if error.fault == Fault::Auth)),
        v2: collect_v2_keys(&endpoints),
        alarms: builder.alarms(),
        key_counts: counts.collect_map(),
        metrics_read_at: endpoints.iter().filter_map(|endpoint| endpoint.metrics_read_at).max(),
        metrics: endpoints
            .iter()
            .filter_map(|endpoint| Some((endpoint.url.clone(), endpoint.all_metrics.clone()?)))
            .collect(),
        separate_clusters: separate.into_values().collect(),
        services,
        pods,
        logs,
        other_member_lists,
        ..Evidence::default()
    }
}

/// The first failed query of each endpoint. An endpoint that is down, is a learner or has no leader has given an answer.
fn list_failed_queries(endpoints: &[EndpointResponses], quorum_verified: bool) -> Vec<FailedQuery> {
    let mut failures = Vec::new();
    for endpoint in endpoints.iter().filter(|endpoint| endpoint.configured || endpoint.expected_member.is_some()) {
        let members = endpoint.members.as_ref().and_then(|result| result.as_ref().err());
        let read = endpoint.read.as_ref().and_then(|result| result.as_ref().err()).filter(|_| !quorum_verified);
        let error = endpoint.status_error().or(members).or(read);
        let has_failed = |error: &&CallError| error.rejection.is_none() || error.fault == Fault::Auth;
        failures.extend(error.filter(|error| !error.is_unreachable()).filter(has_failed).map(FailedQuery::from));
    }
    failures
}

fn collect_v2_keys(endpoints: &[EndpointResponses]) -> Box<V2Content> {
    let mut v2 = Box::<V2Content>::default();
    for listing in endpoints.iter().filter_map(|endpoint| endpoint.v2_keys.as_ref()?.as_ref().ok()) {
        v2.add_listing(V2Kind::Key, listing);
    }
    v2
}

/// From etcd 3.5, the status may require a login, which requires a leader. Only `/health` responds then.
fn is_leaderless(endpoint: &EndpointResponses) -> bool {
    match endpoint.status_ok() {
        Some(status) => status.leader.is_none(),
        None => is_not_ready(endpoint),
    }
}

fn detect_authentication(
    cluster: &ClusterConfig,
    endpoints: &[EndpointResponses],
    cluster_id: Option<Id>,
) -> Option<Authentication> {
    let has_certificate =
        cluster.tls.cert.is_some() || cluster.hosts.iter().any(|host| cluster.tls_for(host).cert.is_some());
    let own = endpoints
        .iter()
        .filter(|endpoint| endpoint.status_ok().is_none_or(|status| belongs_to_cluster(status, cluster_id)));
    let states = own.filter_map(|endpoint| match endpoint.read.as_ref()?.as_ref().ok()? {
        EtcdResponse::ReadDenied => Some(Authentication::Enabled),
        EtcdResponse::Read { auth_disabled: false, .. } if cluster.auth.user.is_some() => Some(Authentication::Enabled),
        EtcdResponse::Read { auth_disabled: false, .. } if has_certificate => {
            // The revision begins at 1, and rises with each change of a user or a role.
            let revision = endpoint.all_metrics.as_ref()?.value("etcd_debugging_auth_revision")?;
            Some(if revision > 1.0 { Authentication::Configured } else { Authentication::Disabled })
        }
        _ => Some(Authentication::Disabled),
    });
    // No login is tried at a URL that may not receive the password, so a successful read there looks like `Enabled`.
    states.min()
}

fn login_failure(endpoints: &[EndpointResponses]) -> Option<String> {
    if endpoints.iter().any(|endpoint| matches!(endpoint.read, Some(Ok(_)))) {
        return None;
    }
    let reads = endpoints.iter().filter_map(|endpoint| endpoint.read.as_ref()?.as_ref().err());
    let mut errors = endpoints.iter().filter_map(EndpointResponses::status_error).chain(reads);
    errors.find(|error| error.symptom == Some(Symptom::LoginRejected)).map(|error| error.message.clone())
}

/// The other member lists that members of our cluster report.
fn describe_other_member_lists(
    endpoints: &[EndpointResponses],
    chosen: Option<&MemberListVersion>,
    others: impl Iterator<Item = MemberListVersion>,
) -> Vec<String> {
    let own_id = chosen.and_then(|view| view.cluster_id);
    let is_ours = |index: &usize| {
        let status = endpoints[*index].status_ok();
        status.is_none_or(|status| belongs_to_cluster(status, own_id))
    };
    let ours = others.filter(|view| view.sources.iter().any(is_ours));
    let descriptions = ours.map(|view| {
        let names: Vec<String> = view.members.iter().map(member_label).collect();
        format!("{} says: {}", endpoints[view.sources[0]].url, names.join(", "))
    });
    descriptions.collect()
}

impl RowBuilder<'_> {
    fn permanent_keys(&self) -> Option<PermanentKeys> {
        let is_ours = |(index, endpoint): &(usize, &EndpointResponses)| {
            !self.separate.contains_key(index)
                && endpoint.status_ok().is_some_and(|status| belongs_to_cluster(status, self.cluster_id))
        };
        let mut ours = self.endpoints.iter().enumerate().filter(is_ours);
        ours.find_map(|(_, endpoint)| Some(endpoint.leased?.permanent(endpoint.keys?.keys)))
    }

    /// The highest revision returned by a linearizable read.
    fn read_revision(&self) -> Option<u64> {
        let of_ours = self.endpoints.iter().enumerate().filter(|(index, _)| !self.separate.contains_key(index));
        let with_revisions =
            of_ours.filter(|(_, endpoint)| endpoint.status_ok().is_none_or(EndpointStatus::has_database));
        let read = with_revisions.filter_map(|(_, endpoint)| match &endpoint.read {
            Some(Ok(EtcdResponse::Read { cluster_id: of, revision, .. }))
                if self.cluster_id.is_none_or(|id| id == *of) =>
            {
                Some(*revision)
            }
            _ => None,
        });
        read.max()
    }
}
