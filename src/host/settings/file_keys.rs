//! The keys of etcd's YAML configuration file. Most are named like the flags. etcd silently ignores any other spelling, so a TLS flag that is
//! written at the top level has no effect.

use super::{ConfigState, Setting};

const CLIENT_SECTION: &str = "client-transport-security.";
const PEER_SECTION: &str = "peer-transport-security.";

/// The keys of both TLS sections. The flags for peers have the prefix `peer-`.
const TLS_KEYS: [&str; 9] = [
    "auto-tls",
    "ca-file",
    "cert-file",
    "client-cert-auth",
    "client-cert-file",
    "client-key-file",
    "key-file",
    "skip-client-san-verification",
    "trusted-ca-file",
];

const CATCH_UP_FLAG: &str = "experimental-snapshot-catchup-entries";
const CATCH_UP_KEY: &str = "experimental-snapshot-catch-up-entries";

/// The key for a flag. A dot separates a section from its key.
pub fn key_of(flag: &str) -> String {
    match flag.strip_prefix("peer-") {
        Some(key) if TLS_KEYS.contains(&key) => format!("{PEER_SECTION}{key}"),
        None if TLS_KEYS.contains(&flag) => format!("{CLIENT_SECTION}{flag}"),
        _ if flag == CATCH_UP_FLAG => CATCH_UP_KEY.to_owned(),
        _ => flag.to_owned(),
    }
}

/// Finds the flag for a key, unless etcd ignores the key.
pub(super) fn find_flag(key: &str) -> Option<String> {
    let flag = match key.strip_prefix(PEER_SECTION) {
        Some(key) => format!("peer-{key}"),
        None if key == CATCH_UP_KEY => CATCH_UP_FLAG.to_owned(),
        None => key.strip_prefix(CLIENT_SECTION).unwrap_or(key).to_owned(),
    };
    (key_of(&flag) == key && !flag.contains('.')).then_some(flag)
}

impl ConfigState {
    /// etcd reads a configuration file, and ignores its environment and its other flags.
    pub fn uses_config_file(&self) -> bool {
        self.settings.contains_key("config-file")
    }

    /// The key in `settings` under which this host has, or would have, a flag.
    pub fn key_for(&self, flag: &str) -> String {
        if self.uses_config_file() { key_of(flag) } else { flag.to_owned() }
    }

    /// The flag that a key in `settings` represents.
    pub fn flag_for(&self, key: &str) -> Option<String> {
        if self.uses_config_file() { find_flag(key) } else { Some(key.to_owned()) }
    }

    /// The setting for a flag, in any source.
    pub fn setting_for(&self, flag: &str) -> Option<&Setting> {
        self.settings.get(&self.key_for(flag))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_and_keys_map_to_each_other() {
        for (flag, key) in [
            ("name", "name"),
            ("client-cert-auth", "client-transport-security.client-cert-auth"),
            ("peer-trusted-ca-file", "peer-transport-security.trusted-ca-file"),
            (CATCH_UP_FLAG, CATCH_UP_KEY),
        ] {
            assert_eq!(key_of(flag), key);
            assert_eq!(find_flag(key).as_deref(), Some(flag));
        }
        for ignored in ["ca-file", "peer-cert-file", CATCH_UP_FLAG, "client-transport-security.name", "a.b"] {
            assert_eq!(find_flag(ignored), None, "{ignored}");
        }
    }
}
