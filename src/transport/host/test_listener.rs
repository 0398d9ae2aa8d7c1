//! Accounts for a peer port listener whose result was not awaited.
//!
//! Such a listener keeps the port for a few more seconds. A plan that follows at once must not take it for another
//! program, or rely on it to accept connections.

use std::time::{Duration, Instant};

use super::inspection::AGE_OF_PARALLEL_QUERIES;
use super::{HostCall, HostState};
use crate::host::service::ServiceState;
use crate::op::host::{HostOp, HostResponse, Op as _};
use crate::op::{self, CallError, Fault};
use crate::transport::lock;

/// `peer_listen.sh` ends an open-ended listener after 5 s, and kills it 1 s later.
const LIFETIME: Duration = Duration::from_secs(6);

#[derive(Clone, Copy, Debug)]
pub(super) struct AbandonedListener {
    port: u16,
    ends: Instant,
}

impl AbandonedListener {
    /// Removes the listener's port from an inspection that began at `started`, unless etcd may have the port.
    pub(super) fn hide_from(self, service: &mut ServiceState, started: Instant) {
        let has_etcd = service.process.main_pid.is_some() || !service.identity.servers.is_empty();
        if started < self.ends && !has_etcd {
            service.network.ports_open.retain(|port| *port != self.port);
        }
    }
}

/// Records the listener as abandoned if the call is dropped.
struct RunningListener<'a> {
    state: &'a HostState,
    /// `None` once there is nothing to record.
    port: Option<u16>,
}

impl Drop for RunningListener<'_> {
    fn drop(&mut self) {
        if let Some(port) = self.port {
            *lock(&self.state.abandoned_listener) = Some(AbandonedListener { port, ends: Instant::now() + LIFETIME });
        }
    }
}

impl HostCall<'_> {
    pub(super) async fn listen_on_peer_port(&self, listen: &op::PeerListen) -> Result<HostResponse, CallError> {
        let mut listen = listen.clone();
        let earlier = *lock(&self.state.abandoned_listener);
        if let Some(earlier) = earlier.filter(|earlier| earlier.port == listen.port && earlier.ends > Instant::now()) {
            tokio::time::sleep_until(earlier.ends.into()).await;
            // The earlier listener may have taken some of the expected connections.
            listen.connections = None;
        }

        let service = self.inspect_or_reuse(AGE_OF_PARALLEL_QUERIES).await?;
        let values = listen.script_variables(&self.state.host, &service);
        let values = values.map_err(|reason| self.not_sent_error(Fault::Refused, reason))?;

        // No listener starts on a port that is in use.
        let port = Some(listen.port).filter(|port| !service.network.ports_open.contains(port));
        let mut running = RunningListener { state: self.state, port };
        let response = self.execute(&HostOp::PeerListen(listen), None, &values).await;
        running.port.take();
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::{NetworkState, ProcessState};

    #[test]
    fn only_the_port_of_a_listener_that_may_still_run_is_hidden() {
        let now = Instant::now();
        let listener = AbandonedListener { port: 2380, ends: now + LIFETIME };
        let list_ports = |main_pid, started| {
            let mut service = ServiceState {
                process: ProcessState { main_pid, ..ProcessState::default() },
                network: NetworkState { ports_open: vec![2379, 2380], ..NetworkState::default() },
                ..ServiceState::default()
            };
            listener.hide_from(&mut service, started);
            service.network.ports_open
        };

        assert_eq!(list_ports(None, now), [2379]);
        assert_eq!(list_ports(None, now + LIFETIME), [2379, 2380]);
        assert_eq!(list_ports(Some(7), now), [2379, 2380]);
    }
}
