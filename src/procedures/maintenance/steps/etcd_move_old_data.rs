//! The action `etcd.move_old_data`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::files::sanitize_file_name;
use crate::op::host::old_data_dirs::LeavingData;
use crate::op::{BackupStoreOp, Call, CallError, CallTarget, Observations};
use crate::step::actions::file_move_aside::FileMoveAside;
use crate::step::effects::BackupEffect;
use crate::step::{Action, ActionKind, Brief, Effects, Output, Probe, SUMMARY_KEY, StepContext, not_yet};

/// Moves the data directory and WAL that this run has moved aside to the backup store, even if they are corrupt. They
/// are deleted on the host once their backup is verified to be identical.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EtcdMoveOldData {
    /// The data directory, as given to `file.move_aside`.
    pub data_dir: String,
    /// The WAL directory, if the unit has a separate one.
    #[serde(default)]
    pub wal_dir: Option<String>,
}

pub const KIND: ActionKind =
    ActionKind::on_hosts::<EtcdMoveOldData>("etcd.move_old_data").with_outputs(&[Output::SUMMARY]);

impl EtcdMoveOldData {
    /// The data that this run has moved aside on the step's host. `None`: nothing is left.
    fn find_leaving_data<'o>(
        &self,
        context: &StepContext<'_>,
        observations: &'o Observations,
    ) -> Result<Option<LeavingData>, &'o CallError> {
        let host = context.host_name();
        let directories = std::iter::once(&self.data_dir).chain(&self.wal_dir);
        let candidates = directories.flat_map(|directory| FileMoveAside::list_destinations(directory, context));
        let stats: Vec<_> = candidates.map(|path| (observations.stat(host, &path), path)).collect();

        let mut paths = Vec::new();
        for (stat, path) in stats {
            if stat?.kind.is_some() {
                paths.push(path);
            }
        }

        let mut paths = paths.into_iter();
        let Some(path) = paths.next() else { return Ok(None) };
        Ok(Some(LeavingData { host: host.to_owned(), path, wal_dir: paths.next(), run: Some(context.run.clone()) }))
    }
}

impl Action for EtcdMoveOldData {
    fn effects(&self) -> Effects {
        BackupEffect::MovesOldData.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("move the old data to the backup store")
    }

    fn ignores_cluster_state(&self) -> bool {
        true
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "move the old data to the backup store, and delete it here once its backup is verified".to_owned()
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        match self.find_leaving_data(context, observations)? {
            Some(data) => not_yet(format!("{} is still there", data.path)),
            None => Ok(json!({ SUMMARY_KEY: "moved to the backup store" })),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let data = self.find_leaving_data(context, observations).ok()??;
        let name = format!("{}-old-data-{}", context.run, sanitize_file_name(&data.host));
        Some(context.call(CallTarget::BackupStore(BackupStoreOp::MoveOldData { data, name })))
    }

    fn manual_calls(&self, _context: &StepContext<'_>) -> Vec<Call> {
        Vec::new()
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    fn is_temporary(&self, error: &CallError) -> bool {
        error.is_connection_fault()
    }
}
