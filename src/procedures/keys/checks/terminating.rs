//! The condition `terminating`.

use serde::{Deserialize, Serialize};

use crate::base::hint::{Hint, etcdops};
use crate::base::quote::quote;
use crate::op::Observations;
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse};

/// No namespace or CRD of the restored objects is terminating. Kubernetes would delete the objects again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Terminating {
    /// The terminating namespaces and CRDs in the cluster, from `keys.compare`.
    pub live: Vec<String>,
    /// The terminating namespaces and CRDs in the backup, from `keys.compare`.
    #[serde(default)]
    pub in_backup: Vec<String>,
}

pub const KIND: ConditionKind = ConditionKind::new::<Terminating>("terminating").overridable();

impl Condition for Terminating {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        "no namespace or CRD of the objects is terminating".to_owned()
    }

    fn evaluate(
        &self,
        _context: &StepContext<'_>,
        _observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let live = self.live.iter().map(|name| format!("{name} is still terminating"));
        let stored = self.in_backup.iter().map(|name| format!("{name} was already terminating in the backup"));
        let found: Vec<String> = live.chain(stored).collect();
        if found.is_empty() {
            return Ok("none is terminating".to_owned());
        }

        let mut hint = Hint::default();
        if let Some(name) = self.live.first().map(|name| quote(name)) {
            hint = hint
                .line(format!("find the finalizers that block the deletion: kubectl describe {name}"))
                .line(format!("retry when the deletion is complete: kubectl wait --for=delete {name}"));
        }
        if !self.in_backup.is_empty() {
            hint = hint
                .line(Hint::when("choose an older backup", etcdops("backups list")))
                .or(Hint::when("find the revision before the deletion", etcdops("history")));
        }
        refuse(found.join("\n"), hint)
    }
}
