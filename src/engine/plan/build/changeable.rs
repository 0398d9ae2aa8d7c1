//! Refuses temporary settings and fences that would fail on their host. Otherwise the run would find that out after its first change.

use super::Builder;
use crate::base::quote::quote;
use crate::engine::plan::request::Refusal;
use crate::engine::plan::types::{PlannedCall, PlannedStep};
use crate::host::service::{ServiceState, override_target};
use crate::host::settings::overriding::{attempt, draft};
use crate::step::effects::{ServiceEffect, SettingsEffect, TemporarySettings};

const FORCE_NEW_CLUSTER: &str = "force-new-cluster";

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
            let service = self.service(host).and_then(Result::ok);
            let Some(service) = service.filter(|service| service.exists && service.config.blocked.is_none()) else {
                continue;
            };
            let error = match temporary {
                Some(temporary) => self.find_override_error(temporary, host, service),
                None => find_fence_error(call, host, service),
            };
            let Some((reason, hint)) = error else { continue };
            let reason = format!("{host}: {reason}");
            if self.refusals.iter().all(|refusal| refusal.reason != reason) {
                let mut refusal = Refusal { hint, ..Refusal::at(&planned.path, reason) };
                // Another recovery method is needed, so advice for the later steps would mislead.
                refusal.detail.causes_others =
                    temporary.is_some_and(|temporary| temporary.settings.contains_key(FORCE_NEW_CLUSTER));
                self.refusals.push(refusal);
            }
        }
    }

    fn find_override_error(
        &self,
        wanted: &TemporarySettings,
        host: &str,
        service: &ServiceState,
    ) -> Option<(String, Option<String>)> {
        let to = override_target(self.request.cluster.host(host)?, &wanted.name);
        let refused = draft(&service.config, to, &wanted.settings).err().filter(|_| !wanted.is_removed)?;
        if wanted.settings.contains_key(FORCE_NEW_CLUSTER) {
            let reason = attempt(&service.config, to, &wanted.settings).err()?;
            // Do not suggest setting the flag manually, because every start would then remove the other members.
            let hint =
                format!("restore all members from the data on {host}: etcdops recover --from-copy {}", quote(host));
            return Some((format!("cannot start etcd with {FORCE_NEW_CLUSTER}: {reason}"), Some(hint)));
        }
        Some((refused, service.config.apply_hint(host)))
    }
}

fn find_fence_error(call: &PlannedCall, host: &str, service: &ServiceState) -> Option<(String, Option<String>)> {
    let container = service.config.container.as_ref()?.standalone().filter(|container| container.has_fixed_policy)?;
    matches!(call.effects().service, Some(ServiceEffect::Stops { fence, disable, .. }) if fence || disable).then(|| {
        let reason = format!(
            "podman starts the container {} at boot, and this version cannot change that policy",
            container.name
        );
        (reason, Some(format!("until the run has ended, on {host}: systemctl disable podman-restart.service")))
    })
}
