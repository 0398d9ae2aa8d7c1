//! Finds the places of hooks in a plan. Only the effects of the steps and the model decide, so hooks apply to every
//! runbook alike.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::base::sort::StableSort;
use crate::cluster::hooks::HookPoint;
use crate::cluster::model::{Model, ModelMember};
use crate::engine::plan::types::PlannedStep;
use crate::step::effects::{ClusterEffect, ServiceEffect};
use crate::step::{Effects, Risk};

/// A place for the hooks of one point. The fields are those of a `PlannedHook`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::engine::plan) struct Attachment {
    pub point: HookPoint,
    pub host: Option<String>,
    pub around: Range<usize>,
    pub only_reverts: bool,
}

impl Attachment {
    fn new(point: HookPoint, host: Option<&str>, around: Range<usize>) -> Self {
        Self { point, host: host.map(str::to_owned), around, only_reverts: false }
    }

    pub(in crate::engine::plan) fn position(&self) -> usize {
        if self.point.is_after() { self.around.end } else { self.around.start }
    }

    /// Orders the hooks between two steps. One change is completed before the next one is prepared.
    fn rank(&self) -> u8 {
        match self.point {
            HookPoint::AfterMemberStart => 0,
            HookPoint::AfterMembershipChange => 1,
            HookPoint::AfterRun => 2,
            HookPoint::BeforeRun => 3,
            HookPoint::BeforeMemberJoin => 4,
            HookPoint::BeforeMemberStop => 5,
        }
    }
}

/// All places, in the order in which a run reaches them.
pub(in crate::engine::plan) fn find_attachments(steps: &[PlannedStep]) -> Vec<Attachment> {
    let mut found = vec![
        Attachment::new(HookPoint::BeforeRun, None, 0..steps.len()),
        Attachment::new(HookPoint::AfterRun, None, 0..steps.len()),
    ];
    found.extend(attach_to_stops_and_starts(steps));
    found.extend(attach_to_joins(steps));
    found.extend(attach_to_membership_changes(steps));

    found.stable_sort_by_key(|attachment| (attachment.position(), attachment.rank()));
    found
}

fn attach_to_stops_and_starts(steps: &[PlannedStep]) -> Vec<Attachment> {
    let mut found: Vec<Attachment> = Vec::new();
    // For each member that is down, the steps from the preparation of its first stop to its last stop.
    let mut outages: BTreeMap<&str, Range<usize>> = BTreeMap::new();

    for (index, step) in steps.iter().enumerate() {
        // The member before this one must be back in service first.
        let earliest = found.iter().map(Attachment::position).max().unwrap_or(0).min(index);
        for host in list_stopped_hosts(step) {
            let start = find_stop_preparation(steps, index).max(earliest);
            outages.entry(host).or_insert(start..index).end = index + 1;
        }

        for host in list_started_hosts(step) {
            let is_covered = found.iter().any(|one| one.host.as_deref() == Some(host) && one.around.end > index);
            if is_covered || is_stopped_next(steps, index, host) {
                continue;
            }

            let outage = outages.remove(host);
            let start = outage.as_ref().map_or(index, |outage| outage.start);
            let around = start..find_settled_position(steps, index);
            if outage.is_some() {
                found.push(Attachment::new(HookPoint::BeforeMemberStop, Some(host), around.clone()));
            }
            found.push(Attachment::new(HookPoint::AfterMemberStart, Some(host), around));
        }
    }

    for (host, around) in outages {
        found.push(Attachment::new(HookPoint::BeforeMemberStop, Some(host), around.clone()));
        found.push(Attachment {
            only_reverts: true,
            ..Attachment::new(HookPoint::AfterMemberStart, Some(host), around)
        });
    }
    found
}

/// The hosts whose member stops serving in this step. A running member exits as soon as it is removed.
fn list_stopped_hosts(step: &PlannedStep) -> Vec<&str> {
    let Some(model) = &step.model_before else { return Vec::new() };

    let mut hosts = Vec::new();
    for call in &step.calls {
        if let Some(selector) = call.effects().removed_member() {
            let running = model.find(selector).ok().flatten().filter(|member| member.up);
            hosts.extend(running.and_then(|member| member.host.as_deref()));
        }

        let Some(host) = call.host.as_deref() else { continue };
        let may_have_member = model.members.is_empty() || model.on_host(host).is_some();
        if call.effects().fences_side() || call.takes_member_down && may_have_member {
            hosts.push(host);
        }
    }
    hosts
}

/// The hosts whose member runs again after this step. The planner assumes that of a script that may stop etcd.
fn list_started_hosts(step: &PlannedStep) -> Vec<&str> {
    let Some(model) = &step.model_after else { return Vec::new() };

    let starts =
        step.calls.iter().filter(|call| call.starts_member() || call.effects().service == Some(ServiceEffect::MayStop));
    let hosts = starts.filter_map(|call| call.host.as_deref());
    hosts.filter(|host| model.members.is_empty() || model.on_host(host).is_some()).collect()
}

/// Whether the next stop is on the same host. Its member then stays out of service in between.
fn is_stopped_next(steps: &[PlannedStep], index: usize, host: &str) -> bool {
    let mut later = steps[index + 1..].iter().map(list_stopped_hosts);
    later.find(|hosts| !hosts.is_empty()).is_some_and(|hosts| hosts.contains(&host))
}

/// The first of the steps that lead up to a stop. A hook can take long, so it must not follow the move of leadership.
fn find_stop_preparation(steps: &[PlannedStep], stop: usize) -> usize {
    let prepares = |effects: &Effects| effects.former_leader().is_some() || effects.freezes();
    let preparations = steps[..stop].iter().rev().take_while(|step| step.has_effect(prepares));
    stop - preparations.count()
}

/// The position at which the change of this step is complete: the cluster has quorum, and its waits have ended.
fn find_settled_position(steps: &[PlannedStep], index: usize) -> usize {
    let following = steps[index + 1..].iter().take_while(|step| completes_earlier_change(step));
    index + 1 + following.count()
}

fn completes_earlier_change(step: &PlannedStep) -> bool {
    if step.risk == Risk::ReadOnly {
        return true;
    }
    if step.calls.iter().any(|call| call.takes_member_down) {
        return false;
    }

    !serves(step.model_before.as_ref())
        || step.has_effect(|effects| effects.cluster == Some(ClusterEffect::PromotesMember))
}

fn serves(model: Option<&Model>) -> bool {
    model.is_some_and(|model| model.forecast().has_quorum() || model.is_quorum_unreachable())
}

/// A join hook runs as early as possible, so that its failure does not leave a replacement half done.
fn attach_to_joins(steps: &[PlannedStep]) -> Vec<Attachment> {
    let mut found = Vec::new();
    for (index, step) in steps.iter().enumerate() {
        let Some(host) = find_joining_host(step) else { continue };

        let barrier = steps[..index].iter().rposition(|earlier| must_precede_join(earlier, host));
        let start = barrier.map_or(0, |barrier| barrier + 1);
        found.push(Attachment::new(HookPoint::BeforeMemberJoin, Some(host), start..index + 1));
    }
    found
}

fn find_joining_host(step: &PlannedStep) -> Option<&str> {
    let model = step.model_after.as_ref()?;
    step.calls.iter().find_map(|call| {
        let Some(ClusterEffect::AddsMember { peer_url }) = &call.effects().cluster else { return None };
        model.members.iter().find(|member| member.peer_urls.contains(peer_url))?.host.as_deref()
    })
}

/// Whether the step restores the quorum, starts another member, or removes the host's old member.
fn must_precede_join(step: &PlannedStep, host: &str) -> bool {
    if step.risk == Risk::ReadOnly {
        return false;
    }

    !serves(step.model_before.as_ref())
        || step.has_effect(Effects::starts_member)
        || list_changed_members(step).contains(&Some(host))
}

/// The addition, start and promotion of a member are one change.
fn attach_to_membership_changes(steps: &[PlannedStep]) -> Vec<Attachment> {
    let mut found: Vec<Attachment> = Vec::new();
    for (index, step) in steps.iter().enumerate() {
        for host in list_changed_members(step) {
            if found.iter().any(|one| one.host.as_deref() == host && one.around.contains(&index)) {
                continue;
            }

            let last = host.and_then(|host| find_first_start(steps, index, host)).unwrap_or(index);
            let around = index..find_settled_position(steps, last);
            found.push(Attachment::new(HookPoint::AfterMembershipChange, host, around));
        }
    }
    found
}

/// The hosts of the members that the step adds, removes, promotes or moves. `None` stands for an unknown host.
fn list_changed_members(step: &PlannedStep) -> BTreeSet<Option<&str>> {
    let changes_members = step.has_effect(|effects| effects.changes_member_list() || effects.replacement().is_some());
    let (Some(before), Some(after), true) = (&step.model_before, &step.model_after, changes_members) else {
        return BTreeSet::new();
    };

    let gone = before.members.iter().filter(|member| !is_listed(member, after));
    let new = after.members.iter().filter(|member| !is_listed(member, before));
    gone.chain(new).map(|member| member.host.as_deref()).collect()
}

fn is_listed(member: &ModelMember, model: &Model) -> bool {
    model.members.iter().any(|listed| listed.peer_urls == member.peer_urls && listed.learner == member.learner)
}

/// The index of the step that starts the member which the step `added` has left waiting on the host.
fn find_first_start(steps: &[PlannedStep], added: usize, host: &str) -> Option<usize> {
    let member = steps[added].model_after.as_ref()?.on_host(host)?;
    if member.up {
        return None;
    }
    (added..steps.len()).find(|index| list_started_hosts(&steps[*index]).contains(&host))
}
