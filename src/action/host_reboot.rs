//! The action `host.reboot`. A changed boot ID of the kernel proves the restart.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Action, ActionKind, Output, Probe, Site, not_yet, observation};
use crate::base::duration::Span;
use crate::cluster::model::Model;
use crate::op::host::BOOT_ID;
use crate::op::{self, Call, CallError, Observations};

/// Restarts the host and waits until it has booted again. A host that does not come back within the step's `within` fails the step; `resume`
/// continues once it is back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HostReboot {
    /// The boot starts etcd. If not, the member stays down until a `service.start`.
    #[serde(default = "super::yes")]
    pub starts_etcd: bool,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<HostReboot>("host.reboot")
    .starts_member()
    .gives(&[Output::text("boot", "The kernel's new boot ID.")]);

/// Servers with much memory and many disks take minutes before the kernel even starts.
const PATIENCE: Span = Span::seconds(900);

/// The ID of the present boot.
fn boot<'s>(site: &Site<'_>, seen: &'s Observations) -> Result<&'s str, String> {
    let content = seen.stat(site.host_name(), BOOT_ID)?.content.as_deref();
    let id = content.map(str::trim).filter(|id| !id.is_empty());
    id.ok_or_else(|| format!("the host has no {BOOT_ID}"))
}

impl Action for HostReboot {
    fn describe(&self, _site: &Site<'_>) -> String {
        "reboot the host, and wait until it is back".to_owned()
    }

    fn effect(&self, site: &Site<'_>, model: &mut Model) -> Result<(), String> {
        if !self.starts_etcd
            && let Some(member) = model.on_host_mut(site.host_name())
        {
            member.up = false;
            model.stopped.insert(site.host_name().to_owned());
        }
        Ok(())
    }

    fn probe(&self, site: &Site<'_>, before: Option<&Value>, seen: &Observations) -> Probe {
        let Some(first) = before.and_then(|before| before.get("boot")?.as_str()) else {
            boot(site, seen)?;
            return not_yet("not rebooted yet");
        };
        match boot(site, seen) {
            Err(why) => not_yet(format!("{} has not come back yet: {why}", site.host_name())),
            Ok(now) if first == now => not_yet(format!("{} still runs since its last boot", site.host_name())),
            Ok(now) => Ok(json!({ "boot": now })),
        }
    }

    fn before(&self, site: &Site<'_>, seen: &Observations) -> Value {
        boot(site, seen).map_or(Value::Null, |boot| json!({ "boot": boot }))
    }

    fn call(&self, site: &Site<'_>, seen: &Observations) -> Option<Call> {
        let boot = boot(site, seen).ok()?.to_owned();
        Some(observation::on_host(site, op::Reboot { boot }))
    }

    fn by_hand(&self, site: &Site<'_>) -> Vec<Call> {
        let boot = String::new();
        vec![observation::on_host(site, op::Reboot { boot })]
    }

    fn takes_member_down(&self) -> bool {
        true
    }

    /// The operation names the boot that it ends, so that a repeated one never reboots the host again.
    fn repeatable(&self) -> bool {
        true
    }

    /// A host that is shutting down refuses connections.
    fn is_temporary(&self, error: &CallError) -> bool {
        error.is_connection_fault()
    }

    fn patience(&self) -> Span {
        PATIENCE
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::action::Undone;
    use crate::action::membership::tests::{WithAnswers, site_of};
    use crate::op::host::{HostAnswer, StatSeen};
    use crate::op::{Fault, Observation};

    fn seen(boot: &str) -> Observation {
        Observation::Host(HostAnswer::Stat(StatSeen { content: Some(format!("{boot}\n")), ..StatSeen::default() }))
    }

    #[test]
    fn only_another_boot_is_the_end_and_silence_is_waited_for_once_it_began() {
        let gone = || Observation::Blind(CallError::new(Fault::Connect, "look", "etcd-1", "No route to host"));
        let before = json!({ "boot": "a" });
        site_of(|site| {
            let reboot = HostReboot { starts_etcd: true };
            let probe = |before: Option<&Value>, observation| reboot.probed(site, before, &[observation]);
            assert!(matches!(probe(None, gone()), Err(Undone::Unknown(_))));
            assert!(matches!(probe(None, seen("a")), Err(Undone::NotYet(_))));
            assert!(
                matches!(probe(Some(&before), gone()), Err(Undone::NotYet(why)) if why.contains("has not come back"))
            );
            assert!(matches!(probe(Some(&before), seen("a")), Err(Undone::NotYet(why)) if why.contains("still runs")));
            assert_eq!(probe(Some(&before), seen("b")), Ok(json!({ "boot": "b" })));
            assert_eq!(reboot.called(site, &[gone()]), None);
        });
    }
}
