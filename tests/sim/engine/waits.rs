//! Waits: their conditions, limits and ends, in the simulated world and in simulated time.

use super::fault_injection::{At, is_done, told};
use super::*;
use etcdops::op::{CallError, EtcdOp, EtcdResponse, Fault, Reply};
use etcdops::step::Invocation;

/// Here the joiner receives the database.
const RECEIVES: At = At::Waits("new/join/joined/start");

/// `add-member` on a cluster of three, whose new member takes so long to receive the database.
fn joining(version: &str, takes: Duration) -> (World, Plan) {
    let version = version.parse().unwrap();
    let (world, cluster) = World::of(version, 3).spare(1).catch_up(takes).build();
    let parameters = BTreeMap::from([("host".to_owned(), json!("etcd-4")), ("take_backup".to_owned(), json!(false))]);
    let plan = planned(&world, &cluster, "add-member", &parameters).unwrap_or_else(|reason| panic!("{reason:#?}"));
    (world, *plan)
}

#[test]
fn an_expectation_reads_the_output_of_its_own_call() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    let mut plan = planned(&world, &cluster, "backup", &BTreeMap::new()).unwrap();
    let with = json!({ "is": { "$late": "${{ take#name }}" } });
    plan.steps[0].calls[0].expect = vec![Invocation { name: "backup".to_owned(), with }];
    let ending = carried_out(&world, &plan, &KeptJournal::until(usize::MAX)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
}

#[test]
fn wait_stops_if_the_joiner_exits_while_catching_up() {
    let (world, plan) = joining("3.5.35", Duration::from_secs(1200));
    let told = told(&world, &plan, RECEIVES, |world| world.stop_etcd("etcd-4"));
    assert_eq!(told.ending.outcome, RunOutcome::Failed, "{:?}", told.ending);
    assert!(told.seconds < 60, "waited {} s", told.seconds);
    let (reason, hint) = told.failed.unwrap();
    assert!(
        reason.contains(
            "has started: etcd on etcd-4 is inactive with status 0. Last log line: received signal: terminated"
        ),
        "{reason}"
    );
    assert_eq!(hint.as_deref(), Some("on etcd-4: journalctl -u etcd, then systemctl start etcd"));
    assert!(told.ending.text().contains("etcdops resume"), "{:?}", told.ending);
}

#[test]
fn wait_stops_if_the_joiner_loses_power_while_catching_up() {
    let (world, plan) = joining("3.5.35", Duration::from_secs(1200));
    let told = told(&world, &plan, RECEIVES, |world| world.power_off("etcd-4"));
    assert_eq!(told.ending.outcome, RunOutcome::Failed, "{:?}", told.ending);
    assert!((30..90).contains(&told.seconds), "waited {} s", told.seconds);
    let (reason, hint) = told.failed.unwrap();
    assert!(reason.contains("has started: etcd-4 is down or unreachable"), "{reason}");
    assert!(hint.unwrap().contains("power and network of etcd-4"));
    assert!(told.ending.text().contains("etcdops resume"), "{:?}", told.ending);
}

#[test]
fn restore_fails_early_if_a_host_loses_power() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    world.take_backup("early");
    let plan = planned(&world, &cluster, "recover-from-backup", &BTreeMap::new()).unwrap();
    let told = told(&world, &plan, At::Begins("/restore"), |world| world.power_off("etcd-2"));
    assert_eq!(told.ending.outcome, RunOutcome::Failed, "{:?}", told.ending);
    assert!((30..90).contains(&told.seconds), "waited {} s", told.seconds);
    let (reason, _) = told.failed.unwrap();
    assert!(reason.contains("etcd-2 is down or unreachable"), "{reason}");
    assert_eq!(world.model().healthy_voters(), 2, "nothing had been stopped");
}

#[test]
fn wait_stops_after_five_minutes_without_progress() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    let hosts = BTreeMap::from([("hosts".to_owned(), json!("etcd-3"))]);
    let plan = planned(&world, &cluster, "restart", &hosts).unwrap_or_else(|reason| panic!("{reason:#?}"));
    let timeout = plan.steps.iter().find(|step| step.path.ends_with("/back")).unwrap().within;
    assert!(timeout.unwrap().0 >= Duration::from_secs(600));
    let told = told(&world, &plan, At::Begins("/back"), |world| world.isolate_from_peers("etcd-3"));
    assert_eq!(told.ending.outcome, RunOutcome::Failed, "{:?}", told.ending);
    assert!((300..360).contains(&told.seconds), "waited {} s", told.seconds);
    let (reason, hint) = told.failed.unwrap();
    assert!(reason.contains("no progress for 5m"), "{reason}");
    assert_eq!(hint.as_deref(), Some("etcdops logs etcd-3"));
}

#[test]
fn slowly_progressing_joiner_is_awaited_beyond_the_timeout() {
    let takes = Duration::from_secs(1200);
    let (world, plan) = joining("3.5.35", takes);
    let step = plan.steps.iter().find(|step| step.path == "new/join/joined/start");
    let timeout = step.unwrap().within.unwrap().0;
    let told = told(&world, &plan, RECEIVES, |_| {});
    is_done(&told);
    assert!(timeout * 5 < takes && told.seconds >= 1200, "{} s", told.seconds);
    assert_eq!(world.check_invariants(), Vec::<String>::new());
}

#[test]
fn restore_fails_if_clients_still_run_after_their_stop_command() {
    let (world, mut cluster) = World::of("3.5.35".parse().unwrap(), 3).writer().build();
    world.take_backup("early");
    // It ends with 0, and stops nothing.
    cluster.clients.as_mut().unwrap().stop = "true".to_owned();
    let plan = planned(&world, &cluster, "recover-from-backup", &BTreeMap::new()).unwrap();
    let told = told(&world, &plan, At::Begins("none"), |_| {});
    assert_eq!(told.ending.outcome, RunOutcome::Failed, "{:?}", told.ending);
    let (reason, _) = told.failed.unwrap();
    assert!(reason.contains("the check reports that clients are not stopped"), "{reason}");
    assert_eq!(world.model().healthy_voters(), 3, "no etcd is stopped before the clients are");
}

#[test]
fn failed_guard_has_a_hint_with_the_flag_to_use() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 5).build();
    for host in ["etcd-1", "etcd-2", "etcd-3", "etcd-4", "etcd-5"] {
        world.stop_etcd(host);
    }
    for host in ["etcd-3", "etcd-4", "etcd-5"] {
        world.wipe_data(host);
    }
    let survivor = BTreeMap::from([("survivor".to_owned(), json!("etcd-1"))]);
    let plan =
        planned(&world, &cluster, "recover-from-survivor", &survivor).unwrap_or_else(|reason| panic!("{reason:#?}"));
    let told = told(&world, &plan, At::Begins("/forced/start"), |world| {
        world.power_off("etcd-2");
    });
    assert_eq!(told.ending.outcome, RunOutcome::Failed, "{:?}", told.ending);
    let (reason, hint) = told.failed.unwrap();
    assert!(reason.contains("a safety check failed") && reason.contains("may be newer"), "{reason}");
    assert_eq!(hint.as_deref(), Some("make the host reachable or, if it is gone for good: --dead etcd-2"));
}

/// The refusal occurred, and the run waited it out.
fn waited_out(version: &str, step: &'static str, refusal: &str, hand: fn(&World)) {
    let (world, plan) = joining(version, Duration::from_secs(2));
    world.start_trace();
    let told = told(&world, &plan, At::Begins(step), hand);
    let trace = world.trace();
    assert!(trace.iter().any(|line| line.contains(refusal)), "etcd has not refused:\n{}", trace.join("\n"));
    is_done(&told);
    assert_eq!(world.model().healthy_voters(), 4);
    assert_eq!(world.check_invariants(), Vec::<String>::new());
}

#[test]
fn an_addition_waits_until_a_restarted_member_counts_as_healthy() {
    for version in ["3.4.23", "3.5.35", "3.7.3"] {
        waited_out(version, "new/join/joined/add", "unhealthy cluster", |world| {
            world.kill_etcd("etcd-3");
            // It answers, and is connected for less than five seconds.
            world.advance(Duration::from_secs(2));
        });
    }
}

#[test]
fn join_after_a_survivor_recovery_retries_promptly_and_sparingly() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        world.stop_etcd(host);
    }
    for host in ["etcd-2", "etcd-3"] {
        world.wipe_data(host);
    }
    let plan = planned(&world, &cluster, "recover-from-survivor", &BTreeMap::new()).unwrap();
    world.start_trace();
    let told = told(&world, &plan, At::Begins("grow"), |_| {});
    is_done(&told);
    let trace = world.trace();
    let refused: Vec<_> = trace.iter().filter(|line| line.contains("unhealthy cluster")).collect();
    assert!((1..=20).contains(&refused.len()), "{refused:#?}");
    // It has to wait five seconds.
    assert!(told.seconds < 20, "{} s", told.seconds);
}

#[test]
fn a_promotion_waits_until_the_leader_counts_the_learner_as_in_sync() {
    for version in ["3.4.23", "3.5.35", "3.7.3"] {
        waited_out(version, "new/join/joined/promote", "which is in sync with leader", |world| {
            world.kill_etcd("etcd-4");
        });
    }
}

#[test]
fn addition_retries_while_etcd_rejects_the_id_of_a_removed_member() {
    for version in ["3.4.23", "3.5.35", "3.7.3"] {
        waited_out(version, "new/join/joined/add", "member not found", |world| {
            // Both within one second, in which the same URL has the same ID.
            let begun = u64::try_from(world.now().as_millisecond() % 1000).unwrap();
            world.advance(Duration::from_millis(1000 - begun));
            let endpoint = format!("http://{}:2379", world.leader().unwrap());
            let ask = |op| {
                let to = CallTarget::Etcd { endpoint: endpoint.clone(), op };
                let call = Call { to, timeout: Span::seconds(10) };
                world.drive(world.perform(&call, &NoProgress)).unwrap().unwrap()
            };
            let peer_urls = vec!["http://etcd-4:2380".to_owned()];
            let added = ask(EtcdOp::MemberAdd { peer_urls, learner: true });
            let Reply::Etcd(EtcdResponse::Added { id, .. }) = added else {
                panic!("{added:?}");
            };
            ask(EtcdOp::MemberRemove { id });
        });
    }
}

/// The world, in which one host takes so long for each answer; and when a way between peers was tried first.
struct Deferred<'a> {
    world: &'a World,
    host: &'static str,
    takes: Duration,
    tried: Mutex<Option<jiff::Timestamp>>,
}

/// Notes when each host began to listen on its peer port, and when another host began to connect to such a listener.
struct PeerPorts<'a> {
    inner: Deferred<'a>,
    listened: Mutex<Vec<(String, jiff::Timestamp)>>,
    connected: Mutex<Vec<(String, jiff::Timestamp)>>,
}

impl Transport for PeerPorts<'_> {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> transport::FutureReply<'a> {
        match &call.to {
            CallTarget::Host { op: HostOp::PeerListen(listen), .. } => {
                self.listened.lock().unwrap().push((listen.address.clone(), self.now()));
            }
            CallTarget::Host { op: HostOp::PeerReach(reach), .. } if reach.retry_refused => {
                self.connected.lock().unwrap().push((reach.address.clone(), self.now()));
            }
            _ => {}
        }
        self.inner.perform(call, watch)
    }

    fn now(&self) -> jiff::Timestamp {
        self.inner.now()
    }

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        self.inner.pause(how_long)
    }
}

impl Transport for Deferred<'_> {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> transport::FutureReply<'a> {
        Box::pin(async move {
            match &call.to {
                CallTarget::Host { host, .. } if host == self.host => {
                    let until = self.now() + self.takes.min(call.timeout.0);
                    // In small steps: who begins to wait meanwhile has a turn.
                    while self.now() < until {
                        self.world.pause(Duration::from_millis(10)).await;
                    }
                    if call.timeout.0 < self.takes {
                        return Err(CallError::new(Fault::Timeout, "look", host, "timed out"));
                    }
                }
                CallTarget::Host { op: HostOp::PeerReach(_), .. } => {
                    self.tried.lock().unwrap().get_or_insert_with(|| self.now());
                }
                _ => {}
            }
            self.world.perform(call, watch).await
        })
    }

    fn now(&self) -> jiff::Timestamp {
        self.world.now()
    }

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        self.world.pause(how_long)
    }
}

#[test]
fn planning_tests_peer_ports_while_it_waits_for_a_slow_host() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).spare(1).build();
    world.power_off("etcd-3");
    let parameters = BTreeMap::from([("member".to_owned(), json!("etcd-3")), ("host".to_owned(), json!("etcd-4"))]);
    let late = Deferred { world: &world, host: "etcd-3", takes: Duration::from_secs(5), tried: Mutex::default() };
    let before = world.now();
    let prepared = through(&world, &late, &cluster, ("replace-member", &parameters), &[]);
    assert!(prepared.is_ok(), "{prepared:#?}");
    let seconds = |at: jiff::Timestamp| at.duration_since(before).as_secs_f64();
    let tried = seconds(late.tried.lock().unwrap().expect("the ways between peers were tried"));
    assert!(tried < 2.0, "after {tried} s");
    assert!(seconds(world.now()) >= 5.0, "the plan is made of what the host says");
}

/// The plan first guesses that the slow host is down, and tests the peer ports of the other new hosts without it.
#[test]
fn slow_host_finds_a_listener_for_its_late_peer_port_test() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).spare(3).build();
    let inner = Deferred { world: &world, host: "etcd-4", takes: Duration::from_secs(3), tried: Mutex::default() };
    let ports = PeerPorts { inner, listened: Mutex::default(), connected: Mutex::default() };
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/runbooks/examples/replace-hosts.yaml");
    let prepared = through(&world, &ports, &cluster, (example, &BTreeMap::new()), &[]);
    assert!(prepared.is_ok(), "{prepared:#?}");
    let (listened, connected) = (ports.listened.into_inner().unwrap(), ports.connected.into_inner().unwrap());
    assert!(connected.len() >= 9, "three members connect to each of three new hosts: {connected:?}");
    for (host, at) in &connected {
        let is_there = |(listener, since): &(String, jiff::Timestamp)| {
            listener == host && at.duration_since(*since).abs().as_secs() == 0
        };
        assert!(listened.iter().any(is_there), "nothing listened on {host} at {at}: {listened:?}");
    }
}

#[test]
fn a_host_under_load_does_not_prevent_a_plan() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    let loaded = Deferred { world: &world, host: "etcd-2", takes: Duration::from_secs(8), tried: Mutex::default() };
    let parameters = BTreeMap::from([("hosts".to_owned(), json!(["etcd-2"]))]);
    let prepared = through(&world, &loaded, &cluster, ("restart", &parameters), &[]);
    assert!(prepared.is_ok(), "{prepared:#?}");
}
