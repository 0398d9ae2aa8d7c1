//! The action `etcd.raise_revision`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::base::humanize::format_thousands;
use crate::op::{self, Call, CallError, Observations, Reply};
use crate::step::effects::DataEffect;
use crate::step::{Action, ActionKind, Brief, Effects, Probe, StepContext, conflict, not_yet, observation};

/// Raises the revision in the database of a stopped and fenced member, so that all watchers resync. No other member may
/// keep its data, and the member must write a Raft snapshot before others join it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EtcdRaiseRevision {
    /// The data directory.
    pub data_dir: String,
    /// The new revision. All earlier revisions are marked as compacted.
    pub to: u64,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<EtcdRaiseRevision>("etcd.raise_revision");

impl Action for EtcdRaiseRevision {
    fn effects(&self) -> Effects {
        DataEffect::RaisesRevision { to: self.to }.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("raise the revision")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("raise the revision to {}", format_thousands(self.to))
    }

    /// The call reads the revision before and after its change, so the probe need not read the whole database.
    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let service = observation::require_unit(context, observations)?;
        match service.not_stopped_reason() {
            Some(reason) => conflict(format!("etcd must be stopped first ({reason})")),
            None if !service.changes.fenced => conflict("etcd must be fenced first"),
            None => not_yet("not raised yet"),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        let raise = op::RaiseRevision { data_dir: self.data_dir.clone(), to: self.to };
        Some(observation::slow_host_call(context, raise, Span::seconds(120)))
    }

    fn output_from_reply(&self, reply: &Reply) -> Option<Value> {
        matches!(reply, Reply::Host(_)).then(|| json!({}))
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    fn is_temporary(&self, error: &CallError) -> bool {
        error.is_connection_fault()
    }
}
