//! Log messages of etcd and systemd about the member that logs them. The first matching sign counts.

use super::{
    HOST, NO_PEER_RESPONDS, NO_SPACE, Reason, SINGLE_HOST, logs_command, replace_command, start_command, then_restart,
    then_start,
};
use crate::base::hint::{Hint, etcdops};

/// The words that identify a log line, and its meaning. The texts may contain `{host}` and `{member}`.
///
/// A line says what happened earlier. The text of a fault that may have been repaired since is in the past tense.
pub struct Sign {
    pub fragments: &'static [&'static str],
    pub text: &'static str,
    pub hint: fn() -> Hint,
    pub reason: Reason,
    pub when: When,
    /// Whether the fault stays until someone repairs it, so that neither waiting nor another start helps.
    pub is_permanent: bool,
    /// Whether a recovery takes the message as evidence that etcd cannot run on the host.
    pub rules_out_host: bool,
    /// The measurement that shows whether the fault still exists.
    pub fact: Option<Fact>,
}

/// What an inspection measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fact {
    FreeSpace,
    DataVersion,
    /// The versions of the members that serve.
    ClusterVersion,
    DataDirHolders,
    OpenPorts,
    Addresses,
    /// The settings that are given both as a flag and as a variable.
    DuplicateSettings,
}

/// When a message is a cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// etcd has exited because of it.
    Exited,
    /// etcd has exited because of it, or runs and still logs it.
    ExitedOrRunning,
    /// etcd cannot finish its start. A working member logs the same message about faulty peers.
    Starting,
    /// etcd logs it once, and it stays true.
    Always,
}

impl When {
    pub fn includes_running(self) -> bool {
        matches!(self, Self::ExitedOrRunning | Self::Always)
    }
}

/// The log line is the same whether another process has the port or etcd itself, through another setting.
pub const PORT_IN_USE: &str = "address already in use";

/// The meaning of log lines about a WAL that does not belong to the data.
const FOREIGN_WAL: &str =
    "the WAL is missing or does not match the database. A restore may have left a separate WAL directory unchanged";

/// The disk with the data may only be unmounted. If it were mounted later, it would hide the new data.
pub fn advise_replacing_empty_member() -> Hint {
    Hint::from(replace_command())
        .otherwise(then_start("If the data disk of {host} is only unmounted, mount it instead"))
}

fn correct_initial_cluster() -> Hint {
    Hint::when("List the peer URLs", etcdops("members")).line(then_start("Fix ETCD_INITIAL_CLUSTER on {host}"))
}

/// A sign of unusable data.
const fn data_lost(fragments: &'static [&'static str], text: &'static str) -> Sign {
    Sign {
        fragments,
        text,
        hint: || replace_command().into(),
        reason: Reason::DataLost,
        when: When::Exited,
        is_permanent: true,
        rules_out_host: false,
        fact: None,
    }
}

/// A sign of corrupt pages in the database.
const fn corrupt_database(fragments: &'static [&'static str]) -> Sign {
    let text = "the database is corrupt, possibly after a power failure or a disk fault";
    Sign { reason: Reason::DatabaseCorrupt, ..data_lost(fragments, text) }
}

/// A sign of a member that was removed from the cluster.
const fn removed(fragments: &'static [&'static str]) -> Sign {
    let text = "the member was removed from the cluster. Its data directory must not be reused";
    let hint = || etcdops("add-member").arg(SINGLE_HOST).into();
    Sign { hint, reason: Reason::Removed, when: When::Always, ..data_lost(fragments, text) }
}

/// A sign of intact data.
const fn fixable(fragments: &'static [&'static str], text: &'static str, hint: fn() -> Hint) -> Sign {
    Sign { hint, reason: Reason::CannotStart, rules_out_host: true, ..data_lost(fragments, text) }
}

/// A sign of a fault that the start checks find for as long as it exists, or that a recovery repairs.
const fn rechecked(mut sign: Sign) -> Sign {
    sign.rules_out_host = false;
    sign
}

const fn measured(fact: Fact, mut sign: Sign) -> Sign {
    sign.fact = Some(fact);
    sign
}

/// A sign of a fault that may be gone at the next start.
const fn transient(fragments: &'static [&'static str], text: &'static str, hint: fn() -> Hint) -> Sign {
    Sign { is_permanent: false, ..fixable(fragments, text, hint) }
}

/// A sign of a fault between members that keeps a start from finishing.
const fn blocks_start(fragments: &'static [&'static str], text: &'static str, hint: fn() -> Hint) -> Sign {
    Sign { when: When::Starting, ..transient(fragments, text, hint) }
}

/// A sign of a setting that etcd rejects.
const fn invalid_setting(fragments: &'static [&'static str]) -> Sign {
    fixable(fragments, "etcd rejected its configuration", || {
        Hint::when("Find the invalid setting", logs_command()).line(then_start("Fix the setting on {host}"))
    })
}

/// A sign of a certificate or key that etcd cannot load.
const fn unusable_certificate(fragments: &'static [&'static str]) -> Sign {
    fixable(fragments, "a certificate or key was missing or invalid", || {
        Hint::when("Find the file", etcdops("certs")).line(then_start("Fix the TLS files on {host}"))
    })
}

const fn out_of_memory(fragments: &'static [&'static str]) -> Sign {
    transient(fragments, "etcd ran out of memory", || {
        then_start("Free memory on {host} or raise the memory limit of etcd")
    })
}

/// A sign of intact data that only an older version can read.
const fn needs_older_version(fragments: &'static [&'static str], text: &'static str) -> Sign {
    fixable(fragments, text, || then_start("Install {previous version} on {host}"))
}

/// A sign of intact data that only a newer version can read.
const fn needs_newer_version(fragments: &'static [&'static str]) -> Sign {
    let text = "the installed etcd was too old for the data. The data is intact";
    measured(Fact::DataVersion, fixable(fragments, text, || then_start("Install {data version} on {host}")))
}

pub const SIGNS: &[Sign] = &[
    corrupt_database(&["assertion failed: "]),
    corrupt_database(&["invalid page type"]),
    corrupt_database(&["unexpected page type"]),
    corrupt_database(&["invalid freelist page"]),
    corrupt_database(&["already freed"]),
    corrupt_database(&["failed to get all reachable pages"]),
    corrupt_database(&["unexpected fault address"]),
    corrupt_database(&["invalid database"]),
    corrupt_database(&["checksum error"]),
    data_lost(&["crc mismatch"], "the WAL is corrupt, possibly after a power failure or a disk fault"),
    data_lost(&["wal: file not found"], FOREIGN_WAL),
    data_lost(&["conflicting metadata found"], FOREIGN_WAL),
    data_lost(&["wal: snapshot not found"], FOREIGN_WAL),
    data_lost(&["wal: snapshot mismatch"], FOREIGN_WAL),
    data_lost(&["wal: slice bounds out of range"], FOREIGN_WAL),
    data_lost(&["state.commit ", "is out of range"], FOREIGN_WAL),
    data_lost(
        &["wal: max entry size limit exceeded"],
        "the WAL is corrupt, possibly after a power failure or a disk fault",
    ),
    data_lost(&["snapshot file doesn't exist"], "the last raft snapshot is missing from the data directory"),
    data_lost(&["database file", "is missing"], "the database file is missing from the data directory"),
    data_lost(&["database file", "does not match with snapshot"], "the database is older than the last raft snapshot"),
    data_lost(
        &["found data inconsistency with peers"],
        "the initial corruption check found data that differs from the other members",
    ),
    needs_older_version(
        &["detected disallowed v2 WAL"],
        "the installed etcd rejected the v2 API requests in the WAL. The data is intact",
    ),
    needs_older_version(
        &["detected disallowed custom content in v2store"],
        "the installed etcd rejected the v2 data. The data is intact",
    ),
    needs_older_version(
        &["unmarshal should never fail"],
        "the installed etcd could not read WAL entries written by 3.5. The data is intact",
    ),
    needs_newer_version(&["cannot be downgraded"]),
    needs_newer_version(&["invalid downgrade; server version is lower"]),
    needs_newer_version(&["version \\\"", "is not supported"]),
    needs_newer_version(&["version \"", "is not supported"]),
    measured(
        Fact::ClusterVersion,
        fixable(
            &["incompatible with current running cluster"],
            "the installed etcd could not join a cluster of the version that the other members run",
            || {
                Hint::when("Find the version of the other members", etcdops("health"))
                    .line(then_start("Install that version on {host}"))
            },
        ),
    ),
    data_lost(&["conflict with committed entry"], "the WAL belongs to another history than that of the leader"),
    data_lost(&["tocommit(", "is out of range"], "the disk was rolled back, so the WAL lacks acknowledged entries"),
    Sign {
        hint: advise_replacing_empty_member,
        ..data_lost(&["has already been bootstrapped"], "the data directory of an existing member is empty")
    },
    removed(&["permanently removed from the cluster"]),
    removed(&["data-dir used by this member must be removed"]),
    blocks_start(
        &["cluster ID mismatch"],
        "the peers report a cluster ID mismatch. One side has data from another cluster",
        || {
            Hint::when("Compare the cluster IDs", logs_command().args(["--grep", "mismatch"]))
                .otherwise(Hint::when("If {member} has the wrong ID", replace_command()))
        },
    ),
    Sign {
        when: When::ExitedOrRunning,
        fact: Some(Fact::FreeSpace),
        ..fixable(&[NO_SPACE], "etcd ran out of disk space", || then_start("Free disk space on {host}"))
    },
    fixable(&["disk quota exceeded"], "the disk quota of etcd's user was used up", || {
        then_start("Free disk space on {host} or raise the quota")
    }),
    Sign {
        when: When::ExitedOrRunning,
        ..rechecked(fixable(&["read-only file system"], "the file system with the data was read-only", || {
            Hint::text("Check `dmesg` on {host} for disk errors, and the unit for ProtectSystem= or ReadOnlyPaths=.")
                .line(then_start("Make {data} writable"))
        }))
    },
    fixable(&["input/output error"], "the disk reported I/O errors", || {
        (Hint::text("Check `dmesg` on {host} and ") + Hint::repair("repair or replace the disk"))
            .and_run(replace_command())
    }),
    Sign {
        when: When::ExitedOrRunning,
        ..transient(&["too many open files"], "etcd ran out of file descriptors", || {
            then_restart("Raise LimitNOFILE= in the unit on {host}")
        })
    },
    out_of_memory(&["oom-kill"]),
    out_of_memory(&["killed by the OOM killer"]),
    out_of_memory(&["runtime: out of memory"]),
    out_of_memory(&["cannot allocate memory"]),
    measured(
        Fact::DataDirHolders,
        transient(&["file already locked"], "another process had locked the data directory", || {
            then_start("Stop that process on {host} (`lslocks` shows it)")
        }),
    ),
    blocks_start(
        &["remote error: tls: ", "certificate"],
        "the other members reject the peer certificate. It has expired or is signed by an unknown CA",
        || etcdops("certs renew").arg(HOST).into(),
    ),
    blocks_start(
        &["certificate has expired or is not yet valid"],
        "the certificate of another member has expired, or the clock of {host} is wrong",
        || {
            Hint::when("Find that member", logs_command().args(["--grep", "x509"]))
                .line("Renew the certificate on that member's host, not on {host}.")
        },
    ),
    unusable_certificate(&["cannot listen on TLS for"]),
    unusable_certificate(&["private key does not match public key"]),
    unusable_certificate(&["failed to find any PEM data"]),
    unusable_certificate(&[".crt: no such file or directory"]),
    unusable_certificate(&[".key: no such file or directory"]),
    unusable_certificate(&[".pem: no such file or directory"]),
    measured(
        Fact::OpenPorts,
        rechecked(transient(&[PORT_IN_USE], "another process was using an etcd port", || {
            then_start("Stop that process on {host} (`ss -ltnp` shows it)")
        })),
    ),
    measured(
        Fact::Addresses,
        rechecked(transient(
            &["bind: cannot assign requested address"],
            "etcd was set to listen on an address that the host lacked",
            || then_start("Restore the address on {host} or fix listen-peer-urls and listen-client-urls"),
        )),
    ),
    fixable(&["status=200/CHDIR"], "systemd could not enter the unit's working directory (200/CHDIR)", || {
        then_start("Create the WorkingDirectory= of the unit on {host} for user {user}")
    }),
    fixable(&["status=203/EXEC"], "systemd could not execute the unit's command (203/EXEC)", || {
        then_start("Restore the binary on {host}, and check that it is executable and not on a noexec mount")
    }),
    fixable(&["status=209/STDOUT"], "systemd could not open the unit's log file (209/STDOUT)", || {
        then_start("Create the directory for StandardOutput= of the unit on {host}")
    }),
    fixable(&["status=216/GROUP"], "systemd could not find a group of the unit (216/GROUP)", || {
        then_start("Create the unit's group on {host}")
    }),
    fixable(&["status=217/USER"], "systemd could not find the unit's user (217/USER)", || {
        then_start("Create the user {user} on {host}")
    }),
    fixable(&["status=226/NAMESPACE"], "systemd could not set up the unit's sandbox (226/NAMESPACE)", || {
        then_start("Create each path in ReadWritePaths=, ReadOnlyPaths= and BindPaths= of the unit on {host}")
    }),
    fixable(&["Failed at step "], "systemd could not run the command in the unit", || {
        Hint::when("Find what is missing", logs_command()).line(then_start("Fix the unit or the missing file"))
    }),
    fixable(&["Failed to load environment files"], "the environment file of the unit could not be read", || {
        then_start("Restore the file on {host}")
    }),
    fixable(
        &["flag provided but not defined"],
        "the command line had a flag that the installed etcd did not support",
        || then_start("Fix the flags on {host}"),
    ),
    measured(
        Fact::DuplicateSettings,
        fixable(
            &["conflicting environment variable"],
            "a setting was given both as a flag and as an environment variable",
            || then_start("Remove one of the two on {host}"),
        ),
    ),
    rechecked(transient(&["member count is unequal"], "initial-cluster did not match the member list", || {
        replace_command().into()
    })),
    rechecked(fixable(
        &["no match found for existing member"],
        "initial-cluster had a peer URL that belonged to no member",
        correct_initial_cluster,
    )),
    rechecked(fixable(
        &["unmatched member while checking PeerURLs"],
        "the peer URLs in initial-cluster did not match the member list",
        correct_initial_cluster,
    )),
    fixable(&["couldn't find local name"], "the member's own name was missing from initial-cluster", || {
        then_start("Fix ETCD_INITIAL_CLUSTER on {host}")
    }),
    fixable(
        &["--initial-cluster has", "but missing from"],
        "initial-cluster did not match the member's own peer URL",
        || then_start("Fix ETCD_INITIAL_CLUSTER or ETCD_INITIAL_ADVERTISE_PEER_URLS on {host}"),
    ),
    invalid_setting(&["failed to verify flags"]),
    invalid_setting(&["error verifying flags"]),
    invalid_setting(&["invalid value \"", "for flag"]),
    fixable(&["bind: permission denied"], "etcd lacked permission to listen on a port", || {
        Hint::repair("For a port below 1024, add AmbientCapabilities=CAP_NET_BIND_SERVICE to the unit on {host}")
            .and_run(start_command())
    }),
    rechecked(fixable(&["permission denied"], "etcd lacked permission to read or write a file", || {
        Hint::repair("On {host}: chown -R {user}: {data}")
            .line(Hint::after("Then run", start_command()))
            .otherwise(Hint::when("If the file is a key or certificate, find its path", logs_command()))
    })),
    Sign {
        reason: Reason::PeersUnreachable,
        ..transient(&[NO_PEER_RESPONDS], "etcd got the member list from no other member", || {
            Hint::when("Find the error of each peer", logs_command().args(["--grep", "cluster response"]))
                .line(then_restart("Fix the connection from {host} to the other members"))
        })
    },
];
