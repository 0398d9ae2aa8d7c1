//! The action `file.put` with `tool`.

use serde::Deserialize;
use serde_json::Value;

use crate::op::{Call, Observations};
use crate::step::actions::file_put::FilePut;
use crate::step::effects::FileEffect;
use crate::step::{Action, ActionKind, Brief, Deferred, Effects, Invocation, NotDone, Probe, StepContext};

/// Uploads one of etcd's binaries from this machine.
#[derive(Deserialize, schemars::JsonSchema)]
struct ToolUpload {
    /// The name of the binary, such as `etcdutl`.
    tool: String,
    /// The destination. Default: the name of the binary, in `files` in the run's directory.
    path: Option<Deferred<String>>,
    mode: Option<String>,
    owner: Option<String>,
}

pub(super) const KIND: ActionKind = ActionKind::on_hosts::<ToolUpload>("file.put");

pub(super) fn matches(stored: &Invocation) -> bool {
    stored.name == KIND.name && stored.with["tool"].is_string()
}

impl ToolUpload {
    /// The upload as the plan describes it, with the name of the binary instead of its path and digest.
    fn planned_upload(&self, context: &StepContext<'_>) -> FilePut {
        let default_path = context.run_file_path(&self.tool).map(Deferred::Known);
        FilePut {
            backup: None,
            local: Some(self.tool.clone()),
            sha256: None,
            path: self.path.clone().or(default_path),
            mode: self.mode.clone(),
            owner: self.owner.clone(),
        }
    }

    /// The upload of the binary that this machine has now.
    fn find_upload(&self, context: &StepContext<'_>, observations: &Observations) -> Result<FilePut, String> {
        let Some(found) = observations.tool(&self.tool)? else {
            return Err(format!("this machine has no {} any more", self.tool));
        };

        let planned = self.planned_upload(context);
        Ok(FilePut { local: Some(found.path.clone()), sha256: Some(found.sha256.clone()), ..planned })
    }
}

impl Action for ToolUpload {
    fn effects(&self) -> Effects {
        FileEffect::Uploads(self.path.clone()).into()
    }

    fn brief(&self) -> Brief {
        Brief::Minor("upload files")
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        self.planned_upload(context).describe(context)
    }

    fn probe(&self, context: &StepContext<'_>, before: Option<&Value>, observations: &Observations) -> Probe {
        let upload = self.find_upload(context, observations).map_err(NotDone::Conflict)?;
        upload.probe(context, before, observations)
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        self.find_upload(context, observations).ok()?.next_call(context, observations)
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        self.planned_upload(context).manual_calls(context)
    }
}
