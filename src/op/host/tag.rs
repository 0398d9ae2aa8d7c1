//! The name under which a change can be found again on its host.

use crate::base::files::sanitize_file_name;
use crate::base::id::RunId;

/// Names a change so that it can be found again after a crash: `/var/lib/etcdops/<run>/<key>/`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Tag {
    pub run: RunId,
    /// Step path and attempt, made safe for a file name.
    pub key: String,
}

impl Tag {
    /// The tag of a step's call. Every process of a run gets the same tag for the same attempt.
    pub fn new(run: &RunId, step: &str, host: Option<&str>, attempt: u32) -> Self {
        let path = host.map_or_else(|| step.to_owned(), |host| format!("{step}@{host}"));
        Self { run: run.clone(), key: format!("{}.{attempt}", sanitize_file_name(&path)) }
    }
}
