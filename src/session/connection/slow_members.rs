//! Waits for slow members, and tells the operator about it.

use crate::base::duration::Span;
use crate::cluster::host::ClusterConfig;
use crate::observe::slow_members::{Deadline, SlowMembers, WaitResult};
use crate::observe::{Depth, Evidence, observe_with_evidence};
use crate::session::Context;
use crate::transport::Transport;
use crate::ui::Format;

/// Waits for the members that timed out in `evidence`, except for those on the hosts in `dead`.
pub(crate) async fn wait_for_slow_members(
    context: &Context,
    evidence: &Evidence,
    dead: &[String],
    transport: &dyn Transport,
    deadline: Deadline,
) -> WaitResult {
    let slow = SlowMembers::find(evidence, dead, transport, deadline).await;
    wait_with_message(context, &slow).await
}

pub(crate) async fn wait_with_message(context: &Context, slow: &SlowMembers<'_>) -> WaitResult {
    let ui = &context.ui;
    let Some(message) = slow.describe_wait().filter(|_| ui.options.format == Format::Table) else {
        return slow.wait().await;
    };

    if ui.screen.live {
        ui.set_status(Some(&message));
    } else {
        ui.info(&message);
    }
    let result = slow.wait().await;
    ui.set_status(None);
    result
}

/// A thorough survey for a read-only command. A slow member gets the whole timeout.
pub(crate) async fn observe_thoroughly(
    context: &Context,
    cluster: &ClusterConfig,
    transport: &dyn Transport,
    timeout: Span,
) -> Evidence {
    let deadline = Deadline::start(transport, timeout);
    let evidence = observe_with_evidence(cluster, transport, timeout, Depth::Thorough).await;

    if Box::pin(wait_for_slow_members(context, &evidence, &[], transport, deadline)).await != WaitResult::Changed {
        return evidence;
    }
    observe_with_evidence(cluster, transport, deadline.recheck_timeout(transport), Depth::Thorough).await
}
