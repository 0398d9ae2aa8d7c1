//! The action `etcd.send_data`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::base::files::sanitize_file_name;
use crate::base::size::format_bytes;
use crate::cluster::model::Model;
use crate::host::service::ServiceState;
use crate::op::host::HostOp;
use crate::op::{self, Call, CallError, Observations};
use crate::step::effects::DataEffect;
use crate::step::{
    Action, ActionKind, Brief, Effects, Output, Probe, SUMMARY_KEY, StepContext, conflict, not_yet, observation,
};

/// Archives the data directory and WAL of a stopped, fenced member on another host. The data is streamed through this
/// machine. Nothing is deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EtcdSendData {
    /// The data directory.
    pub data_dir: String,
    /// The WAL directory, if the unit has a separate one.
    #[serde(default)]
    pub wal_dir: Option<String>,
    /// The destination host.
    #[schemars(extend("x-host" = true))]
    pub to: String,
    /// An existing directory on that host, as an absolute path.
    #[serde(rename = "folder")]
    pub dir: String,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<EtcdSendData>("etcd.send_data").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::text("path", "The archive's path on the other host."),
    Output::number("size", "The size in bytes."),
    Output::text("sha256", "The SHA-256 digest."),
    Output::SUMMARY,
];

/// Why the data directory must not be touched.
pub(super) fn why_in_use(service: &ServiceState, data_dir: &str, wal_dir: Option<&str>) -> Option<String> {
    if !service.changes.fenced {
        return Some("etcd is not fenced there".to_owned());
    }
    if let Some(reason) = service.not_stopped_reason() {
        return Some(format!("etcd may still be running there: {reason}"));
    }

    let uses_these_dirs = is_same_dir(service.storage.data_dir.as_deref(), Some(data_dir))
        && is_same_dir(service.storage.wal_dir.as_deref(), wal_dir);
    if !uses_these_dirs {
        return Some(format!("etcd is set to use another directory than {data_dir} by now"));
    }
    None
}

fn is_same_dir(one: Option<&str>, other: Option<&str>) -> bool {
    one.map(|path| path.trim_end_matches('/')) == other.map(|path| path.trim_end_matches('/'))
}

/// Names the data directory and the separate WAL directory.
pub(super) fn describe_dirs(data_dir: &str, wal_dir: Option<&str>) -> String {
    match wal_dir {
        Some(wal_dir) => format!("{data_dir} and {wal_dir}"),
        None => data_dir.to_owned(),
    }
}

impl EtcdSendData {
    fn path(&self, context: &StepContext<'_>) -> String {
        let name = [context.cluster.name.as_str(), context.host_name()].map(sanitize_file_name).join("-");
        format!("{}/{name}-{}.tar", self.dir.trim_end_matches('/'), context.run)
    }

    fn send(&self, context: &StepContext<'_>) -> HostOp {
        op::SendData {
            data_dir: self.data_dir.clone(),
            wal_dir: self.wal_dir.clone(),
            to: self.to.clone(),
            path: self.path(context),
        }
        .into()
    }
}

impl Action for EtcdSendData {
    fn effects(&self) -> Effects {
        DataEffect::SendsDataDir { to: self.to.clone() }.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("send the old data to another host")
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        format!(
            "send {}, through this machine, to {}:{}",
            describe_dirs(&self.data_dir, self.wal_dir.as_deref()),
            self.to,
            self.path(context)
        )
    }

    fn apply_to_model(&self, context: &StepContext<'_>, _model: &mut Model) -> Result<(), String> {
        if self.to == context.host_name() {
            return Err(format!("the old data of {} would stay on {}", self.to, self.to));
        }
        Ok(())
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let path = self.path(context);
        let stat = observations.stat(&self.to, &path);
        let service = observations.service(context.host_name());

        let stat = stat?;
        match stat.kind.as_deref() {
            Some("file") => {
                let sha256 = stat.sha256.as_deref().unwrap_or_default();
                let message = format!("{} in {}:{path}, SHA-256 {sha256}", format_bytes(stat.size), self.to);
                return Ok(json!({ "path": path, "size": stat.size, "sha256": stat.sha256, SUMMARY_KEY: message }));
            }
            Some(_) => return conflict(format!("{path} already exists on {}, and is not a file", self.to)),
            None => {}
        }

        match why_in_use(service?, &self.data_dir, self.wal_dir.as_deref()) {
            Some(reason) => conflict(format!("{reason}: nothing is sent")),
            None => not_yet("not sent yet"),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        Some(observation::slow_host_call(context, self.send(context), Span::seconds(600)))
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
    use crate::host::service::{ActiveState, ChangesState, StorageState, UnitState};
    use crate::op::Observation;
    use crate::op::host::{HostResponse, PathState};
    use crate::step::NotDone;
    use crate::step::membership::tests::{ActionTestExt, with_host_context};

    fn host_observations(stat: PathState, service: ServiceState) -> Vec<Observation> {
        vec![Observation::Host(HostResponse::Stat(stat)), Observation::Host(HostResponse::Service(Box::new(service)))]
    }

    #[test]
    fn sending_needs_a_fenced_member_and_ends_with_an_intact_archive() {
        let action = EtcdSendData {
            data_dir: "/var/lib/etcd/x/".to_owned(),
            wal_dir: None,
            to: "etcd-4".to_owned(),
            dir: "/srv/old/".to_owned(),
        };
        let stopped = ServiceState {
            changes: ChangesState { fenced: true, ..ChangesState::default() },
            unit: UnitState { active: ActiveState::Inactive, ..UnitState::default() },
            storage: StorageState { data_dir: Some("/var/lib/etcd/x".to_owned()), ..StorageState::default() },
            ..ServiceState::default()
        };
        with_host_context("etcd-1", |context| {
            let path = format!("/srv/old/c-etcd-1-{}.tar", context.run);
            assert_eq!(action.path(context), path);
            let probe = |stat: PathState, service: &ServiceState| {
                action.probe_with(context, None, &host_observations(stat, service.clone()))
            };
            assert!(matches!(probe(PathState::default(), &stopped), Err(NotDone::NotYet(_))));
            for (service, fragment) in [
                (
                    ServiceState {
                        changes: ChangesState { fenced: false, ..stopped.changes.clone() },
                        ..stopped.clone()
                    },
                    "not fenced",
                ),
                (
                    ServiceState {
                        unit: UnitState { active: ActiveState::Active, ..stopped.unit.clone() },
                        ..stopped.clone()
                    },
                    "may still be running",
                ),
                (
                    ServiceState {
                        storage: StorageState { holders: vec!["7 etcd".to_owned()], ..stopped.storage.clone() },
                        ..stopped.clone()
                    },
                    "held by 7 etcd",
                ),
                (
                    ServiceState {
                        storage: StorageState { data_dir: Some("/srv/etcd".to_owned()), ..stopped.storage.clone() },
                        ..stopped.clone()
                    },
                    "another directory",
                ),
                (
                    ServiceState {
                        storage: StorageState { wal_dir: Some("/srv/wal".to_owned()), ..stopped.storage.clone() },
                        ..stopped.clone()
                    },
                    "another directory",
                ),
            ] {
                let Err(NotDone::Conflict(reason)) = probe(PathState::default(), &service) else {
                    panic!("{fragment}: it would be sent");
                };
                assert!(reason.contains(fragment), "{reason}");
            }
            let there = PathState {
                kind: Some("file".to_owned()),
                size: 10_240,
                sha256: Some("ab".to_owned()),
                ..PathState::default()
            };
            // Later changes on the host do not matter.
            let Ok(output) = probe(there, &ServiceState::default()) else {
                panic!("it is there");
            };
            assert_eq!((&output["path"], &output["size"]), (&json!(path), &json!(10_240)));
            let itself = EtcdSendData { to: "etcd-1".to_owned(), ..action.clone() };
            assert!(itself.apply_to_model(context, &mut Model::default()).is_err());
        });
    }
}
