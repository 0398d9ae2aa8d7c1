//! etcd's TLS settings, as flags or in a configuration file.

use std::collections::BTreeMap;

use super::Setting;

/// A file of etcd's TLS for clients (`of` is empty) or for peers (`peer-`), as a flag or in a config file.
pub fn tls_file<'a>(settings: &'a BTreeMap<String, Setting>, of: &str, file: &str) -> Option<&'a str> {
    let in_config = if of.is_empty() { "client-" } else { of };
    let keys = [format!("{of}{file}"), format!("{in_config}transport-security.{file}")];
    let mut values = keys.iter().filter_map(|key| Some(settings.get(key)?.value.as_str()));
    values.find(|value| !value.is_empty())
}

/// Whether etcd's certificate for clients or for peers has no trusted authority, so that only its key identifies it.
pub fn known_by_key(settings: &BTreeMap<String, Setting>, of: &str) -> bool {
    let file = |file| tls_file(settings, of, file);
    file("auto-tls") == Some("true") || file("cert-file").is_some() && file("trusted-ca-file").is_none()
}
