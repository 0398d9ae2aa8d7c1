//! The action `tls.inherit`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::certificates_make::list_names;
use super::file_put_back::FilePutBack;
use crate::op::Observations;
use crate::procedures::certs::inherit::{Bundle, Issuance, TlsOrigin, TlsSetup, plan_tls_setup};
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Computes the TLS settings and files for a host that has `https://` URLs but no TLS settings. The condition
/// `tls_available` reports why that is impossible. Read-only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TlsInherit {
    /// The host whose settings to copy. Default: a member, or else any host with TLS settings.
    #[schemars(extend("x-host" = true))]
    pub like: Option<String>,
    /// The backup that the plan restores. Its host files replace missing ones, and its description supplies the settings
    /// if no host has any.
    pub backup: Option<String>,
}

pub const KIND: ActionKind = ActionKind::fact_on_hosts::<TlsInherit>("tls.inherit");

#[derive(Debug, Default, Serialize, schemars::JsonSchema)]
pub struct InheritedTls {
    /// The host lacks TLS settings, or files that the backup has.
    needed: bool,
    /// The `settings` for `etcd.configure`.
    set: BTreeMap<String, String>,
    /// The parameters of `file.put_back` for each missing directory and file, by their position.
    #[schemars(with = "Value")]
    put_back: BTreeMap<String, FilePutBack>,
    /// The CA files to write by flag, each with `path` and `content`.
    #[schemars(with = "Value")]
    bundles: BTreeMap<String, Bundle>,
    /// The certificates to issue by flag, each with `ca`, `ca_key` and `files`.
    #[schemars(with = "Value")]
    certificates: BTreeMap<String, Issuance>,
    #[serde(flatten)]
    briefing: Briefing,
}

impl Fact for TlsInherit {
    type Output = InheritedTls;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "compare the TLS settings with those of the cluster".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<InheritedTls, NotDone> {
        let origin = TlsOrigin { like: self.like.as_deref(), backup: self.backup.as_deref() };
        let setup = match plan_tls_setup(context, origin, observations) {
            Ok(Some(setup)) => setup,
            Ok(None) => return Ok(InheritedTls::default()),
            // The condition `tls_available` refuses the plan and gives the reason.
            Err(_) => return Ok(InheritedTls { needed: true, ..InheritedTls::default() }),
        };

        let diff = format_diff(context, &setup);
        let mut put_back = BTreeMap::new();
        for (position, file) in setup.put_back.into_iter().enumerate() {
            let backup = self.backup.clone().unwrap_or_default();
            let action =
                FilePutBack { backup, entry: file.entry, path: file.path, is_directory: file.sha256.is_none() };
            put_back.insert(format!("{position:03}"), action);
        }

        Ok(InheritedTls {
            needed: true,
            put_back,
            set: setup.settings,
            bundles: setup.files.bundles,
            certificates: setup.files.certificates,
            briefing: Briefing { diff, warnings: setup.warnings, ..Briefing::default() },
        })
    }
}

/// The restore lists the files that are put back, for all hosts together.
fn format_diff(context: &StepContext<'_>, setup: &TlsSetup) -> Vec<String> {
    let host = context.host_name();
    let mut lines = Vec::new();
    if !setup.settings.is_empty() {
        let origin = setup.source.as_ref().map_or_default(|source| format!(", to match {source}"));
        lines.push(format!("TLS settings on {host}{origin}"));
    }
    lines.extend(setup.settings.iter().map(|(flag, value)| format!("+ {flag}={value}")));

    for issuance in setup.files.certificates.values() {
        lines.push(format!("New certificate on {host}, signed with {}", issuance.ca_key));
        lines.push(format!("+ {} for {}", issuance.files.cert, list_names(context, &issuance.files.names).join(", ")));
    }
    lines
}
