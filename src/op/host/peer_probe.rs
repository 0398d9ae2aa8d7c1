//! Interprets the output of `script/peer_probe.sh`, which comes from curl, openssl or bash.

use std::net::IpAddr;

use crate::base::printable::escape_line;
use crate::host::service::{LinkFault, PeerReply};

/// The most characters of unrecognized output that are reported.
const MAX_OUTPUT_CHARS: usize = 160;

/// The messages of the tools, in lower case. The first match decides.
const FAULTS: &[(&[&str], LinkFault)] = &[
    (&["large request lost"], LinkFault::LargePackets),
    (&["alert internal error", "fatal:internal error"], LinkFault::ServerKey),
    (&["key values mismatch", "private key", "could not load pem client", "error setting cert"], LinkFault::ClientKey),
    (&["certificate has expired"], LinkFault::Expired),
    (&["certificate is not yet valid"], LinkFault::NotYetValid),
    (&["subject name", "hostname mismatch", "ip address mismatch"], LinkFault::WrongName),
    (
        &["issuer certificate", "self-signed certificate", "self signed certificate", "certificate signature failure"],
        LinkFault::Untrusted,
    ),
    (&["no certificate or crl found"], LinkFault::Untrusted),
    (
        &["alert bad certificate", "alert unknown ca", "alert certificate", "alert decrypt error", "alert unsupported"],
        LinkFault::Rejected,
    ),
    (&["wrong version number", "packet length too long", "unknown protocol", "to an https server"], LinkFault::Scheme),
    (
        &["could not resolve", "resolving timed out", "not known", "name resolution", "no address associated"],
        LinkFault::Unresolved,
    ),
    (&["connection refused"], LinkFault::Refused),
    (&["no route to host", "is unreachable"], LinkFault::NoRoute),
    (&["curl: (7)"], LinkFault::Refused),
];

/// OpenSSL rejects these certificates by policy, and etcd accepts them.
const STRICTER_THAN_ETCD: [&str; 3] = ["key too small", "too weak", "unsupported protocol"];

/// What one tool reported.
pub(super) struct Probe<'a> {
    pub(super) tool: &'a str,
    pub(super) status: &'a str,
    pub(super) output: &'a str,
}

impl<'a> Probe<'a> {
    /// Reads `TOOL STATUS OUTPUT`.
    pub(super) fn parse(text: &'a str) -> Option<Self> {
        let mut words = text.splitn(3, ' ');
        Some(Self { tool: words.next()?, status: words.next()?, output: words.next().unwrap_or_default() })
    }

    /// The address that curl reports as `remote=` or `local=`.
    pub(super) fn address(&self, label: &str) -> Option<IpAddr> {
        self.output.split_whitespace().rev().find_map(|word| word.strip_prefix(label))?.parse().ok()
    }

    pub(super) fn reply(&self, tls: bool) -> PeerReply {
        if self.tool == "none" {
            return PeerReply::Untestable("the host has no curl, openssl or bash".to_owned());
        }

        let output = self.output.to_ascii_lowercase();
        let has = |texts: &[&str]| texts.iter().any(|text| output.contains(text));
        let header = output.split_once("x-etcd-cluster-id:").and_then(|(_, rest)| rest.split_whitespace().next());
        if let Some(id) = header.and_then(|id| id.parse().ok()) {
            return PeerReply::Etcd(id);
        }

        if has(&STRICTER_THAN_ETCD) {
            return PeerReply::Connected;
        }
        if self.tool == "curl" && self.status == "77" {
            return PeerReply::Failed(LinkFault::Untrusted);
        }
        if let Some((_, fault)) = FAULTS.iter().find(|(texts, _)| has(texts)) {
            return PeerReply::Failed(fault.clone());
        }

        let connected = output.starts_with("connected") || self.address("local=").is_some();
        let timed_out = matches!((self.tool, self.status), ("curl", "28") | ("bash", "124")) || has(&["timed out"]);
        let closed = output.trim() == "connected"
            || has(&[
                "empty reply",
                "close notify",
                "reset by peer",
                "unexpected eof",
                "broken pipe",
                "errno=104",
                "errno 104",
            ]);

        PeerReply::Failed(match (connected, timed_out) {
            _ if has(&["http/1.", "http/0.9", "ssh-2.0", "curl: (8)"]) => LinkFault::NotEtcd,
            (false, true) => LinkFault::TimedOut,
            (true, true) => LinkFault::Silent,
            (true, false) if tls && self.tool == "bash" => return PeerReply::Connected,
            (true, false) if closed && tls => LinkFault::SourceAddress(self.address("local=")),
            (true, false) if closed => LinkFault::Scheme,
            _ => return PeerReply::Unknown(escape_line(self.output).chars().take(MAX_OUTPUT_CHARS).collect()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::Id;

    fn reply(text: &str, tls: bool) -> PeerReply {
        Probe::parse(text).unwrap().reply(tls)
    }

    #[test]
    fn each_tool_leads_to_the_same_fault() {
        let addresses = "remote=10.0.0.2 local=10.0.0.1";
        let source = LinkFault::SourceAddress("10.0.0.1".parse().ok());
        for (text, fault) in [
            (
                "curl 28 curl: (28) Failed to connect after 2001 ms: Timeout was reached remote= local=",
                LinkFault::TimedOut,
            ),
            ("openssl 0 timed out", LinkFault::TimedOut),
            ("bash 124", LinkFault::TimedOut),
            ("openssl 0 connected timed out", LinkFault::Silent),
            (format!("curl 28 curl: (28) SSL connection timeout {addresses}").as_str(), LinkFault::Silent),
            ("curl 7 curl: (7) Failed to connect to b port 2380: Couldn't connect to server", LinkFault::Refused),
            ("bash 1 b: connect: Connection refused", LinkFault::Refused),
            ("bash 1 b: connect: No route to host", LinkFault::NoRoute),
            ("curl 8 curl: (8) Weird server reply", LinkFault::NotEtcd),
            ("curl 6 curl: (6) Could not resolve host: b", LinkFault::Unresolved),
            ("bash 1 b: line 1: b: Name or service not known", LinkFault::Unresolved),
            ("curl 60 SSL: no alternative certificate subject name matches target host name 'b'", LinkFault::WrongName),
            (
                "openssl 0 connected verify error:num=62:hostname mismatch SSL3 alert write:fatal:bad",
                LinkFault::WrongName,
            ),
            ("curl 60 SSL certificate problem: certificate has expired", LinkFault::Expired),
            ("curl 60 SSL certificate problem: unable to get local issuer certificate", LinkFault::Untrusted),
            ("curl 56 SSL routines::sslv3 alert certificate expired, errno 0", LinkFault::Rejected),
            ("curl 35 SSL routines::tlsv1 alert internal error", LinkFault::ServerKey),
            ("curl 58 unable to set private key file: '/peer.key' type PEM", LinkFault::ClientKey),
            ("curl 35 SSL routines::wrong version number", LinkFault::Scheme),
            ("openssl 0 connected SSL3 alert read:warning:close notify", LinkFault::SourceAddress(None)),
            ("curl 0 HTTP/1.1 404 Not Found", LinkFault::NotEtcd),
            (format!("curl 52 curl: (52) Empty reply from server {addresses}").as_str(), source),
        ] {
            assert_eq!(reply(text, true), PeerReply::Failed(fault), "{text}");
        }
    }

    #[test]
    fn only_a_cluster_id_verifies_the_peer_port() {
        assert_eq!(
            reply("bash 0 connected HTTP/1.0 200 OK\r X-Etcd-Cluster-Id: b0\r", false),
            PeerReply::Etcd(Id(0xb0))
        );
        assert_eq!(reply("bash 0 connected", true), PeerReply::Connected);
        assert_eq!(reply("bash 0 connected", false), PeerReply::Failed(LinkFault::Scheme));
        assert_eq!(reply("curl 58 SSL routines::ee key too small", true), PeerReply::Connected);
        assert!(matches!(reply("none 0", true), PeerReply::Untestable(_)));
        assert_eq!(reply("curl 27 out of memory", true), PeerReply::Unknown("out of memory".to_owned()));
    }
}
