//! The action `certificates.inspect`.

use jiff::{SignedDuration, Timestamp};
use rustls::pki_types::CertificateDer;
use serde::{Deserialize, Serialize};

use crate::base::clock::rfc3339;
use crate::base::duration::Span;
use crate::cluster::certificate::identity::{CaName, KeyUsage};
use crate::cluster::certificate::{Certificate, decode_pem, is_issued_by};
use crate::cluster::inventory::address::parse_url;
use crate::host::service::ServiceState;
use crate::op::host::{CaKey, CaState, CertificateState, CertificatesState, Renewed};
use crate::op::{self, Observations};
use crate::procedures::certs::expiry::Expiry;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Finds the certificates on a host that are due for renewal, and their CA key. Read-only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct CertificatesInspect {
    /// Select only certificates that expire within this time.
    pub ending_in: Option<Span>,
    /// The CA's private key: a local file or `HOST:FILE`. Default: `tls.ca_key`, or next to a CA certificate.
    pub ca_key: Option<String>,
    /// A different CA to issue the certificates, in PEM format.
    pub ca: Option<String>,
    /// The validity period of the new certificates.
    pub valid_for: Option<Span>,
    /// A command will renew the certificates, so their issuer is not checked.
    pub by_command: bool,
}

pub const KIND: ActionKind = ActionKind::fact_on_hosts::<CertificatesInspect>("certificates.inspect");

#[derive(Debug, Default, Serialize, schemars::JsonSchema)]
pub struct DueCertificates {
    /// The certificates to renew, for `certificates.renew`.
    pub(super) due: Vec<Renewed>,
    /// The directory of auto-TLS certificates, if they are due.
    pub(super) made: Option<String>,
    /// The location of the CA key, if a certificate is due.
    pub(super) ca_key: Option<String>,
    /// A warning if the CA expires before the new certificates.
    pub(super) short: Option<String>,
    /// The old and the new expiry of the due certificate that lasts longest.
    pub(super) expiry: Option<String>,
    /// A warning if that certificate will expire earlier than it does now.
    pub(super) earlier: Option<String>,
    /// A summary for the operator.
    pub(super) says: String,
    /// etcd has no certificates at all.
    #[serde(skip)]
    pub(super) is_plain: bool,
    /// The CA that signs, in words.
    #[serde(skip)]
    pub(super) signer: Option<String>,
    /// The key usages that the new certificates get.
    #[serde(skip)]
    pub(super) added_usages: Vec<KeyUsage>,
}

impl DueCertificates {
    pub(super) fn has_any(&self) -> bool {
        !self.due.is_empty() || self.made.is_some()
    }
}

/// CA bundles, as opposed to etcd's own certificates.
pub(super) fn is_trusted(file: &CertificateState) -> bool {
    file.setting.ends_with("trusted-ca-file")
}

impl Fact for CertificatesInspect {
    type Output = DueCertificates;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "inspect etcd's certificates".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<DueCertificates, NotDone> {
        let (due, mut left) = self.due(context, observations)?;
        let found = observations.query_host(context.host_name(), op::Certificates)?;

        let clients = found
            .files
            .iter()
            .filter(|file| file.is_client_certificate() && due.iter().any(|one| one.path == file.path));
        let clients: Vec<&str> = clients.filter_map(|file| file.path.rsplit('/').next()).collect();
        if !clients.is_empty() {
            left.push(format!("the renewal includes {}", clients.join(", ")));
        }

        let made = found.files.iter().filter(|file| file.setting.ends_with("auto-tls"));
        let mut made = made.filter(|file| self.is_due(file, found.now));
        // When etcd starts, it creates the certificates that are missing in this directory.
        let made = made.find_map(|file| Some(file.path.strip_suffix("/cert.pem")?.rsplit_once('/')?.0));

        // Here the CA only adds details to the plan. The step that signs fails without it.
        let ca = self.issuing_ca(context, observations).ok().flatten().filter(|_| !due.is_empty());
        let ca_key = ca.map(|ca| ca.key.clone());
        let short = ca.and_then(|ca| self.cut_short(ca, found.now));
        let expiry = ca.and_then(|ca| self.expiry(ca, found, &due));
        let earlier = expiry.and_then(Expiry::warning);
        let expiry = expiry.map(Expiry::text);

        let is_plain = found.files.is_empty();
        let message = if due.is_empty() && made.is_none() && left.is_empty() {
            "etcd has no certificates configured".to_owned()
        } else {
            left.join("; ")
        };
        Ok(DueCertificates {
            signer: ca.and_then(describe_signer),
            added_usages: ca.iter().flat_map(|_| &due).flat_map(|file| found.list_missing_usages(&file.path)).collect(),
            due,
            made: made.map(str::to_owned),
            ca_key,
            short,
            expiry,
            earlier,
            says: message,
            is_plain,
        })
    }
}

impl CertificatesInspect {
    fn is_due(&self, file: &CertificateState, now: Timestamp) -> bool {
        let within = self.ending_in.and_then(|span| SignedDuration::try_from(span.0).ok());
        within.is_none_or(|within| now.saturating_add(within).is_ok_and(|soon| file.not_after <= soon))
    }

    /// The files to renew, each once, and remarks about the others.
    fn due(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
    ) -> Result<(Vec<Renewed>, Vec<String>), String> {
        let host = context.host_name();
        let found = observations.query_host(host, op::Certificates);
        let service = observations.service(host);
        let ca = self.issuing_ca(context, observations);
        let found = found?;
        let service = service?;
        let ca = ca?;

        let mut due: Vec<Renewed> = Vec::new();
        let mut left: Vec<String> = Vec::new();
        let own = |file: &&CertificateState| !is_trusted(file) && !file.setting.ends_with("auto-tls");
        // A command is written for etcd's own files, and must not fail because it leaves the others alone.
        for file in found.files.iter().filter(own).filter(|file| !self.by_command || !file.is_client_certificate()) {
            if let Some(fault) = &file.fault {
                return Err(format!("{host}: {}, its {}, {fault}", file.path, file.setting));
            }
            let Some(certificate) = Certificate::first_from_pem(&file.pem) else {
                return Err(format!("{host}: {}, its {}, cannot be read", file.path, file.setting));
            };

            if !self.is_due(file, found.now) {
                left.push(format!("{} is valid until {}", file.path, rfc3339(file.not_after)));
                continue;
            }
            let foreign = ca.is_some_and(|ca| {
                let ca = decode_pem(&ca.pem);
                let is_own = ca.iter().any(|ca| is_issued_by(&file.pem, ca));
                self.ca.is_none() && !is_own && !is_from_retired_ca(file, found, &ca)
            });
            if foreign {
                left.push(format!(
                    "{} was issued by {}, which has another key: renew it with that one",
                    file.path, certificate.issuer
                ));
                continue;
            }
            if file.is_client_certificate() && file.key.is_some() {
                left.push(format!("{} is skipped, because it also contains its private key", file.path));
                continue;
            }

            let names = names(context, service, &file.setting);
            match due.iter_mut().find(|known| known.path == file.path) {
                Some(known) => known.names.extend(names),
                None => due.push(Renewed {
                    path: file.path.clone(),
                    fingerprint: certificate.fingerprint,
                    key: file.key.clone(),
                    names,
                }),
            }
        }

        for one in &mut due {
            one.names.sort();
            one.names.dedup();
        }
        left.dedup();
        Ok((due, left))
    }

    /// A message if the CA expires more than a day before the new certificates would.
    fn cut_short(&self, ca: &CaState, now: Timestamp) -> Option<String> {
        let length = SignedDuration::try_from(self.valid_for?.0).ok()? - SignedDuration::from_hours(24);
        let ca = Certificate::first_from_pem(&ca.pem)?;
        let until = rfc3339(ca.not_after);
        (now.saturating_add(length).ok()? > ca.not_after)
            .then(|| format!("The new certificates expire early, together with their CA {} at {until}.", ca.subject))
    }

    /// No certificate outlasts its CA.
    fn expiry(&self, issuer: &CaState, found: &CertificatesState, due: &[Renewed]) -> Option<Expiry> {
        let is_due = |file: &&CertificateState| due.iter().any(|one| one.path == file.path);
        let old = found.files.iter().filter(is_due).map(|file| file.not_after).max()?;
        let wanted = found.now.saturating_add(SignedDuration::try_from(self.valid_for?.0).ok()?).ok()?;
        Some(Expiry {
            old,
            new: Certificate::first_from_pem(&issuer.pem).map_or(wanted, |ca| ca.not_after.min(wanted)),
        })
    }

    /// The CA that will issue the certificates; `None`: none is needed.
    fn issuing_ca<'s>(
        &self,
        context: &StepContext<'_>,
        observations: &'s Observations,
    ) -> Result<Option<&'s CaState>, String> {
        let key = CaKey { key: self.ca_key.clone(), certificate: self.ca.clone() };
        let ca = (!self.by_command).then(|| observations.query_host(context.host_name(), op::FindCa(key)));
        let found = observations.query_host(context.host_name(), op::Certificates)?;
        let is_signed = |file: &&CertificateState| file.setting.ends_with("cert-file") || file.is_client_certificate();
        let uses_any = found.files.iter().filter(is_signed).any(|file| self.is_due(file, found.now));
        ca.filter(|_| uses_any).transpose().map_err(|reason| {
            format!("{reason}; name it with --ca-key FILE or --ca-key HOST:FILE, or what renews the certificates with --command")
        })
    }
}

/// Whether the file is from the CA of a peer certificate that its own host no longer trusts, while it trusts `signer`.
/// No member can use such a certificate, so it is no sign of a second CA that is meant to stay.
fn is_from_retired_ca(file: &CertificateState, found: &CertificatesState, signer: &[CertificateDer<'_>]) -> bool {
    let files = found.to_peer_files("");
    let Some((peer, trusted)) = files.server.as_ref().zip(files.trusted.as_ref()) else { return false };
    let trusts_signer = signer.iter().all(|ca| decode_pem(&trusted.pem).iter().any(|known| known == ca));

    let issuer = |pem: &str| CaName::of_issuer(decode_pem(pem).first()?);
    let has_same_issuer = issuer(&file.pem).is_some_and(|own| Some(own) == issuer(&peer.pem));
    trusts_signer && has_same_issuer && files.trusts(&files) == Some(false)
}

fn describe_signer(ca: &CaState) -> Option<String> {
    Some(CaName::of_ca(decode_pem(&ca.pem).first()?)?.to_string())
}

/// The names in the URLs that others use for etcd.
fn names(context: &StepContext<'_>, service: &ServiceState, setting: &str) -> Vec<String> {
    let host = context.host;
    let (advertised, configured) = match setting {
        "cert-file" => ("advertise-client-urls", host.and_then(|host| host.client_url.as_deref())),
        "peer-cert-file" => ("initial-advertise-peer-urls", host.and_then(|host| host.peer_url.as_deref())),
        _ => return Vec::new(),
    };
    let advertised = service.setting(advertised);
    let urls = advertised.into_iter().flat_map(|urls| urls.split(',')).chain(configured);
    let secure = urls.filter(|url| url.starts_with("https://"));
    secure.filter_map(|url| Some(parse_url(url)?.host)).collect()
}
