//! Observing a cluster whose endpoints respond late, out of order, or never.

use std::pin::Pin;

use etcdops::cluster::observed::MemberHealth;
use etcdops::observe::{self, Depth};
use etcdops::op::{Observation, ProgressSink, Query};
use etcdops::transport::FutureReply;

use super::*;

/// The world, in which one endpoint answers before all others, or not at all.
struct Odd<'a> {
    world: &'a World,
    endpoint: &'static str,
    /// Since when it has given no answer; nothing: it answers first.
    silent: Option<Duration>,
}

impl Transport for Odd<'_> {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> FutureReply<'a> {
        Box::pin(async move {
            let odd = matches!(&call.to, CallTarget::Etcd { endpoint, .. } if endpoint.contains(self.endpoint));
            match self.silent {
                Some(_) if odd => {
                    let until = self.now() + call.timeout.0;
                    // In small steps: who begins to wait meanwhile has a turn.
                    while self.now() < until {
                        self.world.pause(Duration::from_millis(10)).await;
                    }
                    Err(CallError::new(Fault::Timeout, "ask", self.endpoint, "no answer"))
                }
                None if odd => self.world.perform(call, watch).await,
                _ => {
                    self.world.pause(Duration::from_millis(2)).await;
                    self.world.perform(call, watch).await
                }
            }
        })
    }

    fn silent_for(&self, url: &str) -> Duration {
        let silent = self.silent.filter(|_| url.contains(self.endpoint));
        silent.unwrap_or_default()
    }

    fn now(&self) -> jiff::Timestamp {
        self.world.now()
    }

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        self.world.pause(how_long)
    }
}

const ALONE: &str = "\
ETCD_NAME=etcd-4
ETCD_LISTEN_PEER_URLS=http://etcd-4:2380
ETCD_LISTEN_CLIENT_URLS=http://etcd-4:2379
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://etcd-4:2380
ETCD_ADVERTISE_CLIENT_URLS=http://etcd-4:2379
ETCD_INITIAL_CLUSTER=etcd-4=http://etcd-4:2380
";

#[test]
fn separate_cluster_on_a_spare_host_is_ignored_even_if_it_responds_first() {
    let (world, mut cluster) = World::of(V3535, 3).spare(1).build();
    cluster.endpoints.insert(0, "http://etcd-4:2379".to_owned());
    world.write_file("etcd-4", "/etc/default/etcd", ALONE);
    world.start_etcd("etcd-4");
    pass(&world, 10);
    let (own, ours) = (status(&world, "etcd-4"), status(&world, "etcd-1"));
    assert_ne!(own.cluster_id, ours.cluster_id);
    for depth in [Depth::Brief, Depth::Thorough] {
        let transport = Odd { world: &world, endpoint: "etcd-4", silent: None };
        let query = observe::observe(&cluster, &transport, Span::seconds(10), depth);
        let observed = world.drive(query).expect("nobody kills this test");
        assert_eq!(observed.cluster_id.map(|id| id.0), Some(ours.cluster_id), "{depth:?}: {observed:#?}");
        let members = observed.members.iter().filter(|state| state.member.is_some());
        let hosts: Vec<_> = members.map(|state| state.host.as_deref().unwrap_or("?")).collect();
        assert_eq!(hosts, ["etcd-1", "etcd-2", "etcd-3"], "{depth:?}");
    }
}

#[test]
fn brief_query_waits_a_second_for_a_silent_member_unless_it_was_already_silent() {
    let (world, cluster) = World::of(V3535, 3).build();
    for (silent, took_at_all) in [(Duration::ZERO, 1000..1020), (Duration::from_secs(5), 20..80)] {
        let transport = Odd { world: &world, endpoint: "etcd-3", silent: Some(silent) };
        let before = world.now();
        let query = observe::observe(&cluster, &transport, Span::seconds(10), Depth::Brief);
        let observed = world.drive(query).expect("nobody kills this test");
        let took = world.now().duration_since(before).as_millis();
        assert!(took_at_all.contains(&took), "{took} ms, silent for {silent:?} before it");
        let model = observed.model();
        assert_eq!((model.voter_count(), model.healthy_voters()), (3, 2));
        let member = observed.on_host("etcd-3").unwrap();
        assert_eq!(member.standing, MemberHealth::Unreachable, "{member:#?}");
    }
}

/// A machine so slow that each first question of an endpoint gets no answer in time.
struct Slow<'a> {
    world: &'a World,
    asked: std::sync::Mutex<std::collections::BTreeSet<String>>,
}

impl Transport for Slow<'_> {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> FutureReply<'a> {
        Box::pin(async move {
            let first = match &call.to {
                CallTarget::Etcd { endpoint, op } => self.asked.lock().unwrap().insert(format!("{endpoint} {op:?}")),
                _ => false,
            };
            if !first {
                return self.world.perform(call, watch).await;
            }
            let until = self.now() + call.timeout.0;
            while self.now() < until {
                self.world.pause(Duration::from_millis(10)).await;
            }
            Err(CallError::new(Fault::Timeout, "ask", "etcd", "timed out"))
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
fn query_is_retried_if_no_member_responds_in_time() {
    for depth in [Depth::Brief, Depth::Thorough] {
        let (world, cluster) = World::of(V3535, 3).build();
        let slow = Slow { world: &world, asked: std::sync::Mutex::default() };
        let query = observe::observe(&cluster, &slow, Span::seconds(10), depth);
        let observed = world.drive(query).unwrap();
        assert!(observed.member_list_known && observed.quorum_verified, "{depth:?}: {observed:#?}");
        let well = observed.members.iter().filter(|state| state.standing == MemberHealth::Healthy);
        assert_eq!(well.count(), 3, "{depth:?}: {observed:#?}");
    }
}

/// Members with so much data that etcd takes a minute to hash it.
struct Large<'a>(&'a World);

impl Transport for Large<'_> {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> FutureReply<'a> {
        Box::pin(async move {
            let hashes = matches!(&call.to, CallTarget::Etcd { op: EtcdOp::HashKv { .. }, .. });
            if hashes && call.timeout < Span::seconds(60) {
                return Err(CallError::new(Fault::Timeout, "hash the keys", "etcd", "timed out"));
            }
            let mut reply = self.0.perform(call, watch).await?;
            if let Reply::Etcd(EtcdResponse::Status(status)) = &mut reply {
                status.db_size = 8 << 30;
            }
            Ok(reply)
        })
    }

    fn now(&self) -> jiff::Timestamp {
        self.0.now()
    }

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        self.0.pause(how_long)
    }
}

#[test]
fn hash_timeout_grows_with_the_database_size() {
    let (world, cluster) = World::of(V3535, 3).build();
    let (large, wanted) = (Large(&world), Query::Hashes { revision: 0 });
    let query = observe::execute_query(&wanted, &cluster, &large, Span::seconds(5));
    let Some(Observation::Hashes(stores)) = world.drive(query) else {
        panic!("no member was asked");
    };
    assert!(stores.len() == 3 && stores.iter().all(|(_, store)| store.is_ok()), "{stores:?}");
}
