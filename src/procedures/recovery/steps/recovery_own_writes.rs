//! The action `recovery.own_writes`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cluster::observed::{LastKnownState, MemberHealth, Observed};
use crate::host::service::cold_copy;
use crate::op::{self, DataDirState, Observations};
use crate::procedures::recovery::assess::{Footprint, read_data_dir};
use crate::step::{Action, ActionKind, Output, Probe, Risk, StepContext};

/// Determines whether a host outside the serving cluster has writes that the cluster lacks. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryOwnWrites {
    /// The host.
    #[schemars(extend("x-host" = true))]
    pub on: String,
    /// Skip the comparison, because the caller has made it.
    #[serde(default)]
    pub assume: bool,
    /// The last known state of the cluster: `cluster.known`.
    #[schemars(with = "Value")]
    pub known: LastKnownState,
}

pub const KIND: ActionKind = ActionKind::new::<RecoveryOwnWrites>("recovery.own_writes").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::bool("found", "The host may have such writes."),
    Output::bool("with_wal", "Some of them may be only in the WAL, and the host has the disk space for an archive."),
    Output::text("database", "The path of the database."),
    Output::text("cluster_id", "The cluster ID of the data in hex."),
];

impl Action for RecoveryOwnWrites {
    fn risk(&self) -> Risk {
        Risk::ReadOnly
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("compare the data on {} with that of the cluster", self.on)
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let found = self.data_to_save(context, observations.cluster()?, observations);
        let has_space = || {
            let disk = observations
                .query_host(&self.on, op::Disk { path: context.cluster.host(&self.on)?.state_root() })
                .ok()?;
            Some(disk.free > cold_copy::needed_space(observations.service(&self.on).ok()?))
        };
        Ok(json!({
            "found": found.is_some(),
            "with_wal": found.is_some_and(DataDirState::restore_replays_wal) && has_space() == Some(true),
            "database": found.and_then(|data_dir| data_dir.data_dir.as_ref()).map(|path| format!("{path}/member/snap/db")),
            "cluster_id": found.and_then(|data_dir| data_dir.cluster.or(self.known.cluster_id)),
        }))
    }
}

impl RecoveryOwnWrites {
    fn data_to_save<'s>(
        &self,
        context: &StepContext<'_>,
        observed: &Observed,
        observations: &'s Observations,
    ) -> Option<&'s DataDirState> {
        let host = context.cluster.host(&self.on).filter(|host| !context.dead_hosts.contains(&host.name))?;
        let healthy =
            || observed.members.iter().filter(|row| row.standing == MemberHealth::Healthy && row.member.is_some());
        if !self.assume && healthy().any(|row| row.host.as_ref() == Some(&self.on)) {
            return None;
        }
        observations
            .service(&self.on)
            .ok()
            .filter(|service| service.exists && service.data_dir_exists && !service.data_dir_empty)?;
        let data_dir =
            read_data_dir(observations, &self.on).ok().filter(|data_dir| data_dir.store_revision().is_some());
        if self.assume {
            return data_dir;
        }
        let kept = healthy().find_map(|row| {
            // One member is enough, so the next one is read only if this one is unreadable.
            let host = row.host.as_deref()?;
            observations
                .try_evaluate(|observations| {
                    read_data_dir(observations, host).is_ok_and(|kept| kept.store_revision().is_some())
                })
                .unwrap_or(true)
                .then(|| read_data_dir(observations, host))
        });
        let (data_dir, kept) = (data_dir?, kept?.ok()?);
        let is_unrelated = Footprint { cluster: context.cluster, known: &self.known }.excludes(host, data_dir);
        (data_dir.may_have_own_writes(kept) && !is_unrelated).then_some(data_dir)
    }
}
