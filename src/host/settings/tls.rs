//! etcd's TLS settings, as flags or in a configuration file.

use std::collections::BTreeMap;

use super::{Setting, is_true};

/// Finds a TLS file among the flags or in the config file. The prefix is empty for clients and `peer-` for peers.
pub fn tls_file<'a>(settings: &'a BTreeMap<String, Setting>, prefix: &str, file: &str) -> Option<&'a str> {
    Some(find_tls_setting(settings, prefix, file)?.value.as_str())
}

/// Whether a boolean TLS setting is on, in any spelling that etcd accepts.
pub fn tls_switch(settings: &BTreeMap<String, Setting>, prefix: &str, name: &str) -> bool {
    find_tls_setting(settings, prefix, name).is_some_and(|setting| is_true(&setting.value, &setting.from))
}

fn find_tls_setting<'a>(settings: &'a BTreeMap<String, Setting>, prefix: &str, name: &str) -> Option<&'a Setting> {
    let section_prefix = if prefix.is_empty() { "client-" } else { prefix };
    let keys = [format!("{prefix}{name}"), format!("{section_prefix}transport-security.{name}")];
    keys.iter().filter_map(|key| settings.get(key)).find(|setting| !setting.value.is_empty())
}

/// Whether etcd's certificate for clients or for peers has no trusted CA, so that only its key identifies it.
pub fn known_by_key(settings: &BTreeMap<String, Setting>, prefix: &str) -> bool {
    let file = |file| tls_file(settings, prefix, file);
    tls_switch(settings, prefix, "auto-tls") || file("cert-file").is_some() && file("trusted-ca-file").is_none()
}
