//! Proves a connection between two members, from either side.

use super::super::frame::Frame;
use super::super::script::PEER;
use super::Operation;
use crate::op::host::{HostAnswer, PeerProof, PeerSeen};

pub(super) fn listen(port: u16, connections: Option<&u32>) -> Operation {
    Operation::new(&[PEER], "op_peer_listen").with("port", port).maybe("count", connections).read(seen)
}

pub(super) fn reach(address: &str, port: u16, patient: bool) -> Operation {
    let target = if address.contains(':') { format!("[{address}]:{port}") } else { format!("{address}:{port}") };
    Operation::new(&[PEER], "op_peer_reach")
        .with("address", address)
        .with("port", port)
        .with("target", target)
        .flag("patient", patient)
        .read(seen)
}

#[expect(clippy::unnecessary_wraps, reason = "the form of every reader of answers")]
fn seen(records: &Frame) -> Result<HostAnswer, String> {
    let proof = match records.text("proof").as_deref() {
        Some("tls") => PeerProof::Tls,
        Some("tcp") => PeerProof::Tcp,
        Some("there") => PeerProof::There,
        _ => PeerProof::None,
    };
    Ok(HostAnswer::Peer(PeerSeen { proof, refused: records.yes("refused"), trouble: records.text("trouble") }))
}
