//! The action `file.move`. It is a single rename(2), and is done when the destination exists and the source does not.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::op::{self, Call, Observations};
use crate::step::effects::FileEffect;
use crate::step::{
    Action, ActionKind, Brief, Deferred, Effects, Probe, StepContext, conflict, not_yet, observation, unknown,
};

/// Renames a file or directory. It never overwrites.
#[derive(Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
struct FileMove {
    /// The source path.
    from: Deferred<String>,
    /// The destination. It must not exist, and must be on the same file system.
    to: Deferred<String>,
}

pub(super) const KIND: ActionKind = ActionKind::on_hosts::<FileMove>("file.move");

impl Action for FileMove {
    fn effects(&self) -> Effects {
        FileEffect::Moves { from: self.from.clone(), to: self.to.clone() }.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("rename data")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("rename {} to {}", self.from, self.to)
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let (Some(from), Some(to)) = (self.from.known(), self.to.known()) else {
            return unknown("the paths are not known yet");
        };
        let [from, to] = [from, to].map(|path| observations.stat(context.host_name(), path));
        match (from?.kind.is_some(), to?.kind.is_some()) {
            (false, true) => Ok(json!({ "path": self.to.known() })),
            (true, false) => not_yet("not renamed yet"),
            (true, true) => conflict(format!("{} and {} are both there", self.from, self.to)),
            (false, false) => conflict(format!("neither {} nor {} exists", self.from, self.to)),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        let op = op::Rename { from: self.from.known()?.clone(), to: self.to.known()?.clone() };
        Some(observation::host_call(context, op))
    }
}
