//! Describes calls for errors, explanations and traces.

use super::local::describe_local_command;
use super::state::State;
use etcdops::op::host::HostResponse;
use etcdops::op::{Call, CallError, CallTarget, EtcdOp, Reply};

impl State {
    pub(super) fn trace_call(&mut self, call: &Call, reply: &Result<Reply, CallError>) {
        if self.trace.is_none() {
            return;
        }
        let count = if call.to.is_change() { format!("#{} ", self.change_count) } else { String::new() };
        let end = match reply {
            Ok(Reply::Host(HostResponse::Service(service))) => {
                format!("{} {:?}", service.unit.active, service.process.main_pid)
            }
            Ok(reply) => {
                let text = format!("{reply:?}");
                text.chars().take(160).collect()
            }
            Err(error) => format!("{:?}: {}", error.fault, error.message),
        };
        let line = format!("{:>8} {count}{} on {}: {end}", self.now, describe(call), describe_target(call));
        if let Some(trace) = &mut self.trace {
            trace.push(line);
        }
    }
}

pub(super) fn describe_target(call: &Call) -> String {
    match &call.to {
        CallTarget::Host { host, .. } => host.clone(),
        CallTarget::Etcd { endpoint, .. } => endpoint.clone(),
        CallTarget::Http(request) => request.url.clone(),
        CallTarget::BackupStore(_) => "the library".to_owned(),
        CallTarget::V2(op) => op.host.clone(),
        CallTarget::Bastion { .. } | CallTarget::Local { .. } => "the bastion".to_owned(),
    }
}

pub(super) fn describe(call: &Call) -> String {
    match &call.to {
        CallTarget::Host { op, .. } => op.description(),
        CallTarget::Etcd { op: EtcdOp::MemberAdd { peer_urls, .. }, .. } => {
            format!("member add {}", peer_urls.join(","))
        }
        CallTarget::Etcd { op: EtcdOp::MemberRemove { id }, .. } => format!("member remove {id}"),
        CallTarget::Etcd { op, .. } => op.description().to_owned(),
        CallTarget::Http(request) => format!("{} {}", request.method, request.url),
        CallTarget::BackupStore(op) => op.description(),
        CallTarget::V2(op) => op.description().to_owned(),
        CallTarget::Bastion { command, .. } => command.clone(),
        CallTarget::Local { command, .. } => describe_local_command(command),
    }
}
