//! Describes calls for errors, explanations and traces.

use super::state::State;
use etcdops::op::host::HostResponse;
use etcdops::op::{Call, CallError, EtcdOp, Reply, To};

impl State {
    pub(super) fn note_call(&mut self, call: &Call, reply: &Result<Reply, CallError>) {
        if self.trace.is_none() {
            return;
        }
        let count = if call.to.is_change() { format!("#{} ", self.changes) } else { String::new() };
        let end = match reply {
            Ok(Reply::Host(HostResponse::Service(service))) => format!("{} {:?}", service.active, service.main_pid),
            Ok(reply) => {
                let text = format!("{reply:?}");
                text.chars().take(160).collect()
            }
            Err(error) => format!("{:?}: {}", error.fault, error.message),
        };
        let line = format!("{:>8} {count}{} on {}: {end}", self.now, describe(call), place(call));
        if let Some(trace) = &mut self.trace {
            trace.push(line);
        }
    }
}

pub(super) fn place(call: &Call) -> String {
    match &call.to {
        To::Host { host, .. } => host.clone(),
        To::Etcd { endpoint, .. } => endpoint.clone(),
        To::Http(request) => request.url.clone(),
        To::BackupStore(_) => "the library".to_owned(),
        To::Bastion { .. } => "the bastion".to_owned(),
    }
}

pub(super) fn describe(call: &Call) -> String {
    match &call.to {
        To::Host { op, .. } => op.what(),
        To::Etcd { op: EtcdOp::MemberAdd { peer_urls, .. }, .. } => format!("member add {}", peer_urls.join(",")),
        To::Etcd { op: EtcdOp::MemberRemove { id }, .. } => format!("member remove {id}"),
        To::Etcd { op, .. } => op.what().to_owned(),
        To::Http(request) => format!("{} {}", request.method, request.url),
        To::BackupStore(op) => op.what(),
        To::Bastion { command, .. } => command.clone(),
    }
}
