//! A check passes, fails or is not checked. What was not checked never counts as healthy.

use std::cell::RefCell;
use std::pin::Pin;
use std::sync::Mutex;
use std::time::Duration;

use etcdops::base::duration::Span;
use etcdops::cluster::host::ClusterConfig;
use etcdops::findings::problem::Code;
use etcdops::findings::{Check, Gap, Outcome};
use etcdops::observe::{Depth, Evidence};
use etcdops::op::{Call, CallError, CallTarget, EtcdOp, Fault, ProgressSink};
use etcdops::procedures::health::examine::{Examined, Request, examine};
use etcdops::procedures::health::verdict::{ClusterVerdict, Health};
use etcdops::procedures::health::{summary, unchecked};
use etcdops::transport::{FutureReply, Transport};
use etcdops::ui::health_view::render_nagios_line;

use crate::world::World;

const LIMIT: Span = Span::seconds(10);
const FOREVER: Duration = Duration::from_hours(1);
/// A call with this delay times out by itself.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(3500);

/// A simulated cluster in which some calls take longer, and time out if that exceeds their limit.
struct Delayed {
    world: World,
    cluster: ClusterConfig,
    delay: fn(&CallTarget) -> Duration,
    /// The host of each call over SSH.
    visits: Mutex<Vec<String>>,
    /// The host whose ports ignore TCP handshakes.
    silent: Option<&'static str>,
}

impl Delayed {
    fn new(version: &str, spares: usize, delay: fn(&CallTarget) -> Duration) -> Self {
        let (world, cluster) = World::of(version.parse().unwrap(), 3).spare(spares).build();
        Self {
            world,
            cluster: ClusterConfig { name: "prod".to_owned(), ..cluster },
            delay,
            visits: Mutex::default(),
            silent: None,
        }
    }

    fn examine(&self, request: Request<'_>) -> Examined {
        let found = self.world.drive(examine(&self.cluster, self, request)).unwrap();
        for check in Check::ALL {
            assert!(found.health.report.of(*check).next().is_some(), "{check:?} has no result");
        }
        found
    }

    /// The result, and the time that it took.
    fn timed(&self, depth: Depth) -> (Examined, Duration) {
        let started = self.world.now();
        let found = self.examine(Request::new(LIMIT, depth));
        (found, self.world.now().duration_since(started).unsigned_abs())
    }
}

impl Transport for Delayed {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> FutureReply<'a> {
        Box::pin(async move {
            if let CallTarget::Host { host, .. } = &call.to {
                self.visits.lock().unwrap().push(host.clone());
            }
            let delay = (self.delay)(&call.to);
            if !delay.is_zero() {
                self.world.pause(delay.min(call.timeout.0)).await;
            }
            if delay > call.timeout.0 || delay == CONNECT_TIMEOUT {
                return Err(CallError::new(Fault::Timeout, "wait", "test", "no response"));
            }
            self.world.perform(call, watch).await
        })
    }

    fn silent_for(&self, url: &str) -> Duration {
        if self.silent.is_some_and(|host| url.contains(host)) { FOREVER } else { Duration::ZERO }
    }

    fn now(&self) -> jiff::Timestamp {
        self.world.now()
    }

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        self.world.pause(how_long)
    }
}

fn on_host(to: &CallTarget, name: &str, delay: Duration) -> Duration {
    if matches!(to, CallTarget::Host { host, .. } if host == name) { delay } else { Duration::ZERO }
}

fn on_etcd(to: &CallTarget, hanging: &[EtcdOp]) -> Duration {
    if matches!(to, CallTarget::Etcd { op, .. } if hanging.contains(op)) { FOREVER } else { Duration::ZERO }
}

fn thorough<'a>() -> Request<'a> {
    Request::new(LIMIT, Depth::Thorough)
}

fn headline(found: &Examined) -> String {
    let (state, counts) = summary::headline(&found.health, &found.evidence.observed);
    format!("{state}: {counts}")
}

fn outcome<'a>(found: &'a Examined, check: Check, host: &str) -> &'a Outcome {
    &found.health.report.of(check).find(|result| result.concerns(host)).unwrap().outcome
}

#[test]
fn healthy_cluster_is_fully_checked_in_one_round_trip_per_host() {
    for version in ["3.4.23", "3.5.35", "3.6.16"] {
        let prod = Delayed::new(version, 0, |_| Duration::ZERO);
        let found = prod.examine(thorough());
        assert_eq!(headline(&found), "is healthy: 3 of 3 members up, can lose 1", "{:#?}", found.health);
        assert_eq!(unchecked::phrases(&found.health, &found.evidence.observed), [""; 0]);
        assert_eq!(prod.visits.lock().unwrap().len(), 3);
        assert_eq!(found.health.writes.accepted, None);
    }
}

#[test]
fn a_slow_host_gets_the_whole_time_limit_and_etcd_is_reported_first() {
    let prod = Delayed::new("3.5.35", 0, |to| on_host(to, "etcd-3", Duration::from_secs(6)));
    let (started, shown) = (prod.world.now(), RefCell::new(Vec::new()));
    let progress = |_: &Evidence, health: &Health, awaited: &[String]| {
        let is_early = prod.world.now().duration_since(started).as_secs() < 1;
        shown.borrow_mut().push((is_early, health.verdict, awaited.contains(&"etcd-3".to_owned())));
    };
    let found = prod.examine(Request { progress: Some(&progress), ..thorough() });
    assert_eq!(shown.borrow()[0], (true, ClusterVerdict::Healthy, true));
    assert_eq!(*outcome(&found, Check::DiskSpace, "etcd-3"), Outcome::Passed);
    assert_eq!(unchecked::failed_to_run(&found.health), []);
}

#[test]
fn a_host_that_times_out_is_named_and_the_cluster_is_not_plainly_healthy() {
    let prod = Delayed::new("3.5.35", 0, |to| on_host(to, "etcd-3", FOREVER));
    let found = prod.examine(thorough());
    let timed_out = Outcome::NotChecked(Gap::Failed("SSH timed out after 10s".to_owned()));
    for check in [Check::Configuration, Check::DataFiles, Check::DiskSpace] {
        assert_eq!(*outcome(&found, check, "etcd-3"), timed_out);
    }
    assert_eq!(*outcome(&found, Check::DiskSpace, "etcd-1"), Outcome::Passed);
    assert_eq!(headline(&found), "is healthy (partly checked): 3 of 3 members up, can lose 1 (unverified)");
    let line = render_nagios_line(&prod.cluster, &found.evidence.observed, &found.health, 1);
    assert!(line.contains("; not checked: ") && line.contains("of etcd-3 (SSH timed out after 10s)"), "{line}");
}

#[test]
fn a_dead_host_does_not_use_up_a_long_time_limit_but_a_slow_member_may() {
    let delay = |to: &CallTarget| {
        let is_etcd = !matches!(to, CallTarget::Host { .. }) && format!("{to:?}").contains("etcd-3");
        if is_etcd { Duration::from_secs(20) } else { Duration::ZERO }
    };
    for (silent, seconds) in [(Some("etcd-3"), 3..5), (None, 20..40)] {
        let prod = Delayed { silent, ..Delayed::new("3.5.35", 0, delay) };
        prod.world.power_off("etcd-3");
        let started = prod.world.now();
        let found = prod.examine(Request::new(Span::seconds(30), Depth::Thorough));
        let took = prod.world.now().duration_since(started).as_secs();
        assert!(seconds.contains(&took), "{silent:?}: {took} simulated seconds");
        assert_eq!(found.health.verdict, ClusterVerdict::Degraded);
    }
}

#[test]
fn a_host_without_sudo_is_not_checked() {
    let prod = Delayed::new("3.5.35", 0, |_| Duration::ZERO);
    prod.world.allow_sudo("etcd-2", false);
    let found = prod.examine(thorough());
    assert!(matches!(outcome(&found, Check::Configuration, "etcd-2"), Outcome::NotChecked(Gap::Failed(_))));
}

#[test]
fn a_silent_spare_host_is_no_alarm_and_is_not_waited_for() {
    let (found, took) = Delayed::new("3.5.35", 1, |to| on_host(to, "etcd-4", FOREVER)).timed(Depth::Thorough);
    assert_eq!(headline(&found), "is healthy: 3 of 3 members up, can lose 1");
    assert!(matches!(outcome(&found, Check::DiskSpace, "etcd-4"), Outcome::NotChecked(Gap::NotRequested(_))));
    assert!(took < Duration::from_secs(3), "{took:?}");
}

#[test]
fn checks_skipped_without_an_inventory_share_one_line() {
    let prod = Delayed::new("3.5.35", 0, |_| Duration::ZERO);
    let found = prod.examine(Request { inventory: false, ..thorough() });
    assert_eq!(headline(&found), "is healthy: 3 of 3 members up, can lose 1 (unverified)");
    let phrases = unchecked::phrases(&found.health, &found.evidence.observed);
    assert_eq!(phrases, ["hosts and peer connections (no inventory)"]);
    assert_eq!(prod.visits.lock().unwrap().len(), 0);
}

#[test]
fn verdict_is_unknown_if_members_are_up_but_no_read_succeeds() {
    let prod = Delayed::new("3.5.35", 0, |to| on_etcd(to, &[EtcdOp::LinearizableRead, EtcdOp::AlarmList]));
    let found = prod.examine(thorough());
    assert_eq!((found.health.verdict, found.health.writes.accepted), (ClusterVerdict::Unknown, None));
    assert_eq!(headline(&found), "is in an unknown state: 3 of 3 members up, but no read succeeds");
    assert!(found.health.has(Code::QuorumReadFailed) && !found.health.may_need_recovery());
    assert!(found.health.report.problems().all(|problem| problem.hint.commands().all(|one| one.name() != "recover")));
    let closing = summary::sentence("prod", &found.evidence.observed);
    assert_eq!(closing, "prod is in an unknown state: 3 of 3 members up, but no read succeeds.");
}

#[test]
fn a_write_is_accepted_only_if_it_was_tried() {
    let tried = |prod: &Delayed| prod.examine(Request { try_write: true, ..thorough() });
    let sound = tried(&Delayed::new("3.5.35", 0, |_| Duration::ZERO));
    assert_eq!(
        (sound.health.writes.accepted, outcome(&sound, Check::Writes, "etcd-1")),
        (Some(true), &Outcome::Passed)
    );

    let hanging = Delayed::new("3.5.35", 0, |to| on_etcd(to, &[EtcdOp::AlarmList]));
    assert_eq!(hanging.examine(thorough()).health.writes.accepted, None);
    let health = tried(&hanging).health;
    assert_eq!((health.verdict, health.writes.accepted), (ClusterVerdict::Degraded, Some(false)));
    assert!(health.has(Code::WriteFailed));
}

#[test]
fn a_tried_write_reveals_the_alarms_of_etcd_3_3() {
    let prod = Delayed::new("3.3.25", 0, |_| Duration::ZERO);
    prod.world.raise_alarm("etcd-2", "NOSPACE");
    assert!(matches!(outcome(&prod.examine(thorough()), Check::Writes, "etcd-1"), Outcome::NotChecked(_)));
    let found = prod.examine(Request { try_write: true, ..thorough() });
    assert_eq!((found.health.verdict, found.health.writes.accepted), (ClusterVerdict::Degraded, Some(false)));
    assert!(!summary::is_healthy(&found.evidence.observed), "the closing line of a run agrees");
}

#[test]
fn a_tried_write_goes_through_every_voter() {
    let prod = Delayed::new("3.5.35", 0, |_| Duration::ZERO);
    prod.world.make_leader("etcd-1");
    prod.world.drop_large_packets("etcd-3");
    let health = prod.examine(Request { try_write: true, ..thorough() }).health;
    assert!(health.has(Code::WriteFailed));
    assert_eq!(health.state(), "refuses all writes: the test write failed");
    assert_eq!(health.alert.unwrap().predicate(), "failed a test write");
}

#[test]
fn an_early_ssh_timeout_does_not_claim_the_time_limit() {
    let prod = Delayed::new("3.5.35", 0, |to| on_host(to, "etcd-3", CONNECT_TIMEOUT));
    let found = prod.examine(Request::new(Span::seconds(30), Depth::Thorough));
    assert_eq!(found.hosts[2].1.as_ref().err(), Some(&Gap::Failed("SSH timed out".to_owned())));
}
