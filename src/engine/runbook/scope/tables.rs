//! The table.

use super::{Field, Type};

const fn field(name: &'static str, of: Type, doc: &'static str) -> Field {
    Field { name, of, doc }
}

pub(super) const TEXTS: Type = Type::List(&Type::Text);
pub(super) const HOSTS: Type = Type::List(&Type::Host);
pub(super) const MEMBERS: Type = Type::List(&Type::Member);
pub(super) const BACKUPS: Type = Type::List(&Type::Backup);
pub(super) const ANY_LIST: Type = Type::List(&Type::Any);

/// The names that every expression sees.
pub static ROOTS: &[Field] = &[
    field("cluster", Type::Fields(CLUSTER), "The cluster, as the plan expects it at this place."),
    field("inventory", Type::Fields(INVENTORY), "What the inventory says."),
    field("backups", Type::Fields(LIBRARY), "The backup library of this cluster."),
    field("run", Type::Fields(RUN), "This run."),
];

pub(super) static CLUSTER: &[Field] = &[
    field("name", Type::Text, "Its name in the inventory."),
    field("id", Type::Text, "The cluster ID in hex; none when no member answered."),
    field(
        "known",
        Type::Any,
        "Its ID, revision and members in one value, for the facts of recoveries; if no member answers, as last seen.",
    ),
    field(
        "known_id",
        Type::Text,
        "The cluster ID in hex, as it was before the plan's first step; if no member answers, as last seen; none when \
         it was never seen.",
    ),
    field(
        "known_members",
        ANY_LIST,
        "All members with their fields, learners included; if no member answers, as last seen.",
    ),
    field("known_peer_urls", TEXTS, "Those of all members; if no member answers, as last seen."),
    field("known_member_ids", TEXTS, "In hex, of all members; if no member answers, as last seen."),
    field("login", Type::Text, "The user of etcd's auth that etcdops logs in as; none when it does not."),
    field("endpoints", TEXTS, "The client URLs of the inventory."),
    field("members", MEMBERS, "All members that etcd lists, in the order of their names."),
    field("voters", MEMBERS, "The members that vote."),
    field("learners", MEMBERS, "The members that do not vote yet."),
    field("hosts", HOSTS, "The inventory's hosts that carry a member."),
    field("leader", Type::Member, "The member that leads; none without a leader."),
    field("version", Type::Text, "The lowest version of a member that runs; none when none answers."),
    field("has_learners", Type::Bool, "Every running member knows learners (3.4 and newer)."),
    field("has_quorum", Type::Bool, "More than half of the voters are up."),
    field("size", Type::Number, "How many voters there are."),
    field("tolerates", Type::Number, "How many more voters may fail; -1 without quorum."),
    field("client_urls", TEXTS, "Those of all members before anything that the plan does."),
    field("peer_urls", TEXTS, "Those of all members before anything that the plan does."),
    field("named_peers", TEXTS, "`name=url` of each member, of which etcd's `initial-cluster` is made."),
    field(
        "revision",
        Type::Number,
        "The highest revision that a member reports or that was seen before; 0 if none is known.",
    ),
    field("db_size", Type::Number, "Bytes of the largest database among the members that answer."),
    field("alarms", TEXTS, "The alarms that members report: `NOSPACE`, `CORRUPT`."),
];

pub(super) static INVENTORY: &[Field] = &[
    field("hosts", HOSTS, "All hosts of the cluster, in the inventory's order."),
    field("alive", HOSTS, "Those that `--dead` does not name."),
    field("alive_members", HOSTS, "Those of `member_hosts` that `--dead` does not name."),
    field("spare_hosts", HOSTS, "Those that carry no member."),
    field(
        "member_hosts",
        HOSTS,
        "Those that carried the members that were seen last; if that is not known, those of the endpoints.",
    ),
    field("has_retention", Type::Bool, "Rules say which backups are kept."),
    field("has_copies", Type::Bool, "Backups are also copied to places away from this machine."),
    field("has_clients", Type::Bool, "Commands that stop and start the clients are given."),
];

pub(super) static LIBRARY: &[Field] = &[
    field("all", BACKUPS, "All backups, the newest first."),
    field("newest", Type::Backup, "The newest; none when there is none."),
    field(
        "newest_verified",
        Type::Backup,
        "The newest verified backup with this cluster ID; otherwise the newest verified one without an ID; otherwise none.",
    ),
    field(
        "newest_v2",
        Type::Backup,
        "The newest verified one of this cluster ID from which v2 data comes back; none when there is none.",
    ),
];

pub(super) static RUN: &[Field] = &[
    field("id", Type::Text, "The name of the run."),
    field("dead", TEXTS, "The hosts that `--dead` named."),
    field(
        "dead_quorum",
        Type::Bool,
        "They carried most of the voters that were seen last: together they could serve again.",
    ),
];

/// Fields of a host.
pub static HOST: &[Field] = &[
    field("name", Type::Text, "Its name in the inventory."),
    field("peer_url", Type::Text, "From the inventory, else as etcd lists it; none when neither knows."),
    field("client_url", Type::Text, "From the inventory, else as etcd lists it; none when neither knows."),
    field("as_member", Type::Text, "`NAME=PEER_URL`, of which the `initial-cluster` of a new cluster is made."),
    field("data_dir", Type::Text, "From the inventory; none when it names none: look with `service.inspect`."),
    field("wal_dir", Type::Text, "From the inventory; none when it names none."),
    field("unit", Type::Text, "The unit that runs etcd, without `.service`."),
    field("service_kind", Type::Text, "`systemd`, `container`, `static-pod`, `k3s` or `process`."),
    field("has_freeze", Type::Bool, "Commands that freeze its configuration management are given."),
    field("is_member", Type::Bool, "It carries a member."),
    field("member", Type::Member, "That member; none when it carries none."),
    field("member_id", Type::Text, "The member's ID in hex; empty when it carries none."),
    field("voter", Type::Bool, "Its member votes."),
    field("up", Type::Bool, "Its member runs and takes part."),
    field("leads", Type::Bool, "Its member led when the plan was made."),
    field("version", Type::Text, "Of the etcd that runs there; empty when none does."),
    field(
        "log_level_needs_restart",
        Type::Bool,
        "etcd runs there in 3.5 or newer, which reads its log level only at start.",
    ),
];

/// Fields of a member.
pub static MEMBER: &[Field] = &[
    field("is_member", Type::Bool, "etcd lists it; false if a parameter with `gone` names a removed member."),
    field("id", Type::Text, "In hex. Known late for a member that the same plan adds."),
    field("name", Type::Text, "As etcd lists it; empty before its first start."),
    field("host", Type::Text, "The inventory's host that carries it; none when the inventory does not know."),
    field("peer_urls", TEXTS, "As etcd lists them."),
    field("client_urls", TEXTS, "As etcd lists them."),
    field("learner", Type::Bool, "It does not vote yet."),
    field("up", Type::Bool, "It runs and takes part."),
    field("leads", Type::Bool, "It led when the plan was made."),
    field("version", Type::Text, "None when it did not say."),
    field("endpoint", Type::Text, "The client URL at which it was asked; none when it was not."),
    field(
        "db_free_percent",
        Type::Number,
        "How much of its database file is free pages; 100 when the version does not report it.",
    ),
];

/// Fields of a backup.
pub static BACKUP: &[Field] = &[
    field("name", Type::Text, "Its name in the library."),
    field("path", Type::Text, "Its file on the bastion."),
    field(
        "form",
        Type::Text,
        "`snapshot`, `database`, `data-dir` (an archive) or `v2-backup` (one with what `etcdctl backup` made).",
    ),
    field("size", Type::Number, "Bytes."),
    field("sha256", Type::Text, "Of the whole file, in hex."),
    field("revision", Type::Number, "Of its last entry, as etcd's tools print it: a restore raises this one."),
    field(
        "store_revision",
        Type::Number,
        "Of the store that etcd serves from it: later if a compaction has dropped the last entry.",
    ),
    field("keys", Type::Number, "How many keys it holds."),
    field("cluster_id", Type::Text, "Of the cluster that it was taken from, in hex."),
    field("version", Type::Text, "Of the etcd that it was taken from."),
    field(
        "storage_version",
        Type::Text,
        "The form of its content, as etcd 3.6 and newer note it: decides which versions run on it.",
    ),
    field("taken", Type::Text, "When, RFC 3339."),
    field("age", Type::Text, "How old it is when the run begins, as in `41 minutes`."),
    field("verified", Type::Bool, "It was proved."),
    field("peer_urls", TEXTS, "Of the members recorded in it."),
    field(
        "member_hosts",
        TEXTS,
        "The hosts on which it is restored: those of the last known members, or of its own ones if they are more.",
    ),
    field("alarms", TEXTS, "The alarms that it carries."),
    field("auth", Type::Bool, "Auth was on when it was taken."),
    field("v2_data", Type::Bool, "The member that it was taken from held data of the v2 API."),
    field(
        "fell",
        Type::Text,
        "How many keys fewer it holds than the one before it, if more than a fifth is gone; else empty.",
    ),
    field("suspect", Type::Text, "A warning if it may hold the data of a corrupt member; else empty."),
    field("lacks", Type::Text, "What it does not hold of the copy that it was taken out of; else empty."),
    field(
        "dead_quorum",
        Type::Bool,
        "The hosts that `--dead` named carried most of the voters that are recorded in it.",
    ),
    field(
        "forced_member",
        Type::Text,
        "The member ID that it is started with to bring v2 data back, in hex; empty if it holds none.",
    ),
    field("forced_cluster", Type::Text, "The cluster ID that it is started with then, in hex."),
];
