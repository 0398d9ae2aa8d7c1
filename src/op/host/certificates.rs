//! Reads the certificates that etcd will use from its next start on, and the host's time, which decides whether they are valid.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::script::{EntryPoint, Script, ScriptVariables};
use super::{HostQuery, ManualContext, Op};
use crate::base::frame::Frame;
use crate::cluster::certificate::identity::KeyUsage;
use crate::cluster::certificate::peers::{PeerFiles, PemText};
use crate::cluster::certificate::{Certificate, decode_pem, find_limiting_ca};
use crate::cluster::host::Host;
use crate::findings::Check;
use crate::host::service::{ServiceState, list_titled_records};
use crate::host::settings::Setting;
use crate::host::settings::next_start::KnownCluster;

#[derive(Clone, Debug, PartialEq)]
pub struct Certificates;

impl Op for Certificates {
    fn description(&self) -> String {
        "read etcd's certificates".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::Certificates))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        Some(vec!["date".to_owned()])
    }
}

impl HostQuery for Certificates {
    type Response = CertificatesState;
}

/// The certificates that etcd on a host is set to use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificatesState {
    /// The host's time, against which etcd checks validity.
    pub now: jiff::Timestamp,
    pub files: Vec<CertificateState>,
    /// Certificates and keys that etcd itself cannot use, each with the cause and the fix.
    pub unusable: Vec<(String, String)>,
}

impl CertificatesState {
    pub fn to_peer_files(&self, host: &str) -> PeerFiles {
        let find = |setting: &str| self.files.iter().find(|file| file.setting == setting);
        let read = |setting: &str| {
            let file = find(setting).filter(|file| file.fault.is_none())?;
            Some(PemText { path: file.path.clone(), pem: file.pem.clone() })
        };
        PeerFiles::from_settings(host, read, |setting| find(setting).is_some())
    }

    /// The key usages that the peers need and the certificate in this file lacks.
    pub fn list_missing_usages(&self, path: &str) -> Vec<KeyUsage> {
        let files = self.to_peer_files("");
        let missing = files.list_missing_usages().into_iter();
        missing.filter(|(file, _)| file.path == path).map(|(_, usage)| usage).collect()
    }

    /// The earliest expiry on the chain of one of the files.
    pub fn chain_expiry(&self, file: &CertificateState) -> Timestamp {
        if file.setting.ends_with("ca-file") {
            return file.not_after;
        }
        let setting = if file.setting.starts_with("peer-") { "peer-trusted-ca-file" } else { "trusted-ca-file" };
        let bundle = self.files.iter().find(|one| one.setting == setting).map_or_default(|one| decode_pem(&one.pem));
        find_limiting_ca(&decode_pem(&file.pem), &bundle).map_or(file.not_after, |ca| ca.not_after.min(file.not_after))
    }
}

/// A certificate file. For a chain, the dates are the leaf's. For a CA bundle, they come from a valid CA if there is
/// one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateState {
    /// The setting that names it.
    pub setting: String,
    pub path: String,
    pub not_before: jiff::Timestamp,
    pub not_after: jiff::Timestamp,
    /// Why it cannot be read.
    pub fault: Option<String>,
    /// All certificates of the file, without any key.
    pub pem: String,
    /// The file of its private key.
    pub key: Option<String>,
}

/// The placeholder `setting` of a certificate that etcd's CA issued to a client.
pub const CLIENT_SETTING: &str = "client";

impl CertificateState {
    /// Whether a client on the host uses it, such as the API server.
    pub fn is_client_certificate(&self) -> bool {
        self.setting == CLIENT_SETTING
    }
}

/// The certificates of etcd's CA for clients on the host. Their key is named only if it is in the same file.
pub fn list_client_certificates(service: &ServiceState) -> Vec<CertificateState> {
    let files = service.client_certificates().into_iter().map(|found| CertificateState {
        setting: CLIENT_SETTING.to_owned(),
        path: found.path.to_owned(),
        not_before: found.certificate.not_before,
        not_after: found.certificate.not_after,
        fault: None,
        pem: found.file.certificates.clone(),
        key: found.file.has_key.then(|| found.path.to_owned()),
    });
    files.collect()
}

/// Settings that name a file of certificates: the flag, and the key in etcd's own config file.
const SETTINGS: [(&str, &str); 6] = [
    ("peer-cert-file", "peer-transport-security.cert-file"),
    ("peer-client-cert-file", "peer-transport-security.client-cert-file"),
    ("peer-trusted-ca-file", "peer-transport-security.trusted-ca-file"),
    ("cert-file", "client-transport-security.cert-file"),
    ("client-cert-file", "client-transport-security.client-cert-file"),
    ("trusted-ca-file", "client-transport-security.trusted-ca-file"),
];

/// Each auto-TLS flag, the setting that overrides it, and the certificate's directory within the data directory.
const AUTO_TLS_SETTINGS: [(&str, &str, &str); 2] =
    [("peer-auto-tls", "peer-cert-file", "fixtures/peer"), ("auto-tls", "cert-file", "fixtures/client")];

/// Lists the configured certificate files and those generated by auto-TLS.
pub fn list_certificate_files(service: &ServiceState) -> Vec<ConfiguredFile> {
    let settings = &service.config.settings;
    let mut found = configured_files(settings);
    for (flag, instead, dir) in AUTO_TLS_SETTINGS {
        let is_on = settings.get(flag).is_some_and(|set| set.value == "true");
        if let Some(data) = service.storage.data_dir.as_ref().filter(|_| is_on)
            && !found.iter().any(|(setting, _)| *setting == instead)
        {
            found.push((flag, format!("{data}/{dir}/cert.pem")));
        }
    }
    found
}

/// The TLS files that etcd cannot use, each with the cause and the fix.
pub fn find_unusable_files(service: &ServiceState) -> Vec<(String, String)> {
    let faults = service.next_start(&KnownCluster::default()).faults.into_iter();
    let of_files = faults.filter(|fault| fault.check == Check::Certificates);
    of_files.map(|fault| (fault.to_string(), fault.remedy)).collect()
}

/// A setting, and the file that it names.
pub type ConfiguredFile = (&'static str, String);

/// The file with the private key of the certificate in this setting.
fn find_key_file(setting: &str, path: &str, settings: &BTreeMap<String, Setting>) -> Option<String> {
    if setting.ends_with("auto-tls") {
        return path.strip_suffix("cert.pem").map(|dir| format!("{dir}key.pem"));
    }
    let (_, key) = SETTINGS.iter().find(|(flag, _)| *flag == setting)?;
    let names = [setting, key].map(|name| name.replace("cert-file", "key-file"));
    let found = names.iter().find_map(|name| settings.get(name));
    found.filter(|_| setting.ends_with("cert-file")).map(|set| set.value.clone())
}

/// The files that settings name. A relative path cannot be resolved: it begins at etcd's own working directory.
fn configured_files(settings: &BTreeMap<String, Setting>) -> Vec<ConfiguredFile> {
    let named = SETTINGS.iter().filter_map(|(flag, key)| {
        let set = settings.get(*flag).or_else(|| settings.get(*key))?;
        Some((*flag, set.value.clone()))
    });
    named.filter(|(_, path)| path.starts_with('/')).collect()
}

pub fn script_variables(named: &[ConfiguredFile]) -> ScriptVariables {
    let mut files: Vec<&str> = named.iter().map(|(_, path)| path.as_str()).collect();
    files.sort_unstable();
    files.dedup();
    vec![("files", files.join("\n"))]
}

/// `None`: the host reports no time.
pub fn parse_response(
    named: &[ConfiguredFile],
    settings: &BTreeMap<String, Setting>,
    frame: &Frame,
) -> Option<CertificatesState> {
    let now = Timestamp::from_second(frame.number("now")?).ok()?;
    let certificates = list_titled_records(frame, "certificates");
    let gone = frame.all_texts("gone");
    let closed = frame.all_texts("closed");

    // etcd makes its own certificate only when it starts.
    let not_made = |(setting, path): &&ConfiguredFile| setting.ends_with("auto-tls") && gone.contains(path);
    let files = named.iter().filter(|one| !not_made(one)).map(|(setting, path)| {
        let text = certificates.iter().find(|(name, _)| name == path).map(|(_, text)| text.as_str());
        let found = match text {
            Some(text) => relevant_validity(text, setting.ends_with("ca-file"), now).ok_or("holds no certificate"),
            None if gone.contains(path) => Err("does not exist"),
            None if closed.contains(path) => Err("cannot be read"),
            None => Err("was not checked"),
        };

        let (not_before, not_after) = found.unwrap_or_default();
        CertificateState {
            setting: (*setting).to_owned(),
            path: path.clone(),
            not_before,
            not_after,
            fault: found.err().map(str::to_owned),
            pem: text.unwrap_or_default().to_owned(),
            key: find_key_file(setting, path, settings),
        }
    });
    Some(CertificatesState { now, files: files.collect(), unusable: Vec::new() })
}

/// The validity period of the leaf certificate. A CA bundle may hold an expired CA next to its successor, so valid CAs
/// are preferred, then the latest expiry.
fn relevant_validity(text: &str, cas: bool, now: Timestamp) -> Option<(Timestamp, Timestamp)> {
    let mut all = Certificate::all_from_pem(text).into_iter().map(|one| (one.not_before, one.not_after));
    if !cas {
        return all.next();
    }
    all.max_by_key(|(from, until)| (*from <= now && now <= *until, *until))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::settings::SettingFrom;

    fn certificate(years: std::ops::Range<i32>) -> String {
        let mut params = rcgen::CertificateParams::default();
        params.not_before = rcgen::date_time_ymd(years.start, 1, 1);
        params.not_after = rcgen::date_time_ymd(years.end, 1, 1);
        let key = rcgen::KeyPair::generate().unwrap();
        params.self_signed(&key).unwrap().pem()
    }

    #[test]
    fn validity_comes_from_the_leaf_or_a_valid_ca() {
        let now: Timestamp = "2026-06-01T00:00:00Z".parse().unwrap();
        let year = |year: i32| format!("{year}-01-01T00:00:00Z").parse::<Timestamp>().unwrap();
        let both = certificate(2020..2025) + &certificate(2024..2030) + &certificate(2027..2040);
        assert_eq!(relevant_validity(&both, false, now), Some((year(2020), year(2025))));
        assert_eq!(relevant_validity(&both, true, now), Some((year(2024), year(2030))));
        let ended = certificate(2020..2025) + &certificate(2020..2022);
        assert_eq!(relevant_validity(&ended, true, now), Some((year(2020), year(2025))));
        assert_eq!(relevant_validity("", true, now), None);
        assert_eq!(relevant_validity("no certificate", false, now), None);
    }

    #[test]
    fn certificate_files_are_found_in_flags_and_in_etcds_config_file() {
        let set = |key: &str, value: &str| {
            let setting = Setting { value: value.to_owned(), from: SettingFrom::Flag };
            (key.to_owned(), setting)
        };
        let settings = [
            set("peer-cert-file", "/a.pem"),
            set("client-transport-security.cert-file", "/b.pem"),
            set("trusted-ca-file", "beside.pem"),
            set("peer-key-file", "/a.key"),
        ];
        let found = configured_files(&settings.into());
        assert_eq!(found, [("peer-cert-file", "/a.pem".to_owned()), ("cert-file", "/b.pem".to_owned())]);
    }
}
