//! The condition `tls_available`.

use serde::{Deserialize, Serialize};

use crate::op::Observations;
use crate::procedures::certs::inherit::plan_tls_setup;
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
        let mut issued = 0;
        for host in &self.of {
            let context = StepContext { host: context.cluster.host(host), ..*context };
            let setup = plan_tls_setup(&context, self.like.as_deref(), observations)?;
            issued += setup.map_or(0, |setup| setup.files.certificates.len());
        }
        Ok(format!("certificates to issue: {issued}"))
    }
}
