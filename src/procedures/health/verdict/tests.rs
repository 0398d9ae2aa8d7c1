use super::*;
use crate::cluster::member::{Id, Member};
use crate::cluster::observed::{Cause, MemberListView, Observed, Symptom};
use crate::findings::problem::{Code, Severity};
use crate::host::service::{LogExcerpts, ServiceState, UnitState};
use crate::host::settings::{Setting, SettingFrom};
use crate::observe::sample::assert_contains;
use crate::op::{CallError, Fault};

mod advice;
mod causes;
mod codes;
mod rolled_back;
mod running;
mod separate;
mod writes;

fn cluster() -> ClusterConfig {
    crate::cluster::inventory::ClusterEntry::empty("c").config
}

fn row(number: u64) -> MemberState {
    MemberState {
        connected_peers: None,
        is_out_of_reach: false,
        process_down: None,
        listed_as: None,
        member: Some(Member {
            id: Id(number),
            name: format!("e{number}"),
            peer_urls: vec![format!("http://10.0.0.{number}:2380")],
            client_urls: vec![format!("http://10.0.0.{number}:2379")],
            learner: false,
        }),
        host: Some(format!("h{number}")),
        endpoint: format!("http://10.0.0.{number}:2379"),
        standing: MemberHealth::Healthy,
        role: Some(if number == 1 { Role::Leader } else { Role::Follower }),
        version: Some("3.5.35".parse().unwrap()),
        latency_ms: Some(1.0),
        fsync_ms: None,
        db_size: Some(20_480),
        db_size_in_use: Some(16_384),
        db_quota: None,
        raft_term: Some(2),
        raft_index: Some(10_000),
        raft_applied_index: Some(10_000),
        revision: Some(5),
        alarms: Some(Vec::new()),
        leader: Some(Id(1)),
        cluster_id: Some(Id(77)),
        certificate_not_after: None,
        trusted_ca: None,
        own_list: MemberListView::Same,
        cause: None,
    }
}

/// Not reached, for this reason.
fn gone(number: u64, kind: CauseKind, message: &str) -> MemberState {
    MemberState {
        standing: MemberHealth::Unreachable,
        role: None,
        version: None,
        latency_ms: None,
        db_size: None,
        raft_term: None,
        raft_index: None,
        raft_applied_index: None,
        alarms: None,
        leader: None,
        cause: Some(Cause::new(kind, message)),
        ..row(number)
    }
}

fn showing(symptom: Symptom, mut state: MemberState) -> MemberState {
    state.cause.as_mut().unwrap().symptom = Some(symptom);
    state
}

fn refused(number: u64) -> MemberState {
    showing(Symptom::ConnectionRefused, gone(number, CauseKind::Connect, "nothing listens there"))
}

fn silent(number: u64) -> MemberState {
    gone(number, CauseKind::Timeout, "no answer to the connection attempt within 3 s")
}

fn leaderless(number: u64) -> MemberState {
    MemberState {
        standing: MemberHealth::Unhealthy,
        leader: None,
        cause: Some(Cause::new(CauseKind::Etcd, "it knows no leader")),
        ..row(number)
    }
}

fn evidence(quorum_verified: bool, members: Vec<MemberState>) -> Evidence {
    Evidence {
        observed: Observed {
            cluster_id: Some(Id(77)),
            leader: members.iter().find_map(|state| state.leader),
            quorum_verified,
            read_revision: quorum_verified.then_some(5),
            member_list_known: true,
            members,
            ..Observed::default()
        },
        ..Evidence::default()
    }
}

fn judge(evidence: &Evidence) -> Health {
    judge_in(&cluster(), evidence)
}

/// Each problem names a command or a flag to type.
fn judge_in(cluster: &ClusterConfig, evidence: &Evidence) -> Health {
    let around = Circumstances { now: "2026-11-20T12:00:00Z".parse().unwrap(), inventory: true, voters: None };
    let health = verdict(evidence, cluster, around);
    for problem in health.report.problems() {
        assert_eq!(
            problem.hint.to_string().matches("etcdops ").count(),
            problem.hint.commands().count(),
            "{problem:?}"
        );
        let command = ["etcdops ", "etcdctl ", "--"];
        let named = command.iter().any(|command| problem.hint.to_string().contains(command));
        assert!(named, "no command: {} -> {}", problem.text, problem.hint);
    }
    health
}

fn service(active: &str, log: &[&str]) -> ServiceState {
    ServiceState {
        unit: UnitState { exists: true, active: active.into(), ..UnitState::default() },
        logs: LogExcerpts { last: log.iter().map(ToString::to_string).collect(), ..LogExcerpts::default() },
        ..ServiceState::default()
    }
}

fn hints(health: &Health) -> String {
    let all: Vec<String> =
        health.report.problems().map(|problem| format!("{} -> {}", problem.text, problem.hint)).collect();
    all.join("\n")
}

#[test]
fn the_table_of_verdicts() {
    use ClusterVerdict::{Degraded, Healthy, NoQuorum, Unknown};
    let cases: Vec<(&str, bool, Vec<MemberState>, ClusterVerdict)> = vec![
        ("all well", true, vec![row(1), row(2), row(3)], Healthy),
        ("one down", true, vec![row(1), row(2), refused(3)], Degraded),
        ("the bastion is cut off from two", true, vec![row(1), silent(2), silent(3)], Degraded),
        ("one alone, two down", false, vec![leaderless(1), refused(2), refused(3)], NoQuorum),
        ("one alone, one out of reach", false, vec![leaderless(1), refused(2), silent(3)], NoQuorum),
        ("one alone, two may serve without it", false, vec![leaderless(1), silent(2), silent(3)], NoQuorum),
        ("a follower knows a leader, reads fail", false, vec![row(2), silent(1), silent(3)], Unknown),
        ("no member answers", false, vec![silent(1), silent(2), silent(3)], Unknown),
        ("all refuse", false, vec![refused(1), refused(2), refused(3)], Unknown),
        ("no members at all", false, vec![], Unknown),
        ("one alone", true, vec![row(1)], Healthy),
    ];
    for (what, verified, members, expected) in cases {
        assert_eq!(judge(&evidence(verified, members)).verdict, expected, "{what}");
    }
}

#[test]
fn quorum_counts_voters_only() {
    let mut learner = row(4);
    learner.member.as_mut().unwrap().learner = true;
    learner.role = Some(Role::Learner);
    let health = judge(&evidence(true, vec![row(1), row(2), row(3), learner]));
    let expected = Quorum { voters: 3, healthy: 3, needed: 2, tolerates: 1 };
    assert_eq!((health.verdict, health.quorum), (ClusterVerdict::Healthy, expected));
    let health = judge(&evidence(true, vec![row(1), row(2), refused(3)]));
    assert_eq!(health.quorum.tolerates, 0);
}

#[test]
fn a_mute_member_means_no_quorum_and_not_unknown() {
    let mut evidence = evidence(false, vec![silent(1), refused(2), refused(3)]);
    evidence.stalled_endpoints = vec!["http://10.0.0.1:2379".to_owned()];
    assert_eq!(judge(&evidence).verdict, ClusterVerdict::NoQuorum);
}

/// Where the peer port cannot be asked, because it has changed, the unit shows that they wait for each other.
#[test]
fn silent_members_whose_units_never_became_ready_have_no_quorum() {
    let mut evidence = evidence(false, vec![silent(1), silent(2), silent(3)]);
    for host in ["h1", "h2", "h3"] {
        let mut starting = service("activating", &[]);
        starting.process.main_pid = Some(7);
        evidence.services.insert(host.to_owned(), Ok(starting));
    }
    let health = judge(&evidence);
    assert_eq!(health.verdict, ClusterVerdict::NoQuorum);
    assert_eq!(health.problems().len(), 1, "{}", hints(&health));
    assert_contains(&health.problems()[0].hint.to_string(), "etcdops logs h1 h2 h3");
}

#[test]
fn an_unreachable_majority_leads_to_recover_only_as_the_last_resort() {
    let mut off = evidence(false, vec![leaderless(1), silent(2), silent(3)]);
    for host in ["h2", "h3"] {
        off.services.insert(host.to_owned(), Err(CallError::new(Fault::Timeout, "inspect", host, "timed out")));
    }
    let health = judge(&off);
    assert_eq!(
        (health.problems().len(), health.problems()[0].code),
        (1, Code::MajorityUnreachable),
        "{}",
        hints(&health)
    );
    let offered = health.problems()[0].hint.suggestions();
    assert_eq!((offered.len(), offered[0].argv.join(" ")), (1, "etcdops recover".to_owned()));
    assert_eq!(offered[0].when.as_deref(), Some("If they are gone for good"));
    let unknown = judge(&evidence(false, vec![silent(1), silent(2), silent(3)]));
    assert!(!hints(&unknown).contains("recover"), "{}", hints(&unknown));
}

#[test]
fn stopped_majority_means_quorum_is_lost() {
    let mut evidence = evidence(false, vec![refused(1), refused(2), silent(3)]);
    evidence.services.insert("h1".to_owned(), Ok(service("inactive", &[])));
    assert_eq!(judge(&evidence).verdict, ClusterVerdict::Unknown);
    evidence.services.insert("h2".to_owned(), Ok(service("failed", &[])));
    assert_eq!(judge(&evidence).verdict, ClusterVerdict::NoQuorum);
    // The last one still follows the leader that it had: the units know better.
    evidence.observed.members[2] = MemberState { leader: Some(Id(1)), ..row(3) };
    assert_eq!(judge(&evidence).verdict, ClusterVerdict::NoQuorum);
    evidence.services.remove("h2");
    let health = judge(&evidence);
    assert_eq!((health.verdict, health.may_need_recovery()), (ClusterVerdict::Unknown, false));
}

#[test]
fn the_sick_are_explained_from_their_unit() {
    let mut evidence = evidence(true, vec![row(1), row(2), refused(3)]);
    let log = ["panic: tocommit(8) is out of range [lastIndex(0)]"];
    evidence.services.insert("h3".to_owned(), Ok(service("failed", &log)));
    let health = judge(&evidence);
    assert!(hints(&health).contains("disk was rolled back"), "{}", hints(&health));
    assert_contains(&hints(&health), "etcdops replace-member e3");
}

#[test]
fn the_only_member_is_recovered_and_never_replaced() {
    let log = ["panic: assertion failed: Page expected to be: 8, but self identifies as 0"];
    let mut crash_loop = service("activating", &log);
    crash_loop.unit.sub = "auto-restart".to_owned();
    for unit in [service("failed", &log), crash_loop] {
        let mut evidence = evidence(false, vec![refused(1)]);
        evidence.services.insert("h1".to_owned(), Ok(unit));
        let message = hints(&judge(&evidence));
        assert!(message.contains("etcdops recover") && !message.contains("replace-member"), "{message}");
    }
}

#[test]
fn lag_degrades_and_warnings_do_not() {
    let mut behind = row(2);
    behind.raft_applied_index = Some(1000);
    let health = judge(&evidence(true, vec![row(1), behind, row(3)]));
    assert_eq!(health.verdict, ClusterVerdict::Degraded);
    assert_contains(&hints(&health), "9000 raft entries behind");

    let mut other = row(2);
    other.version = Some("3.4.23".parse().unwrap());
    other.certificate_not_after = Some("2026-12-01T12:00:00Z".parse().unwrap());
    other.db_size = Some(1_900_000_000);
    let mut evidence = evidence(true, vec![row(1), other, row(3), row(4)]);
    evidence.v2.api = crate::op::v2::V2Api::Denied;
    let health = judge(&evidence);
    assert_eq!(health.verdict, ClusterVerdict::Healthy);
    for part in
        ["different versions: 3.4.23, 3.5.35", "expires in 11 days", "assumed default quota", "4 voters", "v2 data"]
    {
        assert!(hints(&health).contains(part), "no `{part}` in {}", hints(&health));
    }
    assert!(health.report.problems().all(|problem| problem.severity == Severity::Warning));
    assert!(hints(&health).contains("etcdops upgrade --to 3.5.35"));
}

#[test]
fn a_configured_quota_is_believed() {
    let mut big = row(2);
    big.db_size = Some(1_900_000_000);
    big.version = Some("3.6.16".parse().unwrap());
    big.db_quota = Some(8 << 30);
    let health = judge(&evidence(true, vec![row(1), big, row(3)]));
    assert!(!hints(&health).contains("% full"), "{}", hints(&health));
}

#[test]
fn only_known_facts_are_reported_without_permissions() {
    let denied = |number| gone(number, CauseKind::Auth, "etcdserver: user name is empty");
    let mut evidence = evidence(false, vec![denied(1), denied(2)]);
    evidence.observed.member_list_known = false;
    evidence.read_denied = true;
    let health = judge(&evidence);
    assert_eq!(health.verdict, ClusterVerdict::Unknown);
    assert!(health.problems()[0].hint.to_string().contains("--user"), "{}", hints(&health));
}
