//! The action `etcd.raft_snapshot`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::op::host::upgrade::SNAPSHOT_OVERRIDE;
use crate::op::{self, Call, CallTarget, EtcdOp, Observations};
use crate::step::effects::ServiceEffect;
use crate::step::{Action, ActionKind, Brief, Effects, Output, Probe, StepContext, not_yet, observation};

/// Makes the member write a Raft snapshot, so that a newer etcd does not replay older WAL entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RaftSnapshot {}

pub const KIND: ActionKind = ActionKind::on_hosts::<RaftSnapshot>("etcd.raft_snapshot")
    .with_outputs(&[Output::number("index", "The raft index of the snapshot.")]);

const COUNT: &str = "snapshot-count";
/// The override makes etcd write a snapshot after this many entries. The step then writes more entries than that.
const EACH: &str = "10";
const ENTRIES: u32 = 30;

impl Action for RaftSnapshot {
    fn effects(&self) -> Effects {
        ServiceEffect::RestartsForChange.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("write a raft snapshot")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "restart etcd to write a raft snapshot, because the next version cannot read older WAL entries".to_owned()
    }

    fn probe(&self, context: &StepContext<'_>, before: Option<&Value>, observations: &Observations) -> Probe {
        let service = observation::require_unit(context, observations)?;
        let wanted = before.and_then(|before| before.get("index")?.as_u64());
        match (wanted, service.storage.raft_snapshot) {
            (Some(wanted), Some(at)) if at >= wanted => Ok(json!({ "index": at })),
            (_, at) => not_yet(format!("the last raft snapshot is at entry {}", at.unwrap_or(0))),
        }
    }

    /// The snapshot must cover all entries up to now.
    fn capture_before(&self, _context: &StepContext<'_>, observations: &Observations) -> Value {
        let observed = observations.cluster().ok();
        let members = observed.into_iter().flat_map(|observed| &observed.members);
        json!({ "index": members.filter_map(|member| member.raft_index).max() })
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let service = observations.service(context.host_name()).ok()?;
        if !service.changes.overrides.contains_key(SNAPSHOT_OVERRIDE) {
            let op = op::SetOverride {
                name: SNAPSHOT_OVERRIDE.to_owned(),
                settings: [(COUNT.to_owned(), EACH.to_owned())].into(),
                no_restart: false,
            };
            return Some(observation::host_call(context, op));
        }
        let running = service.setting(COUNT);
        if running != Some(EACH) {
            return Some(observation::host_call(context, op::Restart));
        }
        let member = observations.cluster().ok()?.on_host(context.host_name())?;
        Some(
            context.call(CallTarget::Etcd {
                endpoint: member.endpoint.clone(),
                op: EtcdOp::LogEntries { count: ENTRIES },
            }),
        )
    }

    fn is_in_progress(&self, context: &StepContext<'_>, observations: &Observations) -> bool {
        crate::step::actions::service_restart::is_being_restarted(context, observations)
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        vec![observation::host_call(context, op::Restart)]
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    /// The member may still be joining after its restart.
    fn is_temporary(&self, _error: &crate::op::CallError) -> bool {
        true
    }

    fn default_timeout(&self) -> Span {
        Span::seconds(300)
    }
}
