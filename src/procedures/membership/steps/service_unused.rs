//! The action `service.unused`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cluster::inventory::address::parse_url;
use crate::cluster::member::Id;
use crate::host::service::ServiceState;
use crate::host::settings::called::LISTEN_PEER_URLS;
use crate::op::data_dir::DataDirState;
use crate::op::{self, Observations};
use crate::step::{Action, ActionKind, Effects, Output, Probe, Risk, StepContext};

/// Detects the etcd that a package starts when it is installed: a cluster of one on loopback, without client data.
/// Read-only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ServiceUnused {}

pub const KIND: ActionKind = ActionKind::on_hosts::<ServiceUnused>("service.unused")
    .with_outputs(&[Output::bool("running", "Such an etcd is running.")]);

impl Action for ServiceUnused {
    fn effects(&self) -> Effects {
        Effects::NONE
    }

    fn risk(&self) -> Risk {
        Risk::ReadOnly
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "check for an unused etcd".to_owned()
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        Ok(json!({ "running": runs_unused_etcd(context.host_name(), observations) }))
    }
}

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
