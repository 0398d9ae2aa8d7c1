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

/// Stops on drop.
pub struct Proxy {
    address: SocketAddr,
    task: JoinHandle<()>,
    backends: Arc<Backends>,
}

struct Backends {
    member: Mutex<Option<Channel>>,
    other: Channel,
    stale: AtomicBool,
    snapshots: AtomicUsize,
}

fn channel(url: String) -> Channel {
    Endpoint::from_shared(url).unwrap().connect_lazy()
}

impl Proxy {
    /// `stale` is the URL of the member that gets the snapshot requests. [`Self::set_target`] sets the member for all
    /// other requests.
    pub async fn serve(stale: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let backends = Arc::new(Backends {
            member: Mutex::default(),
            other: channel(stale),
            stale: AtomicBool::new(true),
            snapshots: AtomicUsize::new(0),
        });

        let shared = Arc::clone(&backends);
        let task = tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let backends = Arc::clone(&shared);
                let service = service_fn(move |request| Arc::clone(&backends).respond(request));
                let server = http2::Builder::new(TokioExecutor::new());
                tokio::spawn(server.serve_connection(TokioIo::new(socket), service));
            }
        });
        Self { address, task, backends }
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub fn set_target(&self, member: String) {
        *self.backends.member.lock().unwrap() = Some(channel(member));
    }

    /// From now on, snapshot requests also go to the target.
    pub fn stop_diverting(&self) {
        self.backends.stale.store(false, Ordering::Relaxed);
    }

    /// The number of snapshot requests.
    pub fn snapshots(&self) -> usize {
        self.backends.snapshots.load(Ordering::Relaxed)
    }
}

impl Backends {
    async fn respond(self: Arc<Self>, request: Request<Incoming>) -> Result<Response<Body>, Error> {
        let is_snapshot = request.uri().path() == SNAPSHOT;
        self.snapshots.fetch_add(usize::from(is_snapshot), Ordering::Relaxed);
        let member = self.member.lock().unwrap().clone().expect("the target is set");
        let target = if is_snapshot && self.stale.load(Ordering::Relaxed) { self.other.clone() } else { member };
        target.oneshot(request.map(Body::new)).await
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}
