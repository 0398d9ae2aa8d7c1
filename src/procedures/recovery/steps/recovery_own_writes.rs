//! The action `recovery.own_writes`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::cluster::member::Id;
use crate::cluster::observed::{LastKnownState, Observed};
use crate::host::service::cold_copy;
use crate::op::data_dir::Relation;
use crate::op::{self, CallError, DataDirState, Observations};
use crate::procedures::recovery::assess::{Footprint, list_serving_hosts, read_data_dir, read_serving_data};
use crate::step::{ActionKind, Fact, NotDone, StepContext};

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
    /// The last known state of the cluster.
    #[schemars(with = "Value", extend("x-supplied" = "cluster.known"))]
    pub known: LastKnownState,
}

pub const KIND: ActionKind = ActionKind::fact::<RecoveryOwnWrites>("recovery.own_writes");

#[derive(Debug, Serialize, schemars::JsonSchema)]
pub struct OwnWritesReport {
    /// The host may have such writes.
    found: bool,
    /// The comparison found neither such writes nor evidence that there are none.
    unverified: bool,
    /// The host has data that can be neither compared nor saved.
    unreadable: bool,
    /// Some of them may be only in the WAL, and the host has the disk space for an archive.
    with_wal: bool,
    /// Some of them may be only in the WAL, which cannot be archived.
    omits_wal: bool,
    /// The path of the database.
    database: Option<String>,
    /// The cluster ID of the data in hex.
    #[schemars(with = "Option<String>")]
    cluster_id: Option<Id>,
}

impl Fact for RecoveryOwnWrites {
    type Output = OwnWritesReport;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        format!("compare the data on {} with that of the cluster", self.on)
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<OwnWritesReport, NotDone> {
        let comparison = self.compare(context, observations.cluster()?, observations);
        let found = match comparison {
            OwnWrites::Found(data_dir) | OwnWrites::Possible(data_dir) => Some(data_dir),
            OwnWrites::None | OwnWrites::Unreadable => None,
        };
        let with_wal =
            found.is_some_and(DataDirState::restore_replays_wal) && self.has_space_for_archive(context, observations);
        let directory = found.and_then(|data_dir| data_dir.data_dir.as_ref());

        Ok(OwnWritesReport {
            found: found.is_some(),
            unverified: matches!(comparison, OwnWrites::Possible(_)),
            unreadable: matches!(comparison, OwnWrites::Unreadable),
            with_wal,
            omits_wal: !with_wal && found.is_some_and(|data_dir| data_dir.unapplied > 0),
            database: directory.map(|path| format!("{path}/member/snap/db")),
            cluster_id: found.and_then(|data_dir| data_dir.cluster.or(self.known.cluster_id)),
        })
    }
}

#[derive(Clone, Copy)]
enum OwnWrites<'a> {
    None,
    Found(&'a DataDirState),
    Possible(&'a DataDirState),
    Unreadable,
}

impl RecoveryOwnWrites {
    /// Whether the host has data without a proof that the cluster has all its writes.
    pub fn may_exist<'o>(
        &self,
        context: &StepContext<'_>,
        observations: &'o Observations,
    ) -> Result<bool, &'o CallError> {
        Ok(!matches!(self.compare(context, observations.cluster()?, observations), OwnWrites::None))
    }

    /// False if it is not known.
    fn has_space_for_archive(&self, context: &StepContext<'_>, observations: &Observations) -> bool {
        let Some(host) = context.cluster.host(&self.on) else { return false };
        let Ok(disk) = observations.query_host(&self.on, op::Disk { path: host.state_root() }) else { return false };
        observations.service(&self.on).is_ok_and(|service| disk.free > cold_copy::estimate_copy_space(service))
    }

    fn compare<'s>(
        &self,
        context: &StepContext<'_>,
        observed: &Observed,
        observations: &'s Observations,
    ) -> OwnWrites<'s> {
        let Some(host) = context.cluster.host(&self.on).filter(|host| !context.dead_hosts.contains(&host.name)) else {
            return OwnWrites::None;
        };
        if !self.assume && list_serving_hosts(observed).any(|name| name == self.on) {
            return OwnWrites::None;
        }

        // No step changes the data on a host whose service cannot be inspected.
        let service = observations.service(&self.on);
        if !service.is_ok_and(|service| {
            service.unit.exists && service.storage.data_dir_exists && !service.storage.data_dir_empty
        }) {
            return OwnWrites::None;
        }

        let Ok(data_dir) = read_data_dir(observations, &self.on) else { return OwnWrites::Unreadable };
        let footprint = Footprint { cluster: context.cluster, known: &self.known };
        let relation = if self.assume {
            Relation::Diverged
        } else if footprint.excludes(host, data_dir) {
            return OwnWrites::None;
        } else {
            data_dir.relation_to(&read_serving_data(data_dir, observed, observations))
        };

        match relation {
            Relation::Contained(_) => OwnWrites::None,
            _ if data_dir.store_revision().is_none() => OwnWrites::Unreadable,
            Relation::Ahead | Relation::Diverged => OwnWrites::Found(data_dir),
            Relation::Unknown => OwnWrites::Possible(data_dir),
        }
    }
}
