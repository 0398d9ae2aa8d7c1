//! Finds the voters of a cluster in a member's data. The log has all proposed changes, also those that etcd refused.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::wal::{MemberChange, ReplayedLog};
use crate::base::sort::CollectMap;
use crate::cluster::member::Member;

/// The members, as IDs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Voters {
    pub voters: BTreeSet<u64>,
    pub learners: BTreeSet<u64>,
}

/// The members in the database, which has applied the log up to `index`.
#[derive(Clone, Copy, Debug, Default)]
pub struct AppliedMembers<'a> {
    pub index: u64,
    pub members: &'a [Member],
    pub removed: &'a [u64],
}

/// The part of a change that matters for later changes.
#[derive(Default, Deserialize)]
struct ChangeContext {
    #[serde(default, rename = "peerURLs")]
    peer_urls: Option<Vec<String>>,
    #[serde(default, rename = "isPromote")]
    promotes: bool,
}

/// The values of raft's `ConfChangeType` that change a member's role. The remaining value updates its URLs.
const ADD_VOTER: u64 = 0;
const REMOVE: u64 = 1;
const ADD_LEARNER: u64 = 3;

impl Voters {
    fn apply_change(&mut self, change: &MemberChange) {
        // An update of URLs does not change the role.
        if !matches!(change.kind, ADD_VOTER | REMOVE | ADD_LEARNER) {
            return;
        }
        self.voters.remove(&change.member);
        self.learners.remove(&change.member);
        match change.kind {
            ADD_VOTER => drop(self.voters.insert(change.member)),
            ADD_LEARNER => drop(self.learners.insert(change.member)),
            _ => {}
        }
    }

    fn contains(&self, member: u64) -> bool {
        self.voters.contains(&member) || self.learners.contains(&member)
    }

    /// The members after all changes up to `commit`, starting from those in the raft snapshot at `from`. `None`: the log begins later.
    ///
    /// etcd writes each proposed change to the log, and accepts or refuses it when it applies it, for example if another member has the same URL.
    /// Refused members must not be counted. Up to its index the database shows the result; for later changes this follows etcd's rules.
    pub fn replay_changes(
        log: &ReplayedLog,
        base: &Self,
        from: u64,
        commit: u64,
        applied: AppliedMembers<'_>,
    ) -> Option<Self> {
        if log.first.is_some_and(|first| first > from + 1) {
            return None;
        }

        let changes_between = |from: u64, to: u64| {
            let changes = log.changes.iter();
            changes.filter(move |change| change.index > from && change.index <= to)
        };
        let mut found = base.clone();
        let observed = applied.index.clamp(from, commit.max(from));
        for change in changes_between(from, observed) {
            found.apply_change(change);
        }

        let known: BTreeSet<u64> = applied.members.iter().map(|member| member.id.0).collect();
        // In a copy made by other tools, the database may contain the members of another cluster.
        let is_own_cluster = log.identity.is_some_and(|(own, _)| known.contains(&own));
        if applied.index >= from && is_own_cluster {
            found.voters.retain(|id| known.contains(id));
            found.learners.retain(|id| known.contains(id));
        }

        let mut urls: BTreeMap<u64, Vec<String>> =
            applied.members.iter().map(|member| (member.id.0, member.peer_urls.clone())).collect_map();
        let mut removed: BTreeSet<u64> = applied.removed.iter().copied().collect();
        for change in changes_between(observed, commit) {
            let context: ChangeContext = serde_json::from_str(&change.context).unwrap_or_default();
            let new_urls = context.peer_urls.unwrap_or_default();
            let is_member = found.contains(change.member);
            let is_url_taken = urls.iter().any(|(id, urls)| {
                *id != change.member && found.contains(*id) && urls.iter().any(|url| new_urls.contains(url))
            });
            let is_accepted = match change.kind {
                _ if removed.contains(&change.member) => false,
                ADD_VOTER if context.promotes => found.learners.contains(&change.member),
                ADD_VOTER | ADD_LEARNER => !is_member && !is_url_taken,
                REMOVE => is_member,
                _ => is_member && !is_url_taken,
            };
            if !is_accepted {
                continue;
            }

            found.apply_change(change);
            if change.kind == REMOVE {
                removed.insert(change.member);
            } else if !new_urls.is_empty() {
                urls.insert(change.member, new_urls);
            }
        }
        Some(found)
    }
}

/// The JSON with which each member was last added or updated, without the removed ones.
pub fn collect_added_members(changes: &[MemberChange]) -> BTreeMap<u64, String> {
    let mut members = BTreeMap::new();
    for change in changes {
        if change.kind == REMOVE {
            members.remove(&change.member);
        } else if serde_json::from_str(&change.context).is_ok_and(|context: ChangeContext| !context.promotes) {
            members.insert(change.member, change.context.clone());
        } else if let Some(json) = members.get_mut(&change.member) {
            *json = json.replace("\"isLearner\":true", "\"isLearner\":false");
        }
    }
    members
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::Id;

    fn change(index: u64, kind: u64, member: u64, context: &str) -> MemberChange {
        MemberChange { index, kind, member, context: context.to_owned() }
    }

    fn joins(index: u64, member: u64, url: &str) -> MemberChange {
        change(index, 0, member, &format!(r#"{{"id":{member},"peerURLs":["{url}"]}}"#))
    }

    fn member(id: u64, url: &str) -> Member {
        Member {
            id: Id(id),
            name: String::new(),
            peer_urls: vec![url.to_owned()],
            client_urls: Vec::new(),
            learner: false,
        }
    }

    fn log(changes: Vec<MemberChange>) -> ReplayedLog {
        ReplayedLog { identity: Some((1, 9)), first: Some(1), changes, ..ReplayedLog::default() }
    }

    fn voters(log: &ReplayedLog, commit: u64, applied: AppliedMembers<'_>) -> Vec<u64> {
        let found = Voters::replay_changes(log, &Voters::default(), 0, commit, applied).unwrap();
        found.voters.into_iter().collect()
    }

    #[test]
    fn a_member_that_etcd_refused_does_not_vote() {
        let log = log(vec![joins(1, 1, "http://a"), joins(2, 2, "http://b"), joins(7, 3, "http://b")]);
        // The database has applied it all, and has not taken the third.
        let members = [member(1, "http://a"), member(2, "http://b")];
        let applied = |index| AppliedMembers { index, members: &members, removed: &[] };
        assert_eq!(voters(&log, 9, applied(9)), [1, 2]);
        // Its last entries are in the log alone.
        assert_eq!(voters(&log, 9, applied(5)), [1, 2]);
        // Without a database only the rules are left.
        assert_eq!(voters(&log, 9, AppliedMembers::default()), [1, 2]);
    }

    #[test]
    fn members_that_never_started_are_counted() {
        let log = log(vec![joins(1, 1, "http://a"), joins(2, 2, "http://b"), joins(3, 3, "http://c")]);
        let members = [member(1, "http://a"), member(2, "http://b"), member(3, "http://c")];
        let applied = AppliedMembers { index: 3, members: &members, removed: &[] };
        // The log may not call the last of them committed yet.
        assert_eq!(voters(&log, 3, applied), [1, 2, 3]);
    }

    #[test]
    fn a_learner_stays_a_learner_when_its_url_changes() {
        let log = log(vec![
            joins(1, 1, "http://a"),
            change(2, 3, 2, r#"{"peerURLs":["http://b"]}"#),
            change(3, 2, 2, r#"{"peerURLs":["http://c"]}"#),
        ]);
        let found =
            |commit| Voters::replay_changes(&log, &Voters::default(), 0, commit, AppliedMembers::default()).unwrap();
        assert_eq!(found(3).learners, BTreeSet::from([2]));
        let mut log = log.clone();
        log.changes.push(change(4, 0, 2, r#"{"peerURLs":["http://c"],"isPromote":true}"#));
        log.changes.push(change(5, 1, 2, ""));
        log.changes.push(joins(6, 2, "http://d"));
        let found =
            |commit| Voters::replay_changes(&log, &Voters::default(), 0, commit, AppliedMembers::default()).unwrap();
        assert_eq!(found(4).voters, BTreeSet::from([1, 2]), "promoted");
        assert_eq!(found(5).voters, BTreeSet::from([1]));
        assert_eq!(found(6).voters, BTreeSet::from([1]), "one that was removed never returns");
    }

    #[test]
    fn the_members_of_another_cluster_are_ignored() {
        let log = log(vec![joins(1, 1, "http://a")]);
        let foreign = [member(7, "http://a")];
        let applied = AppliedMembers { index: 9, members: &foreign, removed: &[] };
        assert_eq!(voters(&log, 9, applied), [1]);
    }
}
