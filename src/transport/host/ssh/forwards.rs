//! Forwards through the ssh connection, to ports of the host or ports that it can reach. They begin at Unix sockets in the private
//! control directory.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use openssh::ForwardType;

use super::Connection;
use super::master::LOG;
use super::messages::{chain, forward_failure};
use crate::op::CallError;
use crate::transport::target::DialError;

/// A Unix socket that leads to a port through ssh.
#[derive(Debug)]
pub struct Forward {
    pub socket: PathBuf,
    place: String,
    /// The size of ssh's log before the caller connected.
    logged: usize,
}

impl Forward {
    fn new(socket: PathBuf, host: &str, port: u16) -> Self {
        let size = std::fs::metadata(socket.with_file_name(LOG)).map_or(0, |file| file.len());
        Self { socket, place: format!("{host}:{port}"), logged: usize::try_from(size).unwrap_or_default() }
    }

    /// Why a connection to the socket was closed without any data. ssh accepts every connection, and only its log tells that the host did
    /// not pass it on.
    pub fn failure(&self) -> Option<DialError> {
        let log = std::fs::read(self.socket.with_file_name(LOG)).ok()?;
        forward_failure(&String::from_utf8_lossy(log.get(self.logged..)?), &self.place)
    }
}

/// The sockets of one connection, by the host and port to which they lead. They end with the connection.
pub(super) struct Forwards<S> {
    connection: Weak<S>,
    open: HashMap<(String, u16), PathBuf>,
}

impl<S> Default for Forwards<S> {
    fn default() -> Self {
        Self { connection: Weak::new(), open: HashMap::new() }
    }
}

impl<S> Forwards<S> {
    /// The forwards of this connection; a new one has none yet.
    fn through(&mut self, connection: &Arc<S>) -> &mut HashMap<(String, u16), PathBuf> {
        let connection = Arc::downgrade(connection);
        if !self.connection.ptr_eq(&connection) {
            *self = Self { connection, open: HashMap::new() };
        }
        &mut self.open
    }
}

impl Connection {
    /// A socket that leads to `host:port` as the far host sees it; the same one as long as the connection lasts.
    pub(in crate::transport::host) async fn forward(
        &self,
        host: &str,
        port: u16,
        timeout: Duration,
    ) -> Result<Forward, CallError> {
        let what = format!("reach {host}:{port} through ssh");
        let mut forwards = self.forwards.lock().await;
        let mut session = self.session(&what, timeout).await?;
        if session.check().await.is_err() {
            self.forget(&session).await;
            session = self.session(&what, timeout).await?;
        }

        let open = forwards.through(&session);
        let place = (host.to_owned(), port);
        if let Some(here) = open.get(&place) {
            return Ok(Forward::new(here.clone(), host, port));
        }

        // Next to the connection's own socket, and removed with it.
        let here = session.control_socket().with_file_name(open.len().to_string());
        let there = openssh::Socket::new(host.trim_matches(['[', ']']).to_owned(), port);
        session
            .request_port_forward(ForwardType::Local, here.as_path(), there)
            .await
            .map_err(|error| self.failed(&what, &chain(&error)))?;
        open.insert(place, here.clone());
        Ok(Forward::new(here, host, port))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forwards_end_with_their_connection() {
        let mut forwards = Forwards::default();
        let place = ("etcd-1".to_owned(), 2379);
        let here = PathBuf::from("/run/0");
        let first = Arc::new(1);
        forwards.through(&first).insert(place.clone(), here.clone());
        assert_eq!(forwards.through(&first).get(&place), Some(&here));
        drop(first);
        assert!(forwards.through(&Arc::new(2)).is_empty());
    }
}
