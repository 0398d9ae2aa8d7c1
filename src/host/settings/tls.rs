//! etcd's TLS settings, as flags or in a configuration file.

use std::collections::BTreeMap;

use super::{Setting, is_true};

/// The connections that a TLS setting applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsSide {
    Client,
    Peer,
}

impl TlsSide {
    pub fn flag_prefix(self) -> &'static str {
        match self {
            Self::Client => "",
            Self::Peer => "peer-",
        }
    }

    fn config_section(self) -> &'static str {
        match self {
            Self::Client => "client-transport-security",
            Self::Peer => "peer-transport-security",
        }
    }
}

/// Searches the flags and the config file.
pub fn find_tls_file<'a>(settings: &'a BTreeMap<String, Setting>, side: TlsSide, file: &str) -> Option<&'a str> {
    Some(find_tls_setting(settings, side, file)?.value.as_str())
}

/// Whether a boolean TLS setting is on, in any spelling that etcd accepts.
pub fn is_tls_option_on(settings: &BTreeMap<String, Setting>, side: TlsSide, name: &str) -> bool {
    find_tls_setting(settings, side, name).is_some_and(|setting| is_true(&setting.value, &setting.from))
}

fn find_tls_setting<'a>(settings: &'a BTreeMap<String, Setting>, side: TlsSide, name: &str) -> Option<&'a Setting> {
    let keys = [format!("{}{name}", side.flag_prefix()), format!("{}.{name}", side.config_section())];
    keys.iter().filter_map(|key| settings.get(key)).find(|setting| !setting.value.is_empty())
}

/// Whether etcd's certificate for clients or for peers has no trusted CA, so that only its key identifies it.
pub fn is_identified_by_key(settings: &BTreeMap<String, Setting>, side: TlsSide) -> bool {
    let file = |file| find_tls_file(settings, side, file);
    is_tls_option_on(settings, side, "auto-tls") || file("cert-file").is_some() && file("trusted-ca-file").is_none()
}
