//! Reads the observations of looks, and makes calls on the step's host.

use std::slice::Iter;

use crate::base::duration::Span;
use crate::cluster::member::Member;
use crate::cluster::member_lookup::{self, Ambiguous};
use crate::cluster::observed::{MemberSeen, Observed};
use crate::op::host::{DetachedState, HostAnswer, HostOp, StatSeen};
use crate::op::library::LocalTool;
use crate::op::{Answer, Call, Observation, To};
use crate::service::ServiceSeen;
use crate::snapshot::StoredBackup;

use super::{Site, Undone};

/// The first answer of one type. If there is none: the error of the first failed look.
pub fn first<T: Answer>(seen: &[Observation]) -> Result<&T, String> {
    Ok(Observation::first(seen)?)
}

/// The answer to the next look, in the order of the looks.
pub fn next<'a, T: Answer>(seen: &mut Iter<'a, Observation>) -> Result<&'a T, String> {
    first(seen.next().map(std::slice::from_ref).unwrap_or_default())
}

pub fn service(seen: &[Observation]) -> Result<&ServiceSeen, String> {
    first(seen)
}

/// The service of a host that must have the unit.
pub(super) fn unit(seen: &[Observation]) -> Result<&ServiceSeen, Undone> {
    let service = service(seen)?;
    service.lacks_unit().map_or(Ok(service), |why| Err(Undone::Conflict(why)))
}

pub fn cluster(seen: &[Observation]) -> Result<&Observed, String> {
    first(seen)
}

/// The answer to the `nth` look at a path, from 0.
pub fn stat(seen: &[Observation], nth: usize) -> Result<&StatSeen, String> {
    let is_stat = |one: &&Observation| StatSeen::of(one).is_some() || matches!(one, Observation::Blind(_));
    let nth = seen.iter().filter(is_stat).nth(nth);
    first(nth.map(std::slice::from_ref).unwrap_or_default())
}

/// The requested backup; `None`: the library has none of this name.
pub fn backup(seen: &[Observation]) -> Result<Option<&StoredBackup>, String> {
    first::<Option<Box<StoredBackup>>>(seen).map(Option::as_deref)
}

/// The requested program of etcd; `None`: this machine lacks it.
pub fn tool(seen: &[Observation]) -> Result<Option<&LocalTool>, String> {
    first::<Option<LocalTool>>(seen).map(Option::as_ref)
}

/// The members in the member list.
pub fn members(observed: &Observed) -> impl Iterator<Item = &Member> {
    observed.members.iter().filter_map(|seen| seen.member.as_ref())
}

/// Whether the last call on the step's host has ended successfully, from the answer to `Site::last_call`.
pub fn last_call_succeeded(seen: &[Observation]) -> bool {
    seen.iter()
        .any(|one| matches!(one, Observation::Host(HostAnswer::Detached(DetachedState::Ended(ran))) if ran.code == 0))
}

/// The member with this hex ID, host or name. A word that can be a host means the member there.
pub fn member<'a>(observed: &'a Observed, word: &str) -> Result<Option<&'a MemberSeen>, Ambiguous> {
    member_lookup::find_at(&observed.members, word)
}

/// The member that is to be changed, by hex ID, name or host. The name must be unique.
pub fn member_to_change<'a>(observed: &'a Observed, word: &str) -> Result<Option<&'a Member>, Ambiguous> {
    let found = member_lookup::find(&observed.members, word)?;
    Ok(found.and_then(|seen| seen.member.as_ref()))
}

/// A call on the step's host.
pub fn on_host(site: &Site<'_>, op: impl Into<HostOp>) -> Call {
    site.call(To::Host { host: site.host_name().to_owned(), op: op.into(), tag: None })
}

/// A call on the step's host that may take longer: its timeout is at least `at_least`.
pub fn slow_on_host(site: &Site<'_>, op: impl Into<HostOp>, at_least: Span) -> Call {
    Call { timeout: site.timeout.max(at_least), ..on_host(site, op) }
}

/// The member's host, name or endpoint, with the reason if it does not answer.
pub fn name(seen: &MemberSeen) -> String {
    let name = seen.host.clone().or_else(|| seen.member.as_ref().map(|member| member.name.clone()));
    let name = name.filter(|name| !name.is_empty()).unwrap_or_else(|| seen.endpoint.clone());
    match &seen.cause {
        Some(cause) => format!("{name} ({})", cause.message),
        None => name,
    }
}
