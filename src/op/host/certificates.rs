//! Reads the certificates that etcd will use from its next start on, and the host's time, which decides whether they are valid.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::script::{Script, Values};
use super::{HostPrompt, Op, Query};
use crate::base::frame::Frame;
use crate::cluster::certificate::{Certificate, all, find_limiting_ca};
use crate::cluster::host::Host;
use crate::findings::Check;
use crate::host::service::{ServiceSeen, titled};
use crate::host::settings::Setting;
use crate::host::settings::next_start::KnownCluster;

#[derive(Clone, Debug, PartialEq)]
pub struct Certificates;

impl Op for Certificates {
    fn what(&self) -> String {
        "read etcd's certificates".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(&[include_str!("certificates.sh")], "op_certificates"))
    }

    fn by_hand(&self, _prompt: &HostPrompt<'_>) -> Option<Vec<String>> {
        Some(vec!["date".to_owned()])
    }
}

impl Query for Certificates {
    type Answer = CertificatesSeen;
}

/// The certificates that etcd on a host is set to use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificatesSeen {
    /// The time of the host's clock, which decides for etcd whether they are valid.
    pub now: jiff::Timestamp,
    pub files: Vec<CertificateSeen>,
    /// Certificates and keys that etcd itself cannot use, each with the cause and the fix.
    pub unusable: Vec<(String, String)>,
}

impl CertificatesSeen {
    /// The earliest expiry on the chain of one of the files.
    pub fn chain_expiry(&self, file: &CertificateSeen) -> Timestamp {
        if file.setting.ends_with("ca-file") {
            return file.not_after;
        }
        let setting = if file.setting.starts_with("peer-") { "peer-trusted-ca-file" } else { "trusted-ca-file" };
        let bundle = self.files.iter().find(|one| one.setting == setting).map(|one| all(&one.pem)).unwrap_or_default();
        find_limiting_ca(&all(&file.pem), &bundle).map_or(file.not_after, |ca| ca.not_after.min(file.not_after))
    }
}

/// One file of certificates. If it contains several, the dates are those of the one that counts: the server's own, or a valid authority if
/// there is one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateSeen {
    /// The setting that names it.
    pub setting: String,
    pub path: String,
    pub not_before: jiff::Timestamp,
    pub not_after: jiff::Timestamp,
    /// Why it cannot be read.
    pub trouble: Option<String>,
    /// All certificates of the file, without any key.
    pub pem: String,
    /// The file of its private key.
    pub key: Option<String>,
}

/// In place of a setting: etcd's CA issued the certificate, but etcd itself does not use it.
pub const OF_CLIENT: &str = "client";

impl CertificateSeen {
    /// Whether a client on the host uses it, such as the API server.
    pub fn is_of_client(&self) -> bool {
        self.setting == OF_CLIENT
    }
}

/// The certificates of etcd's CA for clients on the host. Their key is named only if it is in the same file.
pub fn of_clients(seen: &ServiceSeen) -> Vec<CertificateSeen> {
    let files = seen.client_certificates().into_iter().map(|found| CertificateSeen {
        setting: OF_CLIENT.to_owned(),
        path: found.path.to_owned(),
        not_before: found.certificate.not_before,
        not_after: found.certificate.not_after,
        trouble: None,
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

/// Settings with which etcd makes its own certificate, unless another setting names a file; and the folder of that certificate in the
/// data directory.
const MADE: [(&str, &str, &str); 2] =
    [("peer-auto-tls", "peer-cert-file", "fixtures/peer"), ("auto-tls", "cert-file", "fixtures/client")];

/// The certificate files that etcd is given, and those that it has made.
pub fn of(seen: &ServiceSeen) -> Vec<NamedFile> {
    let settings = &seen.config.settings;
    let mut found = named(settings);
    for (flag, instead, folder) in MADE {
        let is_on = settings.get(flag).is_some_and(|set| set.value == "true");
        if let Some(data) = seen.data_dir.as_ref().filter(|_| is_on)
            && !found.iter().any(|(setting, _)| *setting == instead)
        {
            found.push((flag, format!("{data}/{folder}/cert.pem")));
        }
    }
    found
}

/// The TLS files that etcd cannot use, each with the cause and the fix.
pub fn unusable(seen: &ServiceSeen) -> Vec<(String, String)> {
    let troubles = seen.next_start(&KnownCluster::default()).troubles.into_iter();
    let of_files = troubles.filter(|trouble| trouble.check == Check::Certificates);
    of_files.map(|trouble| (trouble.to_string(), trouble.remedy)).collect()
}

/// A setting, and the file that it names.
pub type NamedFile = (&'static str, String);

/// The file with the private key of the certificate in this setting.
fn key_of(setting: &str, path: &str, settings: &BTreeMap<String, Setting>) -> Option<String> {
    if setting.ends_with("auto-tls") {
        return path.strip_suffix("cert.pem").map(|folder| format!("{folder}key.pem"));
    }
    let (_, key) = SETTINGS.iter().find(|(flag, _)| *flag == setting)?;
    let names = [setting, key].map(|name| name.replace("cert-file", "key-file"));
    let found = names.iter().find_map(|name| settings.get(name));
    found.filter(|_| setting.ends_with("cert-file")).map(|set| set.value.clone())
}

/// The files that settings name. A relative path cannot be resolved: it begins at etcd's own working directory.
fn named(settings: &BTreeMap<String, Setting>) -> Vec<NamedFile> {
    let named = SETTINGS.iter().filter_map(|(flag, key)| {
        let set = settings.get(*flag).or_else(|| settings.get(*key))?;
        Some((*flag, set.value.clone()))
    });
    named.filter(|(_, path)| path.starts_with('/')).collect()
}

pub fn values(named: &[NamedFile]) -> Values {
    let mut files: Vec<&str> = named.iter().map(|(_, path)| path.as_str()).collect();
    files.sort_unstable();
    files.dedup();
    vec![("files", files.join("\n"))]
}

/// `None`: the host reports no time.
pub fn read(named: &[NamedFile], settings: &BTreeMap<String, Setting>, frame: &Frame) -> Option<CertificatesSeen> {
    let now = Timestamp::from_second(frame.number("now")?).ok()?;
    let certificates = titled(frame, "certificates");
    let (gone, closed) = (frame.all("gone"), frame.all("closed"));
    // etcd makes its own certificate only when it starts.
    let not_made = |(setting, path): &&NamedFile| setting.ends_with("auto-tls") && gone.contains(path);
    let files = named.iter().filter(|one| !not_made(one)).map(|(setting, path)| {
        let text = certificates.iter().find(|(name, _)| name == path).map(|(_, text)| text.as_str());
        let found = match text {
            Some(text) => relevant_validity(text, setting.ends_with("ca-file"), now).ok_or("holds no certificate"),
            None if gone.contains(path) => Err("does not exist"),
            None if closed.contains(path) => Err("cannot be read"),
            None => Err("was not looked at"),
        };
        let (not_before, not_after) = found.unwrap_or_default();
        CertificateSeen {
            setting: (*setting).to_owned(),
            path: path.clone(),
            not_before,
            not_after,
            trouble: found.err().map(str::to_owned),
            pem: text.unwrap_or_default().to_owned(),
            key: key_of(setting, path, settings),
        }
    });
    Some(CertificatesSeen { now, files: files.collect(), unusable: Vec::new() })
}

/// The validity of the certificate that counts: the first one, which its issuers may follow. Of several authorities an expired one may
/// be next to its successor: a valid one counts, or else the one that was valid longest.
fn relevant_validity(text: &str, authorities: bool, now: Timestamp) -> Option<(Timestamp, Timestamp)> {
    let mut all = Certificate::all(text).into_iter().map(|one| (one.not_before, one.not_after));
    if !authorities {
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
    fn the_first_certificate_of_a_server_and_a_valid_authority_count() {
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
        let found = named(&settings.into());
        assert_eq!(found, [("peer-cert-file", "/a.pem".to_owned()), ("cert-file", "/b.pem".to_owned())]);
    }
}
