//! `file.swap`: puts a directory in the place of another one, which is renamed.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::etcd_swap::Place;
use super::{Action, Probe, Site, Undone, not_yet, observation};
use crate::base::duration::Span;
use crate::op::host::StatSeen;
use crate::op::{Call, Look, Observation};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FileSwap {
    /// The path. The present content is kept next to it.
    pub path: String,
    /// The directory that comes there, on the same file system.
    pub new: String,
}

impl FileSwap {
    fn place(&self, site: &Site<'_>) -> Place<'_> {
        Place::new(site, &self.path, &self.new)
    }
}

impl Action for FileSwap {
    fn describe(&self, site: &Site<'_>) -> String {
        let old = self.place(site).old;
        format!("keep {} as {old}, put {} in its place", self.path, self.new)
    }

    fn looks(&self, site: &Site<'_>) -> Vec<Look> {
        self.place(site).looks(site).into()
    }

    fn probe(&self, site: &Site<'_>, _before: Option<&Value>, seen: &[Observation]) -> Probe {
        let stats: Result<Vec<&StatSeen>, String> = (0..3).map(|nth| observation::stat(seen, nth)).collect();
        if self.place(site).is_swapped(&stats?).map_err(Undone::Conflict)? {
            return Ok(json!({ "path": self.path }));
        }
        not_yet(format!("{} is not in its place yet", self.new))
    }

    fn call(&self, site: &Site<'_>, _seen: &[Observation]) -> Option<Call> {
        Some(observation::slow_on_host(site, self.place(site).swap(), Span::seconds(120)))
    }

    fn repeatable(&self) -> bool {
        true
    }
}
