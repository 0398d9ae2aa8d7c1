//! Stops the static pods of the Kubernetes control plane, and arms a timer that starts them again.

use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::base::quote::quote;
use crate::cluster::host::Host;
use crate::host::service::manager_for_host;

/// The host starts the pods again after this many minutes without a sign of the run.
pub const IDLE_MINUTES: u64 = 2;

/// The directory of the held manifests, if kubelet uses its default directory.
pub(super) const HELD_MANIFESTS_DIR: &str = "/etc/kubernetes/manifests.etcdops/control-plane";

#[derive(Clone, Debug, PartialEq)]
pub struct StopControlPlane {
    /// The number of earlier stops. A run does not repeat an equal call, but a pod that was being created needs another stop.
    pub previous_stops: u32,
}

impl Op for StopControlPlane {
    fn description(&self) -> String {
        "stop the control plane".to_owned()
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        let return_pods = EntryPoint::ReturnControlPlane.assemble(manager_for_host(host));
        let return_script = format!("root={}\n{return_pods}", quote(&host.state_root()));
        Ok(Script::new(EntryPoint::StopControlPlane)
            .with("return_script", return_script)
            .with("idle_minutes", IDLE_MINUTES))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        Some(vec![
            format!("mkdir -p {HELD_MANIFESTS_DIR}"),
            format!(
                "cd /etc/kubernetes/manifests && mv kube-apiserver.yaml kube-controller-manager.yaml kube-scheduler.yaml {HELD_MANIFESTS_DIR}/"
            ),
            "while pgrep -x kube-apiserver; do sleep 1; done".to_owned(),
        ])
    }
}
