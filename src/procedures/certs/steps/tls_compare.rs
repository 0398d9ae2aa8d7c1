//! The action `tls.compare`.

use serde::{Deserialize, Serialize};

use crate::op::Observations;
use crate::procedures::certs::enable::{Conversion, Goal, plan_conversion};
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Finds the files and settings that the members lack for TLS. Refuses a cluster that cannot be converted. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TlsCompare {
    /// The issuing CA, in PEM format.
    pub ca: String,
    /// The CA's private key: a local file or `HOST:FILE`. Default: `tls.ca_key`, or next to a CA certificate.
    #[serde(default)]
    pub ca_key: Option<String>,
    /// The key does not exist yet, and is not checked.
    #[serde(default)]
    pub is_new_ca: bool,
    /// Additional DNS names and addresses for all certificates.
    #[serde(default)]
    pub names: Vec<String>,
    /// The port for TLS clients. Default: that of plain HTTP.
    #[serde(default)]
    pub port: Option<u16>,
    /// The directory for new files on the hosts. Default: `/etc/etcd/pki`.
    #[serde(default)]
    pub directory: Option<String>,
    /// Close plain HTTP.
    #[serde(default)]
    pub require: bool,
    /// Close plain HTTP, and require client certificates.
    #[serde(default)]
    pub client_certs: bool,
}

pub const KIND: ActionKind = ActionKind::fact::<TlsCompare>("tls.compare");

impl TlsCompare {
    pub fn goal(&self) -> Goal {
        if self.client_certs {
            Goal::ClientCertificates
        } else if self.require {
            Goal::Required
        } else {
            Goal::Offered
        }
    }
}

impl Fact for TlsCompare {
    type Output = Conversion;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "find out what the members lack for TLS".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<Conversion, NotDone> {
        plan_conversion(self, context, observations)
    }
}
