//! The condition `service_address`.

use serde::{Deserialize, Serialize};

use crate::base::hint::Hint;
use crate::op::Observations;
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse};

/// No other service has a cluster IP or a node port of a restored Kubernetes service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ServiceAddress {
    /// The conflicts, from `keys.compare`.
    pub taken: Vec<String>,
}

pub const KIND: ConditionKind = ConditionKind::new::<ServiceAddress>("service_address").overridable();

impl Condition for ServiceAddress {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        "the cluster IPs and node ports of the services are free".to_owned()
    }

    fn evaluate(
        &self,
        _context: &StepContext<'_>,
        _observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        if self.taken.is_empty() {
            return Ok("no address is taken".to_owned());
        }
        refuse(
            self.taken.join("\n"),
            Hint::repair(
                "delete the other service, restore the keys, and then recreate that service with a new address",
            ),
        )
    }
}
