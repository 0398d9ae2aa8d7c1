//! Log messages about a failed connection between two members. Either end may log one. The first matching sign counts.

use crate::base::hint::{Hint, etcdops};

/// The template variable for the host that opens the connection.
pub const CLIENT: &str = "{client}";
/// The template variable for the host whose peer port it connects to.
pub const SERVER: &str = "{server}";

/// The end of a connection that logs a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Client,
    Server,
}

impl Side {
    /// The end that has logged this line, if the line is about a failed connection.
    pub fn of(line: &str) -> Option<Self> {
        const OUTGOING: [&str; 6] = [
            "prober detected",
            "health check for peer",
            "failed to reach the peer",
            "get cluster response",
            "request sent was ignored",
            "version incompatibility",
        ];
        if line.contains("rejected connection") {
            Some(Self::Server)
        } else {
            OUTGOING.iter().any(|words| line.contains(words)).then_some(Self::Client)
        }
    }
}

/// The words that identify a log line, and its meaning. The texts may contain `{client}` and `{server}`.
pub struct LinkSign {
    pub side: Side,
    pub fragments: &'static [&'static str],
    pub text: &'static str,
    pub hint: fn() -> Hint,
    /// Whether the fault stays until someone repairs it.
    pub is_permanent: bool,
    /// For a rejected CA or key usage, which the files on the hosts show too: the end that rejects it.
    pub verifier: Option<Side>,
}

const fn outgoing(fragments: &'static [&'static str], text: &'static str, hint: fn() -> Hint) -> LinkSign {
    LinkSign { side: Side::Client, fragments, text, hint, is_permanent: true, verifier: None }
}

const fn incoming(words: &'static [&'static str], text: &'static str, hint: fn() -> Hint) -> LinkSign {
    LinkSign { side: Side::Server, ..outgoing(words, text, hint) }
}

impl LinkSign {
    const fn rejected_by(self, verifier: Side) -> Self {
        Self { verifier: Some(verifier), ..self }
    }
}

/// A fault that may end by itself. A member that is loading a large database accepts no connections either.
const fn no_connection(words: &'static [&'static str]) -> LinkSign {
    let hint =
        || then_check("Allow connections from {client} to the peer port of {server} in the firewalls and routes");
    LinkSign { is_permanent: false, ..outgoing(words, "{client} cannot connect to the peer port of {server}", hint) }
}

const fn wrong_name(words: &'static [&'static str]) -> LinkSign {
    outgoing(words, "the peer certificate of {server} is not valid for its peer URL", || {
        then_check("Reissue the peer certificate of {server} for the host in its peer URL")
    })
}

const fn no_tls(words: &'static [&'static str]) -> LinkSign {
    outgoing(words, "the peer URL of {server} uses https, but its peer port does not use TLS", || {
        Hint::repair("Set listen-peer-urls on {server} to https").and_run(etcdops("restart").arg(SERVER))
    })
}

const fn no_name(words: &'static [&'static str]) -> LinkSign {
    let hint = || then_check("On {client}, add the name in the peer URL of {server} to /etc/hosts or DNS");
    LinkSign { is_permanent: false, ..outgoing(words, "{client} cannot resolve the peer URL of {server}", hint) }
}

fn then_check(repair: &str) -> Hint {
    Hint::repair(repair).and_run(etcdops("health"))
}

fn renew_or_set_clock(holder: &str, verifier: &str) -> Hint {
    Hint::when(format!("If the clock of {verifier} is correct"), etcdops("certs renew").arg(holder))
}

fn reissue_for_client() -> Hint {
    then_check("On {client}, install a peer certificate from a CA in the peer-trusted-ca-file of {server}")
}

fn reissue_for_server() -> Hint {
    then_check("On {server}, install a peer certificate from a CA in the peer-trusted-ca-file of {client}")
}

const EXPIRED: &str = "certificate has expired or is not yet valid";
const UNKNOWN_CA: &str = "certificate signed by unknown authority";
const NOT_TLS: &str = "first record does not look like a TLS handshake";

/// The end that rejects a certificate logs why. Its signs come before those of the other end, which only learns of the rejection.
pub const LINK_SIGNS: &[LinkSign] = &[
    incoming(
        &["does not match any of DNSNames"],
        "{server} rejects {client}, which connects from an address that is not in its peer certificate",
        || {
            then_check(
                "Add that address to the peer certificate of {client}, or change the source address of its route",
            )
        },
    ),
    incoming(&[EXPIRED], "the peer certificate of {client} is not valid at the time on {server}", || {
        renew_or_set_clock(CLIENT, SERVER)
    }),
    outgoing(&[EXPIRED], "the peer certificate of {server} is not valid at the time on {client}", || {
        renew_or_set_clock(SERVER, CLIENT)
    }),
    incoming(&[UNKNOWN_CA], "{server} does not trust the CA of the peer certificate of {client}", reissue_for_client)
        .rejected_by(Side::Server),
    outgoing(&[UNKNOWN_CA], "{client} does not trust the CA of the peer certificate of {server}", reissue_for_server)
        .rejected_by(Side::Client),
    incoming(
        &["incompatible key usage"],
        "the peer certificate of {client} does not allow client authentication",
        || then_check("Reissue the peer certificate of {client} with serverAuth and clientAuth"),
    )
    .rejected_by(Side::Server),
    outgoing(
        &["incompatible key usage"],
        "the peer certificate of {server} does not allow server authentication",
        || then_check("Reissue the peer certificate of {server} with serverAuth and clientAuth"),
    )
    .rejected_by(Side::Client),
    incoming(
        &["authentication failed"],
        "{server} does not allow the name in the peer certificate of {client}",
        || {
            then_check(
                "Reissue the peer certificate of {client} to match peer-cert-allowed-cn or -hostname on {server}",
            )
        },
    ),
    incoming(
        &["didn't provide a certificate"],
        "{client} presents no peer certificate that {server} accepts",
        reissue_for_client,
    )
    .rejected_by(Side::Server),
    wrong_name(&["x509: certificate is valid for"]),
    wrong_name(&["x509: certificate is not valid for any names"]),
    wrong_name(&["x509: cannot validate certificate for"]),
    no_tls(&["server gave HTTP response to HTTPS client"]),
    no_tls(&[NOT_TLS]),
    incoming(&[NOT_TLS], "the peer port of {server} requires TLS, but {client} connects without it", || {
        Hint::when("Find the registered peer URL of {server}", etcdops("members"))
            .line(Hint::repair("Set listen-peer-urls on {server} to match").and_run(etcdops("restart").arg(SERVER)))
    }),
    outgoing(&["cluster ID mismatch"], "{client} and {server} report a cluster ID mismatch", || {
        Hint::when("Compare the cluster IDs", etcdops("logs").arg(CLIENT).args(["--grep", "mismatch"]))
            .otherwise(Hint::when("If {member} has the wrong ID", super::replace_command()))
    }),
    outgoing(&["version incompatibility"], "{client} and {server} run incompatible etcd versions", || {
        super::then_restart("Install the version that the other members run on {host}")
    }),
    outgoing(&["remote error: tls: "], "{server} rejects the peer certificate of {client}", reissue_for_client)
        .rejected_by(Side::Server),
    incoming(&["remote error: tls: "], "{client} rejects the peer certificate of {server}", reissue_for_server)
        .rejected_by(Side::Client),
    no_name(&["no such host"]),
    no_name(&["server misbehaving"]),
    no_connection(&["dial tcp", "i/o timeout"]),
    no_connection(&["no route to host"]),
    no_connection(&["network is unreachable"]),
    LinkSign {
        is_permanent: false,
        ..outgoing(&["connection refused"], "connections from {client} to the peer URL of {server} are refused", || {
            then_check("On {server}, add the peer URL to listen-peer-urls and open its port in the firewall")
        })
    },
];
