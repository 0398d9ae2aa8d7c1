//! The action `service.override`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::op::host::HostOp;
use crate::op::{self, Call, Observations};
use crate::step::effects::{SettingsEffect, TemporarySettings};
use crate::step::{
    Action, ActionKind, Brief, Effects, Invocation, Output, Probe, ReleaseWhen, StepContext, conflict, not_yet,
    observation,
};

/// Writes temporary etcd settings to `/run`. It does not restart etcd.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ServiceOverride {
    /// The override's name: letters, digits and dashes.
    pub name: String,
    /// The etcd settings, such as `log-level: debug`.
    #[serde(default)]
    pub settings: BTreeMap<String, String>,
    /// Keep systemd from restarting etcd when it exits. Such a restart also restarts the units that require etcd.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_restart: bool,
    /// After this time, the host removes the override and restarts etcd once all voters are healthy.
    #[serde(rename = "lease", default)]
    pub revert_after: Option<Span>,
    /// Remove the override and its timer instead.
    #[serde(default)]
    pub off: bool,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<ServiceOverride>("service.override")
    .holdable()
    .with_outputs(&[Output::text("lease_ends", "When the host removes the override, or none without `lease`.")]);

/// Each host gets a time slot in which its revert timer may restart etcd. `lease.sh` uses the first two thirds.
const RESTART_SLOT_SECS: u64 = 15;

/// Arms the host's timer that reverts `name`. Hosts take turns in the order of the inventory.
pub(crate) fn arm_revert_timer(context: &StepContext<'_>, name: &str, after: Span) -> HostOp {
    let hosts = &context.cluster.hosts;
    let index = hosts.iter().position(|host| host.name == context.host_name());
    op::ArmRevertTimer {
        name: name.to_owned(),
        after,
        turn: Span::seconds(index.unwrap_or(0) as u64 * RESTART_SLOT_SECS),
        round: Span::seconds(hosts.len().max(1) as u64 * RESTART_SLOT_SECS),
    }
    .into()
}

impl ServiceOverride {
    fn build_op(&self) -> HostOp {
        op::SetOverride { name: self.name.clone(), settings: self.settings.clone(), no_restart: self.no_restart }.into()
    }
}

impl Action for ServiceOverride {
    fn effects(&self) -> Effects {
        SettingsEffect::Overrides(TemporarySettings {
            name: self.name.clone(),
            settings: self.settings.clone(),
            revert_after: self.revert_after,
            is_removed: self.off,
        })
        .into()
    }

    fn brief(&self) -> Brief {
        Brief::text("change temporary settings")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        if self.off {
            return format!("remove the override {}", self.name);
        }
        let mut settings: Vec<String> = self.settings.iter().map(|(key, value)| format!("{key}={value}")).collect();
        if self.no_restart {
            settings.push(op::SetOverride::NO_RESTART.to_owned());
        }
        let revert_timer = self.revert_after.map(|span| format!(", which the host reverts after {span}"));
        format!("override {} under /run{}", settings.join(" "), revert_timer.unwrap_or_default())
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let service = observations.service(context.host_name())?;
        let revert_timer = service.changes.revert_timers.get(&self.name);
        if self.off {
            return match (service.changes.overrides.contains_key(&self.name), revert_timer) {
                (false, None) => Ok(json!({})),
                (true, _) => not_yet("the override is in place"),
                (false, Some(_)) => not_yet("the host's timer is armed"),
            };
        }
        if let Some(reason) = service.missing_unit_error() {
            return conflict(reason);
        }
        // Replace the revert timer of an earlier run, which could fire too early.
        let armed = service.is_revert_timer_armed(&self.name);
        if self.revert_after.is_some() && (!armed || context.attempts == 0) {
            return not_yet("the host's timer is not armed");
        }
        if service.changes.overrides.get(&self.name) != Some(&self.settings) {
            return not_yet("the override is not in place");
        }
        Ok(json!({ "lease_ends": revert_timer }))
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let service = observations.service(context.host_name()).ok()?;
        let name = self.name.clone();
        let armed = service.is_revert_timer_armed(&self.name);
        let op: HostOp = match (self.off, self.revert_after) {
            (true, _) if service.changes.revert_timers.contains_key(&self.name) => {
                op::DisarmRevertTimer { name }.into()
            }
            (true, _) => op::DropOverride { name }.into(),
            // The timer is armed before the override, so that the host reverts it in any case.
            (false, Some(after)) if !armed || context.attempts == 0 => arm_revert_timer(context, &name, after),
            (false, _) => self.build_op(),
        };
        Some(observation::host_call(context, op))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        let op = if self.off { op::DropOverride { name: self.name.clone() }.into() } else { self.build_op() };
        vec![observation::host_call(context, op)]
    }

    fn release_action(&self) -> Option<(ReleaseWhen, Invocation)> {
        let off = Invocation { name: "service.override".to_owned(), with: json!({ "name": self.name, "off": true }) };
        Some((ReleaseWhen::Always, off))
    }

    fn is_repeatable(&self) -> bool {
        true
    }
}
