//! The action `file.move_aside`.
//!
//! If the directory belongs to etcd, or its owner could not recreate it, it is replaced by an empty one with the same
//! owner and mode. etcd needs that to start.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::op::{self, Call, Observations};
use crate::step::effects::FileEffect;
use crate::step::{
    Action, ActionKind, Brief, Deferred, Effects, Output, Probe, StepContext, conflict, not_yet, observation, unknown,
};

/// Renames a path without deleting anything. The contents of a mount point are moved into a subdirectory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FileMoveAside {
    /// The file or directory to move.
    pub path: Deferred<String>,
    /// The destination. Default: a sibling with the run ID in its name.
    #[serde(default)]
    pub to: Option<Deferred<String>>,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<FileMoveAside>("file.move_aside")
    .with_outputs(&[Output::text("path", "The new path; none if there was nothing to move.")]);

impl FileMoveAside {
    /// The paths at which this run may have put a directory that it has moved aside without `to`.
    pub(crate) fn list_destinations(path: &str, context: &StepContext<'_>) -> Vec<String> {
        let action = Self { path: Deferred::Known(path.to_owned()), to: None };
        [action.destination(context), action.destination_in_mount(context)].into_iter().flatten().collect()
    }

    fn destination(&self, context: &StepContext<'_>) -> Option<String> {
        match &self.to {
            Some(to) => to.known().cloned(),
            None => Some(format!("{}.etcdops-{}.old", self.path.known()?.trim_end_matches('/'), context.run)),
        }
    }

    /// The temporary path of the empty directory that replaces the old one.
    fn placeholder_path(&self) -> Option<String> {
        Some(format!("{}.etcdops-empty", self.path.known()?.trim_end_matches('/')))
    }

    /// The destination if `path` is a mount point.
    fn destination_in_mount(&self, context: &StepContext<'_>) -> Option<String> {
        let to = self.destination(context)?;
        let name = to.trim_end_matches('/').rsplit('/').next()?;
        Some(format!("{}/{name}", self.path.known()?.trim_end_matches('/')))
    }
}

impl Action for FileMoveAside {
    fn effects(&self) -> Effects {
        FileEffect::MovesAside(self.path.clone()).into()
    }

    fn brief(&self) -> Brief {
        Brief::text("move old data aside")
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        let to = self.destination(context).map_or_default(|to| format!(" to {to}"));
        format!("move {} aside{to}", self.path)
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let paths = [
            self.path.known().cloned(),
            self.destination(context),
            self.destination_in_mount(context),
            self.placeholder_path(),
        ];
        let [Some(path), Some(to), Some(inside), Some(empty)] =
            paths.map(|path| Some(observations.stat(context.host_name(), &path?)))
        else {
            return unknown("the paths are not known yet");
        };
        let has_succeeded = observation::last_call_succeeded(context, observations);

        let path = path?;
        let to = to?;
        let inside = inside?;

        let done = |new_path: Option<String>| Ok(json!({ "path": new_path }));
        if path.is_mount {
            return match (inside.kind.is_some(), path.empty) {
                (_, true) => done(None),
                (true, _) if has_succeeded => done(self.destination_in_mount(context)),
                (true, _) => not_yet("moved in part, or by another run"),
                (false, _) => not_yet("a mount point with contents"),
            };
        }

        // The placeholder is created before the rename, and must be moved into place before the step is done.
        if empty.is_ok_and(|empty| empty.kind.is_some()) {
            return not_yet("the empty directory does not exist yet");
        }

        let is_emptied = path.kind.as_deref() == Some("dir") && path.empty;
        let has_destination = to.kind.is_some();
        let is_still_there = path.kind.is_some() && !(is_emptied && has_destination);
        match (is_still_there, has_destination) {
            (false, true) => done(self.destination(context)),
            // Nothing was there to be moved.
            (false, false) => done(None),
            (true, false) => not_yet("still there"),
            (true, true) => conflict(format!("{} already exists", self.destination(context).unwrap_or_default())),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        let op =
            op::MoveAside { path: self.path.known()?.trim_end_matches('/').to_owned(), to: self.destination(context)? };
        Some(observation::host_call(context, op))
    }

    fn is_repeatable(&self) -> bool {
        true
    }
}
