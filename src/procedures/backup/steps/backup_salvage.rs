//! The action `backup.salvage`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::backup_take::output;
use crate::etcd_files::{Agreement, BackupSource};
use crate::host::service::ServiceState;
use crate::op::backup_store::{DamagedData, Salvage};
use crate::op::{self, BackupStoreOp, Call, CallError, CallTarget, Observations};
use crate::procedures::backup::naming::name;
use crate::step::effects::BackupEffect;
use crate::step::{Action, ActionKind, Brief, Effects, Output, Probe, StepContext, conflict, not_yet};

/// Builds a backup from the readable parts of corrupt data directories, and reports what is missing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupSalvage {
    /// The hosts to read. They must belong to one cluster, and etcd must be stopped on them.
    #[schemars(extend("x-host" = true))]
    pub from: Vec<String>,
    /// The cluster ID in hex, used if no WAL has it.
    #[serde(default)]
    pub cluster_id: Option<String>,
    /// Only replay the WAL of the first host, onto the newest intact database or backup of the same history.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replay: bool,
    /// With `replay`, the hosts on which a temporary etcd may apply the WAL (default: those in `from`).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub etcd_hosts: Vec<String>,
    /// How the data compared with that of the majority, from `members.compare`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agreement: Option<Agreement>,
    /// The end of the backup's name, after the run ID (default: `salvaged`). A number is appended if the run uses it twice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purpose: Option<String>,
}

pub const KIND: ActionKind = ActionKind::new::<BackupSalvage>("backup.salvage").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::text("name", "The backup's name in the backup store."),
    Output::text("path", "The path of the backup file on this machine."),
    Output::number("revision", "The revision."),
    Output::number("keys", "The number of keys."),
];

/// The service on each of the hosts.
fn services<'s>(
    hosts: &'s [String],
    observations: &'s Observations,
) -> Result<Vec<(&'s str, &'s ServiceState)>, String> {
    let services = observations.query_hosts(hosts, &op::InspectService).into_iter();
    services.map(|(host, service)| Ok((host, service?))).collect()
}

impl Action for BackupSalvage {
    fn effects(&self) -> Effects {
        BackupEffect::Salvages { from: self.from.clone() }.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("salvage the readable data")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        if self.replay {
            return format!("copy the data of {} and build a backup by replaying the WAL", self.from.join(", "));
        }
        format!("copy the corrupt data of {} and build a backup from its readable pages", self.from.join(", "))
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let kept = observations.backup(&name(context, self.purpose.as_deref()));
        let services = services(&self.from, observations);
        if let Some(kept) = kept? {
            return Ok(output(kept));
        }
        match services?.iter().find_map(|(host, service)| Some((host, service.not_stopped_reason()?))) {
            Some((host, reason)) => conflict(format!("the data on {host} could change while it is read: {reason}")),
            None => not_yet("not read yet"),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let services = services(&self.from, observations).ok()?;
        let from = services.iter().filter_map(|(host, service)| {
            Some(DamagedData {
                host: Some((*host).to_owned()),
                data: service.storage.data_dir.clone()?,
                wal_dir: service.storage.wal_dir.clone(),
            })
        });

        let salvage = Salvage {
            name: name(context, self.purpose.as_deref()),
            from: from.collect(),
            replay: self.replay,
            etcd_hosts: if self.etcd_hosts.is_empty() { self.from.clone() } else { self.etcd_hosts.clone() },
            source: BackupSource {
                cluster_id: self.cluster_id.as_ref().and_then(|id| id.parse().ok()),
                host: self.from.first().cloned(),
                version: services.iter().find_map(|(_, service)| service.software.version),
                agreement: self.agreement,
                ..BackupSource::default()
            },
            run: Some(context.run.clone()),
            step: Some(context.step.to_owned()),
        };
        Some(context.call(CallTarget::BackupStore(BackupStoreOp::Salvage(salvage))))
    }

    fn manual_calls(&self, _context: &StepContext<'_>) -> Vec<Call> {
        Vec::new()
    }

    fn is_temporary(&self, error: &CallError) -> bool {
        error.is_connection_fault()
    }
}
