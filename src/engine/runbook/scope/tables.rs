//! The built-in variables and their fields, with types and documentation.

use super::{Field, Type};

const fn field(name: &'static str, ty: Type, doc: &'static str) -> Field {
    Field { name, ty, doc }
}

pub(super) const TEXTS: Type = Type::List(&Type::Text);
pub(super) const HOSTS: Type = Type::List(&Type::Host);
pub(super) const MEMBERS: Type = Type::List(&Type::Member);
pub(super) const BACKUPS: Type = Type::List(&Type::Backup);
pub(super) const ANY_LIST: Type = Type::List(&Type::Any);

/// The names that every expression sees.
pub static ROOTS: &[Field] = &[
    field("cluster", Type::Fields(CLUSTER), "The cluster, in the state that the plan predicts for this step."),
    field("inventory", Type::Fields(INVENTORY), "The cluster's entry in the inventory."),
    field("backups", Type::Fields(BACKUP_STORE), "The backups of this cluster."),
    field("run", Type::Fields(RUN), "The current run."),
];

pub(super) static CLUSTER: &[Field] = &[
    field("name", Type::Text, "The cluster's name in the inventory."),
    field("id", Type::Text, "The cluster ID in hex. None if no member responds."),
    field(
        "known",
        Type::Any,
        "The ID, revision and members in one value, for recovery facts. Uses the last seen state if no member responds.",
    ),
    field(
        "known_id",
        Type::Text,
        "The cluster ID before the first step, or the last seen ID. None if the cluster was never seen.",
    ),
    field(
        "known_members",
        ANY_LIST,
        "All members, including learners. Uses the last seen state if no member responds.",
    ),
    field("known_peer_urls", TEXTS, "The peer URLs of `known_members`."),
    field("known_member_ids", TEXTS, "The IDs of `known_members`, in hex."),
    field("login", Type::Text, "The etcd user that etcdops authenticates as, or none."),
    field("endpoints", TEXTS, "The client URLs in the inventory."),
    field("members", MEMBERS, "All members, sorted by name."),
    field("voters", MEMBERS, "The voting members."),
    field("learners", MEMBERS, "The learners."),
    field("hosts", HOSTS, "The inventory hosts that have a member."),
    field("leader", Type::Member, "The leader, or none."),
    field("version", Type::Text, "The lowest etcd version among running members. None if no member responds."),
    field("has_learners", Type::Bool, "Whether all running members support learners (etcd 3.4 or later)."),
    field("has_quorum", Type::Bool, "Whether a majority of the voters is up."),
    field("size", Type::Number, "The number of voters."),
    field("tolerates", Type::Number, "The number of voters that can still fail, or -1 without quorum."),
    field("client_urls", TEXTS, "The client URLs of all members before the first step."),
    field("peer_urls", TEXTS, "The peer URLs of all members before the first step."),
    field("named_peers", TEXTS, "`NAME=PEER_URL` for each member, as in `initial-cluster`."),
    field("revision", Type::Number, "The highest revision that is reported now or was seen earlier, or 0."),
    field("db_size", Type::Number, "The size in bytes of the largest database among responding members."),
    field("alarms", TEXTS, "The active alarms: `NOSPACE`, `CORRUPT`. On etcd 3.3 it is empty, and the plan warns."),
];

pub(super) static INVENTORY: &[Field] = &[
    field("hosts", HOSTS, "All hosts, in inventory order."),
    field("alive", HOSTS, "The hosts that are not declared dead with `--dead`."),
    field("alive_members", HOSTS, "The `member_hosts` that are not declared dead."),
    field("spare_hosts", HOSTS, "The hosts without a member."),
    field(
        "member_hosts",
        HOSTS,
        "The hosts of the last seen members. If these are unknown, the hosts of the endpoints.",
    ),
    field("is_statefulset", Type::Bool, "Whether the hosts are the pods of a StatefulSet, on which no step can run."),
    field("has_retention", Type::Bool, "Whether backup retention is configured."),
    field("has_copies", Type::Bool, "Whether off-site copies are configured."),
    field("has_clients", Type::Bool, "Whether commands to stop and start clients are configured."),
];

pub(super) static BACKUP_STORE: &[Field] = &[
    field("all", BACKUPS, "All backups, newest first."),
    field("newest", Type::Backup, "The newest backup, or none."),
    field(
        "newest_verified",
        Type::Backup,
        "The newest verified backup with this cluster ID. Falls back to one without an ID, then to none.",
    ),
    field(
        "newest_v2",
        Type::Backup,
        "The newest verified backup with this cluster ID that can restore v2 data, or none.",
    ),
];

pub(super) static RUN: &[Field] = &[
    field("id", Type::Text, "The run ID."),
    field("given", TEXTS, "The names of the parameters that were set on the command line."),
    field("dead", TEXTS, "The hosts that are declared dead with `--dead`."),
    field(
        "dead_quorum",
        Type::Bool,
        "Whether the dead hosts had a majority of the last seen voters, and could form a quorum.",
    ),
];

/// Fields of a host.
pub static HOST: &[Field] = &[
    field("name", Type::Text, "The host's name in the inventory."),
    field("peer_url", Type::Text, "The peer URL from the inventory or the member list, or none."),
    field("client_url", Type::Text, "The client URL from the inventory or the member list, or none."),
    field("as_member", Type::Text, "`NAME=PEER_URL`, for the `initial-cluster` of a new cluster."),
    field(
        "data_dir",
        Type::Text,
        "The data directory in the inventory, or none. `service.inspect` reads it from the host.",
    ),
    field("wal_dir", Type::Text, "The WAL directory in the inventory, or none."),
    field("unit", Type::Text, "The name of etcd's unit, without `.service`."),
    field("service_kind", Type::Text, "`systemd`, `container`, `static-pod`, `k3s` or `process`."),
    field("has_freeze", Type::Bool, "Whether commands to freeze configuration management are configured."),
    field("is_member", Type::Bool, "Whether the host has a member."),
    field("member", Type::Member, "The host's member, or none."),
    field("member_id", Type::Text, "The member ID in hex. Empty if the host has no member."),
    field("voter", Type::Bool, "Whether the host's member is a voter."),
    field("up", Type::Bool, "Whether the host's member is running and part of the cluster."),
    field("leads", Type::Bool, "Whether the host's member was the leader during planning."),
    field("version", Type::Text, "The running etcd version. Empty if etcd is not running."),
    field(
        "log_level_needs_restart",
        Type::Bool,
        "Whether the host runs etcd 3.5 or later, which reads its log level only at startup.",
    ),
];

/// Fields of a member.
pub static MEMBER: &[Field] = &[
    field("is_member", Type::Bool, "Whether etcd lists the member. Can be false for a parameter with `gone: true`."),
    field("id", Type::Text, "The member ID in hex. For a member that this plan adds, it counts as step output."),
    field("name", Type::Text, "The member's name. Empty before its first start."),
    field("host", Type::Text, "The member's host in the inventory, or none."),
    field("peer_urls", TEXTS, "The peer URLs in the member list."),
    field("client_urls", TEXTS, "The client URLs in the member list."),
    field("learner", Type::Bool, "Whether the member is a learner."),
    field("up", Type::Bool, "Whether the member is running and part of the cluster."),
    field("down", Type::Bool, "The opposite of `up`, but false if only this machine cannot reach the member."),
    field("leads", Type::Bool, "Whether the member was the leader during planning."),
    field("version", Type::Text, "The member's etcd version, or none."),
    field("endpoint", Type::Text, "The client URL that etcdops queried, or none."),
    field(
        "db_free_percent",
        Type::Number,
        "The reclaimable share of the database file. 100 if this etcd version does not report it.",
    ),
];

/// Fields of a backup.
pub static BACKUP: &[Field] = &[
    field("name", Type::Text, "The backup's name."),
    field("path", Type::Text, "The path of the backup file on this machine."),
    field(
        "form",
        Type::Text,
        "`snapshot`, `database`, `data-dir` (an archive) or `v2-backup` (an archive from `etcdctl backup`).",
    ),
    field("size", Type::Number, "The size in bytes."),
    field("sha256", Type::Text, "The SHA-256 of the file, in hex."),
    field(
        "revision",
        Type::Number,
        "The revision of the last entry, as etcd's tools print it. A restore bumps this revision.",
    ),
    field(
        "store_revision",
        Type::Number,
        "The revision that etcd serves from the backup. Higher than `revision` if compaction removed the last entry.",
    ),
    field("keys", Type::Number, "The number of keys."),
    field("cluster_id", Type::Text, "The ID of the source cluster, in hex."),
    field("version", Type::Text, "The etcd version of the source member."),
    field(
        "storage_version",
        Type::Text,
        "The storage version that etcd 3.6 and later record. It determines which versions can open the data.",
    ),
    field("taken", Type::Text, "The time of the backup, in RFC 3339 format."),
    field("age", Type::Text, "The age at the start of the run, such as `41 minutes`."),
    field("verified", Type::Bool, "Whether the backup was verified."),
    field("peer_urls", TEXTS, "The peer URLs of the members recorded in the backup."),
    field(
        "member_hosts",
        TEXTS,
        "The hosts to restore on: those of the last known members, or of the backup's members if there are more.",
    ),
    field("alarms", TEXTS, "The alarms stored in the backup."),
    field("auth", Type::Bool, "Whether authentication was enabled."),
    field("v2_data", Type::Bool, "Whether the source member had v2 data."),
    field("suspect", Type::Text, "A warning if the backup may come from a corrupt member. Otherwise empty."),
    field(
        "lacks",
        Type::Text,
        "What the backup lacks compared with the data directory it was extracted from. Otherwise empty.",
    ),
    field(
        "dead_quorum",
        Type::Bool,
        "Whether the hosts declared dead had a majority of the voters recorded in the backup.",
    ),
    field("forced_member", Type::Text, "The member ID used to restore v2 data, in hex. Empty without v2 data."),
    field("forced_cluster", Type::Text, "The cluster ID used to restore v2 data, in hex."),
];
