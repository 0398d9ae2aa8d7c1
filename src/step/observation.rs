//! Helpers for reading observations and building calls to the step's host.

use crate::base::duration::Span;
use crate::cluster::member::Member;
use crate::cluster::member_lookup::{self, Ambiguous};
use crate::cluster::observed::{MemberState, Observed};
use crate::host::service::ServiceState;
use crate::op::host::{DetachedState, HostOp};
use crate::op::{self, Call, CallTarget, Observations, QueryResult, Tag};

use super::{NotDone, StepContext};

/// Returns the service on the step's host, or a conflict if its unit is missing.
pub(crate) fn require_unit<'s>(
    context: &StepContext<'_>,
    observations: &'s Observations,
) -> Result<&'s ServiceState, NotDone> {
    let service = observations.service(context.host_name())?;
    service.missing_unit_error().map_or(Ok(service), |reason| Err(NotDone::Conflict(reason)))
}

/// The members in the member list.
pub fn members(observed: &Observed) -> impl Iterator<Item = &Member> {
    observed.members.iter().filter_map(|state| state.member.as_ref())
}

/// The state of the last call on the step's host. `None`: no call was started.
pub fn last_call<'s>(
    context: &StepContext<'_>,
    observations: &'s Observations,
) -> Option<QueryResult<'s, DetachedState>> {
    let host = context.host.filter(|_| context.attempts > 0)?;
    let tag = Tag::new(context.run, context.step, Some(&host.name), context.last_attempt);
    Some(observations.query_host(&host.name, op::Detached { tag }))
}

/// Whether the last call on the step's host has ended successfully.
pub fn last_call_succeeded(context: &StepContext<'_>, observations: &Observations) -> bool {
    matches!(last_call(context, observations), Some(Ok(DetachedState::Ended(ran))) if ran.code == 0)
}

/// Finds a member by hex ID, host or name. A host match takes precedence.
pub fn find_member<'a>(observed: &'a Observed, selector: &str) -> Result<Option<&'a MemberState>, Ambiguous> {
    member_lookup::find_preferring_host(&observed.members, selector)
}

/// The member that is to be changed, by hex ID, name or host. The name must be unique.
pub fn member_to_change<'a>(observed: &'a Observed, selector: &str) -> Result<Option<&'a Member>, Ambiguous> {
    let found = member_lookup::find(&observed.members, selector)?;
    Ok(found.and_then(|state| state.member.as_ref()))
}

/// A call on the step's host.
pub fn host_call(context: &StepContext<'_>, op: impl Into<HostOp>) -> Call {
    context.call(CallTarget::Host { host: context.host_name().to_owned(), op: op.into(), tag: None })
}

/// A call on the step's host that may take longer: its timeout is at least `at_least`.
pub fn slow_host_call(context: &StepContext<'_>, op: impl Into<HostOp>, at_least: Span) -> Call {
    Call { timeout: context.timeout.max(at_least), ..host_call(context, op) }
}

/// The member's host, name or endpoint, followed by the cause if it is unhealthy.
pub fn describe_member(state: &MemberState) -> String {
    let name = state.host.clone().or_else(|| state.member.as_ref().map(|member| member.name.clone()));
    let name = name.filter(|name| !name.is_empty()).unwrap_or_else(|| state.endpoint.clone());
    match &state.cause {
        Some(cause) => format!("{name} ({})", cause.message),
        None => name,
    }
}
