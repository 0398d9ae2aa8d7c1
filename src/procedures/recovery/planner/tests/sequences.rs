//! Properties of the planner, on every combination of member states for up to three members and on a sample for more.

use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::sample::select;

use super::{Basis, Gap, HostFault, Impasse, Method, Sequence};
use crate::cluster::model::quorum_size;
use crate::procedures::recovery::planner::states::{Data, MemberCondition, Process, Reach, Role, Service, Situation};
use crate::procedures::recovery::source::RestoreSource;

type State = (Reach, Process, Data, Role);

const SOUND: State = (Reach::Reachable, Process::Serves, Data::Current, Role::Voter);

const fn voter(process: Process, data: Data) -> State {
    (Reach::Reachable, process, data, Role::Voter)
}

const fn away(reach: Reach) -> State {
    (reach, Process::Stopped, Data::Absent, Role::Voter)
}

/// Every state that a member can have. Nothing is known about a host that cannot be read.
fn states() -> Vec<State> {
    use {Data::*, Process::*};
    let mut all = Vec::new();
    for role in [Role::Voter, Role::Learner] {
        for process in [Serves, Waits, Hangs, Crashes, Stopped, Fenced] {
            let data = [Current, Unverified, Stale, Forked, Damaged, Absent, Foreign];
            all.extend(data.map(|data| (Reach::Reachable, process, data, role)));
        }
        all.push((Reach::Unmanaged, Serves, Absent, role));
    }
    for role in [Role::Voter, Role::Learner, Role::Unstarted] {
        let reach = [Reach::Unreachable, Reach::Dead, Reach::Uninstalled, Reach::Unmanaged];
        all.extend(reach.map(|reach| (reach, Stopped, Absent, role)));
    }
    all.extend([Stopped, Crashes, Fenced].map(|process| (Reach::Reachable, process, Absent, Role::Unstarted)));
    all.extend([Stopped, Crashes].map(|process| (Reach::Reachable, process, Foreign, Role::Removed)));
    all.extend([Serves, Stopped].map(|process| (Reach::Abandoned, process, Current, Role::Voter)));
    all.extend([Current, Absent].map(|data| (Reach::Faulty, Stopped, data, Role::Voter)));
    all
}

fn host(number: usize) -> String {
    format!("etcd-{number}")
}

/// `None`: no cluster can be in this state.
fn situation(states: &[State], spares: usize) -> Option<Situation> {
    let member =
        |(&(reach, process, data, role), number)| MemberCondition { name: host(number), reach, process, data, role };
    let mut members: Vec<MemberCondition> = states.iter().zip(1..).map(member).collect();
    members.sort_by_key(|member| member.data == Data::Stale);
    let voters = members.iter().filter(|member| member.votes()).count();
    let serving = || members.iter().filter(|member| member.process == Process::Serves);
    let has_all = |member: &MemberCondition| member.reach == Reach::Unmanaged || member.data != Data::Stale;
    let service = match serving().filter(|member| member.votes()).count() {
        _ if serving().next().is_none() => Service::Down,
        count if count < quorum_size(voters) => return None,
        _ if serving().any(has_all) => Service::Up,
        _ => Service::RolledBack,
    };
    let broken = members.iter().filter(|member| member.is_managed() && member.reach != Reach::Reachable);
    let faults = broken.map(|member| HostFault::new(&member.name, Basis::Guard, "broken", "")).collect();
    // A cluster has at least one voter that has started.
    members.iter().any(|member| member.role == Role::Voter).then(|| Situation {
        service,
        members,
        cuts: BTreeSet::new(),
        spares: (1..=spares).map(|number| format!("spare-{number}")).collect(),
        full: Vec::new(),
        unfit_spares: Vec::new(),
        declared: 0,
        id: None,
        faults,
        abandons_faulty: false,
        can_start: true,
        can_force: true,
    })
}

/// `backup`: whether the backup ranks before a survivor, if there is one.
fn plan(situation: &Situation, backup: Option<bool>) -> Result<Sequence, Impasse> {
    let survivor = situation.find_survivor().filter(|_| backup != Some(true));
    let method = situation
        .find_start_group()
        .map(|_| Method::Start)
        .or(survivor.map(|member| Method::Survivor(Some(member.name.clone()))))
        .or(backup.map(|_| Method::Backup(RestoreSource::Newest)));
    Sequence::of(situation, method.as_ref())
}

fn check(situation: &Situation, backup: Option<bool>) {
    let any = |wanted: &dyn Fn(&MemberCondition) -> bool| situation.members.iter().any(wanted);
    match plan(situation, backup) {
        Ok(sequence) => {
            keeps_the_newest_data(situation, &sequence);
            keeps_quorum(situation, &sequence);
            reaches_full_strength_or_reports_gaps(situation, &sequence);
        }
        Err(Impasse::Unreachable(_)) => assert!(any(&|member| member.reach == Reach::Unreachable), "{situation:#?}"),
        Err(Impasse::Unmanaged(_)) => assert!(any(&|member| member.reach == Reach::Unmanaged), "{situation:#?}"),
        Err(Impasse::NoData) => assert!(!any(&MemberCondition::can_survive) && backup.is_none(), "{situation:#?}"),
        Err(Impasse::Faulty(_)) => assert!(any(&|member| member.reach == Reach::Faulty), "{situation:#?}"),
        Err(Impasse::NoHost) => {
            assert!(situation.spares.is_empty() && !any(&|member| member.reach == Reach::Reachable), "{situation:#?}");
        }
        Err(Impasse::NoLeader(hosts)) => {
            assert!(!any(&|member| hosts.contains(&member.name) && member.process != Process::Waits), "{situation:#?}");
        }
        Err(Impasse::Disputed) => assert_eq!(situation.service, Service::RolledBack),
        Err(other) => panic!("{other:?} is not for the planner to find: {situation:#?}"),
    }
}

fn member<'s>(situation: &'s Situation, name: &str) -> Option<&'s MemberCondition> {
    situation.members.iter().find(|member| member.name == name)
}

fn keeps_the_newest_data(situation: &Situation, sequence: &Sequence) {
    let data = |name: &String| member(situation, name).unwrap().data;
    let others = || situation.members.iter().filter(|member| member.process != Process::Serves);
    let holds = match &sequence.method {
        None => situation.service == Service::Up,
        Some(Method::Start) => {
            let voters = situation.members.iter().filter(|member| member.votes()).count();
            let stale = sequence.start.iter().filter(|host| data(host) == Data::Stale).count();
            let amnesiac = |member: &MemberCondition| member.votes() && member.is_managed() && !member.is_intact();
            data(sequence.source.as_ref().unwrap()) != Data::Stale
                && stale < quorum_size(voters)
                && others().filter(|member| amnesiac(member)).all(|member| sequence.overrule.contains(&member.name))
        }
        Some(Method::Survivor(Some(host))) => {
            data(host) != Data::Stale || !others().any(|member| member.can_survive() && member.data != Data::Stale)
        }
        Some(_) => situation.service != Service::Up,
    };
    assert!(holds, "{situation:#?}\n{sequence:#?}");
    let abandons = |member: &&MemberCondition| match sequence.method {
        None | Some(Method::Start) => sequence.remove.contains(&member.name),
        _ => member.role == Role::Voter,
    };
    let is_decided = |member: &MemberCondition| match member.reach {
        Reach::Unreachable | Reach::Faulty => false,
        Reach::Unmanaged => member.role == Role::Unstarted,
        _ => true,
    };
    assert!(situation.members.iter().filter(abandons).all(is_decided), "{situation:#?}\n{sequence:#?}");
}

/// Replays the changes under etcd's rules.
fn keeps_quorum(situation: &Situation, sequence: &Sequence) {
    if sequence.replaces_cluster() {
        return;
    }
    let names = |wanted: &dyn Fn(&MemberCondition) -> bool| -> BTreeSet<&String> {
        situation.members.iter().filter(|member| wanted(member)).map(|member| &member.name).collect()
    };
    let (mut voters, mut learners) = (names(&MemberCondition::votes), names(&|member| member.role == Role::Learner));
    let mut up = names(&|member| member.process == Process::Serves);
    assert!(sequence.start.iter().all(|host| member(situation, host).unwrap().can_start()), "{sequence:#?}");
    up.extend(&sequence.start);
    for host in &sequence.remove {
        assert!(voters.intersection(&up).count() >= quorum_size(voters.len()), "{situation:#?}\n{sequence:#?}");
        assert!(!up.contains(host), "{situation:#?}\n{sequence:#?}");
        voters.remove(host);
        learners.remove(host);
    }
    for host in &sequence.promote {
        assert!(up.contains(host) && learners.remove(host) && voters.insert(host), "{situation:#?}\n{sequence:#?}");
    }
    for host in &sequence.join {
        assert!(voters.is_subset(&up) && learners.is_empty(), "{situation:#?}\n{sequence:#?}");
        assert!(voters.insert(host) && up.insert(host), "{situation:#?}\n{sequence:#?}");
    }
    voters.retain(|host| !sequence.retire.contains(host));
    assert!(sequence.replace.is_empty() || voters.len() > 1 && voters.is_subset(&up), "{situation:#?}\n{sequence:#?}");
    let serving: Vec<&String> = voters.intersection(&up).copied().collect();
    assert!(serving.len() >= quorum_size(voters.len()), "{situation:#?}\n{sequence:#?}");
    assert_eq!(serving, sequence.voters.iter().collect::<Vec<_>>(), "{situation:#?}");
}

fn reaches_full_strength_or_reports_gaps(situation: &Situation, sequence: &Sequence) {
    let is_usable = |host: &String| {
        member(situation, host).map_or_else(
            || situation.spares.contains(host),
            |member| member.reach == Reach::Reachable || member.process == Process::Serves,
        )
    };
    assert!(sequence.voters.iter().all(is_usable), "{situation:#?}\n{sequence:#?}");
    assert!(sequence.voters.len() >= sequence.size || !sequence.gaps.is_empty(), "{situation:#?}\n{sequence:#?}");
    if sequence.gaps.iter().any(|gap| matches!(gap, Gap::Hosts(_))) && situation.cuts.is_empty() {
        let reachable = situation.members.iter().filter(|member| member.reach == Reach::Reachable);
        let mut hosts = reachable.map(|member| &member.name).chain(&situation.spares);
        assert!(hosts.all(|host| sequence.voters.contains(host)), "{situation:#?}\n{sequence:#?}");
    }
}

#[test]
fn every_combination_of_up_to_three_members_is_planned_safely() {
    let (all, mut planned) = (states(), 0);
    let mut combinations: Vec<Vec<State>> = Vec::new();
    // Members differ only by their names, so their order is not varied.
    for (first, one) in all.iter().enumerate() {
        combinations.push(vec![*one]);
        for (second, two) in all.iter().enumerate().skip(first) {
            combinations.push(vec![*one, *two]);
            combinations.extend(all[second..].iter().map(|three| vec![*one, *two, *three]));
        }
    }
    for states in &combinations {
        for (spares, backup) in [(0, None), (1, Some(true)), (3, Some(false))] {
            planned += situation(states, spares).inspect(|situation| check(situation, backup)).iter().count();
        }
    }
    assert!(planned > 300_000, "{planned}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20_000))]

    #[test]
    fn a_sample_of_four_and_five_members_is_planned_safely(
        states in prop::collection::vec(
            prop_oneof![select(states()), Just(SOUND), Just(voter(Process::Waits, Data::Current))],
            4..=5,
        ),
        spares in 0_usize..3,
        backup in any::<Option<bool>>(),
        cuts in prop::collection::vec((1_usize..=2, 3_usize..=5), 0..5),
    ) {
        if let Some(mut situation) = situation(&states, spares) {
            situation.cuts = cuts.into_iter().map(|(from, to)| (host(from), host(to))).collect();
            check(&situation, backup);
        }
    }
}

fn described(situation: &Situation) -> String {
    plan(situation, Some(false))
        .map_or_else(|impasse| format!("{impasse:?}"), |sequence| sequence.describe("the backup"))
}

#[test]
fn mixed_faults_get_the_sequence_that_an_operator_would_choose() {
    use {Data::*, Process::*};
    let unstarted = (Reach::Reachable, Fenced, Absent, Role::Unstarted);
    for (states, wanted) in [
        (
            [voter(Crashes, Damaged), voter(Hangs, Current), voter(Stopped, Current)],
            "restart etcd-2, start etcd-3, replace etcd-1,",
        ),
        ([voter(Hangs, Current), voter(Stopped, Current), away(Reach::Dead)], "remove etcd-3, add spare-1,"),
        (
            [voter(Waits, Current), voter(Crashes, Damaged), voter(Crashes, Absent)],
            "rebuild from etcd-1, add etcd-2 and etcd-3,",
        ),
        ([voter(Serves, Stale), voter(Serves, Stale), voter(Stopped, Current)], "rebuild from etcd-3,"),
        (
            [voter(Crashes, Damaged), voter(Waits, Absent), away(Reach::Dead)],
            "restore the backup on etcd-1, etcd-2 and spare-1,",
        ),
        ([voter(Waits, Current), voter(Crashes, Damaged), away(Reach::Unreachable)], "Unreachable([\"etcd-3\"])"),
        ([SOUND, SOUND, unstarted], "will replace etcd-3,"),
    ] {
        let found = described(&situation(&states, 1).unwrap());
        assert!(found.contains(wanted), "{states:?}: {found}");
    }
}

#[test]
fn a_defragmentation_is_promised_only_if_it_runs() {
    let describe_when_full = |last: State| {
        let situation = situation(&[SOUND, SOUND, SOUND, voter(Process::Stopped, Data::Current), last], 0).unwrap();
        Sequence { defragment: true, ..plan(&situation, None).unwrap() }.describe("the backup")
    };

    assert_eq!(
        describe_when_full(SOUND),
        "A full recovery will start etcd-4, defragment the full database, then take a backup."
    );
    assert_eq!(describe_when_full(away(Reach::Unmanaged)), "A full recovery will start etcd-4, then take a backup.");
}

#[test]
fn one_side_of_a_partition_continues() {
    let mut situation = situation(&[voter(Process::Waits, Data::Current); 4], 0).unwrap();
    assert!(matches!(plan(&situation, None), Err(Impasse::NoLeader(_))));
    situation.cuts = [(1, 3), (1, 4), (2, 3), (2, 4)].map(|(from, to)| (host(from), host(to))).into();
    let sequence = plan(&situation, None).unwrap();
    assert_eq!((&sequence.source, &sequence.voters), (&Some(host(1)), &vec![host(1), host(2)]));
    assert_eq!(sequence.gaps, [Gap::CutOff(vec![host(3), host(4)]), Gap::Hosts(2)]);
}

#[test]
fn the_data_of_a_survivor_with_a_full_disk_moves_to_other_hosts() {
    let states = [voter(Process::Waits, Data::Current), away(Reach::Dead), away(Reach::Dead)];
    let fault = HostFault::new(&host(1), Basis::Guard, "the disk is full", "Free disk space");
    let full = |spares| Situation { full: vec![fault.clone()], ..situation(&states, spares).unwrap() };
    assert!(full(2).find_survivor().is_none() && full(0).find_survivor().is_some());
    let moved = Sequence::of(&full(2), Some(&Method::DataDir(Some(host(1))))).unwrap();
    assert_eq!((moved.voters.len(), &moved.gaps[0]), (2, &Gap::DiskFull(vec![fault])));
}
