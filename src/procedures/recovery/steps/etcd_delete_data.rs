//! The action `etcd.delete_data`. No other action deletes data.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::etcd_send_data::{describe_dirs, why_in_use};
use crate::base::duration::Span;
use crate::base::quote::join;
use crate::cluster::model::Model;
use crate::op::host::{HostOp, PathState};
use crate::op::{self, Call, CallError, Observations};
use crate::step::effects::DataEffect;
use crate::step::{
    Action, ActionKind, Brief, Deferred, Effects, Output, Probe, Risk, SUMMARY_KEY, StepContext, conflict, not_yet,
    observation,
};

/// Deletes the contents of a stopped, fenced member's data directory. It requires an identical archive from
/// `etcd.send_data`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EtcdDeleteData {
    /// The data directory. The directory itself is kept.
    pub data_dir: String,
    /// The WAL directory, if the unit has a separate one.
    #[serde(default)]
    pub wal_dir: Option<String>,
    /// The host that has the archive.
    #[schemars(extend("x-host" = true))]
    pub kept_on: String,
    /// The archive's path, from the output of `etcd.send_data`.
    pub kept: Deferred<String>,
    /// Its SHA-256, 64 hex digits.
    pub sha256: Deferred<String>,
    /// The size in bytes.
    #[schemars(extend("x-bytes" = true))]
    pub size: Deferred<u64>,
}

pub const KIND: ActionKind =
    ActionKind::on_hosts::<EtcdDeleteData>("etcd.delete_data").with_outputs(&[Output::SUMMARY]);

impl EtcdDeleteData {
    /// Why the archive on the other host is not the copy that was sent. It is the only copy after the deletion.
    fn find_archive_fault(&self, stat: &PathState) -> Option<String> {
        let (Some(sha256), Some(size)) = (self.sha256.known(), self.size.known()) else {
            return Some("it is not known what was sent".to_owned());
        };

        let place = format!("{}:{}", self.kept_on, self.kept);
        if stat.kind.as_deref() != Some("file") {
            return Some(format!("{place} does not exist"));
        }
        if stat.sha256.as_ref() != Some(sha256) || stat.size != *size {
            return Some(format!("{place} is not what was sent any more"));
        }
        None
    }

    fn delete(&self, sha256: String, size: u64) -> HostOp {
        op::DeleteData {
            data_dir: self.data_dir.clone(),
            wal_dir: self.wal_dir.clone(),
            archive_host: self.kept_on.clone(),
            archive_path: self.kept.to_string(),
            sha256,
            size,
        }
        .into()
    }
}

impl Action for EtcdDeleteData {
    fn effects(&self) -> Effects {
        DataEffect::DeletesDataDir.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("delete the old data")
    }

    fn risk(&self) -> Risk {
        Risk::Destroy
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!(
            "delete the contents of {}, only if they are still byte for byte the same as on {}",
            describe_dirs(&self.data_dir, self.wal_dir.as_deref()),
            self.kept_on
        )
    }

    fn describe_loss(&self, context: &StepContext<'_>) -> Option<String> {
        Some(format!(
            "The old data of {} is deleted there. Its only copy is then on {}.",
            context.host_name(),
            self.kept_on
        ))
    }

    fn apply_to_model(&self, context: &StepContext<'_>, _model: &mut Model) -> Result<(), String> {
        if self.kept_on == context.host_name() {
            return Err(format!("{} itself does not keep what is deleted there", self.kept_on));
        }
        Ok(())
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let old_data = observations.query_host(
            context.host_name(),
            op::OldData { data_dir: self.data_dir.clone(), wal_dir: self.wal_dir.clone() },
        );
        let service = observations.service(context.host_name());
        let archive = self.kept.known().map(|kept| observations.stat(&self.kept_on, kept));

        let old_data = old_data?;
        let is_deleted = !old_data.has_data && old_data.refusal.is_none();
        if is_deleted {
            let unpack = join(["tar", "-C", &self.data_dir, "-xpf", &self.kept.to_string()]);
            let message = format!(
                "deleted; a copy is on {}; to bring it back into an empty directory of a stopped etcd: {unpack}",
                self.kept_on
            );
            return Ok(json!({ SUMMARY_KEY: message }));
        }

        let service = service?;
        let archive = archive.ok_or_else(|| "it is not known where the archive is".to_owned())??;

        let in_use = why_in_use(service, &self.data_dir, self.wal_dir.as_deref());
        if let Some(reason) = in_use.or_else(|| self.find_archive_fault(archive)) {
            return conflict(format!("{reason}: nothing is deleted"));
        }
        not_yet("the old data is still there")
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        let op = self.delete(self.sha256.known()?.clone(), *self.size.known()?);
        Some(observation::slow_host_call(context, op, Span::seconds(600)))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        vec![observation::host_call(context, self.delete(self.sha256.to_string(), 0))]
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    fn is_temporary(&self, error: &CallError) -> bool {
        error.is_connection_fault()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::{ActiveState, ChangesState, ServiceState, StorageState, UnitState};
    use crate::op::Observation;
    use crate::op::host::{HostResponse, OldDataState};
    use crate::step::NotDone;
    use crate::step::membership::tests::{ActionTestExt, with_context};

    fn host_observations(has_data: bool, service: ServiceState, stat: PathState) -> Vec<Observation> {
        let left = OldDataState { has_data, ..OldDataState::default() };
        vec![
            Observation::Host(HostResponse::OldData(left)),
            Observation::Host(HostResponse::Service(Box::new(service))),
            Observation::Host(HostResponse::Stat(stat)),
        ]
    }

    #[test]
    fn deletion_needs_an_intact_archive_and_a_fence() {
        let action = EtcdDeleteData {
            data_dir: "/var/lib/etcd".to_owned(),
            wal_dir: None,
            kept_on: "etcd-4".to_owned(),
            kept: Deferred::Known("/srv/a.tar".to_owned()),
            sha256: Deferred::Known("ab".to_owned()),
            size: Deferred::Known(7),
        };
        let stopped = ServiceState {
            changes: ChangesState { fenced: true, ..ChangesState::default() },
            unit: UnitState { active: ActiveState::Inactive, ..UnitState::default() },
            storage: StorageState { data_dir: Some("/var/lib/etcd".to_owned()), ..StorageState::default() },
            ..ServiceState::default()
        };
        let intact =
            PathState { kind: Some("file".to_owned()), size: 7, sha256: Some("ab".to_owned()), ..PathState::default() };
        let with = |change: fn(&mut PathState)| {
            let mut stat = intact.clone();
            change(&mut stat);
            stat
        };
        let mut fence_less = stopped.clone();
        fence_less.changes.fenced = false;
        with_context(|context| {
            let probe = |holds, service: &ServiceState, stat: &PathState| {
                action.probe_with(context, None, &host_observations(holds, service.clone(), stat.clone()))
            };
            assert!(matches!(probe(true, &stopped, &intact), Err(NotDone::NotYet(_))));
            assert!(probe(false, &stopped, &intact).is_ok());
            for (service, stat, fragment) in [
                (&fence_less, intact.clone(), "not fenced"),
                (&stopped, PathState::default(), "does not exist"),
                (&stopped, with(|stat| stat.size = 6), "not what was sent"),
                (&stopped, with(|stat| stat.sha256 = Some("cd".to_owned())), "not what was sent"),
                (&stopped, with(|stat| stat.kind = Some("link".to_owned())), "does not exist"),
            ] {
                let Err(NotDone::Conflict(reason)) = probe(true, service, &stat) else {
                    panic!("{fragment}: it would be deleted");
                };
                assert!(reason.contains(fragment) && reason.contains("nothing is deleted"), "{reason}");
            }
            let late =
                EtcdDeleteData { sha256: Deferred::Slot("${{ send@etcd-1#sha256 }}".to_owned()), ..action.clone() };
            assert!(late.call_with(context, &[]).is_none(), "the digest must be known");
            let itself = EtcdDeleteData { kept_on: context.host_name().to_owned(), ..action.clone() };
            assert!(itself.apply_to_model(context, &mut Model::default()).is_err());
        });
    }
}
