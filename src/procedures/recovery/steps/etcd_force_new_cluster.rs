//! The action `etcd.force_new_cluster`. A hold around this step sets `force-new-cluster` with `service.override`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::cluster::member::Id;
use crate::cluster::model::{Model, ModelMember};
use crate::cluster::observed::Observed;
use crate::host::service::ServiceState;
use crate::op::{self, Call, CallError, EtcdOp, Observations};
use crate::step::actions::service_start::{ServiceStart, check_start_failure, describe_pending_start};
use crate::step::effects::{DataEffect, ServiceEffect};
use crate::step::{
    Action, ActionKind, Brief, Effects, NotDone, Output, Probe, Risk, StepContext, membership, not_yet, observation,
};

/// The name of the setting, and of the override with it.
const SETTING: &str = "force-new-cluster";

/// Starts etcd as a single-member cluster and removes remaining learners. The `force-new-cluster` override must be in
/// place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EtcdForce {
    /// The survivor's member ID in hex. It guards against starting from an empty data directory.
    pub member: String,
    /// The survivor's cluster ID in hex.
    pub cluster: String,
    /// The survivor's name.
    #[serde(default)]
    pub name: String,
    /// The peer URL in the survivor's data.
    pub peer_url: String,
    /// The survivor's client URL.
    #[serde(default)]
    pub client_url: Option<String>,
    /// The number of uncommitted WAL entries that are discarded.
    #[serde(default)]
    pub discards: u64,
    /// The last index that the database has applied. If the WAL is shorter, etcd ignores new entries up to this
    /// index.
    #[serde(default)]
    pub past: u64,
    /// The settings of the enclosing override. They are applied again if the host reboots.
    pub settings: BTreeMap<String, String>,
    /// The survivor's etcd version.
    #[serde(default)]
    pub version: String,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<EtcdForce>("etcd.force_new_cluster")
    .with_outputs(&[Output::text("member_id", "The survivor's ID in hex.")]);

impl EtcdForce {
    fn start() -> ServiceStart {
        ServiceStart { unfence: true, enable: false }
    }

    /// Whether the member is the only one. Another cluster is an error.
    fn is_alone(&self, observed: &Observed) -> Result<bool, String> {
        if !observed.member_list_known || !observed.quorum_verified {
            return Ok(false);
        }

        let cluster_id = observed.cluster_id.map_or_default(|id| id.to_string());
        if cluster_id != self.cluster {
            return Err(format!("the cluster ID is {cluster_id}, expected {}", self.cluster));
        }

        let ids: Vec<String> = observation::members(observed).map(|member| member.id.to_string()).collect();
        Ok(ids.as_slice() == [self.member.as_str()])
    }

    /// Why the member must not accept writes yet. etcd ignores new entries up to the index that its database has
    /// applied, so those writes would be lost.
    fn why_log_too_short(&self, observed: &Observed) -> Option<String> {
        let mut members = observed.members.iter().filter(|state| state.member.is_some());
        let index = members.find_map(|state| state.raft_index)?;
        if index > self.past {
            return None;
        }

        Some(format!(
            "its log is at {index}, its database at {}: etcd would keep nothing of the next {} entries; each `etcdctl alarm list` is one",
            self.past,
            self.past - index + 1
        ))
    }
}

/// A remaining learner: versions before 3.5.25 and 3.6.6 do not remove learners.
fn find_learner(observed: &Observed) -> Option<Id> {
    observation::members(observed).find(|member| member.learner).map(|member| member.id)
}

fn is_forced(service: &ServiceState) -> bool {
    service.setting(SETTING) == Some("true")
}

impl Action for EtcdForce {
    fn effects(&self) -> Effects {
        Effects {
            service: Some(ServiceEffect::StartsAlone),
            data: Some(DataEffect::KeepsSurvivor { cluster: self.cluster.clone() }),
            ..Effects::NONE
        }
    }

    fn brief(&self) -> Brief {
        Brief::text("start etcd as a single-member cluster")
    }

    fn risk(&self) -> Risk {
        Risk::Destroy
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "lift the fence, start etcd as the only member of its cluster".to_owned()
    }

    fn describe_loss(&self, context: &StepContext<'_>) -> Option<String> {
        let entries = match self.discards {
            0 => String::new(),
            1 => "; 1 entry after its commit index, possibly acknowledged, is discarded".to_owned(),
            many => format!("; {many} entries after its commit index, possibly acknowledged, are discarded"),
        };
        Some(format!(
            "all members except {} are removed, and writes that only they had are lost{entries}",
            context.host_name()
        ))
    }

    fn apply_to_model(&self, context: &StepContext<'_>, model: &mut Model) -> Result<(), String> {
        let id = self.member.parse().map_err(|_| format!("`{}` is not a member ID", self.member))?;

        model.cluster_id = self.cluster.parse().ok();
        model.members = vec![ModelMember {
            id: Some(id),
            name: self.name.clone(),
            host: Some(context.host_name().to_owned()),
            peer_urls: vec![self.peer_url.clone()],
            client_urls: self.client_url.iter().cloned().collect(),
            learner: false,
            up: true,
            version: self.version.parse().ok(),
        }];
        model.stopped.remove(context.host_name());
        Ok(())
    }

    fn probe(&self, context: &StepContext<'_>, before: Option<&Value>, observations: &Observations) -> Probe {
        let service = observations.service(context.host_name());
        let observed = observations.cluster();
        let service = service?;
        let observed = observed?;

        if service.changes.fenced {
            return not_yet("fenced");
        }

        if self.is_alone(observed).map_err(NotDone::Conflict)? {
            return match self.why_log_too_short(observed) {
                Some(reason) => not_yet(reason),
                None => Ok(json!({ "member_id": self.member })),
            };
        }

        if service.is_active() && service.process.main_pid.is_some() && !is_forced(service) {
            return not_yet(format!("etcd runs without {SETTING}"));
        }
        check_start_failure(context, observations, service, before)?;
        let state = describe_pending_start(context, service);
        not_yet(format!("{state}; its member is not alone in the cluster"))
    }

    fn capture_before(&self, context: &StepContext<'_>, observations: &Observations) -> Value {
        Self::start().capture_before(context, observations)
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let service = observations.service(context.host_name()).ok()?;

        // A reboot of the host removes the override, and may start etcd without it.
        if !service.changes.overrides.contains_key(SETTING) {
            let name = SETTING.to_owned();
            let settings = self.settings.clone();
            return Some(observation::host_call(context, op::SetOverride { name, settings, no_restart: false }));
        }

        if service.changes.fenced || !service.is_active() {
            return Self::start().next_call(context, observations);
        }
        if !is_forced(service) {
            return Some(observation::host_call(context, op::Restart));
        }

        let observed = observations.cluster().ok()?;
        if !observed.quorum_verified {
            return None;
        }
        let id = find_learner(observed)?;
        membership::call_leader(context, observations, EtcdOp::MemberRemove { id })
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        Self::start().manual_calls(context)
    }

    fn is_temporary(&self, error: &CallError) -> bool {
        membership::is_temporary(error)
    }

    fn default_timeout(&self) -> Span {
        Span::seconds(300)
    }
}
