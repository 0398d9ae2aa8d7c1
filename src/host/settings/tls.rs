//! etcd's TLS settings, as flags or in a configuration file.

use std::collections::BTreeMap;

use super::{Setting, is_true};

/// A file of etcd's TLS for clients (`of` is empty) or for peers (`peer-`), as a flag or in a config file.
pub fn tls_file<'a>(settings: &'a BTreeMap<String, Setting>, of: &str, file: &str) -> Option<&'a str> {
    Some(tls_setting(settings, of, file)?.value.as_str())
}

/// Whether a boolean TLS setting is on, in any spelling that etcd accepts.
pub fn tls_switch(settings: &BTreeMap<String, Setting>, of: &str, name: &str) -> bool {
    tls_setting(settings, of, name).is_some_and(|setting| is_true(&setting.value, &setting.from))
}

fn tls_setting<'a>(settings: &'a BTreeMap<String, Setting>, of: &str, name: &str) -> Option<&'a Setting> {
    let in_config = if of.is_empty() { "client-" } else { of };
    let keys = [format!("{of}{name}"), format!("{in_config}transport-security.{name}")];
    keys.iter().filter_map(|key| settings.get(key)).find(|setting| !setting.value.is_empty())
}

/// Whether etcd's certificate for clients or for peers has no trusted CA, so that only its key identifies it.
pub fn known_by_key(settings: &BTreeMap<String, Setting>, of: &str) -> bool {
    let file = |file| tls_file(settings, of, file);
    tls_switch(settings, of, "auto-tls") || file("cert-file").is_some() && file("trusted-ca-file").is_none()
}
