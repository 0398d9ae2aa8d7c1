//! Short descriptions of steps, for the short plan.

use crate::engine::plan::types::{Plan, PlannedCall, PlannedStep};
use crate::engine::registry::build_action;
use crate::step::Brief;
use crate::step::effects::ClusterEffect;
use crate::ui::text::escape_line;

fn build_brief(call: &PlannedCall) -> Brief {
    build_action(&call.action).map_or(Brief::Title, |action| action.brief())
}

/// The description of a call: that of its action, or the one in the runbook.
pub(super) fn describe_briefly(step: &PlannedStep, call: &PlannedCall) -> String {
    match build_brief(call) {
        Brief::Title => escape_line(step.title.as_ref().unwrap_or(&call.describe)),
        Brief::Description => escape_line(&call.describe),
        Brief::Text(text) => escape_line(&text),
        Brief::Minor(text) => text.to_owned(),
    }
}

/// The host that a call is about, also if the request goes to the cluster.
pub(super) fn find_affected_host<'p>(plan: &'p Plan, call: &'p PlannedCall) -> Option<&'p str> {
    if call.host.is_some() {
        return call.host.as_deref();
    }

    let selector = match call.effects().cluster.as_ref()? {
        ClusterEffect::AddsMember { peer_url } => return Some(plan.cluster.host_of_url(peer_url)?.name.as_str()),
        ClusterEffect::MovesLeader { away_from: member } | ClusterEffect::Defragments { member, .. } => member,
        _ => return None,
    };
    let member = plan.baseline.model.find(selector).ok().flatten();
    Some(member.map_or(selector, |member| member.host.as_deref().unwrap_or(&member.name)))
}

/// Whether the call continues the change before it on the same host. Its description refers to that host as `it`.
pub(super) fn continues_previous_change(call: &PlannedCall) -> bool {
    call.effects().cluster == Some(ClusterEffect::PromotesMember)
}

pub(super) fn is_minor(call: &PlannedCall) -> bool {
    matches!(build_brief(call), Brief::Minor(_))
}
