//! The condition `encryption_key`.

use serde::{Deserialize, Serialize};

use crate::base::hint::Hint;
use crate::base::humanize::and_list;
use crate::op::Observations;
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse};

/// A live value uses each encryption key of the restored Kubernetes objects. One value that the API server cannot decrypt breaks every
/// list of its resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EncryptionKey {
    /// The encryption keys that no live value uses, from `keys.compare`.
    pub unused: Vec<String>,
}

pub const KIND: ConditionKind = ConditionKind::new::<EncryptionKey>("encryption_key").overridable();

impl Condition for EncryptionKey {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        "the API server can decrypt the objects".to_owned()
    }

    fn evaluate(
        &self,
        _context: &StepContext<'_>,
        _observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        if self.unused.is_empty() {
            return Ok("every encryption key is in use".to_owned());
        }
        refuse(
            format!(
                "the objects are encrypted with {}, which no live value uses\n\
                 If the API server lacks a key, it cannot list that resource in any namespace.",
                and_list(&self.unused)
            ),
            Hint::repair(
                "make sure that the --encryption-provider-config file of every API server has the key, restart them if \
                 you add it, and then override this check",
            ),
        )
    }
}
