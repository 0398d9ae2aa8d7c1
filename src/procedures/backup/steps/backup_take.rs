//! The action `backup.take`.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::backup_list::StoredBackup;
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::base::size::format_bytes;
use crate::base::sort::StableSort;
use crate::cluster::observed::{MemberHealth, MemberState, Observed, Role};
use crate::cluster::version::Version;
use crate::etcd_files::{Agreement, Manifest};
use crate::findings::login::login_hint;
use crate::op::backup_store::{MemberHosts, TakeSnapshot};
use crate::op::v2::V2Member;
use crate::op::{BackupStoreOp, Call, CallError, CallTarget, Fault, Observation, Observations, Query};
use crate::procedures::backup::naming::name;
use crate::step::effects::BackupEffect;
use crate::step::majority::{Majority, has_alarm};
use crate::step::membership::is_healthy_voter;
use crate::step::{
    Action, ActionKind, Brief, Effects, Invocation, Output, Probe, SUMMARY_KEY, StepContext, not_yet, observation,
    unknown,
};

/// Takes and verifies a snapshot from a healthy member. If the members' data is in doubt, it uses a member with the
/// majority's hash. Without a majority, or after a data loss, the backup is marked as suspect. The keys that the v2 API
/// serves are saved too.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupTake {
    /// The end of the backup's name, after the run ID (default: `snapshot`). A number is appended if the run uses it twice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purpose: Option<String>,
    /// Mark the backup as suspect. A plan sets this itself if `health` reports lost data or a split cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suspect: bool,
    /// The member (host, name or hex ID) to take the snapshot from, whatever data it has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// If no voter is healthy, use the member with the highest revision, and mark the backup as possibly behind. If the
    /// last backup has the same data, it is used instead.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub without_quorum: bool,
}

pub const KIND: ActionKind = ActionKind::new::<BackupTake>("backup.take").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::text("name", "The backup's name in the backup store."),
    Output::text("path", "The path of the backup file on this machine."),
    Output::number("size", "The size in bytes."),
    Output::text("sha256", "The SHA-256 digest."),
    Output::number("revision", "The revision."),
    Output::number("keys", "The number of keys."),
];

/// The output of a backup for later steps.
pub(super) fn output(backup: &StoredBackup) -> Value {
    let manifest = &backup.manifest;
    json!({
        "name": manifest.name,
        "path": backup.path,
        "size": manifest.size,
        "sha256": manifest.sha256,
        "revision": manifest.content.revision,
        "keys": manifest.content.keys,
        "warning": manifest.damage_warning().or_else(|| join_warnings(manifest)),
        "suspect": manifest.suspect_reason().is_some(),
        SUMMARY_KEY: manifest.damage_warning().unwrap_or_else(|| format!(
            "{}: {}, revision {}, keys {}{}{}",
            manifest.name,
            format_bytes(manifest.size),
            manifest.content.revision,
            manifest.content.keys,
            manifest.content.v2_keys.map_or_default(|saved| format!(", v2 keys {}", saved.keys)),
            alarm_note(manifest)
        )),
    })
}

/// What the operator must know about a backup that was taken while the data was in doubt.
fn alarm_warning(manifest: &Manifest) -> Option<String> {
    let from_majority =
        |_| format!("The backup has the majority's data. It was taken {}.", manifest.describe_occasion());
    manifest.describe_suspicion().or_else(|| manifest.agreement().map(from_majority))
}

/// The end of a step's result if the backup was taken while the data was in doubt.
pub(super) fn alarm_note(manifest: &Manifest) -> String {
    match (manifest.describe_suspicion(), manifest.agreement()) {
        (Some(warning), _) => format!("; {warning}"),
        (None, Some(_)) => format!("; taken {} from a member with the majority's hash", manifest.describe_occasion()),
        (None, None) => String::new(),
    }
}

fn join_warnings(manifest: &Manifest) -> Option<String> {
    let warnings = alarm_warning(manifest).into_iter().chain(v2_warning(manifest));
    let warnings = warnings.chain(describe_unsaved_files(&manifest.attachments.unsaved));
    warnings.reduce(|first, second| format!("{first} {second}"))
}

/// One sentence for each reason.
fn describe_unsaved_files(unsaved: &BTreeMap<String, String>) -> Vec<String> {
    let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (host, reason) in unsaved {
        by_reason.entry(reason.trim_end_matches('.')).or_default().push(host);
    }

    let mut sentences = Vec::new();
    for (reason, hosts) in by_reason {
        sentences.push(format!("The files of {} were not saved: {reason}.", hosts.join(", ")));
    }
    sentences
}

fn v2_warning(manifest: &Manifest) -> Option<String> {
    let omissions = manifest.describe_v2_omissions()?;
    let offline = etcdops("backup").args(["--offline", manifest.source.host.as_deref().unwrap_or("HOST")]);
    Some(format!("The backup is incomplete: {omissions}. To save all v2 data: {offline}"))
}

/// The members whose version has the v2 API. Each may have it enabled or not.
pub fn list_v2_members<'o>(members: impl IntoIterator<Item = &'o MemberState>) -> Vec<V2Member> {
    let capable = members.into_iter().filter(|state| state.version.is_none_or(Version::has_v2_api));
    capable.map(|state| V2Member { endpoint: state.endpoint.clone(), host: state.host.clone() }).collect()
}

impl BackupTake {
    fn request(&self, context: &StepContext<'_>, endpoint: &str) -> TakeSnapshot {
        TakeSnapshot {
            name: name(context, self.purpose.as_deref()),
            endpoint: endpoint.to_owned(),
            host: None,
            agreement: None,
            without_quorum: false,
            v2_members: Vec::new(),
            hosts: MemberHosts::default(),
            run: Some(context.run.clone()),
            step: Some(context.step.to_owned()),
        }
    }

    fn uses_survivor(&self, observed: &Observed) -> bool {
        self.without_quorum && !rank_survivors(observed).is_empty()
    }

    /// The last backup, if the survivor has not changed since. A timer would otherwise fill the store during an outage.
    fn find_equal_backup<'o>(&self, observed: &Observed, observations: &'o Observations) -> Option<&'o StoredBackup> {
        if !self.uses_survivor(observed) {
            return None;
        }

        let survivor = *self.candidates(observed).first()?;
        let last = observations.backup_list().ok()?.last_taken()?;
        let Manifest { source, content, .. } = &last.manifest;
        let is_equal = source.raft_index.is_some()
            && source.raft_index == survivor.raft_index
            && source.cluster_id == survivor.cluster_id
            && Some(content.store_revision()) == survivor.revision;
        (is_equal && last.manifest.is_good()).then_some(last)
    }

    fn candidates<'o>(&self, observed: &'o Observed) -> Vec<&'o MemberState> {
        let mut found =
            if self.uses_survivor(observed) { rank_survivors(observed) } else { rank_healthy_voters(observed) };
        if let Some(word) = &self.member {
            let named = observation::find_member(observed, word).ok().flatten();
            found.retain(|state| Some(*state) == named);
        }
        found
    }
}

/// Returns this action with the mark for a backup whose data is in doubt.
pub fn mark_suspect(take: &Invocation) -> Invocation {
    let mut marked = take.clone();
    marked.with["suspect"] = true.into();
    marked
}

impl Action for BackupTake {
    fn effects(&self) -> Effects {
        BackupEffect::TakesSnapshot.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("take a backup")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        let default = if self.without_quorum { "the member with the highest revision" } else { "a healthy member" };
        format!("save a snapshot of {} in the backup store", self.member.as_deref().unwrap_or(default))
    }

    fn needs_root_role(&self, _observed: &Observed) -> bool {
        true
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let kept = observations.backup(&name(context, self.purpose.as_deref()));
        let observed = observations.cluster();
        if let Some(kept) = kept? {
            return Ok(output(kept));
        }
        let observed = observed?;
        if let Some(equal) = self.find_equal_backup(observed, observations) {
            return Ok(output(equal));
        }
        if self.candidates(observed).is_empty() {
            let each: Vec<String> = observed.members.iter().map(observation::describe_member).collect();
            return unknown(format!("no member is healthy enough for a snapshot: {}", each.join(", ")));
        }
        not_yet(format!("backup {} is not there", name(context, self.purpose.as_deref())))
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let observed = observations.cluster().ok()?;
        let majority = Majority::from_observations(observations);

        let agreement = |state: &MemberState| Some(majority.as_ref()?.agreement(state.member.as_ref()?.id));
        let agrees = |state: &&MemberState| agreement(state) == Some(Agreement::Majority);
        let mut candidates = self.candidates(observed);
        if candidates.iter().any(agrees) {
            candidates.retain(agrees);
        }
        // Each attempt uses another member.
        let member = candidates.get(context.attempts as usize % candidates.len().max(1))?;

        let mark = match (&majority, &member.member) {
            (Some(majority), Some(member)) => Some(majority.manifest_agreement(member.id)),
            _ if self.suspect => Some(Agreement::Disputed),
            _ => None,
        };
        let without_quorum = self.uses_survivor(observed);
        // Members without quorum may agree with each other and still be behind.
        let agreement = match mark {
            None | Some(Agreement::Majority) if without_quorum => Some(Agreement::Unknown),
            // Without an alarm in the database, the manifest would name the lack of quorum as the only doubt.
            Some(Agreement::Unknown) if without_quorum && !has_alarm(observed) => Some(Agreement::Disputed),
            mark => mark,
        };

        let host = member.host.clone();
        let mut v2_members = list_v2_members(candidates.iter().copied());
        v2_members.stable_sort_by_key(|other| other.endpoint != member.endpoint);
        let hosts = MemberHosts::new(Some(observed), context.dead_hosts);
        let request = self.request(context, &member.endpoint);
        Some(call_store(context, TakeSnapshot { host, agreement, without_quorum, v2_members, hosts, ..request }))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        let endpoint = context.cluster.endpoints.first().map_or("ENDPOINT", String::as_str);
        vec![call_store(context, self.request(context, endpoint))]
    }

    /// After most failures of one member, another one may succeed. But all share this machine's disk, and the users and passwords of the
    /// cluster.
    fn is_temporary(&self, error: &CallError) -> bool {
        !matches!(error.fault, Fault::DiskFull | Fault::Auth) && !error.is_local()
    }

    /// A cold copy needs no quorum.
    fn unknown_state_hint(&self, observations: &Observations) -> Option<Hint> {
        // It would go to the same backup store.
        if observations
            .all()
            .any(|(query, found)| matches!((query, found), (Query::BackupStore(_), Observation::Failed(_))))
        {
            return Some(Hint::when("check the backup store", etcdops("backups list")));
        }
        let members = &observations.cluster().ok()?.members;
        let mut there = members.iter().filter(|state| state.standing != MemberHealth::Unreachable);
        let offline = etcdops("backup").arg("--offline");
        let offline = match there.find_map(|state| state.host.as_deref()) {
            Some(host) => offline.arg(host),
            None => offline.placeholder("HOST"),
        };

        let copy = "copy the data directory of one member";
        if members.iter().any(MemberState::denies_access) {
            return Some(login_hint().line(Hint::when(format!("Without credentials, {copy}"), offline)));
        }
        Some(Hint::when(copy, offline))
    }

    /// The time for retries after one attempt with each member: long enough for an election, but too short for many more attempts.
    fn default_timeout(&self) -> Span {
        Span::seconds(10)
    }
}

fn call_store(context: &StepContext<'_>, take: TakeSnapshot) -> Call {
    Call {
        to: CallTarget::BackupStore(BackupStoreOp::Take(take)),
        timeout: context.timeout.min(context.cluster.call_timeout),
    }
}

/// The members that respond without a leader, from the highest revision down. Empty if any voter is healthy.
pub fn rank_survivors(observed: &Observed) -> Vec<&MemberState> {
    if observed.quorum_verified || !rank_healthy_voters(observed).is_empty() {
        return Vec::new();
    }

    // An endpoint outside the member list has the data of another cluster.
    let members = observed.members.iter().filter(|state| state.member.is_some() || !observed.member_list_known);
    let mut found: Vec<&MemberState> =
        members.filter(|state| state.revision.is_some() && state.leader.is_none()).collect();
    found.stable_sort_by_key(|state| (Reverse((state.revision, state.raft_applied_index)), &state.endpoint));
    found
}

/// The healthy followers by endpoint, then the leader, which has more load than the others.
pub fn rank_healthy_voters(observed: &Observed) -> Vec<&MemberState> {
    let healthy = observed.members.iter().filter(|state| state.member.is_some() && is_healthy_voter(state));
    let mut found: Vec<&MemberState> = healthy.collect();
    found.stable_sort_by_key(|state| (state.role == Some(Role::Leader), &state.endpoint));
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::Query;
    use crate::step::membership::tests::{cluster_observations, member, mock_observations};

    /// A wrong password was once tried ten times, for half a minute.
    #[test]
    fn another_member_is_asked_where_it_may_do_better() {
        let again = |fault, place: &str| BackupTake::default().is_temporary(&CallError::new(fault, "x", place, "y"));
        assert!(again(Fault::NoResponse, "http://a:1") && again(Fault::Refused, "http://a:1"));
        assert!(!again(Fault::Auth, "http://a:1"));
        assert!(!again(Fault::DiskFull, crate::op::THIS_MACHINE) && !again(Fault::Refused, crate::op::THIS_MACHINE));
    }

    #[test]
    fn hosts_with_one_reason_for_unsaved_files_share_a_warning() {
        let unsaved = [("a", "timed out"), ("b", "denied"), ("c", "timed out")];
        let unsaved = unsaved.map(|(host, reason)| (host.to_owned(), reason.to_owned()));
        assert_eq!(
            describe_unsaved_files(&unsaved.into()),
            ["The files of b were not saved: denied.", "The files of a, c were not saved: timed out."]
        );
    }

    #[test]
    fn survivors_are_ranked_by_revision_unless_a_voter_is_healthy() {
        let survivor = |id, name, revision| MemberState {
            standing: MemberHealth::Unhealthy,
            leader: None,
            revision,
            ..member(id, name, false)
        };
        let members = vec![survivor(1, "a", Some(5)), survivor(2, "b", Some(9)), survivor(3, "c", None)];
        let mut observed = Observed { member_list_known: true, members, ..Observed::default() };
        let revisions: Vec<_> = rank_survivors(&observed).iter().map(|state| state.revision).collect();
        assert_eq!(revisions, [Some(9), Some(5)]);

        observed.members.push(member(4, "d", false));
        assert!(rank_survivors(&observed).is_empty());
    }

    #[test]
    fn without_a_healthy_member_the_cold_copy_is_named() {
        let mut lonely = member(2, "etcd-2", false);
        lonely.standing = MemberHealth::Unhealthy;
        let mut gone = member(1, "etcd-1", false);
        gone.standing = MemberHealth::Unreachable;
        let hint = |members| {
            BackupTake::default()
                .unknown_state_hint(&mock_observations(vec![Query::Cluster], &cluster_observations(members)))
                .unwrap()
                .to_string()
        };
        assert!(hint(vec![gone.clone(), lonely]).ends_with("etcdops backup --offline etcd-2"));
        assert!(hint(vec![gone]).ends_with("etcdops backup --offline HOST"));
    }
}
