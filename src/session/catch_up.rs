//! Brings the last known state up to date while a plan is made. Otherwise the plan would take a colleague's recovery
//! for a loss, and would not know that the members' data differs.

use super::remembered::{self, last_record};
use super::settings::Settings;
use super::{Context, shared_runs};
use crate::observe::compare::finds_new_difference;
use crate::observe::{Depth, observe_with_evidence};
use crate::transport::Transport;

/// Returns whether the state has changed in a way that needs a new plan.
pub(super) async fn record(context: &Context, settings: &Settings, dead: &[String], transport: &dyn Transport) -> bool {
    let cluster = &settings.cluster;
    let mut evidence = observe_with_evidence(cluster, transport, cluster.call_timeout, Depth::Brief).await;
    let (observed, seen) = (&evidence.observed, evidence.look_result(cluster, context.now()));
    let is_outdated = last_record(&cluster.name)
        .is_some_and(|before| !observed.is_identified() || !seen.findings(&before).is_empty());
    if is_outdated && settings.knows_hosts {
        let runs = shared_runs::known(context, (cluster, observed), dead, transport).await;
        if remembered::catch_up(context, settings, &seen, &runs) {
            return true;
        }
    }
    finds_new_difference(&mut evidence, cluster, transport, cluster.call_timeout).await
}
