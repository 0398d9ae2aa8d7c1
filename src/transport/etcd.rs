//! etcd's own API: one lazily connected channel per endpoint, without fail-over, and a time limit for every call.

mod convert;
mod errors;
mod gzip;
mod keys;
mod leases;
mod link;
mod live_size;
mod rpc;
mod snapshot;
mod stream_timeout;
mod watch;
mod writes;

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::select_ok;

use self::link::{Link, LoginNumber};
use self::rpc::perform_call;
use self::stream_timeout::{StallDetector, Stalled};
pub use self::watch::{KeyWatch, Watched};
use super::dial::{Dialer, timeout_error, with_notes};
use super::etcd2::{Etcd2, may_be_etcd2};
use super::http::Http;
use super::lock;
use crate::base::timeouts;
pub use crate::cluster::host::Credentials;
use crate::cluster::url_policy::Guarded;
use crate::cluster::version::Version;
use crate::op::{CallError, EtcdOp, EtcdResponse, Fault, ProgressSink};

type Links = Mutex<HashMap<String, Arc<Link>>>;

/// The etcd API of one cluster's endpoints.
pub struct Etcd {
    dialer: Arc<Dialer>,
    credentials: Option<Guarded<Credentials>>,
    /// By endpoint.
    links: Links,
    /// A stream has stalled if nothing arrives for this long.
    stall_timeout: Duration,
    /// For endpoints that turn out to be etcd 2.
    http: Option<Arc<Http>>,
}

impl Etcd {
    pub fn new(dialer: Arc<Dialer>, credentials: Option<Guarded<Credentials>>) -> Self {
        Self { dialer, credentials, links: Mutex::default(), stall_timeout: Duration::from_secs(30), http: None }
    }

    #[must_use]
    pub fn with_etcd2_fallback(self, http: Arc<Http>) -> Self {
        Self { http: Some(http), ..self }
    }

    /// Performs one RPC on one endpoint within `timeout`, including a login if one is needed.
    pub async fn perform(
        &self,
        endpoint: &str,
        op: &EtcdOp,
        timeout: Duration,
        watch: &dyn ProgressSink,
    ) -> Result<EtcdResponse, CallError> {
        let what = op.description();
        let link = self.find_or_open_link(endpoint).await.map_err(|error| error.in_call(what, endpoint))?;
        let mut link_guard = DiscardLinkOnDrop { links: &self.links, endpoint, is_armed: self.credentials.is_some() };

        let detector = StallDetector::new(watch);
        let call = Box::pin(async {
            let was_etcd2 = lock(&link.etcd2_version).is_some();
            if was_etcd2 && let Some(result) = Box::pin(self.perform_if_etcd2(&link, op, timeout)).await {
                return result;
            }

            let result = match &self.credentials {
                Some(credentials) => Box::pin(self.perform_as_user(&link, credentials, op, &detector)).await,
                None => perform_call(&link, op, &detector).await,
            };
            let Err(error) = &result else { return result };

            let closed = with_notes(&link.notes, |notes| notes.last_reception.clone());
            if may_be_etcd2(endpoint, op, error)
                && let Some(result) = Box::pin(self.perform_if_etcd2(&link, op, timeout)).await
            {
                return result;
            }
            if error.fault == Fault::ConnectionLost
                && let Some(reason) = Box::pin(self.dialer.diagnose_early_close(&link.target, closed)).await
            {
                return Err(reason.in_call(what, endpoint));
            }
            result
        });

        let completed = if matches!(op, EtcdOp::Snapshot { .. }) {
            let completed = detector.run_until_stalled(self.stall_timeout, call).await;
            completed.map_err(|Stalled| detector.stall_error(&link.notes, self.stall_timeout))
        } else {
            let completed = timeouts::timeout(timeout, call).await;
            completed.map_err(|_| timeout_error(&link.notes, timeout))
        };
        let result = completed.map_err(|error| error.in_call(what, endpoint))?;
        link_guard.is_armed = false;
        result
    }

    /// The version of an endpoint that was last found to be etcd 2.
    pub fn etcd2_version(&self, endpoint: &str) -> Option<Version> {
        let link = lock(&self.links).get(endpoint).cloned()?;
        *lock(&link.etcd2_version)
    }

    /// Checks the version again each time, because the member may have been upgraded.
    async fn perform_if_etcd2(
        &self,
        link: &Link,
        op: &EtcdOp,
        timeout: Duration,
    ) -> Option<Result<EtcdResponse, CallError>> {
        let member = Etcd2::detect(self.http.as_ref()?, &link.endpoint, timeout).await;
        *lock(&link.etcd2_version) = member.as_ref().map(|member| member.version);
        Some(member?.perform(op, &link.notes).await)
    }

    async fn find_or_open_link(&self, endpoint: &str) -> Result<Arc<Link>, super::target::DialError> {
        let known = lock(&self.links).get(endpoint).cloned();
        if let Some(link) = known {
            return Ok(link);
        }
        let link = Arc::new(Box::pin(Link::open(endpoint, self.dialer.clone())).await?);
        Ok(lock(&self.links).entry(endpoint.to_owned()).or_insert(link).clone())
    }

    /// Performs the call after a login if needed, and logs in again if the token is no longer accepted (tokens last five minutes).
    async fn perform_as_user(
        &self,
        link: &Link,
        credentials: &Guarded<Credentials>,
        op: &EtcdOp,
        watch: &dyn ProgressSink,
    ) -> Result<EtcdResponse, CallError> {
        if credentials.for_url(&link.endpoint).is_none() {
            return perform_call(link, op, watch).await.map_err(errors::explain_withheld_password);
        }

        // A login goes through raft, so it fails without a quorum: requests that older versions answer without a login are sent without
        // one.
        if !link.is_logged_in().await && matches!(op, EtcdOp::Status | EtcdOp::MemberList) {
            match perform_call(link, op, watch).await {
                Err(error) if error.fault == Fault::Auth => {}
                result => return result,
            }
        }

        let login = self.log_in(link, credentials, op.description()).await?;

        // Authentication may have been enabled since.
        let has_no_token = link.is_auth_disabled().await;
        match perform_call(link, op, watch).await {
            Err(error) if errors::is_token_expired(&error) || has_no_token && error.fault == Fault::Auth => {
                link.invalidate_login(login).await;
                self.log_in(link, credentials, op.description()).await?;
                perform_call(link, op, watch).await
            }
            result => result,
        }
    }

    /// A learner accepts no login, but knows the tokens that voters issue.
    async fn log_in(
        &self,
        link: &Link,
        credentials: &Guarded<Credentials>,
        what: &str,
    ) -> Result<LoginNumber, CallError> {
        let mut error = match link.log_in(credentials, what).await {
            Err(error) if errors::is_from_learner(&error) => error,
            result => return result,
        };

        let mut others: Vec<Arc<Link>> =
            lock(&self.links).values().filter(|other| other.endpoint != link.endpoint).cloned().collect();
        while let Some(index) = log_in_to_any(&others, credentials, what).await {
            link.send_logins_to(&others.swap_remove(index));
            match link.log_in(credentials, what).await {
                Err(next_error) => error = next_error,
                result => return result,
            }
        }
        Err(error)
    }
}

/// The index of the first link that has a login. All are tried at once, because any of them may hang.
async fn log_in_to_any(links: &[Arc<Link>], credentials: &Guarded<Credentials>, what: &str) -> Option<usize> {
    if links.is_empty() {
        return None;
    }

    let logins = links
        .iter()
        .enumerate()
        .map(|(index, link)| Box::pin(async move { link.log_in(credentials, what).await.map(|_| index) }));
    select_ok(logins).await.ok().map(|(index, _)| index)
}

/// Drops the connection and the login of a call that was cancelled or got no response: after a restore etcd does not refuse a token of
/// the old cluster, but waits for the log to reach the token's index (measured with 3.5.35).
struct DiscardLinkOnDrop<'a> {
    links: &'a Links,
    endpoint: &'a str,
    is_armed: bool,
}

impl Drop for DiscardLinkOnDrop<'_> {
    fn drop(&mut self) {
        if self.is_armed {
            lock(self.links).remove(self.endpoint);
        }
    }
}
