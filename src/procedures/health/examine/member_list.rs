//! Passes on the first member list that etcd returns, so that hosts can be inspected while other queries still run.

use std::path::Path;
use std::pin::Pin;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::oneshot;

use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Member;
use crate::op::{Call, CallTarget, EtcdResponse, ProgressSink, Reply};
use crate::transport::{FutureLogin, FutureReply, Responsiveness, Transport};

/// A transport that forwards every call and watches the replies.
pub(super) struct MemberListTap<'a> {
    transport: &'a dyn Transport,
    /// The configured endpoints. A spare host may run a cluster of its own, whose list is of no use.
    endpoints: &'a [String],
    sender: Mutex<Option<oneshot::Sender<Vec<Member>>>>,
}

impl<'a> MemberListTap<'a> {
    pub(super) fn new(
        cluster: &'a ClusterConfig,
        transport: &'a dyn Transport,
    ) -> (Self, oneshot::Receiver<Vec<Member>>) {
        let (sender, receiver) = oneshot::channel();
        (Self { transport, endpoints: &cluster.endpoints, sender: Mutex::new(Some(sender)) }, receiver)
    }

    fn pass_on(&self, call: &Call, reply: &Reply) {
        if let (CallTarget::Etcd { endpoint, .. }, Reply::Etcd(EtcdResponse::Members { members, .. })) =
            (&call.to, reply)
            && (self.endpoints.is_empty() || self.endpoints.contains(endpoint))
            && let Some(sender) = self.sender.lock().unwrap_or_else(PoisonError::into_inner).take()
        {
            // The receiver is gone if the list came too late.
            let _ = sender.send(members.to_vec());
        }
    }
}

#[deny(clippy::missing_trait_methods, reason = "a default method would hide the inner transport")]
impl Transport for MemberListTap<'_> {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> FutureReply<'a> {
        Box::pin(async move { self.transport.perform(call, watch).await.inspect(|reply| self.pass_on(call, reply)) })
    }

    fn preconnect(&self, hosts: &[&str]) {
        self.transport.preconnect(hosts);
    }

    fn require_login(&self, host: &str) {
        self.transport.require_login(host);
    }

    fn await_login<'a>(&'a self, to: &CallTarget, timeout: Duration) -> Option<FutureLogin<'a>> {
        self.transport.await_login(to, timeout)
    }

    fn can_reach_hosts(&self) -> bool {
        self.transport.can_reach_hosts()
    }

    fn silent_for(&self, url: &str) -> Duration {
        self.transport.silent_for(url)
    }

    fn responsiveness(&self, url: &str) -> Responsiveness {
        self.transport.responsiveness(url)
    }

    fn set_responsiveness(&self, url: &str, responsiveness: Responsiveness) {
        self.transport.set_responsiveness(url, responsiveness);
    }

    fn records_dir(&self) -> Option<&Path> {
        self.transport.records_dir()
    }

    fn timeout_clock(&self) -> jiff::Timestamp {
        self.transport.timeout_clock()
    }

    fn now(&self) -> jiff::Timestamp {
        self.transport.now()
    }

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        self.transport.pause(how_long)
    }
}
