//! The action `certificates.renew`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::clock::rfc3339;
use crate::base::duration::Span;
use crate::cluster::certificate::Certificate;
use crate::op::host::{CaKey, Issuer, Renewed, certificate_mismatch};
use crate::op::{self, Call, Observations};
use crate::step::effects::SettingsEffect;
use crate::step::{
    Action, ActionKind, Brief, Effects, Output, Probe, SUMMARY_KEY, StepContext, conflict, not_yet, observation,
};

/// Renews etcd's certificates with a CA key or a command, without a restart. If new connections fail, the old
/// certificates are restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CertificatesRenew {
    /// The `due` output of `certificates.inspect`.
    pub files: Vec<Renewed>,
    /// The CA's private key: a local file or `HOST:FILE`.
    #[serde(default)]
    pub ca_key: Option<String>,
    /// The CA in PEM format, if the host does not trust it yet.
    #[serde(default)]
    pub ca: Option<String>,
    /// A shell command on the host that replaces the files instead.
    #[serde(default)]
    pub command: Option<String>,
    pub valid_for: Span,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<CertificatesRenew>("certificates.renew").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[Output::text("until", "When the new certificates expire."), Output::SUMMARY];

/// Enough for writing the files and proving them.
const TIMEOUT: Span = Span::seconds(120);

impl CertificatesRenew {
    fn paths(&self) -> String {
        let paths: Vec<&str> = self.files.iter().map(|file| file.path.as_str()).collect();
        paths.join(" and ")
    }
}

impl Action for CertificatesRenew {
    fn effects(&self) -> Effects {
        SettingsEffect::RenewsCertificates.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("renew certificates")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        match (&self.command, &self.ca_key) {
            (Some(command), _) => format!("renew {} by running: {command}", self.paths()),
            (None, key) => format!(
                "renew {} for {}, signed with {} (same names, private key and usage)",
                self.paths(),
                days(self.valid_for),
                key.as_deref().unwrap_or("the CA key")
            ),
        }
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let found = observations.query_host(context.host_name(), op::Certificates);
        let shown = observations.query_host(context.host_name(), op::ServedCertificates);
        let found = found?;
        let mut until = None;
        for renewed in &self.files {
            let file = found.files.iter().find(|file| file.path == renewed.path);
            let Some(now) = file.and_then(|file| Certificate::first_from_pem(&file.pem)) else {
                return conflict(format!("{} holds no certificate", renewed.path));
            };
            if now.fingerprint == renewed.fingerprint {
                return not_yet(format!("{} expires at {}", renewed.path, rfc3339(now.not_after)));
            }
            until = Some(until.map_or(now.not_after, |until: jiff::Timestamp| until.min(now.not_after)));
        }
        if let Some(reason) = certificate_mismatch(&found.files, shown?) {
            return not_yet(reason);
        }
        let until = until.map_or_default(rfc3339);
        Ok(json!({ "until": until, SUMMARY_KEY: format!("new connections see it; valid until {until}") }))
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        let issuer = match &self.command {
            Some(command) => Issuer::Command(command.clone()),
            None => Issuer::Ca(CaKey { key: self.ca_key.clone(), certificate: self.ca.clone() }),
        };
        let renewal = op::RenewCertificates { files: self.files.clone(), issuer, valid_for: self.valid_for };
        let op = renewal;
        Some(observation::slow_host_call(context, op, TIMEOUT))
    }

    /// A repeated call does not replace a certificate again.
    fn is_repeatable(&self) -> bool {
        true
    }
}

fn days(span: Span) -> String {
    let days = span.0.as_secs() / 86400;
    if days > 1 { format!("{days} days") } else { span.to_string() }
}
