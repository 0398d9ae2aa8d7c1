//! Refuses temporary settings and fences that would fail on their host. Otherwise the run would find that out after its
//! first change.

use super::Builder;
use crate::base::hint::{Hint, etcdops};
use crate::engine::plan::request::Refusal;
use crate::engine::plan::types::{PlannedCall, PlannedStep};
use crate::host::service::{ServiceState, override_target};
use crate::host::settings::overriding::{plan_override, plan_valid_override};
use crate::step::effects::{ServiceEffect, SettingsEffect, TemporarySettings};

const FORCE_NEW_CLUSTER: &str = "force-new-cluster";

/// Why a call would fail on its host.
struct Obstacle {
    reason: String,
    hint: Option<Hint>,
}

impl Builder<'_> {
    pub(super) fn check_overrides_and_fences(&mut self, planned: &PlannedStep) {
        for call in &planned.calls {
            let Some(host) = call.host.as_deref() else { continue };
            let temporary = match &call.effects().settings {
                Some(SettingsEffect::Overrides(temporary)) => Some(temporary),
                _ => None,
            };
            if temporary.is_none() && !call.effects().stops_etcd() {
                continue;
            }

            // `check_support` reports a host on which nothing may be changed.
            let Some(service) = self.inspected_service(host) else { continue };
            if !service.unit.exists || service.config.blocked.is_some() {
                continue;
            }

            let obstacle = match temporary {
                Some(temporary) => self.find_override_obstacle(temporary, host, service),
                None => find_fence_obstacle(call, host, service),
            };
            let Some(Obstacle { reason, hint }) = obstacle else { continue };
            let reason = format!("{host}: {reason}");
            if self.refusals.iter().any(|refusal| refusal.reason == reason) {
                continue;
            }

            let mut refusal = Refusal { hint, ..Refusal::at(&planned.path, reason) };
            // Another recovery method is needed, so advice for the later steps would mislead.
            refusal.detail.causes_others = temporary.is_some_and(forces_new_cluster);
            self.refusals.push(refusal);
        }
    }

    fn find_override_obstacle(
        &self,
        wanted: &TemporarySettings,
        host: &str,
        service: &ServiceState,
    ) -> Option<Obstacle> {
        if wanted.is_removed {
            return None;
        }

        let target = override_target(self.request.cluster.host(host)?, &wanted.name);
        let reason = plan_override(&service.config, target, &wanted.settings).err()?;
        if !forces_new_cluster(wanted) {
            return Some(Obstacle { reason, hint: service.config.describe_apply_steps(host) });
        }

        // Do not suggest setting the flag manually, because every start would then remove the other members.
        let reason = plan_valid_override(&service.config, target, &wanted.settings).err()?;
        let hint = Hint::when(
            format!("restore all members from the data on {host}"),
            etcdops("recover").arg("--from-copy").arg(host),
        );
        Some(Obstacle { reason: format!("cannot start etcd with {FORCE_NEW_CLUSTER}: {reason}"), hint: Some(hint) })
    }
}

fn forces_new_cluster(temporary: &TemporarySettings) -> bool {
    temporary.settings.contains_key(FORCE_NEW_CLUSTER)
}

/// A fence does not survive a reboot if the container's restart policy cannot be changed.
fn find_fence_obstacle(call: &PlannedCall, host: &str, service: &ServiceState) -> Option<Obstacle> {
    let container = service.config.container.as_ref()?.standalone()?;
    let must_stay_stopped =
        matches!(call.effects().service, Some(ServiceEffect::Stops { fence, disable, .. }) if fence || disable);
    if !must_stay_stopped || !container.has_fixed_policy {
        return None;
    }

    Some(Obstacle {
        reason: format!(
            "podman starts the container {} at boot, and this version cannot change that policy",
            container.name
        ),
        hint: Some(Hint::repair(format!(
            "until the run has ended, on {host}: systemctl disable podman-restart.service"
        ))),
    })
}
