//! Connections to hosts and to etcd, and the trait `Transport`. `crate::connect` assembles the real transport.

mod compression;
pub mod dial;
pub mod etcd;
pub mod etcd2;
pub mod host;
pub mod host_access;
pub mod http;
pub mod kubernetes;
pub mod local;
pub mod process;
pub mod rejection;
mod resolver;
pub(crate) mod scrub;
mod silence;
pub mod stream;
pub mod target;
pub mod tls;
pub mod trace;

use std::error::Error;
use std::future::Future;
use std::path::Path;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::base::duration::Span;
use crate::base::timeouts;
use crate::op::{Call, CallError, CallTarget, HostQuery, NoProgress, ProgressSink, Reply, extract_response};

/// A boxed future, so that `Transport` can be used as a trait object.
pub type FutureReply<'a> = Pin<Box<dyn Future<Output = Result<Reply, CallError>> + Send + 'a>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AwaitedLogin {
    /// The call goes through a proxy or an open port forward.
    Proxied,
    /// There is no proxy, or the port forward has not opened.
    Direct,
}

pub type FutureLogin<'a> = Pin<Box<dyn Future<Output = AwaitedLogin> + Send + 'a>>;

/// A port that has not responded for this long may be unreachable. TCP is about to retransmit at this point.
pub const SILENCE_THRESHOLD: Duration = Duration::from_millis(900);

/// What a command has learned by waiting for an endpoint. See `observe::slow_members`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Responsiveness {
    /// The command has not waited for the endpoint.
    #[default]
    Unknown,
    /// The command is waiting, so earlier failures do not shorten a connection attempt.
    Awaited,
    /// The endpoint has responded late. Calls to it and to its host get their whole timeout.
    Slow,
    /// The endpoint has not responded, although its peers receive messages from the member.
    SeenOnlyByPeers,
    /// The endpoint has not responded, and its peers receive nothing from the member either.
    LostByPeers,
    /// The endpoint has not responded, and no peer can tell whether the member is running.
    Unresponsive,
}

/// Executes calls against real hosts, a simulation, or a mock.
pub trait Transport: Send + Sync {
    /// Performs one call within its timeout, without retrying.
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> FutureReply<'a>;

    /// Hints that these hosts will be called soon, so that slow logins can start early. Sends no requests.
    fn preconnect(&self, _hosts: &[&str]) {}

    /// Lets the login to this host prompt, even if it is a spare host.
    fn require_login(&self, _host: &str) {}

    /// Waits for the login that a call to `to` needs if ssh connects through a proxy, so that the login does not use up the time limit of
    /// the call. The same applies to opening a port forward.
    fn await_login<'a>(&'a self, _to: &CallTarget, _timeout: Duration) -> Option<FutureLogin<'a>> {
        None
    }

    /// Whether hosts can be called at all, besides etcd's own ports.
    fn can_reach_hosts(&self) -> bool {
        true
    }

    /// For how long the port of this URL has not responded to connection attempts; zero if it has, or was not tried.
    fn silent_for(&self, _url: &str) -> Duration {
        Duration::ZERO
    }

    fn responsiveness(&self, _url: &str) -> Responsiveness {
        Responsiveness::Unknown
    }

    /// Remembers the value until the command ends.
    fn set_responsiveness(&self, _url: &str, _responsiveness: Responsiveness) {}

    /// The directory with the last known state of each cluster, or `None` if no state is stored.
    fn records_dir(&self) -> Option<&Path> {
        None
    }

    /// The bastion's clock.
    fn now(&self) -> jiff::Timestamp;

    /// The clock for deadlines. It falls behind `now` while a login waits for the operator, so never store or show it.
    fn timeout_clock(&self) -> jiff::Timestamp {
        let now = self.now();
        now.checked_sub(timeouts::stopped_time()).unwrap_or(now)
    }

    /// Sleeps by the clock for deadlines. A simulation advances its clock instead.
    fn pause<'a>(&'a self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>>;
}

/// Iterates over the error and its sources.
pub(crate) fn error_chain<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| error.source())
}

/// Locks a mutex, ignoring poisoning.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Sends one query to a host and returns its typed response.
pub async fn query_host<Q: HostQuery>(
    host: &str,
    query: Q,
    transport: &dyn Transport,
    timeout: Span,
) -> Result<Q::Response, CallError> {
    let to = CallTarget::Host { host: host.to_owned(), op: query.into(), tag: None };
    extract_response(transport.perform(&Call { to, timeout }, &NoProgress).await)
}
