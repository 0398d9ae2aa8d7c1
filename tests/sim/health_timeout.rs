//! The timeout of `health` limits the whole check, however many calls hang.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Mutex;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use etcdops::base::duration::Span;
use etcdops::observe::Depth;
use etcdops::op::{Call, CallError, CallTarget, Fault, ProgressSink};
use etcdops::procedures::health::examine::{Request, examine};
use etcdops::procedures::health::verdict::ClusterVerdict;
use etcdops::transport::{FutureReply, Transport};
use jiff::Timestamp;

use crate::world::World;

const TIMEOUT: Span = Span::seconds(10);
const TICK: Duration = Duration::from_millis(1);

/// A cluster in which some calls hang. It has a clock of its own, because the world's clock can jump before all parallel calls have started.
struct Hanging {
    world: World,
    hangs: fn(&CallTarget) -> bool,
    now: Mutex<Timestamp>,
}

impl Transport for Hanging {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> FutureReply<'a> {
        if !(self.hangs)(&call.to) {
            return self.world.perform(call, watch);
        }
        Box::pin(async move {
            self.pause(call.timeout.0).await;
            Err(CallError::new(Fault::Timeout, "wait", "test", "no response"))
        })
    }

    fn now(&self) -> Timestamp {
        *self.now.lock().unwrap()
    }

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        let end = self.now() + how_long;
        Box::pin(poll_fn(move |context| {
            context.waker().wake_by_ref();
            if self.now() < end { Poll::Pending } else { Poll::Ready(()) }
        }))
    }
}

#[test]
fn calls_that_hang_share_one_timeout() {
    let everything: fn(&CallTarget) -> bool = |_| true;
    let etcd: fn(&CallTarget) -> bool = |to| !matches!(to, CallTarget::Host { .. });
    for (name, hangs) in [("everything", everything), ("etcd", etcd)] {
        for depth in [Depth::Brief, Depth::Thorough] {
            let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
            let deadline = world.now() + TIMEOUT.0 + Duration::from_millis(200);
            let transport = Hanging { now: Mutex::new(world.now()), world, hangs };
            let mut check = examine(&cluster, &transport, Request::new(TIMEOUT, depth));
            let found = loop {
                if let Poll::Ready(found) = check.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                    break found;
                }
                *transport.now.lock().unwrap() += TICK;
                assert!(transport.now() < deadline, "{name} hangs, {depth:?}: the check exceeds its timeout");
            };
            assert_ne!(found.health.verdict, ClusterVerdict::Healthy, "{name} hangs, {depth:?}");
        }
    }
}
