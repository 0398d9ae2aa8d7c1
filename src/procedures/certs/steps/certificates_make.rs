//! The action `certificates.make`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::clock::rfc3339;
use crate::base::duration::Span;
use crate::cluster::certificate::{Certificate, decode_pem, is_issued_by};
use crate::cluster::inventory::address::parse_url;
use crate::op::{self, Call, Observations};
use crate::step::effects::SettingsEffect;
use crate::step::{
    Action, ActionKind, Brief, Effects, Output, Probe, SUMMARY_KEY, StepContext, conflict, not_yet, observation,
};

/// Creates a private key and a certificate for etcd. It does not change etcd's settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CertificatesMake {
    /// The issuing CA, in PEM format.
    pub ca: String,
    /// The CA's private key: a local file or `HOST:FILE`.
    pub ca_key: String,
    pub valid_for: Span,
    /// The paths `cert` and `key`, optionally with `common_name` and additional `names`. An existing certificate is not
    /// overwritten. By default, `server.crt`, `server.key` and `ca.crt` in `/etc/etcd/pki` are written or replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<NewKeyPair>,
}

/// A certificate and its private key on a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewKeyPair {
    pub cert: String,
    pub key: String,
    /// Default: the name of the host.
    #[serde(default)]
    pub common_name: Option<String>,
    /// DNS names and addresses that the certificate must have.
    #[serde(default)]
    pub names: Vec<String>,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<CertificatesMake>("certificates.make").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[Output::text("until", "When the certificate expires."), Output::SUMMARY];

impl CertificatesMake {
    fn cert_file(&self) -> &str {
        self.files.as_ref().map_or(op::MakeCertificates::CERTIFICATE, |files| &files.cert)
    }

    fn names(&self, context: &StepContext<'_>) -> Vec<String> {
        match &self.files {
            Some(files) => list_names(context, &files.names),
            None => list_names(context, &list_cluster_names(context)),
        }
    }
}

/// The names that others use for etcd on the host, the local ones, and `more`.
pub(crate) fn list_names(context: &StepContext<'_>, more: &[String]) -> Vec<String> {
    let urls = context.host.map_or([None, None], |host| [&host.peer_url, &host.client_url].map(Option::as_deref));
    let called = urls.into_iter().flatten().filter_map(|url| Some(parse_url(url)?.host));
    let mut names: Vec<String> = called.chain(["localhost", "127.0.0.1"].map(str::to_owned)).collect();
    names.extend_from_slice(more);
    names.sort();
    names.dedup();
    names
}

/// The names that clients verify instead of the host's. With SRV discovery, etcdctl verifies the domain.
pub(crate) fn list_cluster_names(context: &StepContext<'_>) -> Vec<String> {
    let cluster = context.cluster;
    let domain = cluster.discovery.as_ref().map(|discovery| discovery.domain.trim_end_matches('.').to_owned());
    let server_name = context.host.and_then(|host| cluster.tls_for(host).server_name.clone());
    domain.into_iter().chain(server_name).collect()
}

impl Action for CertificatesMake {
    fn effects(&self) -> Effects {
        SettingsEffect::WritesTlsFiles { has_key: true }.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("issue certificates")
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        let names = self.names(context).join(", ");
        format!("generate a private key and {}, signed with {}, for {names}", self.cert_file(), self.ca_key)
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let path = self.cert_file();
        let found =
            observations.query_host(context.host_name(), op::ReadCertificates { paths: vec![path.to_owned()] })?;
        let Some(pem) = found.get(path) else { return not_yet(format!("{path} does not exist")) };

        let is_of_ca = decode_pem(&self.ca).iter().any(|ca| is_issued_by(pem, ca));
        let fits = |own: &Certificate| {
            is_of_ca && own.not_after > found.now && self.names(context).iter().all(|name| own.names.contains(name))
        };
        match Certificate::first_from_pem(pem).filter(fits) {
            Some(own) => {
                let until = rfc3339(own.not_after);
                Ok(json!({ "until": until, SUMMARY_KEY: format!("valid until {until}") }))
            }
            None if self.files.is_some() => conflict(format!("{path} has other content, and is not overwritten")),
            None => not_yet(format!("{path} was not issued by this CA")),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        let files = self.files.as_ref();
        let common_name = files.and_then(|files| files.common_name.as_deref());
        let making = op::MakeCertificates {
            ca_key: self.ca_key.clone(),
            ca: self.ca.clone(),
            cert_file: self.cert_file().to_owned(),
            key_file: files.map_or(op::MakeCertificates::KEY, |files| &files.key).to_owned(),
            is_new_cluster: files.is_none(),
            common_name: common_name.unwrap_or_else(|| context.host_name()).to_owned(),
            names: self.names(context),
            valid_for: self.valid_for,
        };
        Some(observation::host_call(context, making))
    }

    /// Nothing uses the key before the certificate exists.
    fn is_repeatable(&self) -> bool {
        true
    }
}
