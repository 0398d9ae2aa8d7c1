//! Finds certificates and keys that etcd cannot read.

use super::{Ground, StartTrouble, name_in_source};
use crate::host::settings::ConfigSeen;

/// Settings that name a file that etcd needs to start. In etcd's config file they are in a section.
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

/// Whether etcd will use certificates.
pub fn names_any(config: &ConfigSeen) -> bool {
    config.settings.keys().any(|key| names_file(key))
}

fn names_file(key: &str) -> bool {
    let key = key.rsplit_once("transport-security.").map_or(key, |(_, own)| own);
    NEEDED.contains(&key)
}

pub(super) fn troubles(config: &ConfigSeen, ground: &Ground) -> Vec<StartTrouble> {
    let settings = config.settings.iter().filter(|(key, _)| names_file(key));
    let troubles = settings.filter_map(|(key, setting)| {
        let why = ground.files.get(&setting.value)?;
        let says = format!("{}={}, which {why}", name_in_source(config, key), setting.value);
        let user = config.user.as_deref().unwrap_or("root");
        let remedy = format!("put a valid file there that {user} may read");
        Some(StartTrouble::fatal(config.place_of(key), says, remedy))
    });
    troubles.collect()
}
