//! The channel to one endpoint, and the login on it.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use etcd_client::{Channel, Client};
use hyper_util::rt::TokioIo;
use tokio::io::BufWriter;
use tokio::sync::Mutex;
use tonic::transport::Endpoint;
use tower::util::BoxCloneSyncService;
use tower_service::Service;

use super::Credentials;
use super::{errors, gzip};
use crate::cluster::inventory::address::Address;
use crate::cluster::url_policy::Guarded;
use crate::cluster::version::Version;
use crate::op::{CallError, Fault};
use crate::transport::dial::{Dialer, SharedNotes};
use crate::transport::lock;
use crate::transport::stream::Stream;
use crate::transport::target::{DialError, parse_target};
use crate::transport::tls::Protocol;

/// etcd disconnects clients that ping more often than every 5 s.
const PING_INTERVAL: Duration = Duration::from_secs(10);
const PING_TIMEOUT: Duration = Duration::from_secs(5);
/// Shorter writes are combined into one packet.
const WRITE_BUFFER_BYTES: usize = 2048;
/// A message of a snapshot fits into one HTTP/2 frame. The default size splits it into three.
const MAX_FRAME_BYTES: u32 = 64 << 10;

/// The channel to one endpoint.
pub(super) struct Link {
    pub(super) endpoint: String,
    pub(super) client: Client,
    pub(super) notes: SharedNotes,
    pub(super) target: Address,
    /// Whether the next snapshot is requested with compression.
    pub(super) compresses_snapshot: Arc<AtomicBool>,
    /// Set while the endpoint is known to be etcd 2, which rejects every gRPC call.
    pub(super) etcd2_version: std::sync::Mutex<Option<Version>>,
    channel: tonic::transport::Channel,
    /// Another member that gets the logins: a learner accepts none, but knows the tokens of voters.
    login_channel: LoginChannel,
    login: Mutex<Login>,
}

/// Logins are numbered, so that two callers with the same expired token log in only once.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct LoginNumber(u64);

#[derive(Default)]
struct Login {
    number: LoginNumber,
    is_valid: bool,
    auth_disabled: bool,
}

impl Link {
    /// Does not connect yet.
    pub(super) async fn open(endpoint: &str, dialer: Arc<Dialer>) -> Result<Self, DialError> {
        let target = parse_target(endpoint)?;
        let notes = SharedNotes::default();
        let invalid = |error: &dyn std::fmt::Display| {
            DialError::new(Fault::Refused, format!("`{endpoint}` is not an endpoint: {error}"))
        };
        let origin: http::Uri = target.url().parse().map_err(|error| invalid(&error))?;

        // `dial` does TLS itself: tonic sees a plain connection, but must say https, or etcd ignores the user in the client
        // certificate.
        let channel = Endpoint::from_shared(format!("http://{}", target.host_and_port()))
            .map_err(|error| invalid(&error))?
            .origin(origin)
            .http2_keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_TIMEOUT)
            .max_frame_size(MAX_FRAME_BYTES)
            .connect_with_connector_lazy(GrpcConnector {
                dialer,
                target: target.clone(),
                notes: notes.clone(),
                last_failure: Arc::default(),
            });

        let login_channel = LoginChannel::default();
        let compresses_snapshot = Arc::default();
        let router = Router {
            channel: channel.clone(),
            login_channel: Arc::clone(&login_channel),
            compresses_snapshot: Arc::clone(&compresses_snapshot),
        };
        let client = Client::from_channel(Channel::Custom(BoxCloneSyncService::new(router)), None)
            .await
            .map_err(|error| invalid(&error))?;

        Ok(Self {
            endpoint: endpoint.to_owned(),
            client,
            notes,
            target,
            compresses_snapshot,
            etcd2_version: std::sync::Mutex::default(),
            channel,
            login_channel,
            login: Mutex::default(),
        })
    }

    pub(super) async fn is_logged_in(&self) -> bool {
        self.login.lock().await.is_valid
    }

    /// Whether etcd replied to the last login that authentication is not enabled.
    pub(super) async fn is_auth_disabled(&self) -> bool {
        self.login.lock().await.auth_disabled
    }

    /// Logs in if necessary. A cluster without authentication needs no login.
    ///
    /// This is the only code that sends the password. A token exists only on a link that has logged in.
    pub(super) async fn log_in(
        &self,
        credentials: &Guarded<Credentials>,
        what: &str,
    ) -> Result<LoginNumber, CallError> {
        let Some(credentials) = credentials.for_url(&self.endpoint) else {
            let error = CallError::new(Fault::Auth, what, &self.endpoint, "cannot log in");
            return Err(errors::explain_withheld_password(error));
        };
        let mut login = self.login.lock().await;
        if !login.is_valid {
            let user = (credentials.user.clone(), credentials.password.expose().clone());
            let reply = self.client.clone().update_user(Some(user)).await;
            login.auth_disabled = reply.as_ref().is_err_and(errors::is_auth_disabled);
            if let Err(error) = reply
                && !login.auth_disabled
            {
                // The other member may be gone by now, and this one a voter.
                *lock(&self.login_channel) = None;
                return Err(errors::to_login_error(&error, what, self));
            }
            login.is_valid = true;
            login.number.0 += 1;
        }
        Ok(login.number)
    }

    /// Sends logins to this other endpoint from now on. It must have logged in itself, which shows that it is allowed the password.
    pub(super) fn send_logins_to(&self, other: &Self) {
        *lock(&self.login_channel) = Some(other.channel.clone());
    }

    /// Has no effect if a later login has replaced this one.
    pub(super) async fn invalidate_login(&self, number: LoginNumber) {
        let mut login = self.login.lock().await;
        if login.number == number {
            login.is_valid = false;
        }
    }
}

/// The channel of another endpoint, if logins have to go there.
type LoginChannel = Arc<std::sync::Mutex<Option<tonic::transport::Channel>>>;

const AUTHENTICATE: &str = "/etcdserverpb.Auth/Authenticate";
const SNAPSHOT: &str = "/etcdserverpb.Maintenance/Snapshot";

/// Sends all calls to one endpoint, and logins to another one if there is one.
#[derive(Clone)]
struct Router {
    channel: tonic::transport::Channel,
    login_channel: LoginChannel,
    compresses_snapshot: Arc<AtomicBool>,
}

type GrpcRequest = http::Request<tonic::body::Body>;
type GrpcResult = Result<http::Response<tonic::body::Body>, BoxError>;
type BoxError = Box<dyn std::error::Error + Send + Sync>;

impl Service<GrpcRequest> for Router {
    type Response = http::Response<tonic::body::Body>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = GrpcResult> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.channel.poll_ready(cx).map_err(Into::into)
    }

    fn call(&mut self, mut request: GrpcRequest) -> Self::Future {
        if request.uri().path() == SNAPSHOT && self.compresses_snapshot.swap(false, Ordering::Relaxed) {
            gzip::request_compression(&mut request);
        }
        let other = lock(&self.login_channel).clone();
        let Some(mut other) = other.filter(|_| request.uri().path() == AUTHENTICATE) else {
            let response = self.channel.call(request);
            return Box::pin(async move { response.await.map(gzip::decompress_response).map_err(Into::into) });
        };
        Box::pin(async move {
            std::future::poll_fn(|cx| other.poll_ready(cx)).await?;
            other.call(request).await.map_err(Into::into)
        })
    }
}

/// Callers that have waited for a failed attempt get its error, too: otherwise each would make one more, one after another.
const REUSE_FAILURE_FOR: Duration = Duration::from_millis(20);

/// Gives tonic our connections.
struct GrpcConnector {
    dialer: Arc<Dialer>,
    target: Address,
    notes: SharedNotes,
    last_failure: Arc<std::sync::Mutex<Option<FailedDial>>>,
}

#[derive(Clone)]
struct FailedDial {
    error: DialError,
    at: Instant,
}

impl Service<http::Uri> for GrpcConnector {
    type Response = TokioIo<BufWriter<Stream>>;
    type Error = DialError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, DialError>> + Send>>;

    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), DialError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _uri: http::Uri) -> Self::Future {
        let dialer = self.dialer.clone();
        let target = self.target.clone();
        let notes = self.notes.clone();
        let last_failure = Arc::clone(&self.last_failure);
        Box::pin(async move {
            let failure = lock(&last_failure).clone();
            if let Some(failure) = failure
                && failure.at.elapsed() < REUSE_FAILURE_FOR
            {
                return Err(failure.error);
            }

            let result = dialer.dial(&target, Protocol::Grpc, &notes).await;
            if let Err(error) = &result {
                *lock(&last_failure) = Some(FailedDial { error: error.clone(), at: Instant::now() });
            }

            // HTTP/2 begins with several short writes before the first flush: they become one packet.
            result.map(|stream| TokioIo::new(BufWriter::with_capacity(WRITE_BUFFER_BYTES, stream)))
        })
    }
}
