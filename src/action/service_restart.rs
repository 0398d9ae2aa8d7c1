//! The action `service.restart`. A changed InvocationID of systemd proves the restart (process kind: pid and start time).

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Action, ActionKind, Output, Probe, Site, conflict, not_yet, observation, service_start};
use crate::op::host::upgrade::OFTEN;
use crate::op::{self, Call, Observations};

/// Restarts etcd on the host once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ServiceRestart {}

pub const KIND: ActionKind = ActionKind::on_hosts::<ServiceRestart>("service.restart")
    .starts_member()
    .gives(&[Output::text("invocation", "The ID of this start of the service.")]);

impl Action for ServiceRestart {
    fn describe(&self, _site: &Site<'_>) -> String {
        "restart etcd".to_owned()
    }

    fn probe(&self, site: &Site<'_>, before: Option<&Value>, seen: &Observations) -> Probe {
        let service = observation::unit(site, seen)?;
        if service.fenced {
            return conflict("etcd is fenced here; a restart would leave it stopped");
        }
        let Some(first) = before.and_then(|before| before.get("invocation")) else {
            return not_yet("not restarted yet");
        };
        // A reboot also changes the invocation, but does not put a prepared manifest in place.
        let changes_wait = service.config.later.as_ref().is_some_and(|later| later.there);
        let renewed = !changes_wait && service.invocation.is_some() && first.as_str() != service.invocation.as_deref();
        if renewed && service.is_active() && service.main_pid.is_some() {
            return Ok(json!({ "invocation": service.invocation }));
        }
        service_start::check_not_ended(service, before, site.host_name())?;
        not_yet(format!("unit is {} ({})", service.active, service.sub))
    }

    fn before(&self, site: &Site<'_>, seen: &Observations) -> Value {
        seen.service(site.host_name()).map_or(Value::Null, |service| json!({ "invocation": service.invocation }))
    }

    fn call(&self, site: &Site<'_>, _seen: &Observations) -> Option<Call> {
        // An upgrade that was given up may have left this override, and nothing else takes it away.
        Some(observation::on_host(site, op::RestartWithout { name: OFTEN.to_owned() }))
    }

    fn by_hand(&self, site: &Site<'_>) -> Vec<Call> {
        vec![observation::on_host(site, op::Restart)]
    }

    fn takes_member_down(&self) -> bool {
        true
    }
}
