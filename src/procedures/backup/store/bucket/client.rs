//! The HTTP client for S3 requests, and its timeouts.

use std::io;
use std::pin::Pin;
use std::time::Duration;

use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use reqwest::redirect::Policy;

use super::foreign_keys;
use super::storage_class::ArchivedObjects;
use super::transfer::PART;
use crate::procedures::backup::store::aws::{Access, load_tls_config};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest time in which a server may neither send nor accept any data.
pub(in crate::procedures::backup::store) const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The lowest supported upload rate of one connection, in bytes per second.
const SLOWEST_UPLOAD: usize = 8 << 10;

/// An HTTP client whose timeouts allow for slow uploads.
///
/// reqwest's read timeout runs from the start of a request until the response begins, so it includes the upload. A request with a body
/// therefore gets additional time for its size. The kernel detects a stalled upload earlier, through the TCP user timeout.
#[derive(Clone, Debug)]
pub(super) struct S3Client {
    downloads: reqwest::Client,
    uploads: reqwest::Client,
    idle_timeout: Duration,
    pub(super) archived: ArchivedObjects,
}

impl S3Client {
    /// The proxy variables of the environment apply, as they do for other S3 clients.
    pub(super) fn new(access: &Access) -> Result<Self, String> {
        let config = load_tls_config(access.endpoint.as_deref(), access.ca.as_deref())?;
        Self::build(|| reqwest::Client::builder().tls_backend_preconfigured(config.clone()), IDLE_TIMEOUT)
    }

    fn build(builder: impl Fn() -> reqwest::ClientBuilder, idle_timeout: Duration) -> Result<Self, String> {
        let client = |read_timeout| {
            let builder = builder()
                .http1_only()
                .redirect(Policy::none())
                .user_agent("etcdops")
                .connect_timeout(CONNECT_TIMEOUT)
                .read_timeout(read_timeout);
            // Elsewhere, a stalled upload ends at the read timeout.
            #[cfg(target_os = "linux")]
            let builder = builder.tcp_user_timeout(IDLE_TIMEOUT);
            builder.build().map_err(|error| error.to_string())
        };
        // A part can exceed `PART` by the size of one read.
        let longest_upload = idle_timeout + upload_time(2 * PART);
        Ok(Self {
            downloads: client(idle_timeout)?,
            uploads: client(longest_upload)?,
            idle_timeout,
            archived: ArchivedObjects::default(),
        })
    }

    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if let Some(prefix) = foreign_keys::listed_prefix(request.uri()) {
            let (head, body) = self.downloads.call(request).await?.into_parts();
            let page = foreign_keys::remove_from_page(&String::from_utf8_lossy(&body.bytes().await?), &prefix);
            self.archived.add_from_page(&page, &prefix);
            return Ok(HttpResponse::from_parts(head, page.into()));
        }
        let allowance = upload_time(request.body().content_length());
        if allowance.is_zero() {
            return self.downloads.call(request).await;
        }
        let timeout = self.idle_timeout + allowance;
        tokio::time::timeout(timeout, self.uploads.call(request)).await.unwrap_or_else(|_| {
            let message = format!("the upload timed out after {} s", timeout.as_secs());
            Err(HttpError::new(HttpErrorKind::Timeout, io::Error::new(io::ErrorKind::TimedOut, message)))
        })
    }
}

/// The time to send this many bytes at the lowest supported rate, in whole seconds.
fn upload_time(bytes: usize) -> Duration {
    Duration::from_secs((bytes / SLOWEST_UPLOAD) as u64)
}

impl HttpService for S3Client {
    fn call<'client, 'future>(
        &'client self,
        request: HttpRequest,
    ) -> Pin<Box<dyn Future<Output = Result<HttpResponse, HttpError>> + Send + 'future>>
    where
        'client: 'future,
        Self: 'future,
    {
        Box::pin(self.send(request))
    }
}

impl HttpConnector for S3Client {
    fn connect(&self, _options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;
    use crate::transport::tls::{config_for_plain_http, install_provider};

    const SHORT_IDLE_TIMEOUT: Duration = Duration::from_millis(200);

    async fn put(listener: &TcpListener, size: usize) -> Result<HttpResponse, HttpError> {
        install_provider();
        let builder = || reqwest::Client::builder().no_proxy().tls_backend_preconfigured(config_for_plain_http());
        let client = S3Client::build(builder, SHORT_IDLE_TIMEOUT).unwrap();
        let request = http::Request::put(format!("http://{}/part", listener.local_addr().unwrap()));
        client.call(request.body(vec![0; size].into()).unwrap()).await
    }

    #[tokio::test]
    async fn an_upload_may_take_longer_than_the_idle_timeout() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let slow_server = async {
            let mut socket = BufReader::new(listener.accept().await?.0);
            while socket.read_line(&mut String::new()).await? > 2 {}
            let mut chunk = vec![0; PART / 16];
            for _ in 0..16 {
                tokio::time::sleep(SHORT_IDLE_TIMEOUT / 4).await;
                socket.read_exact(&mut chunk).await?;
            }
            socket.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await
        };
        let (response, served) = tokio::join!(put(&listener, PART), slow_server);
        assert_eq!(response.unwrap().status(), 200);
        served.unwrap();
    }

    #[tokio::test]
    async fn a_server_that_never_responds_causes_a_timeout() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        for size in [0, SLOWEST_UPLOAD] {
            assert_eq!(put(&listener, size).await.unwrap_err().kind(), HttpErrorKind::Timeout, "{size} bytes");
        }
    }
}
