//! The action `recovery.dead`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::backup_list::StoredBackup;
use crate::cluster::member::Member;
use crate::cluster::observed::LastKnownState;
use crate::op::{self, DataDirState, Observations};
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Finds the members on hosts declared dead, and whether they could form a quorum. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryDead {
    /// The hosts whose data directories are read.
    #[schemars(extend("x-host" = true, "x-supplied" = "inventory.alive"))]
    pub copies_on: Vec<String>,
    /// Also use the member list of this backup.
    #[serde(default)]
    pub backup: Option<String>,
    /// The last known state of the cluster.
    #[schemars(with = "Value", extend("x-supplied" = "cluster.known"))]
    pub known: LastKnownState,
}

pub const KIND: ActionKind = ActionKind::fact::<RecoveryDead>("recovery.dead");

#[derive(Debug, Serialize, schemars::JsonSchema)]
pub struct DeadMembers {
    /// The members from all data directories and the last known state. They supply addresses that the inventory lacks.
    #[schemars(with = "Vec<Value>")]
    members: Vec<Member>,
    /// The dead hosts alone would have a quorum, according to any source.
    quorum: bool,
}

impl Fact for RecoveryDead {
    type Output = DeadMembers;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "find the members of hosts that are declared dead".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<DeadMembers, NotDone> {
        let data_dirs = observations.query_hosts(&self.copies_on, &op::ReadDataDir);
        let data_dirs = data_dirs.iter().filter_map(|(_, data_dir)| data_dir.ok());
        let backup = self.backup.as_ref().and_then(|name| observations.backup_list().ok()?.find(name));

        let mut members: Vec<Member> = Vec::new();
        for member in self.known.members.iter().chain(data_dirs.clone().flat_map(|data_dir| &data_dir.members)) {
            if !members.contains(member) {
                members.push(member.clone());
            }
        }
        if members.is_empty()
            && let Some(backup) = backup
        {
            members.extend_from_slice(&backup.manifest.content.members);
        }

        Ok(DeadMembers { members, quorum: have_quorum(context, &self.known, backup, data_dirs) })
    }
}

/// The refusal for a host that is asked for, and declared dead as well.
pub(super) fn describe_dead_member(host: &str) -> String {
    format!(
        "{host} is declared dead, and cannot be in the new cluster: choose another host, or leave out `--dead {host}`"
    )
}

/// Whether the dead hosts alone would have a quorum, according to any source. They could then come back as a second
/// cluster.
pub(super) fn have_quorum<'c>(
    context: &StepContext<'_>,
    known: &LastKnownState,
    backup: Option<&StoredBackup>,
    mut data_dirs: impl Iterator<Item = &'c DataDirState>,
) -> bool {
    let have_quorum_among = |members: &[Member]| {
        context.cluster.has_quorum_on(members.iter().filter(|member| !member.learner), context.dead_hosts)
    };

    have_quorum_among(&known.members)
        || backup.is_some_and(|backup| have_quorum_among(&backup.manifest.content.members))
        || data_dirs.any(|data_dir| context.cluster.has_quorum_on(data_dir.voting_members(), context.dead_hosts))
}
