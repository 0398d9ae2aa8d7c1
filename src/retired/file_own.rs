//! The action `file.own`.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::op::{self, Call, Observations};
use crate::step::actions::file_write::{same_mode, same_owner};
use crate::step::effects::FileEffect;
use crate::step::{
    Action, ActionKind, Brief, Deferred, Effects, Probe, StepContext, conflict, not_yet, observation, unknown,
};

/// Sets the owner and mode of a path.
#[derive(Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
struct FileOwn {
    /// Absolute path on the host.
    path: Deferred<String>,
    /// `user` or `user:group`. Applied recursively.
    owner: Deferred<String>,
    /// The mode in octal. Not applied recursively.
    #[serde(default)]
    mode: Option<String>,
}

pub(super) const KIND: ActionKind = ActionKind::on_hosts::<FileOwn>("file.own");

impl Action for FileOwn {
    fn effects(&self) -> Effects {
        FileEffect::ChangesOwner.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("set the owner of files")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        let mode = self.mode.as_ref().map_or_default(|mode| format!(", mode {mode}"));
        format!("give {} to {}{mode}", self.path, self.owner)
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let (Some(path), Some(owner)) = (self.path.known(), self.owner.known()) else {
            return unknown("the path is not known yet");
        };
        let stat = observations.stat(context.host_name(), path);
        let has_succeeded = observation::last_call_succeeded(context, observations);
        let stat = stat?;
        if stat.kind.is_none() {
            return conflict(format!("{path} does not exist"));
        }
        // No query reports ownership recursively, so for a directory we rely on our call having succeeded.
        let content_is_owned = stat.kind.as_deref() != Some("dir") || has_succeeded;
        let mode = self.mode.as_ref().is_none_or(|mode| same_mode(mode, &stat.mode));
        if content_is_owned && mode && same_owner(owner, &stat.owner) {
            return Ok(json!({ "path": path }));
        }
        not_yet(format!("it belongs to {} with mode {}", stat.owner, stat.mode))
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        let op = op::SetOwner {
            path: self.path.known()?.clone(),
            owner: self.owner.known()?.clone(),
            mode: self.mode.clone(),
        };
        Some(observation::host_call(context, op))
    }

    fn is_repeatable(&self) -> bool {
        true
    }
}
