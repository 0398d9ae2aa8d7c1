//! The action `tls.compare`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::op::Observations;
use crate::procedures::certs::enable::{Goal, plan_conversion};
use crate::step::{Action, ActionKind, Effects, Output, Probe, Risk, StepContext, briefing};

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

pub const KIND: ActionKind = ActionKind::new::<TlsCompare>("tls.compare").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::list("hosts", "The hosts that need any change."),
    Output::object("bundles", "By host, the path of the CA file to write."),
    Output::object("certificates", "By host, the `files` for `certificates.make`."),
    Output::object("renewals", "By host, the `files` for `certificates.renew`."),
    Output::object("clients", "By host, the settings of the first pass, for `tls.apply`."),
    Output::object("peers", "By host, the member's `id`, its settings `set`, and its peer URLs `both` and `after`."),
    Output::text("ca_key", "The location of the CA key, if a certificate must be signed."),
    Output::SUMMARY,
    briefing::DIFF,
    briefing::WARNINGS,
    briefing::RESULT,
    briefing::NEXT_STEPS,
];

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

impl Action for TlsCompare {
    fn effects(&self) -> Effects {
        Effects::NONE
    }

    fn risk(&self) -> Risk {
        Risk::ReadOnly
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "find out what the members lack for TLS".to_owned()
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        Ok(json!(plan_conversion(self, context, observations)?))
    }
}
