//! The action `file.swap`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::etcd_swap::DirectorySwap;
use crate::base::duration::Span;
use crate::op::{Call, Observations};
use crate::step::effects::FileEffect;
use crate::step::{Action, ActionKind, Brief, Effects, Output, Probe, StepContext, not_yet, observation};

/// Replaces a directory with another one. The old directory is renamed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FileSwap {
    /// The directory to replace.
    pub path: String,
    /// The replacement, on the same file system.
    pub new: String,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<FileSwap>("file.swap")
    .with_outputs(&[Output::text("path", "The path of the replaced directory.")]);

impl FileSwap {
    fn directory_swap(&self, context: &StepContext<'_>) -> DirectorySwap<'_> {
        DirectorySwap::new(context, &self.path, &self.new)
    }
}

impl Action for FileSwap {
    fn effects(&self) -> Effects {
        FileEffect::Swaps { path: self.path.clone() }.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("swap directories")
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        let old = self.directory_swap(context).old;
        format!("keep {} as {old}, put {} in its place", self.path, self.new)
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        if self.directory_swap(context).is_swapped(context, observations)? {
            return Ok(json!({ "path": self.path }));
        }
        not_yet(format!("{} is not in its place yet", self.new))
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        Some(observation::slow_host_call(context, self.directory_swap(context).swap(), Span::seconds(120)))
    }

    fn is_repeatable(&self) -> bool {
        true
    }
}
