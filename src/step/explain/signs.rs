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
const FOREIGN_LOG: &str =
    "the WAL is missing or does not match the database. A restore may have left a separate WAL directory unchanged";

fn replace() -> Command {
    etcdops("replace-member").arg(MEMBER)
}

/// The disk with the data may only be unmounted. If it were mounted later, it would hide the new data.
pub(super) fn replace_empty() -> Hint {
    Hint::from(replace()).line(then_start("If the data disk of {host} is only unmounted, mount it instead"))
}

fn correct_initial_cluster() -> Hint {
    Hint::when("List the peer URLs", etcdops("members")).line(then_start("Fix ETCD_INITIAL_CLUSTER on {host}"))
}

/// A sign of unusable data.
const fn lost(words: &'static [&'static str], text: &'static str) -> Sign {
    Sign { words, text, hint: || replace().into(), reason: Reason::DataLost }
}

/// A sign of corrupt pages in the database.
const fn damaged(words: &'static [&'static str]) -> Sign {
    let text = "the database is corrupt, possibly after a power failure or a disk fault";
    Sign { reason: Reason::DatabaseCorrupt, ..lost(words, text) }
}

/// A sign of a member that was removed from the cluster.
const fn removed(words: &'static [&'static str]) -> Sign {
    let text = "the member was removed from the cluster. Its data directory must not be reused";
    Sign { words, text, hint: || etcdops("add-member").arg(SINGLE_HOST).into(), reason: Reason::Removed }
}

/// A sign of intact data.
const fn fixable(words: &'static [&'static str], text: &'static str, hint: fn() -> Hint) -> Sign {
    Sign { words, text, hint, reason: Reason::CannotStart }
}

/// A sign of intact data that only another version can read.
const fn other_version(words: &'static [&'static str], text: &'static str) -> Sign {
    fixable(words, text, || then_start("Reinstall the version that the other members run on {host}"))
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
    lost(&["crc mismatch"], "the WAL is corrupt, possibly after a power failure or a disk fault"),
    lost(&["wal: file not found"], FOREIGN_LOG),
    lost(&["conflicting metadata found"], FOREIGN_LOG),
    lost(&["snapshot file doesn't exist"], "the last raft snapshot is missing from the data directory"),
    lost(
        &["found data inconsistency with peers"],
        "the initial corruption check found data that differs from the other members",
    ),
    other_version(
        &["detected disallowed v2 WAL"],
        "this etcd version rejects the v2 API requests in the WAL. The data is intact",
    ),
    other_version(
        &["detected disallowed custom content in v2store"],
        "this etcd version rejects the v2 data. The data is intact",
    ),
    other_version(
        &["unmarshal should never fail"],
        "this etcd version cannot read WAL entries written by 3.5. The data is intact",
    ),
    other_version(&["cannot be downgraded"], "this etcd version is older than the cluster version. The data is intact"),
    other_version(
        &["invalid downgrade; server version is lower"],
        "this etcd version is older than the cluster version. The data is intact",
    ),
    other_version(
        &["version \\\"", "is not supported"],
        "the data was written by a newer etcd version. The data is intact",
    ),
    other_version(
        &["version \"", "is not supported"],
        "the data was written by a newer etcd version. The data is intact",
    ),
    lost(&["tocommit(", "is out of range"], "the disk was rolled back, so the WAL lacks acknowledged entries"),
    Sign {
        hint: replace_empty,
        ..lost(&["has already been bootstrapped"], "the data directory of an existing member is empty")
    },
    removed(&["permanently removed from the cluster"]),
    removed(&["data-dir used by this member must be removed"]),
    fixable(&[ID_MISMATCH], "the peers report a cluster ID mismatch. One side has data from another cluster", || {
        Hint::when("Compare the cluster IDs", logs().args(["--grep", "mismatch"]))
            .line(Hint::when("If {member} has the wrong ID", replace()))
    }),
    fixable(&["no space left on device"], "the disk is full", || then_start("Free disk space on {host}")),
    fixable(
        &[REFUSED, "certificate"],
        "the other members reject the peer certificate. It has expired or is signed by an unknown CA",
        || etcdops("certs renew").arg(HOST).into(),
    ),
    fixable(
        &["certificate has expired or is not yet valid"],
        "the certificate of another member has expired, or the clock of {host} is wrong",
        || {
            Hint::when("Find that member", logs().args(["--grep", "x509"]))
                .line("Renew the certificate on that member's host, not on {host}.")
        },
    ),
    fixable(&[PORT_IN_USE], "another process is using an etcd port", || {
        then_start("Stop that process on {host} (`ss -ltnp` shows it)")
    }),
    fixable(&["Failed at step "], "systemd cannot run the command in the unit", || {
        Hint::when("Find what is missing", logs()).line(then_start("Fix the unit or the missing file"))
    }),
    fixable(&["Failed to load environment files"], "the environment file of the unit cannot be read", || {
        then_start("Restore the file on {host}")
    }),
    fixable(&["flag provided but not defined"], "the unit has a flag that this etcd version does not support", || {
        then_start("Fix the flags on {host}")
    }),
    fixable(
        &["conflicting environment variable"],
        "a setting is given both as a flag and as an environment variable",
        || then_start("Remove one of the two on {host}"),
    ),
    fixable(&["member count is unequal"], "initial-cluster does not match the member list", || replace().into()),
    fixable(
        &["no match found for existing member"],
        "initial-cluster has a peer URL that belongs to no member",
        correct_initial_cluster,
    ),
    fixable(
        &["unmatched member while checking PeerURLs"],
        "the peer URLs in initial-cluster do not match the member list",
        correct_initial_cluster,
    ),
    fixable(&["couldn't find local name"], "the member's own name is missing from initial-cluster", || {
        then_start("Fix ETCD_INITIAL_CLUSTER on {host}")
    }),
    fixable(&["bind: permission denied"], "etcd lacks permission to listen on a port", || {
        Hint::when(
            "For a port below 1024, add AmbientCapabilities=CAP_NET_BIND_SERVICE to the unit on {host}, then run",
            start(),
        )
    }),
    fixable(&["permission denied"], "etcd lacks permission to read or write a file", || {
        Hint::text("On {host}: chown -R {user}: {data}")
            .line(Hint::when("Then run", start()))
            .line(Hint::when("If the file is a key or certificate, find its path", logs()))
    }),
    Sign {
        words: &["cannot fetch cluster info from peer urls"],
        text: "etcd cannot reach the peer port of any other member",
        hint: || {
            Hint::when(
                "Check firewalls and certificates between {host} and the other members, then run",
                etcdops("restart").arg(HOST),
            )
        },
        reason: Reason::PeersUnreachable,
    },
];
