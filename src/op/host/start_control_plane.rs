//! Starts the static pods of the Kubernetes control plane again, and restarts kubelet to reset their back-off.

use super::script::{EntryPoint, Script};
use super::stop_control_plane::HELD_MANIFESTS_DIR;
use super::{ManualContext, Op};
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct StartControlPlane {
    /// Also restart pods that are not held, unless this run has started them.
    pub fresh: bool,
}

impl Op for StartControlPlane {
    fn description(&self) -> String {
        "start the control plane".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::StartControlPlane).flag("fresh", self.fresh))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        Some(if self.fresh {
            vec!["kubectl --kubeconfig /etc/kubernetes/admin.conf get --raw /readyz".to_owned()]
        } else {
            vec![
                format!("cd {HELD_MANIFESTS_DIR} && mv -n -- * /etc/kubernetes/manifests/"),
                "systemctl restart kubelet".to_owned(),
            ]
        })
    }
}
