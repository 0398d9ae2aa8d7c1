//! The condition `ca_key`.

use serde::{Deserialize, Serialize};

use crate::op::Observations;
use crate::procedures::certs::inherit::{Obstacle, TlsOrigin, plan_tls_setup};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict};

/// A restore has the CA key for the certificates that it must issue. If no host with TLS settings is left, a new CA can
/// replace a lost one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CaKeyAvailable {
    /// The hosts.
    #[schemars(extend("x-host" = true))]
    pub of: Vec<String>,
    /// The backup that is restored.
    pub backup: String,
}

pub const KIND: ConditionKind = ConditionKind::new::<CaKeyAvailable>("ca_key");

impl Condition for CaKeyAvailable {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        "the CA key is available if a host needs a new certificate".to_owned()
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let origin = TlsOrigin { like: None, backup: Some(&self.backup) };
        for host in &self.of {
            let context = StepContext { host: context.cluster.host(host), ..*context };
            // `tls_available` reports the other obstacles.
            if let Err(Obstacle::LostCaKey(refusal)) = plan_tls_setup(&context, origin, observations) {
                return Err(refusal);
            }
        }
        Ok("no CA key is missing".to_owned())
    }
}
