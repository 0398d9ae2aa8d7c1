//! The result of a new connection from a member's host to the peer URL of another member.

use std::net::IpAddr;

use crate::cluster::member::Id;

/// One tested peer URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerLinkState {
    pub url: String,
    /// The address that the URL resolves to on this host.
    pub address: Option<IpAddr>,
    pub reply: PeerReply,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerReply {
    /// A peer port of this cluster responded.
    Etcd(Id),
    /// The TCP connection works. The host lacks the tools or the files to verify more.
    Connected,
    Failed(LinkFault),
    /// The host cannot test the connection as its etcd would make it, for this reason.
    Untestable(String),
    /// The test failed with this output, which etcdops does not recognize.
    Unknown(String),
}

/// Why a source cannot reach a destination. Of the faults with one cause, the earlier variant explains it better.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LinkFault {
    /// The destination cannot load its certificate or key.
    ServerKey,
    /// The source cannot load its certificate or key.
    ClientKey,
    Expired,
    NotYetValid,
    /// The destination's certificate does not cover the name in the URL.
    WrongName,
    /// The source's CA file does not cover the destination's certificate.
    Untrusted,
    /// The destination rejects the source's certificate with a TLS alert.
    Rejected,
    /// The destination closes the connection after the handshake, as etcd does if the source's certificate does not
    /// cover this source address.
    SourceAddress(Option<IpAddr>),
    /// The destination listens at these URLs, which do not match its peer URL.
    ListensElsewhere(String),
    /// The URL leads to the member on this host.
    OtherMember(String),
    OtherCluster,
    /// The port uses TLS although the URL has `http`, or the reverse.
    Scheme,
    NotEtcd,
    /// Small requests pass and large ones time out.
    LargePackets,
    /// The port accepts the connection and does not respond.
    Silent,
    Unresolved,
    Refused,
    /// A router or firewall reports that the destination is unreachable.
    NoRoute,
    TimedOut,
    /// The probe connects, but etcd logs that it cannot.
    OnlyForEtcd,
}

impl LinkFault {
    /// Whether a certificate, key or CA file causes the fault.
    pub fn is_of_certificate(&self) -> bool {
        matches!(
            self,
            Self::ServerKey
                | Self::ClientKey
                | Self::Expired
                | Self::NotYetValid
                | Self::WrongName
                | Self::Untrusted
                | Self::Rejected
                | Self::SourceAddress(_)
        )
    }

    /// The cause in a few words.
    pub fn summary(&self) -> &'static str {
        match self {
            Self::ServerKey | Self::ClientKey => "a peer certificate or key cannot be loaded",
            Self::Expired => "the peer certificate has expired",
            Self::NotYetValid => "the peer certificate is not valid yet",
            Self::WrongName => "the peer certificate does not match the peer URL",
            Self::Untrusted => "the peer certificate is not trusted",
            Self::Rejected => "the peer certificate is rejected",
            Self::SourceAddress(_) => "connection closed after the TLS handshake",
            Self::ListensElsewhere(_) => "etcd does not listen at its peer URL",
            Self::OtherMember(_) => "the peer URL leads to another member",
            Self::OtherCluster => "the peer URL leads to another cluster",
            Self::Scheme => "http and https do not match",
            Self::NotEtcd => "the peer URL leads to another service",
            Self::LargePackets => "large packets are dropped",
            Self::Silent => "no response",
            Self::Unresolved => "the name does not resolve",
            Self::Refused => "connection refused",
            Self::NoRoute => "no route to host",
            Self::OnlyForEtcd => "etcd logs that it cannot connect",
            Self::TimedOut => "connection timed out",
        }
    }
}
