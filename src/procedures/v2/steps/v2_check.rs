//! The action `v2.check`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::hint::{Hint, etcdops};
use crate::op::Observations;
use crate::op::host::upgrade::SNAPSHOT_OVERRIDE;
use crate::procedures::v2::steps::gate;
use crate::step::{Action, ActionKind, Effects, NotDone, Probe, Risk, StepContext, start_over_hint};

/// Fails if a member before etcd 3.6 has v2 keys, users or roles. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct V2Check {}

pub const KIND: ActionKind = ActionKind::new::<V2Check>("v2.check");

impl Action for V2Check {
    fn effects(&self) -> Effects {
        Effects::NONE
    }

    fn risk(&self) -> Risk {
        Risk::ReadOnly
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "verify that the v2 store is empty".to_owned()
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let observed = observations.cluster()?;
        let found = gate::query_content(observed, observations)?;
        if let Some(error) = found.and_then(|found| found.disk_error.as_ref()) {
            return Err(error.into());
        }
        let Some((reason, migrate)) = found.and_then(gate::refuse_upgrade) else { return Ok(json!({})) };
        // `settings set` refuses hosts that still have this override.
        let has_override = |host: &&String| {
            observations.service(host).is_ok_and(|service| service.changes.overrides.contains_key(SNAPSHOT_OVERRIDE))
        };
        let hosts: Vec<&String> =
            observed.members.iter().filter_map(|state| state.host.as_ref()).filter(has_override).collect();

        let mut hint = start_over_hint(context.run);
        if !hosts.is_empty() {
            hint = hint.line(Hint::when("remove its temporary settings", etcdops("restart").args(hosts)));
        }
        Err(NotDone::Refused { reason, hint: hint.line(migrate) })
    }
}
