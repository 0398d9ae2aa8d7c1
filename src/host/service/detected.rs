//! Detects the service kind on the host if the inventory does not name it. If etcd does not run in its unit, it is a part of k3s or rke2 if
//! one of them has etcd's data, and a static pod if kubelet has a manifest of etcd, or had one until etcd was stopped. Otherwise it is the
//! unit.

use super::{Frame, Host, Intent, ServiceManager, ServiceState, SettingsHint, manager_for_kind};
use crate::cluster::host::ServiceKind;
use crate::host::settings::ConfigState;

pub(super) struct Detected;

impl ServiceManager for Detected {
    fn script(&self) -> &'static str {
        // Manifests are searched only on hosts with Kubernetes.
        concat!(
            include_str!("timers.sh"),
            "if [ -d /var/lib/rancher/k3s/server/db/etcd ] || [ -d /var/lib/rancher/rke2/server/db/etcd ]; then\n",
            "systemctl -q is-active \"$unit.service\" 2>/dev/null || is_other=yes\n",
            include_str!("k3s.sh"),
            "elif may_have_kubelet; then\n",
            include_str!("kubelet.sh"),
            include_str!("static_pod.sh"),
            "find_manifests\n! has_pod || systemctl -q is-active \"$unit.service\" 2>/dev/null || is_other=yes\nfi\n",
            "if [ -z \"${is_other:-}\" ]; then\n",
            include_str!("dependents.sh"),
            include_str!("container.sh"),
            include_str!("wrapper.sh"),
            include_str!("systemd.sh"),
            "fi\n"
        )
    }

    fn read_service(&self, host: &Host, records: &Frame, service: &mut ServiceState) -> ConfigState {
        let kind = records.text("kind").as_deref().and_then(ServiceKind::named);
        manager_for_kind(kind.unwrap_or_default()).read_service(host, records, service)
    }

    fn manual_commands(
        &self,
        host: &Host,
        fence: &str,
        intent: Intent<'_>,
        service: Option<&ServiceState>,
    ) -> Option<Vec<String>> {
        // A host that was not queried yet counts as one with a systemd unit.
        manager_for_kind(service.map_or_default(|service| service.kind)).manual_commands(host, fence, intent, service)
    }

    fn settings_hint(&self) -> SettingsHint {
        manager_for_kind(ServiceKind::default()).settings_hint()
    }
}
