//! What the connections to an endpoint have shown, which explains why a call on them failed.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::base::duration::format_elapsed;
use crate::cluster::certificate::Certificate;
use crate::op::Fault;
use crate::transport::lock;
use crate::transport::target::DialError;

/// How far an endpoint's newest connection has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    #[default]
    NotStarted,
    Resolving,
    /// kubectl is opening a port forward.
    Forwarding,
    Connecting,
    /// TCP is connected.
    Accepted,
    /// The TLS handshake is complete.
    Secured,
}

/// What is known of an endpoint's newest connection. It distinguishes a silent port from a dead one, and TLS from plain HTTP.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Notes {
    pub stage: Stage,
    /// The first bytes that were received, at most eight.
    pub first_bytes: Vec<u8>,
    pub certificate_not_after: Option<jiff::Timestamp>,
    pub trusted_ca: Option<Arc<Certificate>>,
    /// Why the connection was refused or closed, if TLS gives a reason.
    pub failure: Option<DialError>,
    /// The last connection that received data or was closed. This is not always the newest: a parallel call can reconnect
    /// before a failed call has read the notes.
    pub last_reception: Reception,
}

/// What one connection has received.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Reception {
    pub stage: Stage,
    pub first_bytes: Vec<u8>,
    /// The protocol above TLS has received data.
    pub has_payload: bool,
}

impl Notes {
    /// Starts the notes of a new connection, and keeps what parallel calls on earlier connections may still read.
    pub(super) fn start_connection(&mut self) {
        *self = Self {
            failure: self.failure.take(),
            last_reception: std::mem::take(&mut self.last_reception),
            ..Self::default()
        };
    }

    /// What the newest connection has received so far.
    pub fn reception(&self, has_payload: bool) -> Reception {
        Reception { stage: self.stage, first_bytes: self.first_bytes.clone(), has_payload }
    }
}

/// Notes as shared between a connection and the calls on it.
pub type SharedNotes = Arc<Mutex<Notes>>;

pub fn with_notes<T>(notes: &SharedNotes, change: impl FnOnce(&mut Notes) -> T) -> T {
    change(&mut lock(notes))
}

/// The error of a call that got no response within `timeout`, depending on how far the connection came.
pub fn timeout_error(notes: &SharedNotes, timeout: Duration) -> DialError {
    let elapsed = format_elapsed(timeout);
    with_notes(notes, |notes| match notes.stage {
        Stage::NotStarted | Stage::Resolving => {
            DialError::new(Fault::Dns, format!("DNS lookup timed out after {elapsed}"))
        }
        Stage::Forwarding => DialError::new(Fault::Timeout, format!("kubectl port-forward timed out after {elapsed}")),
        Stage::Connecting => {
            DialError::new(Fault::Timeout, "connection timed out (host down or blocked by a firewall)")
        }
        Stage::Accepted | Stage::Secured if notes.first_bytes.is_empty() => {
            DialError::new(Fault::NoResponse, format!("connection accepted, but no response within {elapsed}"))
        }
        Stage::Accepted | Stage::Secured => {
            DialError::new(Fault::Timeout, format!("request timed out after {elapsed}"))
        }
    })
}
