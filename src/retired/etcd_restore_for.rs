//! The action `etcd.restore_for`.

use serde::Deserialize;
use serde_json::Value;

use crate::base::duration::Span;
use crate::base::files::sanitize_file_name;
use crate::cluster::model::Model;
use crate::host::service::ServiceState;
use crate::op::host::Restore;
use crate::op::{Call, Observations};
use crate::procedures::recovery::steps::etcd_restore::{
    describe_bump, find_fitting_tool, restore_call, restore_probe, token,
};
use crate::step::effects::DataEffect;
use crate::step::snapshot_restore::parse_initial_cluster;
use crate::step::{Action, ActionKind, Brief, Deferred, Effects, Probe, StepContext, observation};

/// Builds an archived data directory for a host that lacks the restore tool. The next steps of the plan transfer it
/// with `file.carry`, and unpack it with `etcd.restore`.
#[derive(Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
struct EtcdRestoreFor {
    /// The host that lacks the tool.
    host: String,
    /// The backup's file on the host that has the tool.
    file: Deferred<String>,
    /// The SHA-256 digest, as 64 hex digits.
    sha256: Deferred<String>,
    /// The members of the new cluster, as `name=peer-url,…`; the same for every host.
    initial_cluster: String,
    /// The name of that host's member in the new cluster.
    name: String,
    /// Bump the revision by this amount and mark older revisions as compacted, so that watch clients resync.
    #[serde(default)]
    bump: Option<u64>,
}

pub(super) const KIND: ActionKind = ActionKind::on_hosts::<EtcdRestoreFor>("etcd.restore_for");

impl EtcdRestoreFor {
    fn archive(&self, context: &StepContext<'_>) -> String {
        let name = format!("{}.etcdops-data.tar", sanitize_file_name(&self.host));
        context.run_file_path(&name).unwrap_or_default()
    }

    fn restore_with(&self, context: &StepContext<'_>, tool: &str) -> Result<Restore, String> {
        let members = parse_initial_cluster(&self.initial_cluster)?;
        let Some((_, urls)) = members.iter().find(|(member, _)| *member == self.name) else {
            return Err(format!("{} of {} is not among {}", self.name, self.host, self.initial_cluster));
        };

        Ok(Restore {
            tool: tool.to_owned(),
            file: self.file.to_string(),
            sha256: self.sha256.to_string(),
            into: self.archive(context),
            wal_into: None,
            data_dir: String::new(),
            user: None,
            name: self.name.clone(),
            initial_cluster: self.initial_cluster.clone(),
            peer_urls: urls.join(","),
            token: token(context),
            bump: self.bump.unwrap_or(0),
            pack: true,
            archive_subdir: None,
            build: None,
        })
    }

    fn restore(&self, context: &StepContext<'_>, service: &ServiceState) -> Result<Restore, String> {
        let (tool, _) = find_fitting_tool(service, context.host_name(), self.bump.unwrap_or(0))?;
        if self.file.known().is_none() || self.sha256.known().is_none() {
            return Err("the file is not known yet".to_owned());
        }
        self.restore_with(context, service.tool_command(tool))
    }
}

impl Action for EtcdRestoreFor {
    fn effects(&self) -> Effects {
        DataEffect::Stages { into: None, is_snapshot: true }.into()
    }

    fn brief(&self) -> Brief {
        Brief::Minor("restore the data of other hosts")
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        format!(
            "restore {} for {}, which lacks the tool, into {}, for the new cluster {} with the token {}{}; nothing is stopped for it",
            self.file,
            self.host,
            self.archive(context),
            self.initial_cluster,
            token(context),
            describe_bump(self.bump.unwrap_or(0))
        )
    }

    fn apply_to_model(&self, context: &StepContext<'_>, _model: &mut Model) -> Result<(), String> {
        self.restore_with(context, "").map(|_| ())
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        restore_probe(context, observations, &self.archive(context), |service| self.restore(context, service))
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let service = observations.service(context.host_name()).ok()?;
        let restore = self.restore(context, service).ok()?;
        Some(restore_call(context, restore))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        match self.restore_with(context, "etcdutl") {
            Ok(restore) => vec![observation::host_call(context, restore)],
            Err(_) => Vec::new(),
        }
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    fn default_timeout(&self) -> Span {
        Span::seconds(3600)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::SoftwareState;
    use crate::op::host::{HostResponse, PathState};
    use crate::op::{CallTarget, HostOp, Observation};
    use crate::step::NotDone;
    use crate::step::membership::tests::{ActionTestExt, with_context, with_host_context};

    fn for_two() -> EtcdRestoreFor {
        EtcdRestoreFor {
            host: "etcd-2".to_owned(),
            file: Deferred::Known("/b.db".to_owned()),
            sha256: Deferred::Known("ab".to_owned()),
            initial_cluster: "one=http://etcd-1:2380,two=http://etcd-2:2380".to_owned(),
            name: "two".to_owned(),
            bump: None,
        }
    }

    fn host_observations(made: PathState, stamp_file: PathState, old_stamp_file: PathState) -> Vec<Observation> {
        let service = ServiceState {
            software: SoftwareState {
                tools: [("etcdutl".to_owned(), "3.5.30".parse().unwrap())].into(),
                ..SoftwareState::default()
            },
            ..ServiceState::default()
        };
        vec![
            Observation::Host(HostResponse::Service(Box::new(service))),
            Observation::Host(HostResponse::Stat(made)),
            Observation::Host(HostResponse::Stat(stamp_file)),
            Observation::Host(HostResponse::Stat(old_stamp_file)),
        ]
    }

    #[test]
    fn it_is_made_under_the_name_of_the_host_that_lacks_the_tool_and_told_with_its_own_digest() {
        with_host_context("etcd-1", |context| {
            let action = for_two();
            let nothing = host_observations(PathState::default(), PathState::default(), PathState::default());
            assert!(matches!(action.probe_with(context, None, &nothing), Err(NotDone::NotYet(_))));
            let Some(Call { to: CallTarget::Host { op: HostOp::Restore(restore), .. }, .. }) =
                action.call_with(context, &nothing)
            else {
                panic!("nothing is restored");
            };
            assert!(restore.pack && restore.wal_into.is_none());
            assert_eq!((restore.name.as_str(), restore.peer_urls.as_str()), ("two", "http://etcd-2:2380"));
            assert!(restore.into.ends_with("/files/etcd-2.etcdops-data.tar"), "{}", restore.into);
            let file =
                PathState { kind: Some("file".to_owned()), sha256: Some("cd".to_owned()), ..PathState::default() };
            let stamp_file = PathState { content: Some(format!("{}\n", restore.stamp())), ..file.clone() };
            let Ok(output) = action.probe_with(
                context,
                None,
                &host_observations(file.clone(), stamp_file.clone(), PathState::default()),
            ) else {
                panic!("it is there");
            };
            assert_eq!(output["sha256"], "cd");
            let foreign = host_observations(file.clone(), PathState::default(), PathState::default());
            let foreign = action.probe_with(context, None, &foreign);
            assert!(matches!(foreign, Err(NotDone::Conflict(_))), "{foreign:?}");
            let old = action.probe_with(context, None, &host_observations(file, PathState::default(), stamp_file));
            assert!(matches!(&old, Err(NotDone::NotYet(reason)) if reason.contains("restored again")), "{old:?}");
        });
    }

    #[test]
    fn a_name_that_the_new_cluster_lacks_is_refused_before_anything_changes() {
        with_context(|context| {
            let action = EtcdRestoreFor { name: "three".to_owned(), ..for_two() };
            let reason = action.apply_to_model(context, &mut Model::default()).unwrap_err();
            assert!(reason.contains("three of etcd-2 is not among"), "{reason}");
        });
    }
}
