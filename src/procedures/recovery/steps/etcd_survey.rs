//! The action `etcd.survey`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::cluster::member::{Id, Member};
use crate::op::data_dir::{DataDirState, MemberRole, SetAsideData};
use crate::op::{self, Observations};
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Reads a host's data directory and reports its member, WAL and database. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EtcdSurvey {
    /// Report old data of the cluster with this hex ID. Default: the most recently written data.
    #[serde(default)]
    pub old_data_of: Option<String>,
}

pub const KIND: ActionKind = ActionKind::fact_on_hosts::<EtcdSurvey>("etcd.survey");

#[derive(Debug, Serialize, schemars::JsonSchema)]
pub struct DataDirReport {
    /// The members in this data directory.
    #[schemars(with = "Vec<Value>")]
    members: Vec<Member>,
    /// The hosts of these members.
    member_hosts: Vec<String>,
    /// The hosts declared dead had a majority of these voters.
    dead_quorum: bool,
    /// The host responded.
    read: bool,
    /// The host was searched, and has no data.
    empty: bool,
    /// The database never had a key.
    blank: bool,
    /// Why the data is not intact, or was not read.
    why: String,
    /// The host is fenced.
    fenced: bool,
    /// The cluster ID in hex.
    cluster_id: String,
    /// The member ID in hex.
    member_id: String,
    /// The member votes.
    voter: bool,
    /// The voter IDs in this data directory.
    voters: Vec<String>,
    /// The highest raft term that the member knows.
    term: u64,
    /// The higher of the WAL's commit index and the database's consistent index.
    commit: u64,
    /// The database has entries that the WAL does not mark as committed.
    log_short: bool,
    /// The term of the last WAL entry.
    last_term: u64,
    /// The index of the last WAL entry.
    last_index: u64,
    /// The number of uncommitted WAL entries.
    uncommitted: u64,
    /// The revision of the database.
    revision: u64,
    /// The revision after the WAL is applied.
    reaches: u64,
    /// The size of the database in bytes.
    size: u64,
    /// The data directory.
    data_dir: String,
    /// The WAL directory, if it is outside the data directory.
    wal_dir: String,
    /// The member's name.
    name: String,
    /// The installed version of etcd.
    version: String,
    /// The member's peer URL.
    peer_url: String,
    /// The data has keys of the v2 API.
    v2_data: bool,
    /// The alarms in the database, and those that the WAL raises.
    alarms: Vec<String>,
    /// An intact data directory or `member` directory that was moved aside.
    beside: String,
    /// The original path of that directory.
    beside_place: String,
    /// Its separate WAL, if that was moved too.
    beside_log: String,
    /// A summary for the operator.
    says: String,
}

/// The data that was put aside and would return. `cluster` is a hex ID, and defaults to the most recently written data.
pub(super) fn find_old_data<'c>(data_dir: &'c DataDirState, cluster: Option<&str>) -> Option<&'c SetAsideData> {
    let Some(wanted) = cluster else {
        return data_dir.set_aside.first();
    };
    let wanted: Id = wanted.parse().ok()?;
    data_dir.set_aside.iter().find(|old| old.cluster == Some(wanted))
}

impl Fact for EtcdSurvey {
    type Output = DataDirReport;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "inspect the WAL and the database in the data directory".to_owned()
    }

    /// A host that does not respond is reported as an unusable data directory: the others must still be seen.
    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<DataDirReport, NotDone> {
        Ok(match observations.query_host(context.host_name(), op::ReadDataDir) {
            Ok(data_dir) => {
                let old = find_old_data(data_dir, self.old_data_of.as_deref());
                build_output(context, data_dir, old, true, &data_dir.describe_damage())
            }
            Err(reason) => build_output(context, &DataDirState::default(), None, false, &reason.to_string()),
        })
    }
}

/// `old` is the set-aside data that `recover-put-back` would use. `read` is false if the host has not responded, and
/// `reason` says why the data is unusable.
fn build_output(
    context: &StepContext<'_>,
    data_dir: &DataDirState,
    old: Option<&SetAsideData>,
    read: bool,
    reason: &str,
) -> DataDirReport {
    let hosts = data_dir.members.iter().filter_map(|member| context.cluster.host_of_member(member));
    let member_hosts: Vec<String> = hosts.map(|host| host.name.clone()).collect();

    let mut place = data_dir.data_dir.clone().unwrap_or_default();
    if old.is_some_and(|old| old.is_member_subdir) {
        place.push_str("/member");
    }

    DataDirReport {
        members: data_dir.members.clone(),
        member_hosts,
        dead_quorum: context.cluster.has_quorum_on(data_dir.voting_members(), context.dead_hosts),
        read,
        empty: data_dir.is_empty(),
        blank: data_dir.is_blank(),
        why: reason.to_owned(),
        fenced: data_dir.fenced,
        cluster_id: data_dir.cluster.map_or_default(|id| id.to_string()),
        member_id: data_dir.member.map_or_default(|id| id.to_string()),
        voter: data_dir.role == MemberRole::Voter,
        voters: data_dir.voters.iter().map(ToString::to_string).collect(),
        term: data_dir.term,
        commit: data_dir.committed(),
        log_short: data_dir.is_wal_commit_behind(),
        last_term: data_dir.last_term,
        last_index: data_dir.last_index,
        uncommitted: data_dir.uncommitted(),
        revision: data_dir.revision,
        reaches: data_dir.revision_after_replay(),
        size: data_dir.db_size,
        data_dir: data_dir.data_dir.clone().unwrap_or_default(),
        wal_dir: data_dir.wal_dir.clone().unwrap_or_default(),
        name: data_dir.own_member().map_or_default(|member| member.name.clone()),
        version: data_dir.version.map_or_default(|version| version.to_string()),
        peer_url: data_dir.peer_url().unwrap_or_default().to_owned(),
        v2_data: data_dir.v2_data,
        alarms: data_dir.alarms_after_replay().into_iter().cloned().collect(),
        beside: old.map_or_default(|old| old.path.clone()),
        beside_place: place,
        beside_log: old.and_then(|old| old.wal_dir.clone()).unwrap_or_default(),
        says: describe_data_dir(data_dir, reason),
    }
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
