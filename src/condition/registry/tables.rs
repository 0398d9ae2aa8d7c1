//! The table of conditions, one line each.

use super::ConditionKind;
use crate::condition::{
    backup, below_quota, bootstrap, certificates, clock, cluster, cluster_version, command, configurable, content,
    defrag_room, disk, dns, fenced, http, listens, log_level_reset, member, member_store, members, members_listen,
    newest, next_start, old_copies, old_data, peers, quorum, quota, restorable, room, served, service, spares,
    unmanaged_voters, unused, v2_data, version,
};

/// The conditions, in the order of the reference.
pub static CONDITIONS: &[ConditionKind] = &[
    ConditionKind::of::<cluster::ClusterIs>("cluster", "The cluster as a whole: healthy, with quorum, with a leader."),
    ConditionKind::of::<cluster_version::ClusterVersion>(
        "cluster_version",
        "The version on which the members have agreed.",
    ),
    ConditionKind::of::<below_quota::BelowQuota>("below_quota", "Every member's database is below its quota."),
    ConditionKind::of::<member_store::MemberStore>(
        "member_store",
        "The data of hosts notes no present member as removed: etcd 3.6 would put that one out.",
    ),
    ConditionKind::of::<member::MemberIs>("member", "One member: started, healthy, a voter, caught up, gone."),
    ConditionKind::of::<members::Members>(
        "members",
        "The member list as a whole: counts, names, peer URLs, agreement.",
    ),
    ConditionKind::of::<peers::Peers>("peers", "Members reach a new host's peer port, and it theirs."),
    ConditionKind::of::<listens::Listens>(
        "listens",
        "etcd on a host is configured to listen at the addresses that its peers and clients use.",
    ),
    ConditionKind::of::<members_listen::MembersListen>(
        "members_listen",
        "The members of a new cluster are configured to listen at the addresses that they will use for each other.",
    ),
    ConditionKind::of::<fenced::Fenced>(
        "fenced",
        "Old members are stopped and cannot come back by themselves; what cannot be fenced is named.",
    ),
    ConditionKind::of::<quorum::QuorumSurvives>("quorum", "The cluster keeps its quorum through a change."),
    ConditionKind::of::<service::ServiceIs>(
        "service",
        "The unit on a host: there, running, proved stopped, fenced, without data.",
    ),
    ConditionKind::of::<served::Served>(
        "served",
        "Etcd on hosts serves: a read through the quorum is answered, and each running member there is healthy. If too few members run for a quorum, this is reported and accepted.",
    ),
    ConditionKind::of::<backup::BackupIs>("backup", "A backup of the library: there, verified, of this cluster."),
    ConditionKind::of::<newest::Newest>(
        "newest",
        "No other copy of the data is newer than a survivor's, no quorum can come back without it, and nothing answers on the hosts that were declared dead.",
    ),
    ConditionKind::of::<newest::Dead>(
        "dead",
        "Nothing answers on the hosts that were declared dead, neither the bastion nor other hosts.",
    ),
    ConditionKind::of::<unmanaged_voters::Strangers>(
        "strangers",
        "No unmanaged voters could keep serving next to the restored cluster. Can be accepted only if just the backup knows them: they belong to another cluster.",
    ),
    ConditionKind::of::<bootstrap::Bootstrap>(
        "bootstrap",
        "Starting etcd on these hosts begins with nothing nowhere: each has its data, or is a new member that is set to join.",
    ),
    ConditionKind::of::<next_start::NextStartContinues>(
        "next_start",
        "Etcd on these hosts continues with its data when it is started next: no setting forces a new cluster, names another folder, or keeps it from starting. Every step that starts etcd requires this automatically.",
    ),
    ConditionKind::of::<newest::Startable>(
        "startable",
        "Enough voters have intact data on these hosts to make a quorum by being started.",
    ),
    ConditionKind::of::<old_copies::OldCopiesUsable>(
        "old_copies",
        "Data directories that were put aside on these hosts are intact, and make a quorum once they are back in their places.",
    ),
    ConditionKind::of::<content::Content>(
        "content",
        "Members hold the same keys and values, by etcd's own hash at one revision; as many as a backup has.",
    ),
    ConditionKind::of::<configurable::Configurable>(
        "configurable",
        "The settings for joining, founding or continuing a cluster can be written in their places; otherwise shows the lines to change by hand.",
    ),
    ConditionKind::of::<disk::DiskSpace>("disk", "Hosts have this much space free."),
    ConditionKind::of::<defrag_room::DefragRoom>(
        "defrag_room",
        "The disks of members have room for a second copy of the database, which each defragmentation writes.",
    ),
    ConditionKind::of::<old_data::OldDataMovable>(
        "old_data",
        "The old data of hosts can be moved off, into a folder on another host.",
    ),
    ConditionKind::of::<quota::Quota>("quota", "Hosts let a database of this size take writes."),
    ConditionKind::of::<room::Room>(
        "room",
        "The databases take so many more bytes before they reach their quota, by what the members report.",
    ),
    ConditionKind::of::<restorable::Restorable>(
        "restorable",
        "Hosts have the tool that restores a backup, and an etcd that can run on its data.",
    ),
    ConditionKind::of::<log_level_reset::WayBack>(
        "way_back",
        "Hosts have the programs with which they take debug logging back by themselves: curl, or what does for this version of etcd.",
    ),
    ConditionKind::of::<dns::Dns>(
        "dns",
        "The SRV records of a domain name the members of a new cluster, as its hosts see them.",
    ),
    ConditionKind::of::<spares::Spares>("spares", "There are enough hosts without a member."),
    ConditionKind::of::<unused::Unused>(
        "unused",
        "Hosts hold no data that clients have written, only what a package's etcd made when it was installed.",
    ),
    ConditionKind::of::<v2_data::V2Data>("v2_data", "The hosts have no data of the v2 API that a backup lacks."),
    ConditionKind::of::<clock::ClocksAgree>("clock", "The clocks of hosts agree with the bastion's."),
    ConditionKind::of::<certificates::CertificatesValid>(
        "certificates",
        "The certificates that etcd on hosts is set to use are valid by the host's own clock.",
    ),
    ConditionKind::of::<version::VersionIs>("version", "The etcd that a host has: may it join, is it new enough."),
    ConditionKind::of::<http::HttpAnswers>("http", "What a URL answers."),
    ConditionKind::of::<command::CommandSays>("command", "What a command on a host says; it must change nothing."),
];
