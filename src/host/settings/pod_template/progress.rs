//! The annotations in which a printed procedure records its progress. They outlive the operator's terminal.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::PodTemplate;
use crate::cluster::member::Id;

/// A [`Record`] as JSON.
pub const RECORD: &str = "etcdops/procedure";
/// The next [`Stage`].
pub const STAGE: &str = "etcdops/next-step";
/// The backup that a recovery restores. The name of a survivor's snapshot is unknown when the procedure is printed.
pub const BACKUP: &str = "etcdops/backup";

const SCHEMA: &str = "etcdops/procedure/v1";

/// What the first step of a procedure stores.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Record {
    schema: String,
    pub goal: Goal,
    /// The JSON patch that the last step applies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub revert: Vec<Value>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Goal {
    Replace { pod: String, old_member: Option<Id> },
    Recover { replicas: u64, copy_of: Option<String> },
}

/// The steps that can be next, in their order. A replacement has only `Empty`, `Start` and `Finish`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Copy,
    Empty,
    Start,
    Restore,
    Finish,
}

/// An unfinished procedure.
#[derive(Clone, Debug, PartialEq)]
pub struct Progress {
    pub record: Record,
    pub stage: Stage,
    pub backup: Option<String>,
}

impl Record {
    pub fn new(goal: Goal, revert: Vec<Value>) -> Self {
        Self { schema: SCHEMA.to_owned(), goal, revert }
    }
}

impl Stage {
    const ALL: [Self; 5] = [Self::Copy, Self::Empty, Self::Start, Self::Restore, Self::Finish];

    pub fn name(self) -> &'static str {
        match self {
            Self::Copy => "copy",
            Self::Empty => "empty",
            Self::Start => "start",
            Self::Restore => "restore",
            Self::Finish => "finish",
        }
    }
}

impl PodTemplate {
    /// Fails if the annotations are damaged or have a newer format.
    pub fn read_progress(&self) -> Result<Option<Progress>, String> {
        read_progress(&self.object)
    }

    pub fn is_scaled_to_zero(&self) -> bool {
        self.object["spec"]["replicas"] == 0
    }
}

fn read_progress(object: &Value) -> Result<Option<Progress>, String> {
    let annotation = |key: &str| object["metadata"]["annotations"][key].as_str();
    let Some(text) = annotation(RECORD) else { return Ok(None) };

    let record = serde_json::from_str::<Record>(text).ok().filter(|record| record.schema == SCHEMA);
    let stage = Stage::ALL.into_iter().find(|stage| annotation(STAGE) == Some(stage.name()));
    let Some((record, stage)) = record.zip(stage) else {
        return Err(format!("the annotations {RECORD} and {STAGE} are invalid, or from a newer etcdops"));
    };

    let backup = annotation(BACKUP).filter(|name| !name.is_empty()).map(str::to_owned);
    Ok(Some(Progress { record, stage, backup }))
}

/// The number of pods, including those that an unfinished recovery has stopped.
pub(super) fn count_replicas(object: &Value) -> u64 {
    let declared = object["spec"]["replicas"].as_u64().unwrap_or(1);
    match read_progress(object) {
        Ok(Some(Progress { record: Record { goal: Goal::Recover { replicas, .. }, .. }, .. })) if declared == 0 => {
            replicas
        }
        _ => declared,
    }
}
