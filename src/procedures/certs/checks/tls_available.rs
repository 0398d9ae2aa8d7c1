//! The condition `tls_available`.

use serde::{Deserialize, Serialize};

use crate::op::Observations;
use crate::procedures::certs::inherit::{Obstacle, TlsOrigin, plan_tls_setup};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict};

/// etcdops can give hosts without TLS settings those of the cluster. Each file exists or can be created. Otherwise the
/// error lists the files and names that are needed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TlsAvailable {
    /// The hosts.
    #[schemars(extend("x-host" = true))]
    pub of: Vec<String>,
    /// As for `tls.inherit`.
    #[serde(default)]
    pub like: Option<String>,
    /// As for `tls.inherit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
}

pub const KIND: ConditionKind = ConditionKind::new::<TlsAvailable>("tls_available");

impl Condition for TlsAvailable {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("TLS can be set up on {}", self.of.join(", "))
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let origin = TlsOrigin { like: self.like.as_deref(), backup: self.backup.as_deref() };
        let mut issued = 0;
        for host in &self.of {
            let context = StepContext { host: context.cluster.host(host), ..*context };
            match plan_tls_setup(&context, origin, observations) {
                Ok(setup) => issued += setup.map_or(0, |setup| setup.files.certificates.len()),
                // The condition `ca_key` of the restore has refused the plan.
                Err(Obstacle::LostCaKey(_)) => {}
                Err(Obstacle::Other(refusal)) => return Err(refusal),
            }
        }
        Ok(format!("certificates to issue: {issued}"))
    }
}
