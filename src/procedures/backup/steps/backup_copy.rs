//! The action `backup.copy`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::size::format_bytes;
use crate::host::service::cold_copy::copies_v2_data;
use crate::op::{self, Call, Observations};
use crate::procedures::backup::naming::name;
use crate::step::actions::service_stop::explain_if_not_stopped;
use crate::step::effects::BackupEffect;
use crate::step::{
    Action, ActionKind, Brief, Effects, Output, Probe, SUMMARY_KEY, StepContext, conflict, not_yet, observation,
};

/// Archives the data directory and WAL of a stopped member on its host. Download the archive with `backup.fetch`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupCopy {
    /// The end of the archive's name, after the run ID (default: `offline-HOST`). A number is appended if the run uses it twice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purpose: Option<String>,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<BackupCopy>("backup.copy").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::text("path", "The archive's path on the host."),
    Output::number("size", "The size in bytes."),
    Output::text("sha256", "The SHA-256 digest."),
];

impl BackupCopy {
    fn archive(&self, context: &StepContext<'_>) -> String {
        context.run_file_path(&format!("{}.tar", name(context, self.purpose.as_deref()))).unwrap_or_default()
    }

    fn archive_call(
        &self,
        context: &StepContext<'_>,
        data_dir: String,
        wal_dir: Option<String>,
        v2: Option<String>,
    ) -> Call {
        observation::host_call(context, op::ArchiveDataDir { data_dir, wal_dir, to: self.archive(context), v2 })
    }
}

impl Action for BackupCopy {
    fn effects(&self) -> Effects {
        BackupEffect::CopiesDataDir.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("copy the data directory")
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        format!("copy the data directory, with its WAL, to {}", self.archive(context))
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let path = self.archive(context);
        let service = observations.service(context.host_name());
        let stat = observations.stat(context.host_name(), &path)?;
        if stat.kind.as_deref() == Some("file") {
            let message = format!("{} in {path}", format_bytes(stat.size));
            return Ok(json!({ "path": path, "size": stat.size, "sha256": stat.sha256, SUMMARY_KEY: message }));
        }
        let service = service?;
        if let Some(reason) = explain_if_not_stopped(service) {
            return conflict(format!("a copy of the data could be torn: {reason}"));
        }
        if let Some(doubt) = service.data_dir_doubt() {
            return conflict(format!("{}: {}", doubt.message, doubt.remedy));
        }
        not_yet("not copied yet")
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let service = observations.service(context.host_name()).ok()?;
        let data_dir = service.storage.data_dir.clone()?;
        let v2 = copies_v2_data(service).then(|| service.tool_command("etcdctl").to_owned());
        Some(self.archive_call(context, data_dir, service.storage.wal_dir.clone(), v2))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        let host = context.host;
        let data_dir = host.and_then(|host| host.data_dir.clone());
        let wal_dir = host.and_then(|host| host.wal_dir.clone());
        vec![self.archive_call(context, data_dir.unwrap_or_else(|| "/var/lib/etcd".to_owned()), wal_dir, None)]
    }
}

#[cfg(test)]
mod tests {
    use super::BackupCopy;
    use crate::host::service::{ActiveState, ServiceState, StorageState, UnitState};
    use crate::op::Observation;
    use crate::op::backup_store::BackupStoreResponse;
    use crate::op::host::{HostResponse, PathState};
    use crate::procedures::backup::steps::backup_fetch::BackupFetch;
    use crate::procedures::backup::steps::backup_salvage::BackupSalvage;
    use crate::step::actions::service_stop::ServiceStop;
    use crate::step::membership::tests::{ActionTestExt, with_host_context};
    use crate::step::{Deferred, NotDone};

    #[test]
    fn whoever_needs_a_stopped_etcd_names_the_process_that_holds_its_data() {
        let service = Observation::Host(HostResponse::Service(Box::new(ServiceState {
            unit: UnitState { exists: true, active: ActiveState::Inactive, ..UnitState::default() },
            storage: StorageState { holders: vec!["4711 rsync".to_owned()], ..StorageState::default() },
            ..ServiceState::default()
        })));
        let no_file = Observation::Host(PathState::default().into());
        let no_backup = Observation::BackupStore(BackupStoreResponse::Found(None));
        let fetch = BackupFetch {
            path: Deferred::Known("/db".to_owned()),
            database_of: Some("1".to_owned()),
            agreement: None,
            keep_damaged: false,
            purpose: None,
        };
        let salvage = BackupSalvage { from: vec!["etcd-1".to_owned()], ..BackupSalvage::default() };
        let observed = "unit is inactive, but data directory held by 4711 rsync";
        with_host_context("etcd-1", |context| {
            let stop = ServiceStop::default().probe_with(context, None, std::slice::from_ref(&service));
            assert!(matches!(&stop, Err(NotDone::NotYet(reason)) if reason == observed), "{stop:?}");
            for probe in [
                BackupCopy::default().probe_with(context, None, &[service.clone(), no_file.clone()]),
                fetch.probe_with(context, None, &[no_file.clone(), service.clone(), no_backup.clone()]),
                salvage.probe_with(context, None, &[no_backup.clone(), service.clone()]),
            ] {
                assert!(matches!(&probe, Err(NotDone::Conflict(reason)) if reason.ends_with(observed)), "{probe:?}");
            }
        });
    }
}
