//! The action `file.discard`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::op::{self, Call, Observations};
use crate::step::effects::FileEffect;
use crate::step::{
    Action, ActionKind, Brief, Deferred, Effects, Output, Probe, StepContext, conflict, not_yet, observation, unknown,
};

/// Deletes a file that this run put in its own directory on the host. It deletes nothing else.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FileDiscard {
    /// A file in `files` in the run's directory.
    pub path: Deferred<String>,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<FileDiscard>("file.discard")
    .with_outputs(&[Output::text("path", "The path of the removed file.")]);

impl Action for FileDiscard {
    fn effects(&self) -> Effects {
        FileEffect::Discards.into()
    }

    fn brief(&self) -> Brief {
        Brief::Minor("remove files of this run")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("clean up {}", self.path.describe_as("file"))
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let Some(path) = self.path.known() else {
            return unknown("the path is not known yet");
        };
        let own = context.run_file_path("").unwrap_or_default();
        let name = path.strip_prefix(&own).unwrap_or_default();
        if own.is_empty() || name.is_empty() || name.contains('/') || name == ".." {
            return conflict(format!("{path} is not a file of this run: only those in {own} are ever removed"));
        }
        match observations.stat(context.host_name(), path)?.kind.as_deref() {
            None => Ok(json!({ "path": path })),
            Some("file") => not_yet("still there"),
            Some(other) => conflict(format!("{path} is not a file but: {other}")),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        let path = self.path.known()?.clone();
        Some(observation::host_call(context, op::Discard { path }))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        let path = self.path.to_string();
        vec![observation::host_call(context, op::Discard { path })]
    }

    fn is_repeatable(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::Observation;
    use crate::op::host::{HostResponse, PathState};
    use crate::step::NotDone;
    use crate::step::membership::tests::{ActionTestExt, with_host_context};

    #[test]
    fn only_run_files_are_deleted() {
        with_host_context("etcd-1", |context| {
            let probe = |path: &str, kind: Option<&str>| {
                let action = FileDiscard { path: Deferred::Known(path.to_owned()) };
                let stat = PathState { kind: kind.map(str::to_owned), ..PathState::default() };
                action.probe_with(context, None, &[Observation::Host(HostResponse::Stat(stat))])
            };
            let own = context.run_file_path("x.tar").unwrap();
            assert!(matches!(probe(&own, Some("file")), Err(NotDone::NotYet(_))));
            assert!(probe(&own, None).is_ok());
            assert!(matches!(probe(&own, Some("dir")), Err(NotDone::Conflict(_))));
            let up = context.run_file_path("../../x").unwrap();
            let dir = context.run_file_path("").unwrap();
            for other in ["/var/lib/etcd/default", "/etc/passwd", &up, &dir] {
                assert!(matches!(probe(other, Some("file")), Err(NotDone::Conflict(_))), "{other}");
            }
        });
    }
}
