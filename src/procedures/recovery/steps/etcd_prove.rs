//! The action `etcd.prove`. The write is a transaction whose condition is never true, so it leaves no key and no
//! revision in the data.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::op::{Call, CallError, CallTarget, EtcdOp, EtcdResponse, Fault, Observations, Rejection, Reply};
use crate::step::effects::ClusterEffect;
use crate::step::{Action, ActionKind, Brief, Effects, Probe, StepContext, not_yet, unknown};

/// Verifies writes and reads through the host's member, with an empty transaction and a linearizable read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EtcdVerify {}

pub const KIND: ActionKind = ActionKind::on_hosts::<EtcdVerify>("etcd.prove");

/// The observed endpoint of the host's member, or else the client URL in the inventory.
fn find_endpoint(context: &StepContext<'_>, observations: &Observations) -> Option<String> {
    if let Ok(observed) = observations.cluster()
        && let Some(state) = observed.on_host(context.host_name())
    {
        return Some(state.endpoint.clone());
    }
    context.host?.client_url.clone()
}

impl Action for EtcdVerify {
    fn effects(&self) -> Effects {
        ClusterEffect::TestsWrite.into()
    }

    fn brief(&self) -> Brief {
        Brief::Minor("verify reads and writes")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "verify a write and a linearizable read through this member (no key is changed)".to_owned()
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        match find_endpoint(context, observations) {
            Some(_) => not_yet("not tried yet"),
            None => unknown(format!("no client URL is known for {}", context.host_name())),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let endpoint = find_endpoint(context, observations)?;
        Some(context.call(CallTarget::Etcd { endpoint, op: EtcdOp::VerifyWrite }))
    }

    fn output_from_reply(&self, reply: &Reply) -> Option<Value> {
        matches!(reply, Reply::Etcd(EtcdResponse::Done)).then(|| json!({}))
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    /// An election may be under way.
    fn is_temporary(&self, error: &CallError) -> bool {
        !matches!(error.fault, Fault::Auth | Fault::Tls) && !error.is(Rejection::NoSpace)
    }
}
