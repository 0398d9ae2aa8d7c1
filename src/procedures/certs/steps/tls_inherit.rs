//! The action `tls.inherit`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::certificates_make::list_names;
use crate::op::Observations;
use crate::procedures::certs::inherit::{TlsSetup, plan_tls_setup};
use crate::step::{Action, ActionKind, Effects, Output, Probe, Risk, StepContext};

/// Computes the TLS settings and files for a host that has `https://` URLs but no TLS settings. The condition
/// `tls_available` reports why that is impossible. Read-only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TlsInherit {
    /// The host whose settings to copy. Default: a member, or else any host with TLS settings.
    #[schemars(extend("x-host" = true))]
    pub like: Option<String>,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<TlsInherit>("tls.inherit").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::bool("needed", "The host lacks TLS settings."),
    Output::object("set", "The `settings` for `etcd.configure`."),
    Output::object("bundles", "The CA files to write by flag, each with `path` and `content`."),
    Output::object("certificates", "The certificates to issue by flag, each with `ca`, `ca_key` and `files`."),
    Output::list("diff", "The lines for `plan.diff`."),
    Output::list("warnings", "The settings that cannot be copied, and the names that a certificate lacks."),
];

impl Action for TlsInherit {
    fn effects(&self) -> Effects {
        Effects::NONE
    }

    fn risk(&self) -> Risk {
        Risk::ReadOnly
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "compare the TLS settings with those of the cluster".to_owned()
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let planned = plan_tls_setup(context, self.like.as_deref(), observations);
        let Ok(Some(setup)) = planned else {
            let needed = planned.is_err();
            return Ok(
                json!({"needed": needed, "set": {}, "bundles": {}, "certificates": {}, "diff": [], "warnings": []}),
            );
        };

        Ok(json!({
            "needed": true,
            "set": setup.settings,
            "bundles": setup.files.bundles,
            "certificates": setup.files.certificates,
            "diff": format_diff(context, &setup),
            "warnings": setup.warnings,
        }))
    }
}

fn format_diff(context: &StepContext<'_>, setup: &TlsSetup) -> Vec<String> {
    let host = context.host_name();
    let origin = setup.source.as_ref().map_or_default(|source| format!(", to match {source}"));
    let mut lines = vec![format!("TLS settings on {host}{origin}")];
    lines.extend(setup.settings.iter().map(|(flag, value)| format!("+ {flag}={value}")));

    for issuance in setup.files.certificates.values() {
        lines.push(format!("New certificate on {host}, signed with {}", issuance.ca_key));
        lines.push(format!("+ {} for {}", issuance.files.cert, list_names(context, &issuance.files.names).join(", ")));
    }
    lines
}
