//! Describes an inspected host. A value is copied only if it is known not to be a secret.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use jiff::Timestamp;

use super::{LinkFault, PeerReply, ServiceState};
use crate::cluster::certificate::identity::{CaName, KeyUsage};
use crate::cluster::certificate::peers::{PeerFiles, PemText};
use crate::cluster::certificate::{Certificate, decode_pem};
use crate::cluster::description::{Directory, HostDescription, OwnCertificate, SourcedValue, TrustedCas, Values};
use crate::cluster::inventory::address::parse_url;
use crate::host::settings::{ConfigKind, ConfigText, SettingFrom, catalog};
use crate::host::systemd::unit_file;

const CERTIFICATE_SETTINGS: [&str; 4] = ["cert-file", "client-cert-file", "peer-cert-file", "peer-client-cert-file"];
const CA_SETTINGS: [&str; 2] = ["trusted-ca-file", "peer-trusted-ca-file"];

/// The variables that change how a Go program runs, in upper case.
const PUBLIC_VARIABLES: [&str; 11] = [
    "ALL_PROXY",
    "GODEBUG",
    "GOGC",
    "GOMAXPROCS",
    "GOMEMLIMIT",
    "HTTPS_PROXY",
    "HTTP_PROXY",
    "NO_PROXY",
    "SSL_CERT_DIR",
    "SSL_CERT_FILE",
    "TMPDIR",
];

/// A host with more addresses has those of Kubernetes services, which come and go.
const MAX_ADDRESSES: usize = 32;

impl ServiceState {
    /// The settings are those of the process if etcd is running. All other parts are as they are on the disk.
    pub fn describe_host(&self, at: Timestamp) -> HostDescription {
        let mut description = HostDescription {
            version: self.software.version,
            directories: self.describe_directories(),
            addresses: self.list_own_addresses(),
            peers: self.list_peer_addresses(),
            ..HostDescription::new(at)
        };
        if self.has_known_settings() {
            description.settings = Some(self.describe_settings());
            description.environment = Some(self.describe_environment());
        }
        description.unit = self.describe_unit();

        for setting in CERTIFICATE_SETTINGS {
            if let Some(own) = self.read_pem_text(setting).and_then(describe_certificate) {
                description.certificates.insert(setting.to_owned(), own);
            }
        }
        for setting in CA_SETTINGS {
            if let Some(PemText { path, pem }) = self.read_pem_text(setting) {
                let cas = decode_pem(&pem).iter().filter_map(|ca| CaName::of_ca(ca)).collect();
                description.trusted.insert(setting.to_owned(), TrustedCas { path, cas, pem });
            }
        }
        description
    }

    /// Whether a setting that was not found is really unset. A supervisor may give etcd any settings.
    pub fn has_known_settings(&self) -> bool {
        self.unit.exists && self.config.find_doubt_about_start().is_none()
    }

    /// The peer TLS files of the next start.
    pub fn read_peer_files(&self, host: &str) -> PeerFiles {
        let is_set = |flag: &str| {
            let setting = self.config.setting_for(flag);
            setting.is_some_and(|setting| !matches!(catalog::kind_of(flag).normalize(setting).as_str(), "" | "false"))
        };
        PeerFiles::from_settings(host, |flag| self.read_pem_text(flag), is_set)
    }

    fn read_pem_text(&self, flag: &str) -> Option<PemText> {
        let path = &self.config.setting_for(flag)?.value;
        let pem = &self.start_environment.needs.pem.get(path)?.certificates;
        (!pem.is_empty()).then(|| PemText { path: path.clone(), pem: pem.clone() })
    }

    /// A setting with its default value counts as unset.
    fn describe_settings(&self) -> Values {
        let mut values = Values::new();
        for (key, setting) in &self.settings {
            let name = self.config.flag_for(key).unwrap_or_else(|| key.clone());
            let value = catalog::kind_of(&name).normalize(setting);
            let default = catalog::find(&name).zip(self.software.version);
            if value.is_empty() || default.is_some_and(|(known, version)| known.default_in(version) == value) {
                continue;
            }

            let place = self.config.locate_setting(key).filter(|_| setting.from != SettingFrom::Process);
            let is_public = catalog::is_public(&name, &value) && !may_have_credentials(&value);
            values
                .insert(name, SourcedValue { value: is_public.then_some(value), file: place.map(|place| place.path) });
        }
        values
    }

    fn describe_environment(&self) -> Values {
        let mut values = Values::new();
        for (name, value) in self.config.variables.iter().filter(|(name, _)| !name.starts_with("ETCD_")) {
            let is_public = PUBLIC_VARIABLES.contains(&name.to_uppercase().as_str()) && !may_have_credentials(value);
            let sets_it =
                |file: &&ConfigText| file.text.as_ref().is_some_and(|text| text.contains(&format!("{name}=")));
            let file = self.config.files.iter().rfind(sets_it).map(|file| file.path.clone());
            values.insert(name.clone(), SourcedValue { value: is_public.then(|| value.clone()), file });
        }
        values
    }

    fn describe_unit(&self) -> Option<Values> {
        let files = &self.config.files;
        if !files.iter().any(|file| file.kind == ConfigKind::Unit) {
            return None;
        }

        let mut values = Values::new();
        let parts = files.iter().filter(|file| matches!(file.kind, ConfigKind::Unit | ConfigKind::DropIn));
        for file in parts.filter(|file| !file.path.contains("/zz-etcdops-")) {
            for directive in unit_file::read(file.text.as_deref()?) {
                if directive.section != "Install" {
                    apply_directive(&mut values, directive.key, &directive.value, &file.path);
                }
            }
        }
        Some(values)
    }

    fn describe_directories(&self) -> BTreeMap<String, Directory> {
        let storage = &self.storage;
        let mut directories = BTreeMap::new();
        for (real, given) in [(&storage.data_dir, storage.data_dir_link.as_ref()), (&storage.wal_dir, None)] {
            let Some(real) = real else { continue };
            let Some(found) = storage.origins.get(real) else { continue };
            let link = given.map(|_| real.clone());
            directories.insert(given.unwrap_or(real).clone(), Directory { link, ..found.clone() });
        }
        directories
    }

    /// The addresses at which other hosts may reach this one.
    pub fn list_own_addresses(&self) -> Option<BTreeSet<IpAddr>> {
        let is_routable = |address: &IpAddr| match address {
            IpAddr::V4(address) => !address.is_loopback() && !address.is_link_local(),
            IpAddr::V6(address) => !address.is_loopback() && !address.is_unicast_link_local(),
        };
        let own: BTreeSet<IpAddr> =
            self.start_environment.addresses.as_ref()?.iter().copied().filter(is_routable).collect();
        (own.len() <= MAX_ADDRESSES).then_some(own)
    }

    fn list_peer_addresses(&self) -> BTreeMap<String, Option<IpAddr>> {
        let mut peers = BTreeMap::new();
        for link in &self.network.peer_links {
            let name = parse_url(&link.url).map(|url| url.host).filter(|host| host.parse::<IpAddr>().is_err());
            let is_known = link.address.is_some() || link.reply == PeerReply::Failed(LinkFault::Unresolved);
            if let Some(name) = name.filter(|_| is_known) {
                peers.insert(name, link.address);
            }
        }
        peers
    }
}

fn describe_certificate(PemText { path, pem }: PemText) -> Option<OwnCertificate> {
    let leaf = decode_pem(&pem).into_iter().next()?;
    let Certificate { subject, names, .. } = Certificate::from_der(&leaf)?;
    Some(OwnCertificate {
        path,
        subject,
        issuer: CaName::of_issuer(&leaf)?,
        names: names.into_iter().collect(),
        usages: KeyUsage::list_allowed(&leaf)?,
        pem,
    })
}

/// A login in a URL, with or without a scheme, or a query that may have a token.
fn may_have_credentials(value: &str) -> bool {
    value.contains('@') || value.contains("://") && value.contains('?')
}

/// Follows systemd: an empty value resets a directive, a list grows, and otherwise the last value counts.
fn apply_directive(values: &mut Values, key: String, written: &str, file: &str) {
    if matches!(key.as_str(), "Description" | "Documentation" | "Environment") || !is_directive_name(&key) {
        return;
    }
    if written.is_empty() {
        values.remove(&key);
        return;
    }

    let mut value = strip_secrets(&key, written);
    if let Some(earlier) = values.get(&key).filter(|_| is_list(&key)) {
        value = earlier.value.as_ref().zip(value).map(|(earlier, value)| format!("{earlier} {value}"));
    }
    values.insert(key, SourcedValue { value, file: Some(file.to_owned()) });
}

/// systemd ignores any other line, such as a variable that was pasted into the unit.
fn is_directive_name(key: &str) -> bool {
    key.starts_with(|first: char| first.is_ascii_uppercase())
        && key.chars().all(|letter| letter.is_ascii_alphanumeric())
        && key.contains(|letter: char| letter.is_ascii_lowercase())
}

fn strip_secrets(key: &str, written: &str) -> Option<String> {
    let holds_data = key.starts_with("SetCredential") || key.starts_with("StandardInput");
    let value = if key.starts_with("Exec") { written.split_whitespace().next()? } else { written };
    // An assignment may be that of a misspelled `Environment=`.
    let is_public = !holds_data && !value.contains('=') && !value.contains("://");
    is_public.then(|| value.to_owned())
}

fn is_list(key: &str) -> bool {
    const LISTS: [&str; 8] = [
        "After",
        "Before",
        "BindsTo",
        "Conflicts",
        "EnvironmentFile",
        "RestrictAddressFamilies",
        "SystemCallFilter",
        "Wants",
    ];
    let has_list_prefix =
        ["Exec", "Condition", "Assert", "IPAddress", "Requi"].iter().any(|start| key.starts_with(start));
    has_list_prefix || key.ends_with("Paths") || LISTS.contains(&key)
}
