//! The action `service.start`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cluster::model::Model;
use crate::host::service::ServiceSeen;
use crate::op::{self, Call, Observations};
use crate::step::condition::progress::Watch;
use crate::step::explain::for_member;
use crate::step::{Action, ActionKind, Output, Probe, Site, Undone, conflict, not_yet, observation};

/// Starts etcd without waiting for quorum. Use `expect` to wait for a healthy member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ServiceStart {
    /// Lift the fence first.
    pub unfence: bool,
    /// Also enable the unit at boot.
    pub enable: bool,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<ServiceStart>("service.start")
    .starts_member()
    .gives(&[Output::text("invocation", "The ID of this start of the service.")]);

impl ServiceStart {
    fn start(&self, site: &Site<'_>, unfence: bool) -> Call {
        let enable = self.enable;
        observation::on_host(site, op::Start { enable, unfence })
    }
}

impl Action for ServiceStart {
    fn describe(&self, _site: &Site<'_>) -> String {
        let mut text = "start etcd".to_owned();
        if self.unfence {
            text = "unfence and start etcd".to_owned();
        }
        if self.enable {
            text.push_str(", and enable it at boot");
        }
        text
    }

    fn effect(&self, site: &Site<'_>, model: &mut Model) -> Result<(), String> {
        if let Some(member) = model.on_host_mut(site.host_name()) {
            member.up = true;
        }
        model.stopped.remove(site.host_name());
        Ok(())
    }

    fn probe(&self, site: &Site<'_>, before: Option<&Value>, seen: &Observations) -> Probe {
        let service = observation::unit(site, seen)?;
        if service.fenced && !self.unfence {
            return conflict(
                "etcd is fenced by an unfinished or abandoned run. To unfence it if no data would be lost: etcdops recover --start",
            );
        }
        if service.fenced {
            return not_yet("fenced");
        }
        if self.enable && service.enabled == Some(false) {
            return not_yet("not enabled");
        }
        if service.is_active() && service.main_pid.is_some() {
            return Ok(json!({ "invocation": service.invocation }));
        }
        check_not_ended(site, seen, service, before)?;
        not_yet(service.pod_state().unwrap_or_else(|| format!("unit is {}", service.active)))
    }

    fn before(&self, site: &Site<'_>, seen: &Observations) -> Value {
        seen.service(site.host_name()).map_or(Value::Null, |service| json!({ "invocation": service.invocation }))
    }

    fn call(&self, site: &Site<'_>, seen: &Observations) -> Option<Call> {
        let service = seen.service(site.host_name()).ok()?;
        (self.unfence || !service.fenced).then(|| self.start(site, service.fenced))
    }

    fn by_hand(&self, site: &Site<'_>) -> Vec<Call> {
        vec![self.start(site, self.unfence)]
    }
}

/// Refuses to continue if this step has started etcd, so that its invocation has changed, but etcd has ended again.
pub(crate) fn check_not_ended(
    site: &Site<'_>,
    seen: &Observations,
    service: &ServiceSeen,
    before: Option<&Value>,
) -> Result<(), Undone> {
    let before = before.and_then(|before| before.get("invocation"));
    let is_new = |before: &Value| service.invocation.is_some() && before.as_str() != service.invocation.as_deref();
    if service.is_active() || !before.is_some_and(is_new) {
        return Ok(());
    }
    let host = site.host_name();
    let (ending, cause) = Watch { site, seen, watched: seen }.exit(host, service);
    let cure = cause.map(|cause| format!("\nTo fix it: {}", for_member(&cause.hint, host, host))).unwrap_or_default();
    Err(Undone::Conflict(format!("etcd exited after it started{ending}{cure}")))
}
