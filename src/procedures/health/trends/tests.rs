use super::*;
use crate::cluster::metrics::OpenFiles;
use crate::cluster::observed::Observed;
use crate::observe::sample::{assert_contains, member};

/// Three members, of which the first is changed. Each check is a minute after the last.
struct Checks {
    evidence: Evidence,
    service: ServiceState,
    last: Option<Checkpoint>,
    now: Timestamp,
    is_healthy: bool,
    is_planned: bool,
}

impl Checks {
    /// After one check without a finding.
    fn begun() -> Self {
        let row = |number: u64| MemberState {
            member: Some(member(number)),
            host: Some(format!("etcd-{number}")),
            standing: MemberHealth::Healthy,
            raft_term: Some(2),
            latency_ms: Some(3.0),
            version: "3.4.23".parse().ok(),
            ..MemberState::unreachable(&format!("http://etcd-{number}:2379"))
        };
        let observed = Observed { cluster_id: Some(Id(7)), members: (1..=3).map(row).collect(), ..Observed::default() };
        let mut checks = Self {
            evidence: Evidence { observed, ..Evidence::default() },
            service: ServiceState::default(),
            last: None,
            now: Timestamp::UNIX_EPOCH,
            is_healthy: true,
            is_planned: false,
        };
        checks.process(100, 200.0, 100_000);
        assert_eq!(checks.codes(), []);
        checks
    }

    fn process(&mut self, started: u32, fsync_seconds: f64, fsyncs: u32) {
        let text = format!("{START_TIME} {started}\n{WAL_FSYNC}_sum {fsync_seconds}\n{WAL_FSYNC}_count {fsyncs}\n");
        self.evidence.metrics.insert("http://etcd-1:2379".to_owned(), Metrics::parse(&text));
    }

    fn first(&mut self) -> &mut MemberState {
        &mut self.evidence.observed.members[0]
    }

    fn check(&mut self) -> Trends {
        self.now += SignedDuration::from_mins(1);
        let hosts = [("etcd-1".to_owned(), Ok(self.service.clone()))];
        let reading = Reading {
            evidence: &self.evidence,
            hosts: &hosts,
            now: self.now,
            is_healthy: self.is_healthy,
            was_planned: &|_| self.is_planned,
        };
        let trends = compare(&reading, self.last.as_ref());
        self.last = serde_json::from_str(&serde_json::to_string(&trends.next).unwrap()).unwrap();
        let mut hints =
            trends.problems.iter().map(|problem| &problem.hint).chain(trends.notes.iter().map(|note| &note.hint));
        assert!(hints.all(|hint| hint.commands().any(|command| command.name() == "diagnose")));
        trends
    }

    fn codes(&mut self) -> Vec<Code> {
        self.check().problems.iter().map(|problem| problem.code).collect()
    }
}

#[test]
fn the_fsync_time_is_that_since_the_last_check() {
    let mut checks = Checks::begun();
    checks.process(100, 210.0, 100_100);
    assert_eq!(checks.codes(), [], "a loaded machine");
    checks.process(100, 254.1, 100_163);
    assert_contains(&checks.check().problems[0].text, "etcd-1 takes 700 ms");
    assert_eq!(checks.codes(), [Code::FsyncSlow], "no write since");
    checks.process(100, 254.8, 100_164);
    assert_eq!(checks.codes(), [Code::FsyncSlow], "one more slow write");
    checks.process(100, 254.9, 100_200);
    assert_eq!(checks.codes(), []);
    checks.process(100, 255.5, 100_201);
    assert_eq!(checks.codes(), [], "one outlier");
}

#[test]
fn a_slow_fsync_is_found_at_the_first_check_and_expires_without_writes() {
    let mut checks = Checks::begun();
    checks.last = None;
    checks.process(100, 37.7, 63);
    assert_eq!(checks.codes(), [Code::FsyncSlow]);
    checks.now += SignedDuration::from_mins(10);
    assert_eq!(checks.codes(), []);
}

#[test]
fn elections_are_reported_once_and_not_before_the_outage_is_over() {
    let mut checks = Checks::begun();
    checks.first().raft_term = Some(33);
    checks.is_healthy = false;
    assert_eq!(checks.codes(), []);
    checks.is_healthy = true;
    let problem = checks.check().problems.remove(0);
    assert_contains(&problem.text, "31 elections since the last check, 2 minutes ago");
    assert_contains(&problem.hint.to_string(), "pre-vote");
    checks.first().raft_term = Some(34);
    let single = checks.check();
    assert_eq!((single.problems.len(), single.notes.len()), (0, 1));
}

#[test]
fn crashes_are_a_warning_and_other_restarts_a_note() {
    let mut checks = Checks::begun();
    checks.service.unit.restarts = 5;
    checks.process(200, 0.1, 9);
    assert_contains(&checks.check().problems[0].text, "etcd-1 crashed or was killed, and restarted 5 times");
    checks.service.unit.restarts = 0;
    checks.process(300, 0.1, 9);
    let by_hand = checks.check();
    assert_eq!((by_hand.problems.len(), by_hand.notes.len()), (0, 1));
}

#[test]
fn a_run_or_another_cluster_explains_elections_and_restarts() {
    for is_planned in [true, false] {
        let mut checks = Checks::begun();
        checks.is_planned = is_planned;
        checks.evidence.observed.cluster_id = Some(Id(if is_planned { 7 } else { 8 }));
        checks.first().raft_term = Some(9);
        checks.service.unit.restarts = 2;
        let trends = checks.check();
        assert_eq!((trends.problems, trends.notes), (Vec::new(), Vec::new()));
    }
}

#[test]
fn descriptors_are_read_from_the_host_of_an_unreachable_member() {
    let mut checks = Checks::begun();
    checks.evidence.metrics.clear();
    checks.is_healthy = false;
    checks.service.process.open_files = Some(OpenFiles { open: 908, limit: 1024 });
    assert_eq!(checks.codes(), [Code::FileDescriptorsLow]);
}

#[test]
fn a_member_is_slow_only_in_comparison_with_the_others() {
    let mut checks = Checks::begun();
    checks.first().latency_ms = Some(2941.0);
    assert_eq!(checks.codes(), [Code::MemberSlow]);
    checks.evidence.observed.members[1].latency_ms = Some(900.0);
    assert_eq!(checks.codes(), []);
}
