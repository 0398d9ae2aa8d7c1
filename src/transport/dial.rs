//! Connections to etcd's ports for gRPC and HTTP: each failure of the name, of TCP and of TLS has its own message.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_ok;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt, BufReader};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsConnector;

mod client;
mod host_settings;
mod notes;
mod server_certificate;
pub mod silent;

pub use self::client::ClientRoute;
use self::host_settings::HostSettings;
pub use self::notes::{Notes, Reception, SharedNotes, Stage, timeout_error, with_notes};
use self::silent::SilentPorts;
use super::Responsiveness;
use super::host::{Forward, Hosts};
use super::kubernetes::Forwards;
use super::stream::{SniffingSocket, Socket, Stream, TlsSession, find_tls_error};
use super::target::{DialError, parse_target};
use super::tls::{self, Protocol, Tls};
use crate::base::timeouts;
use crate::cluster::certificate::Certificate;
use crate::cluster::host::Route;
use crate::cluster::inventory::address::Address;
use crate::cluster::observed::Symptom;
use crate::op::Fault;

/// A TCP connection attempt ends after this time. TCP retransmits ever more rarely, so a new attempt succeeds sooner.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(8);
/// With `Route::Auto`: the time limit of the direct connection before ssh is tried.
const DIRECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The time that a port has to explain why it closed a connection.
const CLOSE_REASON_TIMEOUT: Duration = Duration::from_secs(1);
/// Head start of an address before the next one is tried in parallel.
const NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(250);
/// Without a buffer, rustls makes a system call for every 4 KiB of a snapshot.
const TLS_READ_BYTES: usize = 128 << 10;

/// The error of a plain connection to a port that requires TLS.
pub fn tls_required_error() -> DialError {
    DialError::new(Fault::Tls, "this port speaks TLS (use https://)").with_symptom(Symptom::TlsRequired)
}

/// Makes connections for one cluster.
pub struct Dialer {
    tls: Tls,
    route: Route,
    hosts: Option<Arc<Hosts>>,
    /// If set, names are resolved to port forwards instead of through DNS.
    pub forwards: Option<Forwards>,
    /// By `name:port`: settings of single hosts that differ from their cluster's.
    host_settings: HashMap<String, HostSettings>,
    silent_ports: Arc<SilentPorts>,
    /// The timeout of a whole connection attempt, including an SSH login and the TLS handshake.
    dial_timeout: Duration,
}

impl Dialer {
    pub fn new(tls: Tls, route: Route, hosts: Option<Arc<Hosts>>) -> Self {
        let silent_ports = hosts.as_ref().map_or_default(|hosts| hosts.silent_ports.clone());
        Self {
            tls,
            route,
            hosts,
            forwards: None,
            host_settings: HashMap::new(),
            silent_ports,
            dial_timeout: ATTEMPT_TIMEOUT,
        }
    }

    /// How long this URL's port has not responded. Zero if ssh could be used instead: then a firewall may be the reason.
    pub fn silent_for(&self, url: &str) -> Duration {
        let target = parse_target(url).ok();
        let target = target.filter(|target| self.route_to(target) == Route::Direct);
        target.map_or(Duration::ZERO, |target| self.silent_ports.silent_for(&target.host_and_port()))
    }

    pub fn responsiveness(&self, url: &str) -> Responsiveness {
        parse_target(url).map_or_default(|target| self.silent_ports.responsiveness(&target.host_and_port()))
    }

    pub fn set_responsiveness(&self, url: &str, responsiveness: Responsiveness) {
        if let Ok(target) = parse_target(url) {
            self.silent_ports.set_responsiveness(target.host_and_port(), responsiveness);
        }
    }

    /// The host through whose ssh a connection to this URL may go.
    pub fn ssh_host_for(&self, url: &str) -> Option<&str> {
        let target = parse_target(url).ok().filter(|target| self.route_to(target) != Route::Direct)?;
        Some(&self.hosts.as_ref()?.find_serving_host(&target.host, target.port)?.name)
    }

    /// Connects, with TLS if the URL requires it.
    pub async fn dial(&self, target: &Address, protocol: Protocol, notes: &SharedNotes) -> Result<Stream, DialError> {
        with_notes(notes, Notes::start_connection);

        let attempt = timeouts::timeout(self.dial_timeout, self.open_stream(target, protocol, notes));
        let result = attempt.await.unwrap_or_else(|_| Err(timeout_error(notes, self.dial_timeout)));
        if let Err(error) = &result {
            with_notes(notes, |notes| notes.failure = Some(error.clone()));
        }
        result
    }

    /// Finds out why a connection closed before it received anything. This takes a second connection that only reads,
    /// because a client that writes at once loses the server's last message.
    pub async fn diagnose_early_close(&self, target: &Address, closed: Reception) -> Option<DialError> {
        let may_require_tls = !target.is_https && closed.stage == Stage::Accepted && closed.first_bytes.is_empty();
        let may_reject_client = target.is_https && closed.stage == Stage::Secured && !closed.has_payload;
        if !may_require_tls && !may_reject_client {
            return None;
        }

        let tls_target = Address { is_https: true, ..target.clone() };
        let notes = SharedNotes::default();
        // The response is in the notes. It does not matter here whether the certificate is trusted.
        let _ = tokio::time::timeout(CLOSE_REASON_TIMEOUT, async {
            let mut stream = self.dial(&tls_target, Protocol::Grpc, &notes).await?;
            let _ = stream.read(&mut [0]).await;
            Ok::<(), DialError>(())
        })
        .await;

        with_notes(&notes, |notes| match notes.first_bytes.as_slice() {
            // A TLS alert or handshake record.
            [0x15 | 0x16, 0x03, ..] if may_require_tls => Some(tls_required_error()),
            _ if may_reject_client => notes.failure.clone().filter(|error| error.fault == Fault::Tls),
            _ => notes.failure.clone().filter(|error| error.fault == Fault::Connect && notes.stage == Stage::Accepted),
        })
    }

    async fn open_stream(
        &self,
        target: &Address,
        protocol: Protocol,
        notes: &SharedNotes,
    ) -> Result<Stream, DialError> {
        let OpenSocket { socket, forward } = self.open_socket(target, notes).await?;
        with_notes(notes, |notes| notes.stage = Stage::Accepted);
        let plain = SniffingSocket::new(socket, notes.clone());
        if !target.is_https {
            return Ok(Stream::new(Box::new(plain), notes.clone(), None));
        }

        let tls = self.tls_for(target);
        let config = tls
            .config(protocol)
            .map_err(|error| DialError::new(Fault::Tls, error.to_string()).with_symptom(Symptom::UnknownCa))?;
        let name = ServerName::try_from(tls.server_name(&target.host).to_owned())
            .map_err(|_| DialError::new(Fault::Tls, format!("`{}` is not a valid TLS server name", target.host)))?;
        let stream = TlsConnector::from(config)
            .connect(name, BufReader::with_capacity(TLS_READ_BYTES, plain))
            .await
            .map_err(|error| explain_handshake_failure(&error, target, notes, tls, forward.as_ref()))?;

        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let certificate = chain.first().and_then(|leaf| Certificate::from_der(leaf));
        let trusted_ca = tls.find_trusted_ca(chain).map(Arc::new);
        with_notes(notes, |notes| {
            notes.stage = Stage::Secured;
            notes.certificate_not_after =
                certificate.iter().chain(trusted_ca.as_deref()).map(|certificate| certificate.not_after).min();
            notes.trusted_ca = trusted_ca;
        });

        let session = TlsSession { server_name: target.host.clone(), client_certificate: tls.client_certificate() };
        Ok(Stream::new(Box::new(stream), notes.clone(), Some(session)))
    }

    async fn open_socket(&self, target: &Address, notes: &SharedNotes) -> Result<OpenSocket, DialError> {
        match (self.route_to(target), &self.hosts) {
            (Route::Ssh, Some(hosts)) => connect_through_ssh(hosts, target, notes).await,
            (Route::Auto, Some(hosts)) => {
                match tokio::time::timeout(DIRECT_TIMEOUT, self.connect_directly(target, notes)).await {
                    Ok(Ok(socket)) => Ok(socket),
                    _ => connect_through_ssh(hosts, target, notes).await,
                }
            }
            _ => self.connect_directly(target, notes).await,
        }
    }

    async fn resolve(&self, target: &Address, notes: &SharedNotes) -> Result<Vec<SocketAddr>, DialError> {
        if let Some(forwards) = &self.forwards {
            with_notes(notes, |notes| notes.stage = Stage::Forwarding);
            return Ok(vec![forwards.resolve(target).await?]);
        }

        with_notes(notes, |notes| notes.stage = Stage::Resolving);
        let addresses = tokio::net::lookup_host((target.host.as_str(), target.port))
            .await
            .map_err(|error| DialError::new(Fault::Dns, describe_lookup_error(&target.host, &error)))?;
        with_notes(notes, |notes| notes.stage = Stage::Connecting);
        Ok(addresses.collect())
    }

    async fn connect_directly(&self, target: &Address, notes: &SharedNotes) -> Result<OpenSocket, DialError> {
        let addresses = self.resolve(target, notes).await?;
        let authority = target.host_and_port();

        let timeout = self.silent_ports.start_attempt(&authority, ATTEMPT_TIMEOUT);
        let attempt = tokio::time::timeout(timeout, connect_to_any(&addresses)).await;
        let result = attempt.unwrap_or_else(|_| Err(timeout_error(notes, timeout)));
        match &result {
            Err(error) if error.symptom != Some(Symptom::ConnectionRefused) => {
                self.silent_ports.record_failure(&authority);
            }
            _ => self.silent_ports.record_response(&authority),
        }

        let socket = result?;
        // This sends small requests at once. A failure does no harm.
        let _ = socket.set_nodelay(true);
        Ok(OpenSocket { socket: Box::new(socket), forward: None })
    }
}

struct OpenSocket {
    socket: Box<dyn Socket>,
    /// Set if the socket leads through ssh.
    forward: Option<Forward>,
}

/// The local Unix socket that leads to the target through ssh.
async fn forward_through_ssh(hosts: &Hosts, target: &Address, notes: &SharedNotes) -> Result<Forward, DialError> {
    with_notes(notes, |notes| notes.stage = Stage::Connecting);
    let forward = hosts.forward_to(&target.host, target.port).await;
    forward.map_err(|error| {
        let message = format!("through ssh: {}", error.message.trim_start_matches("ssh: "));
        match error.fault {
            // In a call to etcd, these would mean that etcd has responded.
            Fault::Auth | Fault::HostKey => DialError::new(Fault::Connect, message).with_symptom(Symptom::SshDenied),
            fault => DialError::new(fault, message).with_symptom(error.symptom),
        }
    })
}

async fn connect_through_ssh(hosts: &Hosts, target: &Address, notes: &SharedNotes) -> Result<OpenSocket, DialError> {
    let forward = forward_through_ssh(hosts, target, notes).await?;
    let socket = UnixStream::connect(&forward.socket).await;
    let socket = socket.map_err(|error| DialError::new(Fault::Connect, format!("through ssh: {error}")))?;
    Ok(OpenSocket { socket: Box::new(socket), forward: Some(forward) })
}

fn describe_lookup_error(name: &str, error: &io::Error) -> String {
    let text = error.to_string();
    let text = text.strip_prefix("failed to lookup address information: ").unwrap_or(&text);
    format!("the name {name} does not resolve: {text}")
}

/// Connects to the first address that accepts; each later attempt starts a little after the one before it.
async fn connect_to_any(addresses: &[SocketAddr]) -> Result<TcpStream, DialError> {
    let attempts = addresses.iter().zip(0_u32..).map(|(address, index)| {
        let address = *address;
        Box::pin(async move {
            // Even a zero sleep lasts until the timer's next tick.
            if index > 0 {
                tokio::time::sleep(NEXT_ADDRESS_DELAY * index).await;
            }
            TcpStream::connect(address).await.map_err(|error| connect_error(&address, &error))
        })
    });
    let attempts: Vec<_> = attempts.collect();
    if attempts.is_empty() {
        return Err(DialError::new(Fault::Dns, "the name has no address"));
    }
    select_ok(attempts).await.map(|(socket, _)| socket)
}

fn connect_error(address: &SocketAddr, error: &io::Error) -> DialError {
    let message = match error.kind() {
        io::ErrorKind::ConnectionRefused => format!("connection refused ({address})"),
        io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable => {
            format!("no route to host ({address})")
        }
        io::ErrorKind::TimedOut => format!("connection timed out ({address})"),
        _ => format!("cannot connect to {address}: {error}"),
    };
    let is_refused = error.kind() == io::ErrorKind::ConnectionRefused;
    DialError::new(Fault::Connect, message).with_symptom(is_refused.then_some(Symptom::ConnectionRefused))
}

fn explain_handshake_failure(
    error: &io::Error,
    target: &Address,
    notes: &SharedNotes,
    tls: &Tls,
    forward: Option<&Forward>,
) -> DialError {
    if let Some(error) = find_tls_error(error) {
        return tls::explain_error(error, tls.server_name(&target.host), tls.client_certificate().as_deref());
    }

    let has_received_nothing = with_notes(notes, |notes| notes.first_bytes.is_empty());
    if has_received_nothing {
        if let Some(failure) = forward.and_then(Forward::find_failure) {
            return failure;
        }
        return DialError::new(
            Fault::Tls,
            format!("connection closed during the TLS handshake: {error} (try http://)"),
        );
    }
    DialError::new(Fault::Tls, format!("TLS handshake failed: {error}"))
}
