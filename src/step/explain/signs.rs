//! Log lines of etcd and systemd about a member that does not work, with their meaning. The first matching sign counts.

use super::{HOST, MEMBER, Reason, SINGLE_HOST, logs, start, then_start};
use crate::base::hint::{Command, Hint, etcdops};

/// The words that identify a log line, and its meaning. The texts may contain `{host}` and `{member}`.
pub(super) struct Sign {
    pub(super) words: &'static [&'static str],
    pub(super) text: &'static str,
    pub(super) hint: fn() -> Hint,
    pub(super) reason: Reason,
}

/// Both members log this, also the one that belongs to the cluster.
pub(super) const ID_MISMATCH: &str = "cluster ID mismatch";

/// Logged by the side of a connection whose certificate is refused. The other side logs the reason.
pub(super) const REFUSED: &str = "remote error: tls: ";

/// The log line is the same whether another process has the port or etcd itself, through another setting.
pub(super) const PORT_IN_USE: &str = "address already in use";

/// The meaning of log lines about a raft log that does not belong to the data.
const FOREIGN_LOG: &str = "its raft log is missing, or is that of other data: it does not begin where the database ends, as after a restore \
    that left a separate log directory as it was";

fn replace() -> Command {
    etcdops("replace-member").arg(MEMBER)
}

/// The disk with the data may only be unmounted. If it were mounted later, it would hide the new data.
pub(super) fn replace_empty() -> Hint {
    Hint::from(replace()).line(then_start("if its data is on a disk that is not mounted on {host}: mount that instead"))
}

fn correct_initial_cluster() -> Hint {
    Hint::when(etcdops("members") + " shows the right ones; correct ETCD_INITIAL_CLUSTER on {host}, then", start())
}

/// A sign of unusable data.
const fn lost(words: &'static [&'static str], text: &'static str) -> Sign {
    Sign { words, text, hint: || replace().into(), reason: Reason::DataLost }
}

/// A sign of corrupt pages in the database.
const fn damaged(words: &'static [&'static str]) -> Sign {
    let text = "its database is damaged: a page of it is not what it should be, as after a power cut or on a bad disk";
    Sign { reason: Reason::DatabaseCorrupt, ..lost(words, text) }
}

/// A sign of a member that was removed from the cluster.
const fn removed(words: &'static [&'static str]) -> Sign {
    let text = "it was removed from the cluster; its data directory must not be used again";
    Sign { words, text, hint: || etcdops("add-member").arg(SINGLE_HOST).into(), reason: Reason::Removed }
}

/// A sign of intact data.
const fn fixable(words: &'static [&'static str], text: &'static str, hint: fn() -> Hint) -> Sign {
    Sign { words, text, hint, reason: Reason::CannotStart }
}

/// A sign of intact data that only another version can read.
const fn other_version(words: &'static [&'static str], text: &'static str) -> Sign {
    fixable(words, text, || then_start("install the version that the other members run on {host} again"))
}

pub(super) const SIGNS: &[Sign] = &[
    damaged(&["assertion failed: "]),
    damaged(&["invalid page type"]),
    damaged(&["unexpected page type"]),
    damaged(&["invalid freelist page"]),
    damaged(&["already freed"]),
    damaged(&["unexpected fault address"]),
    damaged(&["invalid database"]),
    damaged(&["checksum error"]),
    lost(&["crc mismatch"], "its raft log is damaged, as after a power cut or on a bad disk"),
    lost(&["wal: file not found"], FOREIGN_LOG),
    lost(&["conflicting metadata found"], FOREIGN_LOG),
    lost(&["snapshot file doesn't exist"], "its last raft snapshot is missing from its data directory"),
    lost(
        &["found data inconsistency with peers"],
        "its data differs from that of the other members, which etcd has checked at its start",
    ),
    other_version(
        &["detected disallowed v2 WAL"],
        "this version does not take the requests to the old v2 API that are in its log; its data is whole",
    ),
    other_version(
        &["detected disallowed custom content in v2store"],
        "this version does not take the data of the old v2 API that it has; its data is whole",
    ),
    other_version(
        &["unmarshal should never fail"],
        "this version cannot read entries that 3.5 wrote to its log; its data is whole",
    ),
    other_version(&["cannot be downgraded"], "this version is older than the cluster's; its data is whole"),
    other_version(
        &["invalid downgrade; server version is lower"],
        "this version is older than the cluster's; its data is whole",
    ),
    other_version(&["version \\\"", "is not supported"], "its data was written by a newer version; it is whole"),
    other_version(&["version \"", "is not supported"], "its data was written by a newer version; it is whole"),
    lost(
        &["tocommit(", "is out of range"],
        "its disk was rolled back: the raft log lacks entries that it had acknowledged",
    ),
    Sign {
        hint: replace_empty,
        ..lost(&["has already been bootstrapped"], "its data directory is empty although the cluster knows it")
    },
    removed(&["permanently removed from the cluster"]),
    removed(&["data-dir used by this member must be removed"]),
    fixable(
        &[ID_MISMATCH],
        "it meets members of another cluster: the data of one side is foreign (cluster ID mismatch)",
        || {
            Hint::when(
                logs().args(["--grep", "mismatch"]) + " shows both IDs; if {member} has the foreign one",
                replace(),
            )
        },
    ),
    fixable(&["no space left on device"], "its disk is full", || then_start("free space on {host}")),
    fixable(
        &[REFUSED, "certificate"],
        "the other members refuse its certificate: it has expired, or an authority signed it that they do not know",
        || etcdops("certs renew").arg(HOST).into(),
    ),
    fixable(
        &["certificate has expired or is not yet valid"],
        "it refuses the certificate of another member, which has expired, unless the clock of {host} is wrong",
        || {
            logs().args(["--grep", "x509"])
                + " shows whose; new certificates belong on that member's host, not on {host}"
        },
    ),
    fixable(&[PORT_IN_USE], "one of its ports is used by another process", || {
        then_start("find out which on {host} (`ss -ltnp`)")
    }),
    fixable(&["Failed at step "], "systemd cannot start it as its unit says", || {
        then_start(logs() + " shows what is missing; correct that or the unit")
    }),
    fixable(&["Failed to load environment files"], "the environment file that its unit names cannot be read", || {
        then_start("put it in its place on {host}")
    }),
    fixable(&["flag provided but not defined"], "it was started with a flag that this version does not know", || {
        then_start("correct the unit's flags on {host}")
    }),
    fixable(
        &["conflicting environment variable"],
        "a setting is given both as a flag and in the environment, which etcd refuses",
        || then_start("remove one of the two on {host}"),
    ),
    fixable(&["member count is unequal"], "its initial cluster does not list the members that the cluster has", || {
        replace().into()
    }),
    fixable(
        &["no match found for existing member"],
        "its initial cluster has a peer URL that no member of the cluster has",
        correct_initial_cluster,
    ),
    fixable(
        &["unmatched member while checking PeerURLs"],
        "its initial cluster has other peer URLs than the cluster's members",
        correct_initial_cluster,
    ),
    fixable(&["couldn't find local name"], "its own name is not in its initial cluster", || {
        then_start("correct ETCD_INITIAL_CLUSTER on {host}")
    }),
    fixable(&["bind: permission denied"], "it may not listen on one of its ports", || {
        Hint::when(
            "ports below 1024 need AmbientCapabilities=CAP_NET_BIND_SERVICE in the unit on {host}; then",
            start(),
        )
    }),
    fixable(&["permission denied"], "it may not read or write one of its files", || {
        Hint::text("on {host}: chown -R {user}: {data}")
            .line(Hint::when("then", start()))
            .line(Hint::text("if it is a key or a certificate, ") + logs() + " names it")
    }),
    Sign {
        words: &["cannot fetch cluster info from peer urls"],
        text: "it reaches none of the other members' peer ports",
        hint: || {
            Hint::when(
                "check firewall and certificates between {host} and the other members, then",
                etcdops("restart").arg(HOST),
            )
        },
        reason: Reason::PeersUnreachable,
    },
];
