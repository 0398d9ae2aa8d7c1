//! Finds certificates and keys that etcd cannot use.

use super::needs::Purpose;
use super::{Start, StartFault, name_in_source};
use crate::cluster::certificate::Certificate;
use crate::findings::Check;
use crate::host::settings::ConfigState;

/// Settings that name a file that etcd needs for TLS. In etcd's config file they are in a section.
const TLS_FILE_SETTINGS: [&str; 10] = [
    "cert-file",
    "key-file",
    "trusted-ca-file",
    "peer-cert-file",
    "peer-key-file",
    "peer-trusted-ca-file",
    "client-cert-file",
    "client-key-file",
    "peer-client-cert-file",
    "peer-client-key-file",
];

/// Settings that name a certificate revocation list, which etcd reads for every connection.
const REVOCATION_LISTS: [&str; 2] = ["client-crl-file", "peer-crl-file"];

/// Whether etcd will use certificates.
pub fn uses_certificates(config: &ConfigState) -> bool {
    config.settings.keys().any(|key| is_tls_file_setting(key))
}

fn is_tls_file_setting(key: &str) -> bool {
    let key = key.rsplit_once("transport-security.").map_or(key, |(_, own)| own);
    TLS_FILE_SETTINGS.contains(&key)
}

/// The settings with a TLS file that etcd will open, each with its path. Client TLS counts only with an https listener.
pub fn list_tls_files(config: &ConfigState) -> impl Iterator<Item = (&str, &str)> {
    let is_secure =
        |key: &str| config.value(key).is_some_and(|urls| urls.contains("https:") || urls.contains("unixs:"));
    let for_clients =
        ["listen-client-urls", "listen-client-http-urls", "listen-metrics-urls"].into_iter().any(is_secure);
    let named = config.settings.iter().map(|(key, set)| (key.as_str(), set.value.as_str()));
    named.filter(move |(key, path)| {
        (is_tls_file_setting(key) || REVOCATION_LISTS.contains(key))
            && !path.is_empty()
            && (for_clients || key.starts_with("peer-"))
    })
}

/// One fault for each file, whatever the number of settings that name it.
pub(super) fn find_faults(start: &Start<'_>) -> Vec<StartFault> {
    let config = start.config;
    let mut reported = Vec::new();
    let mut found = Vec::new();
    for (key, path) in list_tls_files(config).chain(list_token_keys(config)).filter(|(_, path)| start.is_on_host(path))
    {
        let Some(FileProblem { reason, remedy }) = check_file(start, key, path).filter(|_| !reported.contains(&path))
        else {
            continue;
        };
        reported.push(path);
        let message = match key {
            "auth-token" => format!("{} with the key {path}, which {reason}", name_in_source(config, key)),
            _ => format!("{}={path}, which {reason}", name_in_source(config, key)),
        };
        found.push(StartFault::fatal(config.locate_setting(key), message, remedy).with_check(Check::Certificates));
    }
    found
}

/// The keys that sign and verify JWT tokens.
fn list_token_keys(config: &ConfigState) -> impl Iterator<Item = (&str, &str)> {
    let options = config.value("auth-token").unwrap_or_default().split(',').filter_map(|option| option.split_once('='));
    options.filter(|(name, _)| matches!(*name, "priv-key" | "pub-key")).map(|(_, path)| ("auth-token", path))
}

struct FileProblem {
    /// Completes `PATH, which …`.
    reason: String,
    remedy: String,
}

impl FileProblem {
    fn new(reason: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { reason: reason.into(), remedy: remedy.into() }
    }
}

fn check_file(start: &Start<'_>, key: &str, path: &str) -> Option<FileProblem> {
    if let Some(unusable) = start.list_unusable(Purpose::Tls).find(|unusable| unusable.path == path) {
        return Some(FileProblem::new(unusable.reason(start.user()), unusable.remedy(start.user())));
    }

    let files = &start.environment.needs.pem;
    let file = files.get(path).filter(|_| is_tls_file_setting(key))?;
    let Some(prefix) = key.strip_suffix("key-file") else {
        if Certificate::first_from_pem(&file.certificates).is_some() {
            return None;
        }
        return Some(FileProblem::new("holds no certificate", format!("put a PEM certificate into {path}")));
    };
    if !file.has_key {
        let remedy = format!("put the PEM private key into {path}");
        return Some(FileProblem::new("holds no unencrypted private key", remedy));
    }

    let certificate = start.config.value(&format!("{prefix}cert-file"))?;
    Certificate::first_from_pem(&files.get(certificate)?.certificates)?;
    if file.key_of.as_ref()?.iter().any(|other| other == certificate) {
        return None;
    }
    Some(FileProblem::new(format!("is not the key of {certificate}"), "install a matching certificate and key"))
}
