//! Starts the Kubernetes control plane where an abandoned run had stopped it.

use crate::base::join::join_all;
use crate::engine::plan::types::PlannedCall;
use crate::engine::run::left_behind;
use crate::engine::run::store::StoredRun;
use crate::op::host::stop_control_plane::IDLE_MINUTES;
use crate::op::{self, NoProgress};
use crate::procedures::recovery::steps::control_plane_start::CALL_TIMEOUT;
use crate::session::Context;
use crate::session::connection::calls::build_host_call;
use crate::step::effects::DependentEffect;
use crate::transport::Transport;

/// Whether [`start`] makes this call.
pub(super) fn is_start(call: &PlannedCall) -> bool {
    call.effects().dependents == Some(DependentEffect::StartsControlPlane)
}

/// Starts the pods on all hosts. A failure is only a warning, because the host also starts them by itself.
pub(super) async fn start(context: &Context, stored: &StoredRun, transport: &dyn Transport) {
    let owed = left_behind::find_release_steps(&stored.plan, &stored.state).into_iter().flat_map(|step| &step.calls);
    let starts = owed.filter(|call| is_start(call)).filter_map(|call| call.host.as_deref()).map(async |host| {
        let call = build_host_call(host, op::StartControlPlane { fresh: false }, CALL_TIMEOUT);
        (host, transport.perform(&call, &NoProgress).await)
    });
    for (host, reply) in join_all(starts).await {
        match reply {
            Ok(_) => context.ui.info(&format!("Started the Kubernetes control plane on {host}.")),
            Err(error) => context.ui.warn(&format!(
                "failed to start the Kubernetes control plane on {host}: {}. The host starts it within {IDLE_MINUTES} minutes, or at its next boot.",
                error.message
            )),
        }
    }
}
