//! Hosts on which etcd began again without its data, and the old data that may return.

use super::*;
use crate::procedures::recovery::checks::old_copies::OldDataDirsUsable;

/// A disk that was not mounted: etcd founded the cluster again there, with nothing in it.
#[test]
fn blank_data_dir_is_neither_a_survivor_nor_started() {
    on_five(|context| {
        let blank = |number| read(DataDirState { database_intact: true, ..member_data(number, 3, (1, 3), 1) });
        let full =
            |number| read(DataDirState { database_intact: true, revision: 90, ..member_data(number, 99, (2, 99), 2) });
        let began_again = "restarted with an empty data directory";
        let dead = &[3, 4, 5];
        refused(judge(context, &Newest { seen: 90, ..newest("etcd-1", dead) }, vec![blank(1), blank(2)]), began_again);
        refused(judge(context, &newest("etcd-1", dead), vec![blank(1), full(2)]), began_again);
        assert!(judge(context, &newest("etcd-2", dead), vec![blank(1), full(2)]).is_ok());
        assert!(judge(context, &newest("etcd-1", dead), vec![blank(1), blank(2)]).is_ok(), "it never had any key");

        let start = |observed, copies: &[Observation]| {
            Startable { hosts: names(&[1, 2, 3]), seen: observed, of_cluster: None }.evaluate_with(context, copies)
        };
        refused(start(0, &[blank(1), full(2), full(3)]), "2 of 5 voters intact, 3 needed; etcd on etcd-1 restarted");
        refused(start(90, &[blank(1), blank(2), blank(3)]), "to start it as it is: etcdops start etcd-1 etcd-2 etcd-3");
        assert!(start(1, &[blank(1), blank(2), blank(3)]).is_ok());
    });
}

#[test]
fn old_data_returns_only_where_it_makes_a_quorum_with_what_the_others_have() {
    on_five(|context| {
        let aside =
            |number| read(DataDirState { has_unit: true, set_aside: vec![old(number)], ..DataDirState::default() });
        let blank = |running| read(DataDirState { database_intact: true, running, ..member_data(3, 3, (1, 3), 1) });
        let full = || read(DataDirState { revision: 36, ..member_data(3, 40, (1, 40), 1) });
        let judged = |on: &[u64], third: Observation| {
            let condition =
                OldDataDirsUsable { on: names(on), among: names(&[1, 2, 3]), ..OldDataDirsUsable::default() };
            condition.evaluate_with(context, &[aside(1), aside(2), third])
        };
        assert!(judged(&[1, 2], full()).is_ok(), "a host that is not named has the third copy");
        refused(judged(&[1, 2], blank(false)), "not enough of them");
        refused(judged(&[1, 2, 3], full()), "recover --put-back etcd-1,etcd-2");
        refused(judged(&[1], full()), "not enough of them");

        let with_new_data = |running| {
            let condition = OldDataDirsUsable {
                on: names(&[1, 2, 3]),
                among: names(&[1, 2, 3, 4]),
                ..OldDataDirsUsable::default()
            };
            condition.evaluate_with(context, &[aside(1), aside(2), aside(3), blank(running)])
        };
        assert!(with_new_data(false).is_ok(), "etcd is stopped on the fourth host");
        refused(with_new_data(true), "not enough of them");
    });
}

/// A restore left its old data on hosts, and the restored data was moved aside later.
#[test]
fn old_data_that_may_not_be_the_newest_returns_only_if_its_cluster_is_named() {
    on_five(|context| {
        let of = |path: &str, cluster, modified, commit| {
            let path = path.to_owned();
            move |number| SetAsideData {
                path: path.clone(),
                cluster: Some(Id(cluster)),
                modified,
                commit,
                ..old(number)
            }
        };
        // The log before the restore was longer.
        let (before, after) = (of("/srv/before", 0xc0, 10, 900), of("/srv/after", 0xc1, 20, 7));
        let copied_by_hand = of("/srv/before", 0xc0, 30, 900);
        let judged =
            |beside: [Vec<SetAsideData>; 3], of_cluster: Option<&str>, last: Option<&str>, in_use: DataDirState| {
                let aside = |set_aside| read(DataDirState { has_unit: true, set_aside, ..DataDirState::default() });
                let condition = OldDataDirsUsable {
                    on: names(&[1, 2, 3]),
                    among: names(&[1, 2, 3, 4]),
                    of_cluster: of_cluster.map(str::to_owned),
                    last_cluster: last.map(str::to_owned),
                };
                let observations: Vec<Observation> = beside.into_iter().map(aside).chain([read(in_use)]).collect();
                condition.evaluate_with(context, &observations)
            };
        let nothing = DataDirState::default;
        let found = |verdict: Verdict| verdict.unwrap_or_else(|unmet| panic!("{unmet:?}"));

        let both = || [1, 2, 3].map(|number| vec![after(number), before(number)]);
        assert!(found(judged(both(), None, None, nothing())).contains("/srv/after on etcd-1"));
        let on_one = || [vec![after(1), before(1)], vec![after(2)], vec![after(3)]];
        assert!(found(judged(on_one(), None, None, nothing())).contains("/srv/after on etcd-1"));
        let since_the_last_query = judged(both(), None, Some("c0"), nothing());
        assert!(found(since_the_last_query).contains("/srv/after on etcd-1"));
        assert!(found(judged(both(), Some("c0"), None, nothing())).contains("/srv/before on etcd-1"));

        let only_before = || [1, 2, 3].map(|number| vec![before(number)]);
        let saw = refused(judged(only_before(), None, Some("c1"), nothing()), "cluster c1 may have newer data");
        assert!(saw.contains("--put-back etcd-1,etcd-2,etcd-3 --of-cluster c0"), "{saw}");
        let damaged = DataDirState { damage: vec!["database: page 7".to_owned()], ..member_data(4, 9, (2, 9), 2) };
        refused(judged(only_before(), None, None, damaged), "cluster c1 may have newer data");
        let restored = DataDirState { damage: vec!["log: page 7".to_owned()], ..member_data(4, 5, (1, 5), 1) };
        assert!(judged(only_before(), None, None, restored).is_ok(), "it has never served");

        let rest_of_newer = [vec![after(1), before(1)], vec![before(2)], vec![before(3)]];
        refused(judged(rest_of_newer, None, None, nothing()), "cluster c1 may have newer data");
        let unclear = [vec![copied_by_hand(1), after(1)], vec![after(2), before(2)], vec![after(3), before(3)]];
        let saw = refused(judged(unclear, None, None, nothing()), "--of-cluster c0");
        assert!(saw.contains("--of-cluster c1"), "{saw}");
    });
}
