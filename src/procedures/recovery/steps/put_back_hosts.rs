//! The role of each host when old data is put back.

use crate::base::hint::etcdops;
use crate::cluster::member::Id;
use crate::op::data_dir::{DataDirState, SetAsideData};
use crate::step::StepContext;
use crate::step::briefing::NextStep;

/// A host whose data directory could be read.
pub(super) struct SurveyedHost<'a> {
    pub(super) name: &'a str,
    pub(super) data_dir: &'a DataDirState,
    /// `None`: it has no old data, or is not among the chosen hosts.
    pub(super) old_data: Option<&'a SetAsideData>,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct PutBackHosts<'a> {
    /// The hosts with old data, which are stopped.
    pub(super) stopped: Vec<&'a str>,
    /// Those of them whose old data returns.
    pub(super) swapped: Vec<&'a str>,
    /// Those of them whose separate WAL returns too.
    pub(super) swapped_wals: Vec<&'a str>,
    /// The stopped hosts that have current data.
    replaced: Vec<&'a str>,
    /// The other hosts that can start with the data that they have.
    in_place: Vec<&'a str>,
}

impl<'a> PutBackHosts<'a> {
    /// `joiners` join a member with a raised revision instead of using their own old data.
    pub(super) fn assign(hosts: &[SurveyedHost<'a>], cluster: Option<Id>, joiners: &[&str]) -> Self {
        let mut roles = Self::default();
        for &SurveyedHost { name, data_dir, old_data } in hosts {
            let Some(old_data) = old_data else {
                if can_vote_in(data_dir, cluster) {
                    roles.in_place.push(name);
                }
                continue;
            };

            roles.stopped.push(name);
            if !data_dir.is_empty() {
                roles.replaced.push(name);
            }
            if !joiners.contains(&name) {
                roles.swapped.push(name);
                if old_data.wal_dir.is_some() {
                    roles.swapped_wals.push(name);
                }
            }
        }
        roles
    }

    /// The hosts on which etcd runs afterwards.
    pub(super) fn list_started(&self) -> Vec<&'a str> {
        [self.stopped.as_slice(), &self.in_place].concat()
    }

    /// Never suggests deleting replaced data that may have the only copy of lost writes.
    pub(super) fn advise_on_replaced_data(&self, context: &StepContext<'_>, loses_data: bool) -> Option<NextStep> {
        if self.replaced.is_empty() {
            return None;
        }

        let pattern = format!("*.etcdops-{}.old", context.run);
        if loses_data {
            let text = format!("Keep the replaced data ({pattern}). It may have the only copy of the lost writes.");
            return Some(NextStep::new(text, ""));
        }
        let text = format!("Later, delete the replaced data on {} ({pattern})", self.replaced.join(", "));
        Some(NextStep::new(text, etcdops("clean")))
    }
}

/// A member of another cluster would form a second one, and a member that never had a key would vote without data.
fn can_vote_in(data_dir: &DataDirState, cluster: Option<Id>) -> bool {
    data_dir.cluster == cluster && data_dir.is_intact_voter() && !data_dir.is_blank()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::data_dir::MemberRole;

    fn build_voter() -> DataDirState {
        DataDirState {
            data_dir: Some("/var/lib/etcd".to_owned()),
            has_data: true,
            database_intact: true,
            cluster: Some(Id(7)),
            member: Some(Id(1)),
            role: MemberRole::Voter,
            revision: 9,
            ..DataDirState::default()
        }
    }

    #[test]
    fn only_an_intact_voter_of_the_old_cluster_starts_with_its_own_data() {
        let cluster = Some(Id(7));
        assert!(can_vote_in(&build_voter(), cluster));
        assert!(!can_vote_in(&build_voter(), Some(Id(8))));
        assert!(!can_vote_in(&DataDirState { revision: 1, ..build_voter() }, cluster));
        assert!(!can_vote_in(&DataDirState { role: MemberRole::Learner, ..build_voter() }, cluster));
        assert!(!can_vote_in(&DataDirState { damage: vec!["no WAL".to_owned()], ..build_voter() }, cluster));
    }

    #[test]
    fn joiners_are_stopped_but_keep_their_old_data_aside() {
        let voter = build_voter();
        let empty = DataDirState { has_data: false, ..build_voter() };
        let old = SetAsideData { wal_dir: Some("/wal.old".to_owned()), ..SetAsideData::default() };
        let hosts = [
            SurveyedHost { name: "in-place", data_dir: &voter, old_data: None },
            SurveyedHost { name: "newest", data_dir: &empty, old_data: Some(&old) },
            SurveyedHost { name: "joiner", data_dir: &voter, old_data: Some(&old) },
        ];

        let roles = PutBackHosts::assign(&hosts, Some(Id(7)), &["joiner"]);
        assert_eq!(roles.swapped, ["newest"]);
        assert_eq!(roles.swapped_wals, ["newest"]);
        assert_eq!(roles.replaced, ["joiner"]);
        assert_eq!(roles.list_started(), ["newest", "joiner", "in-place"]);
    }
}
