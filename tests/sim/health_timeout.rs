//! The timeout limits a whole check, however many calls hang, and nothing but evidence ends a wait sooner.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Mutex;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use etcdops::base::duration::Span;
use etcdops::cluster::host::ClusterConfig;
use etcdops::cluster::observed::MemberHealth;
use etcdops::observe::slow_members::{Deadline, SlowMembers, WaitResult};
use etcdops::observe::{Depth, observe, observe_with_evidence};
use etcdops::op::{Call, CallError, CallTarget, EtcdOp, Fault, ProgressSink};
use etcdops::procedures::health::examine::{Request, examine};
use etcdops::procedures::health::verdict::ClusterVerdict;
use etcdops::transport::{FutureReply, Responsiveness, Transport};
use jiff::Timestamp;

use crate::world::World;

const TIMEOUT: Span = Span::seconds(10);
const LONG_TIMEOUT: Span = Span::seconds(30);
const TICK: Duration = Duration::from_millis(1);

/// The time that a call needs, given the time since the test began.
type Delay = fn(&CallTarget, Duration) -> Duration;

const FOREVER: Duration = Duration::from_hours(1);

/// A cluster in which some calls are slow. It has a clock of its own, because the world's clock can jump before all parallel calls have started.
struct Delayed {
    world: World,
    delay: Delay,
    elapsed: Mutex<Duration>,
    responsiveness: Mutex<BTreeMap<String, Responsiveness>>,
}

impl Delayed {
    fn new(delay: Delay) -> (Self, ClusterConfig) {
        let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
        (Self { world, delay, elapsed: Mutex::default(), responsiveness: Mutex::default() }, cluster)
    }

    fn elapsed(&self) -> Duration {
        *self.elapsed.lock().unwrap()
    }

    fn drive<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            if let Poll::Ready(result) = work.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                return result;
            }
            *self.elapsed.lock().unwrap() += TICK;
            if self.elapsed().subsec_millis() == 0 {
                self.world.advance(Duration::from_secs(1));
            }
        }
    }

    /// Surveys the cluster as a plan does, and waits for slow members.
    fn wait(&self, cluster: &ClusterConfig, dead: &[String]) -> WaitResult {
        self.drive(async {
            let deadline = Deadline::start(self, LONG_TIMEOUT);
            let evidence = observe_with_evidence(cluster, self, LONG_TIMEOUT, Depth::Brief).await;
            SlowMembers::find(&evidence, dead, self, deadline).await.wait().await
        })
    }

    fn count_healthy(&self, cluster: &ClusterConfig, depth: Depth) -> usize {
        let observed = self.drive(observe(cluster, self, LONG_TIMEOUT, depth));
        observed.members.iter().filter(|state| state.standing == MemberHealth::Healthy).count()
    }
}

impl Transport for Delayed {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> FutureReply<'a> {
        let delay = (self.delay)(&call.to, self.elapsed());
        Box::pin(async move {
            self.pause(delay.min(call.timeout.0)).await;
            if delay >= call.timeout.0 {
                return Err(CallError::new(Fault::Timeout, "wait", "test", "no response"));
            }
            self.world.perform(call, watch).await
        })
    }

    fn responsiveness(&self, url: &str) -> Responsiveness {
        self.responsiveness.lock().unwrap().get(url).copied().unwrap_or_default()
    }

    fn set_responsiveness(&self, url: &str, responsiveness: Responsiveness) {
        self.responsiveness.lock().unwrap().insert(url.to_owned(), responsiveness);
    }

    fn now(&self) -> Timestamp {
        Timestamp::UNIX_EPOCH + self.elapsed()
    }

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        let end = self.elapsed() + how_long;
        Box::pin(poll_fn(move |context| {
            context.waker().wake_by_ref();
            if self.elapsed() < end { Poll::Pending } else { Poll::Ready(()) }
        }))
    }
}

fn delay_if(condition: bool, delay: Duration) -> Duration {
    if condition { delay } else { Duration::ZERO }
}

fn is_to_etcd_2(to: &CallTarget) -> bool {
    matches!(to, CallTarget::Etcd { endpoint, .. } if endpoint.contains("etcd-2"))
}

#[test]
fn calls_that_hang_share_one_timeout() {
    let everything: Delay = |_, _| FOREVER;
    let etcd: Delay = |to, _| delay_if(!matches!(to, CallTarget::Host { .. }), FOREVER);
    for (name, delay) in [("everything", everything), ("etcd", etcd)] {
        for depth in [Depth::Brief, Depth::Thorough] {
            let (transport, cluster) = Delayed::new(delay);
            let found = transport.drive(examine(&cluster, &transport, Request::new(TIMEOUT, depth)));

            assert!(transport.elapsed() < TIMEOUT.0 + Duration::from_millis(200), "{name} hangs, {depth:?}");
            assert_ne!(found.health.verdict, ClusterVerdict::Healthy, "{name} hangs, {depth:?}");
        }
    }
}

#[test]
fn a_slow_member_gets_the_whole_timeout() {
    let cut_off: Delay = |to, elapsed| delay_if(is_to_etcd_2(to), Duration::from_secs(28).saturating_sub(elapsed));
    let always_slow: Delay = |to, _| delay_if(is_to_etcd_2(to), Duration::from_secs(6));
    for delay in [cut_off, always_slow] {
        let (transport, cluster) = Delayed::new(delay);

        assert_eq!(transport.wait(&cluster, &[]), WaitResult::Changed);
        assert_eq!(transport.count_healthy(&cluster, Depth::Brief), 3);
        assert_eq!(transport.count_healthy(&cluster, Depth::Thorough), 3);
    }
}

#[test]
fn a_member_that_its_peers_see_is_awaited_once() {
    let (transport, cluster) = Delayed::new(|to, _| delay_if(is_to_etcd_2(to), FOREVER));

    assert_eq!(transport.wait(&cluster, &[]), WaitResult::SeenOnlyByPeers);
    assert_eq!(transport.elapsed().as_secs(), 30);

    assert_eq!(transport.wait(&cluster, &[]), WaitResult::Unchanged);
    assert!(transport.elapsed().as_secs() <= 31, "{:?}", transport.elapsed());
    let observed = transport.drive(observe(&cluster, &transport, LONG_TIMEOUT, Depth::Brief));
    assert!(observed.on_host("etcd-2").unwrap().has_connected_peers());
}

#[test]
fn a_member_that_is_lost_or_declared_dead_does_not_use_up_the_timeout() {
    for is_lost in [true, false] {
        let (transport, cluster) = Delayed::new(|to, _| delay_if(is_to_etcd_2(to), FOREVER));
        let mut dead = Vec::new();
        if is_lost {
            transport.world.power_off("etcd-2");
            transport.world.advance(Duration::from_secs(10));
        } else {
            dead.push("etcd-2".to_owned());
        }

        assert_eq!(transport.wait(&cluster, &dead), WaitResult::Unchanged);
        assert!(transport.elapsed().as_secs() <= 3, "{:?}", transport.elapsed());
    }
}

#[test]
fn a_late_read_is_retried() {
    fn is_read(to: &CallTarget) -> bool {
        matches!(to, CallTarget::Etcd { op: EtcdOp::LinearizableRead, .. })
    }
    let on_all: Delay = |to, _| delay_if(is_read(to), Duration::from_secs(4));
    let on_one: Delay = |to, _| delay_if(is_read(to) && is_to_etcd_2(to), Duration::from_secs(4));

    for delay in [on_all, on_one] {
        for depth in [Depth::Brief, Depth::Thorough] {
            let (transport, cluster) = Delayed::new(delay);
            assert_eq!(transport.count_healthy(&cluster, depth), 3, "{depth:?}");
        }
    }
}
