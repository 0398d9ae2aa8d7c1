//! Detects the etcd that a package starts when it is installed: a cluster of one on loopback, without client data.

use crate::cluster::inventory::address::parse_url;
use crate::cluster::member::Id;
use crate::host::service::ServiceState;
use crate::host::settings::called::LISTEN_PEER_URLS;
use crate::op::data_dir::DataDirState;
use crate::op::{self, Observations};

/// An etcd that cannot be read counts as used.
pub(super) fn runs_unused_etcd(host: &str, observations: &Observations) -> bool {
    let (Ok(service), Ok(observed)) = (observations.service(host), observations.cluster()) else { return false };
    is_separate_local_etcd(service, observed.cluster_id)
        && observations.query_host(host, op::ReadDataDir).is_ok_and(has_no_client_data)
}

/// Whether etcd runs on loopback, and is not a member of the cluster with this ID.
pub(crate) fn is_separate_local_etcd(service: &ServiceState, cluster: Option<Id>) -> bool {
    let mut listeners = service.setting(LISTEN_PEER_URLS).unwrap_or_default().split(',').filter_map(parse_url);
    let is_local = listeners.all(|address| address.is_loopback());
    let is_other_cluster = service.storage.ids.is_some_and(|ids| Some(ids.cluster) != cluster);

    service.process.main_pid.is_some() && is_local && is_other_cluster
}

pub(crate) fn has_no_client_data(data: &DataDirState) -> bool {
    data.is_intact() && data.revision_after_replay() <= 1 && !data.v2_data && data.members.len() <= 1
}
