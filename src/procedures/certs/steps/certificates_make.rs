//! The action `certificates.make`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::clock::rfc3339;
use crate::base::duration::Span;
use crate::cluster::certificate::{Certificate, decode_pem, is_issued_by};
use crate::cluster::inventory::address::parse_url;
use crate::op::{self, Call, Observations};
use crate::step::{Action, ActionKind, Output, Probe, SUMMARY_KEY, StepContext, not_yet, observation};

/// Creates a private key and a certificate in `/etc/etcd/pki`. Configure their paths with `etcd.configure` first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CertificatesMake {
    /// The issuing CA, in PEM format.
    pub ca: String,
    /// The CA's private key: a local file or `HOST:FILE`.
    pub ca_key: String,
    pub valid_for: Span,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<CertificatesMake>("certificates.make").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[Output::text("until", "When the certificate expires."), Output::SUMMARY];

/// The names that others use for etcd on the host, and the local ones.
fn names(context: &StepContext<'_>) -> Vec<String> {
    let urls = context.host.map_or([None, None], |host| [&host.peer_url, &host.client_url].map(Option::as_deref));
    let called = urls.into_iter().flatten().filter_map(|url| Some(parse_url(url)?.host));
    let mut names: Vec<String> = called.chain(["localhost", "127.0.0.1"].map(str::to_owned)).collect();
    names.sort();
    names.dedup();
    names
}

impl Action for CertificatesMake {
    fn describe(&self, context: &StepContext<'_>) -> String {
        format!(
            "generate a private key and {}, signed with {}, for {}",
            op::MakeCertificates::CERTIFICATE,
            self.ca_key,
            names(context).join(", ")
        )
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let found = observations.query_host(context.host_name(), op::Certificates)?;
        let cas = decode_pem(&self.ca);
        let file = found
            .files
            .iter()
            .find(|file| file.path == op::MakeCertificates::CERTIFICATE && !file.is_client_certificate());
        let file = file.filter(|file| cas.iter().any(|ca| is_issued_by(&file.pem, ca)));
        let own = file.and_then(|file| Certificate::first_from_pem(&file.pem));
        let fits =
            |own: &Certificate| own.not_after > found.now && names(context).iter().all(|name| own.names.contains(name));
        match own.filter(fits) {
            Some(own) => {
                let until = rfc3339(own.not_after);
                Ok(json!({ "until": until, SUMMARY_KEY: format!("valid until {until}") }))
            }
            None => not_yet(format!("{} was not issued by this CA", op::MakeCertificates::CERTIFICATE)),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        let making = op::MakeCertificates {
            ca_key: self.ca_key.clone(),
            ca: self.ca.clone(),
            names: names(context),
            valid_for: self.valid_for,
        };
        Some(observation::host_call(context, making))
    }

    /// Nothing uses the key before the certificate exists.
    fn is_repeatable(&self) -> bool {
        true
    }
}
