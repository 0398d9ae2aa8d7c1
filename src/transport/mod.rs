//! Connections to hosts and to etcd, and the trait `Transport`. `crate::connect` assembles the real transport.

pub mod dial;
pub mod etcd;
pub mod host;
pub mod host_access;
pub mod http;
pub mod process;
mod resolver;
pub(crate) mod scrub;
mod silence;
pub mod stream;
pub mod target;
pub mod tls;

use std::error::Error;
use std::future::Future;
use std::path::Path;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::base::duration::Span;
use crate::op::{Call, CallError, Query, Reply, To, Unwatched, Watch, answer_in};

/// A boxed future, so that `Transport` can be used as a trait object.
pub type FutureReply<'a> = Pin<Box<dyn Future<Output = Result<Reply, CallError>> + Send + 'a>>;

/// Ends with an ssh login, and tells whether it went through a proxy.
pub type FutureLogin<'a> = Pin<Box<dyn Future<Output = bool> + Send + 'a>>;

/// After this time without an answer a port may be silent: TCP is about to try a second time.
pub const SUSPICIOUS: Duration = Duration::from_millis(900);

/// Real hosts, a simulated world, or a script of expected calls.
pub trait Transport: Send + Sync {
    /// Carries out one call. Never retries; ends within the call's bound.
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn Watch) -> FutureReply<'a>;

    /// These hosts will be called soon: connections that take long may be made in the meantime. Nothing is sent to them yet.
    fn expect(&self, _hosts: &[&str]) {}

    /// Waits for the login that a call to `to` needs if ssh connects through a proxy, so that the login does not use up the time limit of
    /// the call. `None`: the call does not use ssh.
    fn await_login<'a>(&'a self, _to: &To, _bound: Duration) -> Option<FutureLogin<'a>> {
        None
    }

    /// Whether hosts can be called at all, besides etcd's own ports.
    fn reaches_hosts(&self) -> bool {
        true
    }

    /// For how long the port of this URL has not answered connection attempts; zero if it has, or was not tried.
    fn silent_for(&self, _url: &str) -> Duration {
        Duration::ZERO
    }

    /// The directory with the last known state of each cluster. `None`: nothing is remembered.
    fn records(&self) -> Option<&Path> {
        None
    }

    /// The bastion's clock.
    fn now(&self) -> jiff::Timestamp;

    /// Waits. In a simulated world the time passes at once.
    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>>;
}

/// The error and its causes, one after the other.
pub(crate) fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| error.source())
}

/// Data that a thread held while it panicked can still be used.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Sends one query to a host, and returns the answer as the query's own type.
pub async fn ask_host<Q: Query>(
    host: &str,
    query: Q,
    transport: &dyn Transport,
    timeout: Span,
) -> Result<Q::Answer, CallError> {
    let to = To::Host { host: host.to_owned(), op: query.into(), tag: None };
    answer_in(transport.perform(&Call { to, timeout }, &Unwatched).await)
}
