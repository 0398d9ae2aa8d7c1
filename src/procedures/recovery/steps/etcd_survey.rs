//! The action `etcd.survey`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cluster::member::Id;
use crate::op::data_dir::{DataDirState, MemberRole, SetAsideData};
use crate::op::{self, Observations};
use crate::step::{Action, ActionKind, Effects, Output, Probe, Risk, SUMMARY_KEY, StepContext};

/// Reads a host's data directory and reports its member, WAL and database. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EtcdSurvey {
    /// Report old data of the cluster with this hex ID. Default: the most recently written data.
    #[serde(default)]
    pub old_data_of: Option<String>,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<EtcdSurvey>("etcd.survey").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::bool("read", "The host responded."),
    Output::bool("intact", "etcd can start from the data."),
    Output::bool("empty", "The host was searched, and has no data."),
    Output::bool("blank", "The database never had a key."),
    Output::text("why", "Why the data is not intact, or was not read."),
    Output::bool("running", "etcd is running with this data."),
    Output::bool("fenced", "The host is fenced."),
    Output::text("cluster_id", "The cluster ID in hex."),
    Output::text("member_id", "The member ID in hex."),
    Output::bool("voter", "The member votes."),
    Output::list("voters", "The voter IDs in this data directory."),
    Output::number("term", "The highest raft term that the member knows."),
    Output::number("commit", "The higher of the WAL's commit index and the database's consistent index."),
    Output::bool("log_short", "The database has entries that the WAL does not mark as committed."),
    Output::number("last_term", "The term of the last WAL entry."),
    Output::number("last_index", "The index of the last WAL entry."),
    Output::number("uncommitted", "The number of uncommitted WAL entries."),
    Output::number("revision", "The revision of the database."),
    Output::number("reaches", "The revision after the WAL is applied."),
    Output::number("size", "The size of the database in bytes."),
    Output::text("data_dir", "The data directory."),
    Output::text("wal_dir", "The WAL directory, if it is outside the data directory."),
    Output::text("name", "The member's name."),
    Output::text("version", "The installed version of etcd."),
    Output::text("peer_url", "The member's peer URL."),
    Output::bool("v2_data", "The data has keys of the v2 API."),
    Output::list("members", "The members in this data directory."),
    Output::list("member_hosts", "The hosts of these members."),
    Output::bool("dead_quorum", "The hosts declared dead had a majority of these voters."),
    Output::list("alarms", "The alarms in the database, and those that the WAL raises."),
    Output::bool("kubernetes", "The data has Kubernetes keys."),
    Output::text("beside", "An intact data directory or `member` directory that was moved aside."),
    Output::text("beside_place", "The original path of that directory."),
    Output::text("beside_log", "Its separate WAL, if that was moved too."),
    Output::SUMMARY,
];

/// The data that was put aside and would return. `cluster` is a hex ID, and defaults to the most recently written data.
pub(super) fn find_old_data<'c>(data_dir: &'c DataDirState, cluster: Option<&str>) -> Option<&'c SetAsideData> {
    let Some(wanted) = cluster else {
        return data_dir.set_aside.first();
    };
    let wanted: Id = wanted.parse().ok()?;
    data_dir.set_aside.iter().find(|old| old.cluster == Some(wanted))
}

impl Action for EtcdSurvey {
    fn effects(&self) -> Effects {
        Effects::NONE
    }

    fn risk(&self) -> Risk {
        Risk::ReadOnly
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "inspect the WAL and the database in the data directory".to_owned()
    }

    /// A host that does not respond is reported as an unusable data directory: the others must still be seen.
    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        Ok(match observations.query_host(context.host_name(), op::ReadDataDir) {
            Ok(data_dir) => {
                let old = find_old_data(data_dir, self.old_data_of.as_deref());
                build_output(context, data_dir, old, true, &data_dir.describe_damage())
            }
            Err(reason) => build_output(context, &DataDirState::default(), None, false, &reason.to_string()),
        })
    }
}

/// `old`: the data that was put aside and would return. `read`: the host has responded.
fn build_output(
    context: &StepContext<'_>,
    data_dir: &DataDirState,
    old: Option<&SetAsideData>,
    read: bool,
    reason: &str,
) -> Value {
    let hosts = data_dir.members.iter().filter_map(|member| context.cluster.host_of_member(member));
    let member_hosts: Vec<&str> = hosts.map(|host| host.name.as_str()).collect();

    let mut place = data_dir.data_dir.clone().unwrap_or_default();
    if old.is_some_and(|old| old.is_member_subdir) {
        place.push_str("/member");
    }

    json!({
        "members": data_dir.members,
        "member_hosts": member_hosts,
        "dead_quorum": context.cluster.has_quorum_on(data_dir.voting_members(), context.dead_hosts),
        "read": read,
        "intact": data_dir.is_intact(),
        "empty": data_dir.is_empty(),
        "blank": data_dir.is_blank(),
        "why": reason,
        "running": data_dir.running,
        "fenced": data_dir.fenced,
        "cluster_id": data_dir.cluster.map_or_default(|id| id.to_string()),
        "member_id": data_dir.member.map_or_default(|id| id.to_string()),
        "voter": data_dir.role == MemberRole::Voter,
        "voters": data_dir.voters.iter().map(ToString::to_string).collect::<Vec<_>>(),
        "term": data_dir.term,
        "commit": data_dir.committed(),
        "log_short": data_dir.is_wal_commit_behind(),
        "last_term": data_dir.last_term,
        "last_index": data_dir.last_index,
        "uncommitted": data_dir.uncommitted(),
        "revision": data_dir.revision,
        "reaches": data_dir.revision_after_replay(),
        "size": data_dir.db_size,
        "data_dir": data_dir.data_dir.clone().unwrap_or_default(),
        "wal_dir": data_dir.wal_dir.clone().unwrap_or_default(),
        "name": data_dir.own_member().map_or_default(|member| member.name.as_str()),
        "version": data_dir.version.map_or_default(|version| version.to_string()),
        "peer_url": data_dir.peer_url().unwrap_or_default(),
        "v2_data": data_dir.v2_data,
        "alarms": data_dir.alarms_after_replay(),
        "kubernetes": data_dir.kubernetes,
        "beside": old.map_or_default(|old| old.path.as_str()),
        "beside_place": place,
        "beside_log": old.and_then(|old| old.wal_dir.as_deref()).unwrap_or_default(),
        SUMMARY_KEY: describe_data_dir(data_dir, reason),
    })
}

fn describe_data_dir(data_dir: &DataDirState, reason: &str) -> String {
    if !data_dir.is_intact() {
        return reason.to_owned();
    }

    let mut text = data_dir.describe_position();
    if data_dir.revision > 0 {
        text.push_str(&format!(", revision {}", data_dir.revision));
    }
    match data_dir.role {
        MemberRole::Voter => {}
        MemberRole::Learner => text.push_str(", a learner"),
        MemberRole::Removed => text.push_str(", removed from the cluster"),
        MemberRole::Unknown => text.push_str(", not known to vote"),
    }

    if data_dir.running {
        text.push_str("; etcd runs, so this is a moment old");
    }
    if data_dir.v2_data {
        text.push_str("; holds v2 data");
    }
    for note in data_dir.unread_reason.iter().chain(&data_dir.notes).chain(data_dir.alarms_after_replay()) {
        text.push_str("; ");
        text.push_str(note);
    }
    text
}
