//! Which data directory is taken, and what is refused.

mod blank;
mod dead;

use super::Newest;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member::{Id, Member};
use crate::op::data_dir::{DataDirState, MemberRole, SetAsideData};
use crate::op::host::{HostResponse, RunOutput};
use crate::op::{CallError, Fault, HttpResponse, Observation, Query};
use crate::procedures::recovery::assess::{Assessment, History};
use crate::procedures::recovery::checks::dead::Dead;
use crate::procedures::recovery::checks::startable::Startable;
use crate::step::StepContext;
use crate::step::condition::tests::ConditionTestExt;
use crate::step::condition::{Unmet, Verdict};
use crate::step::membership::tests::{observed, three_voters, with_context};

/// The data directory of member `number` of five.
fn member_data(number: u64, commit: u64, last: (u64, u64), term: u64) -> DataDirState {
    let member = |number: u64| Member {
        id: Id(number),
        name: format!("etcd-{number}"),
        peer_urls: vec![format!("http://etcd-{number}:2380")],
        client_urls: Vec::new(),
        learner: false,
    };
    DataDirState {
        data_dir: Some("/var/lib/etcd".to_owned()),
        has_data: true,
        has_unit: true,
        member: Some(Id(number)),
        cluster: Some(Id(0xc1)),
        term,
        commit,
        last_term: last.0,
        last_index: last.1,
        role: MemberRole::Voter,
        voters: (1..=5).map(Id).collect(),
        members: (1..=5).map(member).collect(),
        ..DataDirState::default()
    }
}

/// The data of member `number` that was moved aside, at revision 36.
fn old(number: u64) -> SetAsideData {
    SetAsideData {
        path: "/srv/old".to_owned(),
        member: Some(Id(number)),
        cluster: Some(Id(0xc1)),
        voters: (1..=5).map(Id).collect(),
        commit: 50,
        revision: 36,
        ..SetAsideData::default()
    }
}

fn read(data_dir: DataDirState) -> Observation {
    Observation::Host(HostResponse::DataDir(Box::new(data_dir)))
}

fn ran(code: i32) -> Observation {
    Observation::Host(HostResponse::CommandOutput(RunOutput { code, stdout: String::new(), stderr: String::new() }))
}

fn gone(fault: Fault) -> Observation {
    Observation::Failed(CallError::new(fault, "look", "etcd", "No route to host"))
}

fn no_members() -> Observation {
    Observation::Cluster(Box::default())
}

/// Five hosts with URLs.
fn on_five(test: impl FnOnce(&StepContext<'_>)) {
    with_context(|context| {
        let hosts = (1..=5).map(|number| Host {
            peer_url: Some(format!("http://etcd-{number}:2380")),
            client_url: Some(format!("http://etcd-{number}:2379")),
            ..Host::named(&format!("etcd-{number}"))
        });
        let cluster = ClusterConfig { hosts: hosts.collect(), ..context.cluster.clone() };
        test(&StepContext { cluster: &cluster, ..*context });
    });
}

fn names(numbers: &[u64]) -> Vec<String> {
    numbers.iter().map(|number| format!("etcd-{number}")).collect()
}

fn newest(is: &str, dead: &[u64]) -> Newest {
    Newest {
        discarded: Vec::new(),
        is: is.to_owned(),
        among: names(&[1, 2, 3, 4, 5]),
        dead: names(dead),
        members: Vec::new(),
        empty: Vec::new(),
        seen: 0,
        named: false,
        forced: false,
    }
}

/// The verdict when the dead are silent.
fn judge(context: &StepContext<'_>, condition: &Newest, data_dirs: Vec<Observation>) -> Verdict {
    let wanted = condition.queries(context).len();
    let mut observations = vec![no_members()];
    observations.extend(data_dirs);
    observations.resize_with(wanted, || gone(Fault::Connect));
    condition.evaluate_with(context, &observations)
}

#[track_caller]
fn refused(verdict: Verdict, word: &str) -> String {
    match verdict {
        Err(Unmet::Failed { detail, hint }) => {
            let text = format!("{detail} -> {}", hint.unwrap_or_default());
            assert!(text.contains(word), "{text}");
            text
        }
        other => panic!("expected a refusal with `{word}`: {other:?}"),
    }
}

#[test]
fn a_member_that_lost_its_data_does_not_count_for_the_quorum() {
    on_five(|context| {
        // Two have all, and a third that had lost its data was started at a boot.
        let data_dirs = || {
            vec![
                read(member_data(1, 400, (5, 401), 5)),
                read(member_data(2, 400, (5, 401), 5)),
                read(member_data(3, 4, (2, 5), 2)),
            ]
        };
        let wanted = newest("etcd-1", &[4, 5]);
        refused(judge(context, &wanted, data_dirs()), "makes a quorum (3 of 5 voters)");
        let knowing = Newest { empty: names(&[3]), ..wanted };
        let verdict = judge(context, &knowing, data_dirs());
        assert!(verdict.is_ok(), "{verdict:?}");
        // A newer data directory still counts, even if the host had no data before.
        let newer = vec![read(member_data(1, 400, (5, 401), 5)), read(member_data(3, 500, (5, 500), 5))];
        let knowing = Newest { among: names(&[1, 3]), ..knowing };
        refused(judge(context, &knowing, newer), "the data on etcd-3 is newer");
    });
}

#[test]
fn the_commit_index_decides_and_an_inflated_term_does_not() {
    on_five(|context| {
        let stale = || read(member_data(1, 51, (5, 60), 21));
        let good = || read(member_data(2, 400, (5, 401), 5));
        let dead = &[3, 4, 5];
        let verdict = judge(context, &newest("etcd-1", dead), vec![stale(), good()]);
        refused(verdict, "--force-new-cluster etcd-2");
        let Ok(saw) = judge(context, &newest("etcd-2", dead), vec![stale(), good()]) else {
            panic!("the newest is the newest");
        };
        assert!(saw.contains("etcd-2: committed up to 400, 1 entry after that, possibly acknowledged"), "{saw}");
        assert!(saw.contains("NOT fenced: etcd-3, etcd-4, etcd-5"), "{saw}");
        assert!(saw.contains("form a second cluster"), "three dead of five are a majority: {saw}");
    });
}

#[test]
fn the_last_entry_settles_a_tie_and_the_database_counts_as_committed() {
    on_five(|context| {
        let dead = &[3, 4, 5];
        let data_dirs = || vec![read(member_data(1, 400, (5, 410), 9)), read(member_data(2, 400, (6, 405), 6))];
        refused(judge(context, &newest("etcd-1", dead), data_dirs()), "etcd-2 is newer");
        assert!(judge(context, &newest("etcd-2", dead), data_dirs()).is_ok());
        let ahead = DataDirState { consistent_index: 401, ..member_data(1, 390, (5, 410), 9) };
        let data_dirs = vec![read(ahead), read(member_data(2, 400, (6, 405), 6))];
        refused(judge(context, &newest("etcd-2", dead), data_dirs), "etcd-1 is newer");
    });
}

#[test]
fn enough_intact_voters_are_started_instead() {
    on_five(|context| {
        let data_dirs =
            |third: Observation| vec![read(member_data(1, 9, (2, 9), 2)), read(member_data(2, 9, (2, 9), 2)), third];
        let dead = &[4, 5];
        let verdict = judge(context, &newest("etcd-1", dead), data_dirs(read(member_data(3, 8, (2, 8), 2))));
        let text = refused(verdict, "recover --start");
        assert!(text.contains("3 of 5 voters"), "{text}");
        let broken =
            DataDirState { damage: vec!["log: a record's checksum".to_owned()], ..member_data(3, 8, (2, 8), 2) };
        let Ok(saw) = judge(context, &newest("etcd-1", dead), data_dirs(read(broken))) else {
            panic!("a damaged copy makes no quorum");
        };
        assert!(saw.contains("the data on etcd-3 is corrupt"), "{saw}");
        let learner = DataDirState { role: MemberRole::Learner, ..member_data(9, 8, (2, 8), 2) };
        assert!(judge(context, &newest("etcd-1", dead), data_dirs(read(learner))).is_ok());
    });
}

/// At the next boot they would be the old quorum, next to the survivor.
#[test]
fn no_survivor_is_forced_while_others_have_a_unit_with_another_name() {
    on_five(|context| {
        let unnamed = |number| read(DataDirState { has_unit: false, ..member_data(number, 9, (2, 9), 2) });
        let survivor = || read(member_data(1, 9, (2, 9), 2));
        let wanted = newest("etcd-1", &[4, 5]);
        let verdict = judge(context, &wanted, vec![survivor(), unnamed(2), unnamed(3)]);
        refused(verdict, "unit that the inventory names does not exist on etcd-2 and etcd-3");
        let verdict = judge(context, &wanted, vec![survivor(), unnamed(2), read(DataDirState::default())]);
        refused(verdict, "service: {unit: …}");
    });
}

#[test]
fn unread_data_dir_may_be_newer() {
    on_five(|context| {
        let data_dirs =
            vec![read(member_data(1, 9, (2, 9), 2)), read(member_data(2, 9, (2, 9), 2)), gone(Fault::Timeout)];
        let text = refused(judge(context, &newest("etcd-1", &[4, 5]), data_dirs), "--dead etcd-3");
        assert!(text.contains("may be newer"), "{text}");
        // A host that was read and has no data any more cannot be newer.
        let wiped = read(DataDirState { has_unit: true, ..DataDirState::default() });
        let data_dirs = vec![read(member_data(1, 9, (2, 9), 2)), read(member_data(2, 9, (2, 9), 2)), wiped];
        let Ok(saw) = judge(context, &newest("etcd-1", &[4, 5]), data_dirs) else {
            panic!("it does not refuse the restore");
        };
        assert!(saw.contains("etcd-3 has no data in its data directory (is its disk mounted?)"), "{saw}");
    });
}

#[test]
fn no_survivor_is_forced_while_a_member_knows_a_leader() {
    on_five(|context| {
        let condition = newest("etcd-1", &[2, 3, 4, 5]);
        let mut observations = vec![Observation::Cluster(Box::new(observed(three_voters())))];
        observations.push(read(member_data(1, 9, (2, 9), 2)));
        refused(condition.evaluate_with(context, &observations), "knows a leader");
    });
}

#[test]
fn a_remembered_leader_is_waited_out() {
    for (timeout, fragment) in [(None, "wait 3s"), (Some("5000"), "wait 11s")] {
        let Err(Unmet::Failed { hint, .. }) = super::refuse_remembered_leader("etcd-2", timeout) else {
            panic!("it passed")
        };
        assert!(hint.unwrap().to_string().contains(fragment), "{fragment}");
    }
}

#[test]
fn a_forced_start_may_be_finished() {
    on_five(|context| {
        let alone = || DataDirState { voters: vec![Id(1)], ..member_data(1, 9, (2, 9), 2) };
        let serves = Observation::Cluster(Box::new(observed(three_voters())));
        // It leads, and a learner is left to be removed; or its host was restarted, and it does not run.
        for cluster in [serves.clone(), no_members()] {
            let judged = |forced, data_dir| {
                let condition = Newest { forced, ..newest("etcd-1", &[2, 3, 4, 5]) };
                let mut observations = vec![cluster.clone(), read(data_dir)];
                observations.resize_with(condition.queries(context).len(), || gone(Fault::Connect));
                condition.evaluate_with(context, &observations)
            };
            assert!(judged(true, alone()).is_ok());
            assert!(matches!(judged(false, alone()), Err(Unmet::Failed { .. })), "a cluster of one is not lost");
        }
        let condition = Newest { forced: true, ..newest("etcd-1", &[2, 3, 4, 5]) };
        let others = [serves, read(member_data(1, 9, (2, 9), 2))];
        refused(condition.evaluate_with(context, &others), "knows a leader");
    });
}

#[test]
fn host_reachable_from_any_peer_is_not_dead() {
    on_five(|context| {
        let condition = newest("etcd-1", &[2, 3, 4, 5]);
        let queries = condition.queries(context);
        let with = |place: usize, observation: Observation| {
            let mut observations = vec![no_members(), read(member_data(1, 9, (2, 9), 2))];
            observations.resize_with(queries.len(), || gone(Fault::Connect));
            observations[place] = observation;
            condition.evaluate_with(context, &observations)
        };
        let place = |wanted: &dyn Fn(&Query) -> bool| queries.iter().position(wanted).unwrap();
        let shell = place(&|query| *query == Query::service("etcd-2"));
        let http = place(&|query| matches!(query, Query::Http(request) if request.url == "http://etcd-3:2380/version"));
        let from_survivor = queries.len() - 1;
        refused(
            with(shell, Observation::Host(HostResponse::Service(Box::default()))),
            "etcd-2 is not dead: its shell responds",
        );
        refused(with(shell, gone(Fault::HostKey)), "etcd-2 is not dead");
        let response = HttpResponse { status: 200, body: "{}".to_owned() };
        refused(with(http, Observation::Http(response)), "etcd-3 is not dead: its peer port");
        refused(with(http, gone(Fault::Tls)), "etcd-3 is not dead");
        refused(with(from_survivor, ran(0)), "asked from etcd-1");
        assert!(with(from_survivor, ran(124)).is_ok());
        assert!(with(shell, gone(Fault::Timeout)).is_ok());
    });
}

#[test]
fn too_few_voters_are_not_started() {
    on_five(|context| {
        let condition = Startable { hosts: names(&[1, 2, 3]), seen: 0, of_cluster: None };
        let judge = |third: Observation| {
            let observations = [read(member_data(1, 9, (2, 9), 2)), read(member_data(2, 9, (2, 9), 2)), third];
            condition.evaluate_with(context, &observations)
        };
        assert!(judge(read(member_data(3, 1, (1, 1), 1))).is_ok());
        let wiped = DataDirState { has_unit: true, ..DataDirState::default() };
        refused(judge(read(wiped)), "2 of 5 voters intact, 3 needed; etcd-3 has no data");
        // Its unit has another name: it may be one more, wherever its data is.
        let unnamed = DataDirState { has_unit: false, ..member_data(3, 9, (2, 9), 2) };
        refused(judge(read(unnamed)), "unit that the inventory names does not exist on etcd-3");
        refused(judge(read(DataDirState::default())), "service: {unit: …}");
        refused(judge(gone(Fault::Timeout)), "etcd-3 cannot be read");
    });
}

/// `data-dir` led to a new directory on all hosts, and etcd founded the cluster once more, under the same IDs.
#[test]
fn a_cluster_that_began_again_is_not_started_and_gets_its_old_data_back() {
    on_five(|context| {
        let young = |number: u64| DataDirState { revision: 1, ..member_data(number, 8, (2, 8), 2) };
        let observations: Vec<Observation> = (1..=5).map(|number| read(young(number))).collect();
        let start = |seen_at: u64, cluster: u64| {
            let of_cluster = Some(Id(cluster).to_string());
            let condition = Startable { hosts: names(&[1, 2, 3, 4, 5]), seen: seen_at, of_cluster };
            condition.evaluate_with(context, &observations)
        };
        refused(start(36, 0xc1), "at revision 1, but the cluster was last seen at revision 36");
        assert!(start(1, 0xc1).is_ok());
        assert!(start(36, 0xc2).is_ok(), "another cluster was seen last, such as one before a restore");

        let with_old = |numbers: &[u64]| -> Vec<DataDirState> {
            let beside = |number: u64| if numbers.contains(&number) { vec![old(number)] } else { Vec::new() };
            (1..=5).map(|number| DataDirState { set_aside: beside(number), running: true, ..young(number) }).collect()
        };
        let back = |data_dirs: &[DataDirState]| {
            let hosts = names(&[1, 2, 3, 4, 5]);
            let read = hosts.iter().map(String::as_str).zip(data_dirs.iter().map(Ok));
            let assessment = Assessment::new(context.cluster, read, History::default());
            assessment.old_data(None, |_| true).first().map(|found| found.directories.len())
        };
        assert_eq!(back(&with_old(&[1, 2, 3, 4, 5])), Some(5));
        assert_eq!(back(&with_old(&[1, 2, 3])), None, "etcd-4 and etcd-5 would bring the new data");
        assert_eq!(back(&with_old(&[])), None);
    });
}

#[test]
fn dead_hosts_are_checked_from_all_others() {
    on_five(|context| {
        let condition = Dead { hosts: names(&[5]), asked_from: names(&[1, 2]), quorum: false, members: Vec::new() };
        let queries = condition.queries(context);
        let silent = || vec![gone(Fault::Connect); queries.len()];
        let found = |condition: &Dead| match condition.evaluate_with(context, &silent()) {
            Ok(saw) => saw,
            other => panic!("{other:?}"),
        };
        assert_eq!(found(&condition), "no response; declared dead and NOT fenced: etcd-5");
        let many = Dead { quorum: true, ..condition.clone() };
        assert!(found(&many).contains("they form a second cluster"));
        let asked = |host: &str| {
            let from = |query: &Query| matches!(query, Query::Host { host: from, .. } if from == host);
            queries.iter().position(from).unwrap()
        };
        let mut observations = silent();
        observations[asked("etcd-2")] = ran(0);
        refused(
            condition.evaluate_with(context, &observations),
            "etcd-5 is not dead: its client port, asked from etcd-2",
        );
        let mut observations = silent();
        observations[asked("etcd-5")] = gone(Fault::Sudo);
        refused(condition.evaluate_with(context, &observations), "etcd-5 is not dead: its shell");
        // If another host cannot be asked, this says nothing about the dead one.
        let mut observations = silent();
        observations[asked("etcd-2")] = gone(Fault::Sudo);
        assert!(condition.evaluate_with(context, &observations).is_ok());
        let none = Dead { hosts: Vec::new(), ..condition };
        assert!(none.queries(context).is_empty());
        assert!(none.evaluate_with(context, &[]).is_ok());
    });
}

#[test]
fn data_dirs_of_several_clusters_are_refused() {
    on_five(|context| {
        // The leftovers of an earlier recovery have the higher index.
        let old = DataDirState { cluster: Some(Id(0xc0)), ..member_data(1, 900, (5, 900), 5) };
        let data_dirs = || vec![read(old.clone()), read(member_data(2, 400, (5, 400), 5))];
        let dead = &[3, 4, 5];
        for host in ["etcd-1", "etcd-2"] {
            refused(judge(context, &newest(host, dead), data_dirs()), "data of several clusters");
        }
        let named = Newest { named: true, ..newest("etcd-2", dead) };
        let verdict = judge(context, &named, data_dirs());
        assert!(matches!(&verdict, Ok(saw) if saw.contains("data of another cluster")), "{verdict:?}");
        let start = Startable { hosts: names(&[1, 2]), seen: 0, of_cluster: None };
        refused(start.evaluate_with(context, &data_dirs()), "data of several clusters");
    });
}
