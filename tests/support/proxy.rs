//! A proxy in front of a member that sends snapshot requests to another member.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use http::{Request, Response};
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tonic::body::Body;
use tonic::transport::{Channel, Endpoint, Error};
use tower::ServiceExt;

const SNAPSHOT: &str = "/etcdserverpb.Maintenance/Snapshot";

/// Gone when dropped.
pub struct Proxy {
    address: SocketAddr,
    task: JoinHandle<()>,
    behind: Arc<Behind>,
}

struct Behind {
    member: Mutex<Option<Channel>>,
    other: Channel,
    stale: AtomicBool,
    snapshots: AtomicUsize,
}

fn channel(url: String) -> Channel {
    Endpoint::from_shared(url).unwrap().connect_lazy()
}

impl Proxy {
    /// `stale`: the URL of another member that answers its snapshot requests. Its own target is set later.
    pub async fn serve(stale: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let behind = Arc::new(Behind {
            member: Mutex::default(),
            other: channel(stale),
            stale: AtomicBool::new(true),
            snapshots: AtomicUsize::new(0),
        });
        let own = Arc::clone(&behind);
        let task = tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let behind = Arc::clone(&own);
                let service = service_fn(move |request| Arc::clone(&behind).respond(request));
                let server = http2::Builder::new(TokioExecutor::new());
                tokio::spawn(server.serve_connection(TokioIo::new(socket), service));
            }
        });
        Self { address, task, behind }
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub fn stands_before(&self, member: String) {
        *self.behind.member.lock().unwrap() = Some(channel(member));
    }

    /// Its snapshots are the member's own from now on.
    pub fn comes_clean(&self) {
        self.behind.stale.store(false, Ordering::Relaxed);
    }

    /// The number of snapshot requests.
    pub fn snapshots(&self) -> usize {
        self.behind.snapshots.load(Ordering::Relaxed)
    }
}

impl Behind {
    async fn respond(self: Arc<Self>, request: Request<Incoming>) -> Result<Response<Body>, Error> {
        let snapshot = request.uri().path() == SNAPSHOT;
        self.snapshots.fetch_add(usize::from(snapshot), Ordering::Relaxed);
        let member = self.member.lock().unwrap().clone().expect("whom it stands before was said");
        let asked = if snapshot && self.stale.load(Ordering::Relaxed) { self.other.clone() } else { member };
        asked.oneshot(request.map(Body::new)).await
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}
