//! Forwards through the ssh connection, to ports of the host or ports that it can reach. They begin at Unix sockets in the private
//! control directory.

use std::borrow::Cow;
use std::path::PathBuf;
use std::sync::Arc;

use openssh_mux_client::{Connection, Error, ForwardType, Socket};
use tokio::sync::Mutex;

use super::master::Master;
use super::messages::explain_forward_failure;
use crate::op::Fault;
use crate::transport::target::DialError;

/// A Unix socket that leads to a port through ssh.
pub struct Forward {
    pub socket: PathBuf,
    destination: String,
    master: Arc<Master>,
    /// The number of failures before the caller connected.
    earlier_failures: usize,
}

impl Forward {
    /// Why a connection to the socket was closed without any data. ssh accepts every connection, and only its log tells that the host did
    /// not pass it on.
    pub fn find_failure(&self) -> Option<DialError> {
        let Some(reasons) = self.master.forward_failures_since(self.earlier_failures) else {
            let message =
                format!("through ssh: nothing listens on {}, or sshd does not allow forwarding", self.destination);
            return Some(DialError::new(Fault::Connect, message));
        };
        Some(explain_forward_failure(reasons.first()?, &self.destination))
    }
}

/// The forwards of one connection.
#[derive(Default)]
pub(super) struct Forwards(Mutex<Vec<Tunnel>>);

struct Tunnel {
    socket: PathBuf,
    host: String,
    port: u16,
    /// This stays unset if the request is canceled before its response, although ssh may have opened the tunnel.
    is_open: bool,
}

impl Tunnel {
    fn local_end(&self) -> Socket<'_> {
        Socket::UnixSocket { path: Cow::Borrowed(&self.socket) }
    }

    fn remote_end(&self) -> Socket<'_> {
        Socket::TcpSocket { host: self.host.trim_matches(['[', ']']).into(), port: self.port.into() }
    }
}

impl Master {
    /// A socket that leads to `host:port` as the far host sees it; the same one as long as the connection lasts.
    pub(super) async fn forward(self: &Arc<Self>, host: &str, port: u16) -> Result<Forward, Error> {
        let mut tunnels = self.forwards.0.lock().await;
        let index =
            tunnels.iter().position(|tunnel| tunnel.host == host && tunnel.port == port).unwrap_or(tunnels.len());
        if index == tunnels.len() {
            let socket = self.dir.path().join(index.to_string());
            tunnels.push(Tunnel { socket, host: host.to_owned(), port, is_open: false });
        }

        let tunnel = &mut tunnels[index];
        if !tunnel.is_open {
            let mut connection = Connection::connect(self.socket()).await?;
            connection.request_port_forward(ForwardType::Local, &tunnel.local_end(), &tunnel.remote_end()).await?;
            tunnel.is_open = true;
        }

        Ok(Forward {
            socket: tunnel.socket.clone(),
            destination: format!("{host}:{port}"),
            master: self.clone(),
            earlier_failures: self.count_forward_failures(),
        })
    }

    pub(super) async fn cancel_forwards(&self) {
        let Ok(mut connection) = Connection::connect(self.socket()).await else { return };
        for tunnel in self.forwards.0.lock().await.drain(..) {
            // A forward that remains cannot be used, because its socket is deleted.
            let _ = connection.close_port_forward(ForwardType::Local, &tunnel.local_end(), &tunnel.remote_end()).await;
        }
    }
}
