//! The action `file.carry`.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::op::{self, Call, CallError, Observations};
use crate::step::effects::FileEffect;
use crate::step::{
    Action, ActionKind, Brief, Deferred, Effects, Probe, StepContext, conflict, not_yet, observation, unknown,
};

/// Streams a file from another host through this machine, which keeps no copy. The file is renamed into place after
/// its digest is verified.
#[derive(Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
struct FileCarry {
    /// The source host.
    from: String,
    /// The source path. The copy gets the same name and mode 600, in `files` in the run's directory.
    file: Deferred<String>,
    /// The SHA-256 digest, as 64 hex digits.
    sha256: Deferred<String>,
}

pub(super) const KIND: ActionKind = ActionKind::on_hosts::<FileCarry>("file.carry");

impl FileCarry {
    fn path(&self, context: &StepContext<'_>) -> Option<String> {
        context.run_file_path(self.file.known()?.rsplit('/').next()?)
    }
}

impl Action for FileCarry {
    fn effects(&self) -> Effects {
        FileEffect::Uploads(None).into()
    }

    fn brief(&self) -> Brief {
        Brief::Minor("fetch files from another host")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        let file = self.file.describe_as("file");
        format!("copy {file} from {} through this machine", self.from)
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let Some(path) = self.path(context) else {
            return unknown("the path is not known yet");
        };
        let stat = observations.stat(context.host_name(), &path)?;
        if stat.kind.as_deref() == Some("dir") {
            return conflict("the path is a directory");
        }
        if stat.sha256.is_some() && stat.sha256.as_ref() == self.sha256.known() {
            return Ok(json!({ "path": path, "sha256": stat.sha256 }));
        }
        not_yet("not there")
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        let op = op::RelayFile {
            from: self.from.clone(),
            file: self.file.known()?.clone(),
            path: self.path(context)?,
            sha256: self.sha256.known()?.clone(),
        };
        Some(observation::slow_host_call(context, op, Span::seconds(600)))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        let file = self.file.to_string();
        let op = op::RelayFile {
            from: self.from.clone(),
            path: self.path(context).unwrap_or_else(|| file.clone()),
            file,
            sha256: self.sha256.to_string(),
        };
        vec![observation::host_call(context, op)]
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    fn is_temporary(&self, error: &CallError) -> bool {
        error.is_connection_fault()
    }
}
