//! HTTP requests from the bastion, with reqwest: directly, or through the ssh of the host that serves the URL. Redirects are not
//! followed.

mod kept;

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use reqwest::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE, HeaderMap};
use reqwest::{Method, StatusCode};
use tokio::io::AsyncReadExt;

use self::kept::KeptClients;
use super::compression::Codec;
use super::dial::{ClientRoute, Dialer, SharedNotes, timeout_error, with_notes};
use super::error_chain;
use super::target::{DialError, parse_target};
use super::tls::Protocol;
use crate::base::timeouts::{sleep, timeout};
use crate::cluster::host::Credentials;
use crate::cluster::inventory::address::Address;
use crate::cluster::metrics::parse_member_id;
use crate::cluster::url_policy::Guarded;
use crate::op::{CallError, Fault, HttpRequest, HttpResponse, RequestKind};

/// Longer responses are truncated.
const MAX_BODY_BYTES: usize = 64 * 1024;
/// The same for `/metrics`, which has about 200 kB and ends with the figures of the process.
const MAX_METRICS_BYTES: usize = 4 << 20;
/// A longer v2 listing is an error, because a part of it would look like the whole.
const MAX_V2_LISTING_BYTES: usize = 256 << 20;
/// The time that a server has to explain why it closed a connection.
const CLOSE_REASON_TIMEOUT: Duration = Duration::from_secs(1);
/// A load balancer that chooses randomly among five members misses one of them this often in 1% of the cases.
const MAX_ATTEMPTS_FOR_MEMBER: u32 = 20;

/// HTTP for one cluster: with its certificates, or with the machine's CAs only.
pub struct Http {
    cluster_dialer: Arc<Dialer>,
    /// For requests that do not use the cluster's TLS files.
    external_dialer: Arc<Dialer>,
    credentials: Option<Guarded<Credentials>>,
    kept: KeptClients,
}

/// A response with its headers.
pub(super) struct FullResponse {
    pub(super) response: HttpResponse,
    pub(super) headers: HeaderMap,
}

/// A request, and what is known of its connection.
struct SentRequest<'a> {
    request: &'a HttpRequest,
    target: Address,
    dialer: &'a Dialer,
    credentials: Option<&'a Credentials>,
    kept: &'a KeptClients,
    /// The notes of the dialer's connections: reqwest does not report how far its own came.
    notes: SharedNotes,
}

impl Http {
    pub fn new(
        cluster_dialer: Arc<Dialer>,
        external_dialer: Arc<Dialer>,
        credentials: Option<Guarded<Credentials>>,
    ) -> Self {
        Self { cluster_dialer, external_dialer, credentials, kept: KeptClients::default() }
    }

    /// Sends the request. A response with any status is a success.
    pub async fn perform(&self, request: &HttpRequest, timeout: Duration) -> Result<HttpResponse, CallError> {
        self.perform_with_headers(request, timeout).await.map(|full| full.response)
    }

    pub(super) async fn perform_with_headers(
        &self,
        request: &HttpRequest,
        timeout: Duration,
    ) -> Result<FullResponse, CallError> {
        let what = format!("{} request", request.method);
        let to_call_error = |error: DialError| error.in_call(&what, &request.url);
        let credentials =
            self.credentials.as_ref().filter(|_| matches!(request.kind, RequestKind::V2 | RequestKind::V2Data));
        let sent = SentRequest {
            credentials: credentials.and_then(|credentials| credentials.for_url(&request.url)),
            request,
            target: parse_target(&request.url).map_err(to_call_error)?,
            dialer: if request.cluster_tls { &self.cluster_dialer } else { &self.external_dialer },
            kept: &self.kept,
            notes: SharedNotes::default(),
        };
        let result = tokio::select! {
            result = sent.fetch_from_member() => result,
            error = sent.wait_for_timeout(timeout) => Err(error),
        };

        let full = result.map_err(to_call_error)?;
        if full.response.body.len() > MAX_V2_LISTING_BYTES {
            let reason = format!("the v2 listing is larger than {} MiB", MAX_V2_LISTING_BYTES >> 20);
            return Err(to_call_error(DialError::new(Fault::Unsupported, reason)));
        }
        Ok(full)
    }
}

impl SentRequest<'_> {
    /// A connection to the wrong member is closed, so repeating the request reaches the others behind a load balancer.
    async fn fetch_from_member(&self) -> Result<FullResponse, DialError> {
        let mut attempts = 1;
        loop {
            let (full, client) = self.fetch_response().await?;
            match self.check_member(&full.response) {
                Ok(()) => {
                    self.kept.keep(self.request, client);
                    return Ok(full);
                }
                Err(_) if attempts < MAX_ATTEMPTS_FOR_MEMBER => attempts += 1,
                Err(error) => return Err(error),
            }
        }
    }

    fn check_member(&self, response: &HttpResponse) -> Result<(), DialError> {
        let RequestKind::MetricsOf(expected) = self.request.kind else { return Ok(()) };
        match parse_member_id(&response.body) {
            Some(found) if found != expected => Err(DialError::wrong_member(expected, found)),
            _ => Ok(()),
        }
    }

    async fn fetch_response(&self) -> Result<(FullResponse, reqwest::Client), DialError> {
        if !self.dialer.silent_for(&self.request.url).is_zero() {
            // The port did not respond before. The dialer knows how long to wait for such a port.
            self.dialer.dial(&self.target, Protocol::Http1, &self.notes).await?;
        }

        // If the kept connection fails, a new one finds the cause.
        if let Some(client) = self.kept.take(self.request)
            && let Ok(response) = self.exchange(&client).await
        {
            return Ok((response, client));
        }

        if self.dialer.tries_both_routes(&self.target)
            && let Ok(direct) = self.dialer.build_client(&self.target, ClientRoute::DirectBeforeSsh, &self.notes).await
        {
            match self.exchange(&direct).await {
                Ok(response) => return Ok((response, direct)),
                Err(error) if error.is_connect() => {}
                Err(error) => return Err(self.diagnose_failure(&error).await),
            }
        }

        let client = self.dialer.build_client(&self.target, ClientRoute::Final, &self.notes).await?;
        match self.exchange(&client).await {
            Ok(response) => Ok((response, client)),
            Err(error) => Err(self.diagnose_failure(&error).await),
        }
    }

    async fn exchange(&self, client: &reqwest::Client) -> reqwest::Result<FullResponse> {
        // The type of the request allows only letters here.
        let method = Method::from_bytes(self.request.method.as_bytes()).unwrap_or_default();
        let mut message = client.request(method, self.dialer.request_url(&self.request.url, &self.target));
        if let Some(body) = self.request.body.clone().filter(|body| !body.is_empty()) {
            let content_type = match self.request.kind {
                RequestKind::V2Data => "application/x-www-form-urlencoded",
                _ => "application/json",
            };
            message = message.header(CONTENT_TYPE, content_type).body(body);
        }
        let is_metrics = self.request.url.ends_with("/metrics");
        if is_metrics {
            message = message.header(ACCEPT_ENCODING, "gzip");
        }

        // A password overrides guest access and the client certificate, and may be valid only for v3.
        let authenticated = self
            .credentials
            .and_then(|login| Some(message.try_clone()?.basic_auth(&login.user, Some(login.password.expose()))));
        let mut response = message.send().await?;
        if let Some(authenticated) = authenticated.filter(|_| response.status() == StatusCode::UNAUTHORIZED) {
            response = authenticated.send().await?;
        }

        let mut body = Vec::new();
        let max_bytes = match self.request.kind {
            RequestKind::V2Data => MAX_V2_LISTING_BYTES + 1,
            _ if is_metrics => MAX_METRICS_BYTES,
            _ => MAX_BODY_BYTES,
        };
        while body.len() < max_bytes
            && let Some(chunk) = response.chunk().await?
        {
            body.extend_from_slice(&chunk);
        }

        if response.headers().get(CONTENT_ENCODING).is_some_and(|encoding| encoding == "gzip") {
            body = Codec::Gzip.decompress(&body, max_bytes as u64).unwrap_or(body);
        }
        body.truncate(max_bytes);
        let body = String::from_utf8_lossy_owned(body);
        let status = response.status().as_u16();
        Ok(FullResponse { response: HttpResponse { status, body }, headers: std::mem::take(response.headers_mut()) })
    }

    /// The dialer finds the cause with a connection of its own, and has a description for each.
    async fn diagnose_failure(&self, error: &reqwest::Error) -> DialError {
        let listen = async {
            let mut stream = self.dialer.dial(&self.target, Protocol::Http1, &self.notes).await?;
            if self.target.is_https {
                // With TLS 1.3 a server refuses a client certificate only after the handshake.
                let _ = timeout(CLOSE_REASON_TIMEOUT, stream.read(&mut [0])).await;
            }
            Ok(())
        };
        if let Err(cause) = listen.await {
            return cause;
        }
        if let Some(cause) = with_notes(&self.notes, |notes| notes.failure.clone()) {
            return cause;
        }

        let reception = with_notes(&self.notes, |notes| notes.reception(notes.last_reception.has_payload));
        if let Some(cause) = self.dialer.diagnose_early_close(&self.target, reception).await {
            return cause;
        }
        to_dial_error(&self.request.url, error)
    }

    /// After half of the time, the dialer opens a connection of its own to find the cause.
    async fn wait_for_timeout(&self, time_limit: Duration) -> DialError {
        let query = async {
            sleep(time_limit / 2).await;
            let _open = self.dialer.dial(&self.target, Protocol::Http1, &self.notes).await;
            pending::<()>().await;
        };
        let _ = timeout(time_limit, query).await;
        timeout_error(&self.notes, time_limit)
    }
}

fn to_dial_error(url: &str, error: &reqwest::Error) -> DialError {
    let root = error_chain(error).last().unwrap_or(error);
    if error.is_builder() {
        return DialError::new(Fault::Refused, format!("`{url}` cannot be requested: {root}"));
    }
    let text = root.to_string();
    if root.is::<std::io::Error>() || text.starts_with("connection closed") {
        return DialError::new(Fault::ConnectionLost, format!("connection lost: {text}"));
    }
    DialError::new(Fault::InvalidResponse, "this server does not speak HTTP")
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    use super::*;
    use crate::cluster::host::{Route, TlsFiles};
    use crate::cluster::member::Id;
    use crate::transport::tls::Tls;

    /// A load balancer that gives its first connection to member 1, the second to member 2, and so on.
    struct Balancer {
        url: String,
        connections: Arc<AtomicU64>,
        http: Http,
    }

    impl Balancer {
        /// A connection is closed without a response once it has served `requests`.
        async fn start(requests: usize) -> Self {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let url = format!("http://{}", listener.local_addr().unwrap());
            let connections = Arc::new(AtomicU64::new(0));

            let accepted = connections.clone();
            tokio::spawn(async move {
                loop {
                    let (mut socket, _) = listener.accept().await.unwrap();
                    let member = accepted.fetch_add(1, Ordering::Relaxed) + 1;
                    let body = format!("\netcd_server_id{{server_id=\"{member}\"}} 1\n");
                    let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
                    tokio::spawn(async move {
                        let mut served = 0;
                        while socket.read(&mut [0; 1024]).await.is_ok_and(|count| count > 0) && served < requests {
                            socket.write_all(response.as_bytes()).await.unwrap();
                            served += 1;
                        }
                    });
                }
            });

            let dialer = Arc::new(Dialer::new(Tls::load(&TlsFiles::default()).unwrap(), Route::Direct, None));
            Self { url, connections, http: Http::new(dialer.clone(), dialer, None) }
        }

        /// Returns the member that has responded.
        async fn send(&self, request: &HttpRequest) -> Option<Id> {
            parse_member_id(&self.http.perform(request, Duration::from_secs(30)).await.unwrap().body)
        }
    }

    #[tokio::test]
    async fn only_requests_for_metrics_share_a_connection() {
        let balancer = Balancer::start(usize::MAX).await;
        for _ in 0..3 {
            balancer.send(&HttpRequest::metrics(&balancer.url, None)).await;
        }
        assert_eq!(balancer.connections.load(Ordering::Relaxed), 1);

        for _ in 0..2 {
            balancer.send(&HttpRequest::get(&balancer.url, "/version")).await;
        }
        assert_eq!(balancer.connections.load(Ordering::Relaxed), 3);
    }

    #[tokio::test]
    async fn a_kept_connection_to_another_member_is_replaced() {
        let balancer = Balancer::start(usize::MAX).await;
        for member in [1, 3, 3].map(|id| Some(Id(id))) {
            assert_eq!(balancer.send(&HttpRequest::metrics(&balancer.url, member)).await, member);
        }
        assert_eq!(balancer.connections.load(Ordering::Relaxed), 3);
    }

    #[tokio::test]
    async fn a_kept_connection_that_breaks_is_replaced() {
        let balancer = Balancer::start(1).await;
        let request = HttpRequest::metrics(&balancer.url, None);
        assert_eq!(balancer.send(&request).await, Some(Id(1)));
        assert_eq!(balancer.send(&request).await, Some(Id(2)));
    }

    /// The server sends the message and closes the connection. Without a message, it stays silent.
    async fn request_from_server(message: Option<&'static str>, scheme: &str) -> Result<HttpResponse, CallError> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("{scheme}://localhost:{}/a?b", listener.local_addr().unwrap().port());
        let server = tokio::spawn(async move {
            loop {
                let (mut socket, _) = listener.accept().await.unwrap();
                tokio::spawn(async move {
                    let Some(message) = message else { return pending().await };
                    let mut received = [0; 1024];
                    let count = socket.read(&mut received).await.unwrap_or_default();
                    let echoed = String::from_utf8_lossy(&received[..count]).lines().next().unwrap_or("").to_owned();
                    let _ = socket.write_all(message.replace("ECHO", &echoed).as_bytes()).await;
                });
            }
        });
        let request = HttpRequest {
            kind: RequestKind::Plain,
            method: "PUT".to_owned(),
            url,
            body: Some("{}".to_owned()),
            cluster_tls: true,
            change: false,
        };
        let dialer = Arc::new(Dialer::new(Tls::load(&TlsFiles::default()).unwrap(), Route::Direct, None));
        let http = Http::new(dialer.clone(), dialer, None);
        // A response may take long on a busy machine.
        let timeout = Duration::from_secs(if message.is_some() { 30 } else { 2 });
        let result = http.perform(&request, timeout).await;
        server.abort();
        result
    }

    #[tokio::test]
    async fn any_status_is_returned_without_following_redirects() {
        let moved = "HTTP/1.1 302 Found\r\nlocation: http://localhost:1/\r\n\r\nECHO";
        let response = request_from_server(Some(moved), "http").await.unwrap();
        assert_eq!((response.status, response.body.as_str()), (302, "PUT /a?b HTTP/1.1"));
    }

    #[tokio::test]
    async fn an_endless_v2_listing_is_refused() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            let (mut socket, _) = listener.accept().await.unwrap();
            let _request = socket.read(&mut [0; 1024]).await.unwrap();
            socket.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            let spaces = vec![b' '; 1 << 20];
            while socket.write_all(&spaces).await.is_ok() {}
        });

        let dialer = Arc::new(Dialer::new(Tls::load(&TlsFiles::default()).unwrap(), Route::Direct, None));
        let request = HttpRequest { kind: RequestKind::V2Data, ..HttpRequest::get(&url, "/v2/keys") };
        let result = Http::new(dialer.clone(), dialer, None).perform(&request, Duration::from_secs(120)).await;
        assert_eq!(result.unwrap_err().message, "the v2 listing is larger than 256 MiB");
    }

    #[tokio::test]
    async fn each_failure_has_its_cause() {
        for (message, scheme, fault, expected) in [
            (Some("SSH-2.0-OpenSSH_9.2\r\n"), "http", Fault::InvalidResponse, "does not speak HTTP"),
            (Some("SSH-2.0-OpenSSH_9.2\r\n"), "https", Fault::Tls, "(try http://)"),
            (Some("\u{15}\u{3}\u{1}"), "http", Fault::Tls, "this port speaks TLS"),
            (Some(""), "http", Fault::ConnectionLost, "connection lost"),
            (None, "http", Fault::NoResponse, "accepted, but no response within 2 s"),
            (None, "https", Fault::NoResponse, "accepted, but no response within 2 s"),
        ] {
            let error = request_from_server(message, scheme).await.unwrap_err();
            assert_eq!(error.fault, fault, "{message:?} {scheme}: {error:?}");
            assert!(error.message.contains(expected), "{message:?} {scheme}: {error:?}");
        }
    }
}
