//! Classifies a certificate file and its key file on a host, for `certs enable` and for hosts that join. Pure.

use crate::cluster::certificate::Certificate;
use crate::op::host::PemFiles;

/// What a host has at the paths of a certificate and its key.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum KeyPairState<'a> {
    /// Neither file exists. Only in this state may a plan issue a certificate, because that also writes a new key.
    Absent,
    /// The key exists without its certificate. Another setting or program may use it, or it may be waiting for a
    /// certificate from the operator's CA. Nothing on the host shows who wrote it, so it must not be replaced.
    ///
    /// A run that is interrupted between the two files leaves this state too. `resume` completes that run, because it
    /// repeats the stored step and does not classify the files again.
    KeyOnly,
    /// The certificate file exists, but etcd cannot use it. `reason` is a clause that names the file.
    Unusable { reason: String },
    /// Both files exist, and the certificate is valid at the host's time. Its issuer and names are not checked.
    Complete { pem: &'a str, certificate: Certificate },
}

/// `found` must be the reply to a query for both paths.
pub(super) fn classify_key_pair<'a>(found: &'a PemFiles, cert: &str, key: &str) -> KeyPairState<'a> {
    let has_key = found.get(key).is_some();
    let Some(pem) = found.get(cert) else {
        return if has_key { KeyPairState::KeyOnly } else { KeyPairState::Absent };
    };

    if !has_key {
        return KeyPairState::Unusable { reason: format!("{cert} exists without its key {key}") };
    }
    let Some(certificate) = Certificate::first_from_pem(pem) else {
        return KeyPairState::Unusable { reason: format!("{cert} contains no certificate") };
    };
    if let Some(error) = certificate.validity_error(found.now) {
        return KeyPairState::Unusable { reason: format!("{cert} {error}") };
    }

    KeyPairState::Complete { pem, certificate }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CERT: &str = "/server.crt";
    const KEY: &str = "/server.key";

    /// A host whose certificate file has this content, if it exists.
    fn host_with(pem: Option<&str>, has_key: bool) -> PemFiles {
        let mut found = PemFiles { now: "2026-01-01T00:00:00Z".parse().unwrap(), ..PemFiles::default() };
        if let Some(pem) = pem {
            found.certificates.insert(CERT.to_owned(), pem.to_owned());
        } else {
            found.missing.push(CERT.to_owned());
        }
        if !has_key {
            found.missing.push(KEY.to_owned());
        }
        found
    }

    fn generate_pem() -> String {
        rcgen::generate_simple_self_signed(["etcd-1".to_owned()]).unwrap().cert.pem()
    }

    #[test]
    fn a_pair_is_absent_only_without_both_files() {
        assert_eq!(classify_key_pair(&host_with(None, false), CERT, KEY), KeyPairState::Absent);
        assert_eq!(classify_key_pair(&host_with(None, true), CERT, KEY), KeyPairState::KeyOnly);
    }

    #[test]
    fn a_valid_certificate_with_its_key_is_complete() {
        let pem = generate_pem();
        let certificate = Certificate::first_from_pem(&pem).unwrap();

        let found = host_with(Some(&pem), true);
        assert_eq!(classify_key_pair(&found, CERT, KEY), KeyPairState::Complete { pem: &pem, certificate });
    }

    #[test]
    fn an_unusable_certificate_has_a_reason() {
        let pem = generate_pem();
        let in_the_future = PemFiles { now: "5000-01-01T00:00:00Z".parse().unwrap(), ..host_with(Some(&pem), true) };

        for (found, expected) in [
            (host_with(Some(&pem), false), "/server.crt exists without its key /server.key"),
            (host_with(Some(""), true), "/server.crt contains no certificate"),
            (in_the_future, "/server.crt has expired"),
        ] {
            let state = classify_key_pair(&found, CERT, KEY);
            assert!(matches!(&state, KeyPairState::Unusable { reason } if reason.starts_with(expected)), "{state:?}");
        }
    }
}
