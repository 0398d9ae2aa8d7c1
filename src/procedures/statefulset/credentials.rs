//! Finds credentials that may take a backup.
//!
//! Only the Secrets and ConfigMaps that the pods use are tried. Others in the namespace may belong to another
//! application, so they are only suggested.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::files::{Files, KeyPair};
use crate::base::duration::Span;
use crate::base::printable::escape_line;
use crate::cluster::certificate::{chains_to, decode_pem};
use crate::cluster::host::{AuthUser, ClusterConfig, TlsFiles};
use crate::cluster::observed::Symptom;
use crate::cluster::statefulset::ObjectKey;
use crate::host::settings::pod_template::PodTemplate;
use crate::op::{Call, CallError, CallTarget, EtcdOp, Fault, NoProgress};
use crate::transport::Transport;
use crate::transport::kubernetes::Kubectl;

/// The variables in which Bitnami's chart passes the password of root.
const ROOT_PASSWORD: &str = "ETCD_ROOT_PASSWORD";
const ROOT_PASSWORD_FILE: &str = "ETCD_ROOT_PASSWORD_FILE";
const MAX_SUGGESTIONS: usize = 5;

/// The `tls:` and `auth:` of an inventory entry.
#[derive(Clone, Debug, Default)]
pub(crate) struct Access {
    pub(crate) tls: TlsFiles,
    pub(crate) auth: AuthUser,
}

/// The result of trying one [`Access`].
pub(crate) enum Trial {
    MayBackUp,
    Rejected(Rejection),
    /// No pod gave a definite response, for this reason.
    Inconclusive(String),
}

pub(crate) struct Rejection {
    pub(crate) lacks: Lacks,
    pub(crate) message: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lacks {
    /// The CA of the server certificate.
    Ca,
    /// A name for which the server certificate is valid.
    ServerName,
    /// A client certificate that passes the TLS handshake.
    Certificate,
    /// A certificate or a password of a user with the root role.
    RootRole,
}

#[derive(Default)]
pub(crate) struct Suggestions {
    pub(crate) candidates: Vec<Suggestion>,
    /// Sentences about what could not be searched.
    pub(crate) gaps: Vec<String>,
}

/// Flags for `init` that may provide what is lacking.
pub(crate) struct Suggestion {
    pub(crate) description: String,
    pub(crate) flags: Vec<String>,
}

/// Asks all pods whether these credentials have the root role, and returns the first definite response.
pub(crate) async fn try_access(cluster: &ClusterConfig, transport: &dyn Transport, timeout: Span) -> Trial {
    let requests = cluster.endpoints.iter().map(async |endpoint| {
        let to = CallTarget::Etcd { endpoint: endpoint.clone(), op: EtcdOp::CheckRootRole };
        transport.perform(&Call { to, timeout }, &NoProgress).await
    });
    let mut responses: FuturesUnordered<_> = requests.collect();

    let mut reason = String::new();
    while let Some(response) = responses.next().await {
        let Err(error) = response else { return Trial::MayBackUp };
        if let Some(lacks) = classify(&error) {
            return Trial::Rejected(Rejection { lacks, message: error.message });
        }
        reason = error.message;
    }
    Trial::Inconclusive(reason)
}

fn classify(error: &CallError) -> Option<Lacks> {
    match error.symptom {
        Some(Symptom::TlsRequired | Symptom::UnknownCa) => Some(Lacks::Ca),
        Some(Symptom::NameMismatch) => Some(Lacks::ServerName),
        Some(Symptom::ClientCertificateRejected | Symptom::ClientCertificateExpired) => Some(Lacks::Certificate),
        _ if error.fault == Fault::Auth => Some(Lacks::RootRole),
        _ => None,
    }
}

/// Yields the credentials to try, starting with those that etcd's settings name.
pub(crate) struct Search {
    kubectl: Kubectl,
    timeout: Duration,
    files: Files,
    /// From the operator's flags. These are never replaced.
    given: Access,
    pub(crate) current: Access,
    other_cas: std::vec::IntoIter<ObjectKey>,
    other_pairs: std::vec::IntoIter<KeyPair>,
}

impl Search {
    pub(crate) async fn start(template: &PodTemplate, given: Access, timeout: Duration) -> Self {
        let kubectl = Kubectl::new(&template.statefulset());
        let mut objects = template.list_mounted_objects();
        objects.extend(template.find_variable_keys(ROOT_PASSWORD).into_iter().map(|key| key.object));
        let files = Files::read(&kubectl, objects, timeout).await;

        let current = complete_from_settings(given.clone(), template, &files);
        let mut cas = files.list_cas();
        cas.retain(|ca| Some(ca.to_path()) != current.tls.ca);
        let mut pairs = files.list_key_pairs();
        pairs.retain(|pair| Some(pair.cert.to_path()) != current.tls.cert);

        Self { kubectl, timeout, files, given, current, other_cas: cas.into_iter(), other_pairs: pairs.into_iter() }
    }

    /// Moves on to the next candidate for what is lacking. Returns whether there is one.
    pub(crate) fn advance(&mut self, lacks: Lacks) -> bool {
        let tls = &mut self.current.tls;
        match lacks {
            Lacks::Ca if self.given.tls.ca.is_none() => {
                let Some(ca) = self.other_cas.next() else { return false };
                tls.ca = Some(ca.to_path());
                true
            }
            // A password takes precedence over the name in any certificate.
            Lacks::RootRole if self.current.auth.user.is_some() => false,
            Lacks::Certificate | Lacks::RootRole if tls.is_used() && self.given.tls.cert.is_none() => {
                let Some(pair) = self.other_pairs.next() else { return false };
                tls.cert = Some(pair.cert.to_path());
                tls.key = Some(pair.key.to_path());
                true
            }
            _ => false,
        }
    }

    /// Searches the whole namespace.
    pub(crate) async fn suggest(&self, lacks: Lacks) -> Suggestions {
        if lacks == Lacks::ServerName {
            return Suggestions::default();
        }

        let mut gaps: Vec<String> = self.files.unreadable.iter().map(|name| format!("Cannot read {name}.")).collect();
        let namespace = Files::read_namespace(&self.kubectl, self.timeout).await;
        if let Err(error) = &namespace {
            gaps.push(format!("Cannot list the Secrets of the namespace ({}).", error.message));
        }
        let files = namespace.as_ref().unwrap_or(&self.files);

        let mut candidates = match lacks {
            Lacks::Ca => self.suggest_cas(files),
            Lacks::RootRole => {
                self.suggest_certificates(files).into_iter().chain(self.suggest_passwords(files)).collect()
            }
            Lacks::Certificate | Lacks::ServerName => self.suggest_certificates(files),
        };
        candidates.truncate(MAX_SUGGESTIONS);
        Suggestions { candidates, gaps }
    }

    fn suggest_cas(&self, files: &Files) -> Vec<Suggestion> {
        let untried =
            files.list_cas().into_iter().filter(|ca| self.given.tls.ca.is_some() || self.files.get(ca).is_none());
        let suggest = |ca: ObjectKey| Suggestion {
            description: format!("the CA in {}", ca.object),
            flags: vec!["--cacert".to_owned(), ca.to_string()],
        };
        untried.map(suggest).collect()
    }

    fn suggest_certificates(&self, files: &Files) -> Vec<Suggestion> {
        let trusted = self.files.list_cas().into_iter().flat_map(|ca| decode_pem(self.files.get(&ca).unwrap_or("")));
        let trusted: Vec<_> = trusted.collect();
        let mut suggestions = Vec::new();

        for pair in files.list_key_pairs() {
            let was_tried = self.files.get(&pair.cert).is_some() && self.given.tls.cert.is_none();
            let pem = files.get(&pair.cert).unwrap_or_default();
            let may_be_trusted = trusted.is_empty() || trusted.iter().any(|ca| chains_to(pem, ca, &trusted));
            if self.current.tls.is_used() && may_be_trusted && !was_tried {
                suggestions.push(Suggestion {
                    description: format!("the certificate of {}", escape_line(&pair.user)),
                    flags: vec!["--cert".to_owned(), pair.cert.to_string(), "--key".to_owned(), pair.key.to_string()],
                });
            }
        }
        suggestions
    }

    fn suggest_passwords(&self, files: &Files) -> Vec<Suggestion> {
        let mut suggestions = Vec::new();
        for password in files.list_passwords().filter(|key| Some(key.to_path()) != self.current.auth.password_file) {
            suggestions.push(Suggestion {
                description: format!("the password in {}", password.object),
                flags: ["--user", "root", "--password-file", &password.to_string()].map(str::to_owned).into(),
            });
        }
        suggestions
    }
}

impl Access {
    pub(crate) fn has_identity(&self) -> bool {
        self.tls.cert.is_some() || self.auth.user.is_some()
    }
}

/// Adds what a client in the pod would use.
fn complete_from_settings(mut access: Access, template: &PodTemplate, files: &Files) -> Access {
    let find = |variable: &str| files.select(&template.find_mounted_keys(template.variable(variable)?));

    let password = files.select(&template.find_variable_keys(ROOT_PASSWORD)).or_else(|| find(ROOT_PASSWORD_FILE));
    if let Some(password) = password
        && access.auth.user.is_none()
    {
        access.auth = AuthUser { user: Some("root".to_owned()), password_file: Some(password.to_path()) };
    }

    // The TLS files are for another listener than the one that a forward reaches.
    let is_plain = |url: &String| url.starts_with("http:");
    let listens_without_tls = template.setting("listen-client-urls").is_some()
        && template.list_pods(false).iter().all(|pod| pod.client_url.as_ref().is_some_and(is_plain));
    if listens_without_tls && !access.tls.is_used() {
        return access;
    }

    let next_to_certificate = || files.select(&[find("ETCD_CERT_FILE")?.object.key("ca.crt")]);
    let ca = find("ETCDCTL_CACERT").or_else(|| find("ETCD_TRUSTED_CA_FILE")).or_else(next_to_certificate);
    access.tls.ca = access.tls.ca.or(ca.map(|ca| ca.to_path()));

    // etcd requires a client certificate whenever it has a CA for clients.
    let of_server = find("ETCD_CERT_FILE").zip(find("ETCD_KEY_FILE"));
    let of_server = of_server.filter(|_| template.setting("trusted-ca-file").is_some());
    let pair = find("ETCDCTL_CERT").zip(find("ETCDCTL_KEY")).or(of_server);
    if let Some((cert, key)) = pair
        && access.tls.cert.is_none()
    {
        access.tls.cert = Some(cert.to_path());
        access.tls.key = Some(key.to_path());
    }
    access
}
