//! Finds certificates and keys that etcd cannot use.

use super::needs::Purpose;
use super::{Start, StartFault, name_in_source};
use crate::cluster::certificate::Certificate;
use crate::findings::Check;
use crate::host::settings::ConfigState;

/// Settings that name a file that etcd needs for TLS. In etcd's config file they are in a section.
const NEEDED: [&str; 10] = [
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
pub fn names_any(config: &ConfigState) -> bool {
    config.settings.keys().any(|key| names_file(key))
}

fn names_file(key: &str) -> bool {
    let key = key.rsplit_once("transport-security.").map_or(key, |(_, own)| own);
    NEEDED.contains(&key)
}

/// The settings with a TLS file that etcd will open, each with its path. Client TLS counts only with an https listener.
pub fn in_use(config: &ConfigState) -> impl Iterator<Item = (&str, &str)> {
    let is_secure =
        |key: &str| config.value(key).is_some_and(|urls| urls.contains("https:") || urls.contains("unixs:"));
    let for_clients =
        ["listen-client-urls", "listen-client-http-urls", "listen-metrics-urls"].into_iter().any(is_secure);
    let named = config.settings.iter().map(|(key, set)| (key.as_str(), set.value.as_str()));
    named.filter(move |(key, path)| {
        (names_file(key) || REVOCATION_LISTS.contains(key))
            && !path.is_empty()
            && (for_clients || key.starts_with("peer-"))
    })
}

/// One fault for each file, whatever the number of settings that name it.
pub(super) fn faults(start: &Start<'_>) -> Vec<StartFault> {
    let config = start.config;
    let mut reported = Vec::new();
    let mut found = Vec::new();
    for (key, path) in in_use(config).chain(token_keys(config)).filter(|(_, path)| start.is_on_host(path)) {
        let Some((reason, remedy)) = fault(start, key, path).filter(|_| !reported.contains(&path)) else { continue };
        reported.push(path);
        let message = match key {
            "auth-token" => format!("{} with the key {path}, which {reason}", name_in_source(config, key)),
            _ => format!("{}={path}, which {reason}", name_in_source(config, key)),
        };
        found.push(StartFault::fatal(config.locate_setting(key), message, remedy).of(Check::Certificates));
    }
    found
}

/// The keys that sign and verify JWT tokens.
fn token_keys(config: &ConfigState) -> impl Iterator<Item = (&str, &str)> {
    let options = config.value("auth-token").unwrap_or_default().split(',').filter_map(|option| option.split_once('='));
    options.filter(|(name, _)| matches!(*name, "priv-key" | "pub-key")).map(|(_, path)| ("auth-token", path))
}

/// What is wrong with the file, and the fix.
fn fault(start: &Start<'_>, key: &str, path: &str) -> Option<(String, String)> {
    if let Some(one) = start.unusable(Purpose::Tls).find(|one| one.path == path) {
        return Some((one.reason(start.user()), one.remedy(start.user())));
    }
    let files = &start.ground.needs.pem;
    let file = files.get(path).filter(|_| names_file(key))?;
    let Some(prefix) = key.strip_suffix("key-file") else {
        let remedy = format!("put a PEM certificate into {path}");
        return Certificate::first_from_pem(&file.certificates)
            .is_none()
            .then(|| ("holds no certificate".to_owned(), remedy));
    };
    if !file.has_key {
        return Some(("holds no unencrypted private key".to_owned(), format!("put the PEM private key into {path}")));
    }
    let certificate = start.config.value(&format!("{prefix}cert-file"))?;
    Certificate::first_from_pem(&files.get(certificate)?.certificates)?;
    let matches = file.key_of.as_ref()?.iter().any(|other| other == certificate);
    (!matches)
        .then(|| (format!("is not the key of {certificate}"), "install a matching certificate and key".to_owned()))
}
