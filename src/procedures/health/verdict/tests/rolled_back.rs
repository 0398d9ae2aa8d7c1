use super::*;
use crate::op::StoreState;
use crate::op::comparison::Comparison;

#[test]
fn a_rolled_back_leader_needs_a_recovery_and_a_follower_only_a_replacement() {
    for (revisions, hint) in [([11, 21, 21], "etcdops recover"), ([21, 11, 21], "etcdops replace-member h2")] {
        let numbered = || (1..).zip(revisions);
        let store = |revision| Ok(StoreState { keys: revision, revision, ..StoreState::default() });
        let stores = numbered().map(|(number, revision)| (format!("h{number}"), store(revision)));
        let observed = Observed {
            members: numbered()
                .map(|(number, revision)| MemberState { revision: Some(revision), ..row(number) })
                .collect(),
            leader: Some(Id(1)),
            quorum_verified: true,
            member_list_known: true,
            recorded_revision: Some(21),
            ..Observed::default()
        };
        let evidence = Evidence {
            observed,
            comparison: Some(Comparison::from_stores(11, stores.collect())),
            ..Evidence::default()
        };
        let problems = crate::procedures::health::problems::of_alarms(&evidence);
        assert_eq!(problems[0].hint.to_string(), hint);
    }
}
