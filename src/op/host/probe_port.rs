//! Resolves a name on a host, and opens a TCP connection to it from there.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::peer_probe::Probe;
use super::script::{EntryPoint, Script};
use super::{HostQuery, Op};
use crate::base::frame::Frame;
use crate::cluster::host::Host;
use crate::cluster::inventory::address::check_host_name;
use crate::host::service::{LinkFault, PeerReply};

#[derive(Clone, Debug, PartialEq)]
pub struct ProbePort {
    pub address: String,
    pub port: u16,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortState {
    /// The addresses that the name has on the host.
    pub resolved: BTreeSet<IpAddr>,
    pub reply: PortReply,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortReply {
    Open,
    /// The name does not resolve, or the connection is refused or times out.
    Closed,
    Unknown,
}

impl Op for ProbePort {
    fn description(&self) -> String {
        format!("connect to {}:{}", self.address, self.port)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        // The address comes from a file on the host, and becomes an argument of tools.
        check_host_name(&self.address).map_err(|error| error.message)?;

        let script = Script::new(EntryPoint::ProbePort);
        Ok(script.with("address", &self.address).with("port", self.port))
    }
}

impl HostQuery for ProbePort {
    type Response = PortState;

    fn parse_response(records: &Frame) -> Result<PortState, String> {
        let resolved = records.text("resolved").unwrap_or_default();
        Ok(PortState {
            resolved: resolved.lines().filter_map(|line| line.parse().ok()).collect(),
            reply: parse_reply(&records.text("probe").unwrap_or_default()),
        })
    }
}

fn parse_reply(text: &str) -> PortReply {
    match Probe::parse(text).map(|probe| probe.reply(true)) {
        Some(PeerReply::Failed(
            LinkFault::Unresolved | LinkFault::Refused | LinkFault::NoRoute | LinkFault::TimedOut,
        )) => PortReply::Closed,
        // The other faults occur after the connection is made.
        Some(PeerReply::Failed(_) | PeerReply::Connected | PeerReply::Etcd(_)) => PortReply::Open,
        Some(PeerReply::Unknown(_) | PeerReply::Untestable(_)) | None => PortReply::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_closed_only_if_a_connection_has_failed() {
        for (text, reply) in [
            ("bash 0 connected", PortReply::Open),
            ("curl 52 curl: (52) Empty reply from server remote=10.0.0.2 local=10.0.0.1", PortReply::Open),
            ("bash 1 bash: connect: Connection refused", PortReply::Closed),
            ("bash 1 bash: gone: Name or service not known", PortReply::Closed),
            ("bash 124", PortReply::Closed),
            ("none 0", PortReply::Unknown),
            ("", PortReply::Unknown),
        ] {
            assert_eq!(parse_reply(text), reply, "{text}");
        }
    }
}
