//! The action `backup.fetch`.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::backup_take::output;
use crate::etcd_files::{Agreement, BackupSource, Form};
use crate::op::backup_store::{Fetch, MemberHosts};
use crate::op::{BackupStoreOp, Call, CallError, CallTarget, Observations};
use crate::procedures::backup::naming::name;
use crate::step::actions::service_stop::explain_if_not_stopped;
use crate::step::effects::BackupEffect;
use crate::step::{Action, ActionKind, Brief, Deferred, Effects, Output, Probe, StepContext, conflict, not_yet};

/// Downloads an offline backup into the backup store, and verifies its digest and database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupFetch {
    /// The file's path on the host.
    pub path: Deferred<String>,
    /// The cluster ID in hex. Set it if the file is a bare database instead of an archive.
    #[serde(default)]
    pub database_of: Option<String>,
    /// The member's result in `members.compare` before it was stopped. Without it, a copy that contains a CORRUPT alarm is suspect.
    #[serde(default)]
    pub agreement: Option<Agreement>,
    /// Keep corrupt data as a backup that is marked as damaged, instead of failing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_damaged: bool,
    /// The end of the backup's name, after the run ID (default: `offline-HOST` or `database-HOST`). A number is appended if the run uses it twice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purpose: Option<String>,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<BackupFetch>("backup.fetch").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::text("name", "The backup's name in the backup store."),
    Output::text("path", "The path of the backup file on this machine."),
    Output::number("size", "The size in bytes."),
    Output::text("sha256", "The SHA-256 digest."),
];

impl Action for BackupFetch {
    fn effects(&self) -> Effects {
        BackupEffect::Fetches.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("download the copy to the backup store")
    }

    fn ignores_cluster_state(&self) -> bool {
        true
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        match self.path.known() {
            Some(path) => format!("fetch {path} into the backup store"),
            None => format!("fetch {} into the backup store", self.path.describe_as("copy")),
        }
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let stat = observations.stat(context.host_name(), self.path.known_text());
        let service = observations.service(context.host_name());
        if let Some(kept) = observations.backup(&name(context, self.purpose.as_deref()))? {
            return Ok(output(kept));
        }
        // A reboot of the host may have started etcd again.
        if let Ok(service) = service
            && self.database_of.is_some()
            && let Some(reason) = explain_if_not_stopped(service)
        {
            return conflict(format!("a copy of the database could be torn: {reason}"));
        }
        match stat?.kind.as_deref() {
            Some("file") => not_yet("not fetched yet"),
            _ => conflict(format!("{} is not there on {}", self.path.known_text(), context.host_name())),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let observed = observations.cluster().ok();
        let stat = observations.stat(context.host_name(), self.path.known_text()).ok()?;
        let version = observations.service(context.host_name()).ok().and_then(|service| service.software.version);

        let member = observed.and_then(|observed| observed.on_host(context.host_name()));
        let own = self.database_of.as_ref().and_then(|id| id.parse().ok());
        // The host may have the data of another history than the one that serves.
        let ids = observations.service(context.host_name()).ok().and_then(|service| service.storage.ids);

        let fetch = Fetch {
            name: name(context, self.purpose.as_deref()),
            host: context.host_name().to_owned(),
            path: self.path.known_text().to_owned(),
            sha256: stat.sha256.clone()?,
            form: if self.database_of.is_some() { Form::Database } else { Form::DataDir },
            keep_damaged: self.keep_damaged,
            taken: stat.modified.and_then(|at| Timestamp::from_second(at).ok()),
            source: BackupSource {
                cluster_id: ids.map(|ids| ids.cluster).or(observed.and_then(|observed| observed.cluster_id)).or(own),
                member_id: ids.map(|ids| ids.member).or_else(|| Some(member?.member.as_ref()?.id)),
                host: Some(context.host_name().to_owned()),
                version,
                agreement: self.agreement,
                ..BackupSource::default()
            },
            hosts: Some(MemberHosts::new(observed, context.dead_hosts)),
            run: Some(context.run.clone()),
            step: Some(context.step.to_owned()),
        };
        Some(context.call(CallTarget::BackupStore(BackupStoreOp::Fetch(fetch))))
    }

    fn is_temporary(&self, error: &CallError) -> bool {
        error.is_connection_fault()
    }
}
