//! Reads the certificates that etcd's ports present to new connections.

use super::{CertificateState, HostQuery, Op};
use crate::cluster::certificate::Certificate;

#[derive(Clone, Debug, PartialEq)]
pub struct ServedCertificates;

impl Op for ServedCertificates {
    fn description(&self) -> String {
        "check the certificates that etcd serves".to_owned()
    }
}

impl HostQuery for ServedCertificates {
    type Response = Vec<ServedCertificate>;
}

/// The certificate that a port of etcd presents to a new connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServedCertificate {
    /// The setting that names its file: `cert-file` or `peer-cert-file`.
    pub setting: String,
    pub url: String,
    /// SHA-256 of the certificate, 64 hex digits; `None` if nothing listens there.
    pub fingerprint: Option<String>,
    /// Why clients cannot use the port.
    pub fault: Option<String>,
}

/// Describes the first port that is unusable, or whose certificate differs from the configured file.
pub fn certificate_mismatch(files: &[CertificateState], served: &[ServedCertificate]) -> Option<String> {
    served.iter().find_map(|port| {
        let file = files.iter().find(|file| file.setting == port.setting)?;
        if let Some(fault) = &port.fault {
            return Some(format!("{}: {fault}", port.url));
        }
        let fingerprint = port.fingerprint.as_ref()?;
        let own = Certificate::first_from_pem(&file.pem)?.fingerprint;
        (*fingerprint != own).then(|| format!("{} does not serve the certificate in {}", port.url, file.path))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::hash::sha256_hex;

    #[test]
    fn every_port_must_show_the_certificate_of_its_file() {
        let made = rcgen::generate_simple_self_signed(["etcd-1".to_owned()]).unwrap().cert;
        let file = CertificateState {
            setting: "cert-file".to_owned(),
            path: "/server.crt".to_owned(),
            pem: made.pem(),
            ..CertificateState::default()
        };
        let port = |fingerprint: Option<String>, fault: Option<&str>| ServedCertificate {
            setting: "cert-file".to_owned(),
            url: "https://etcd-1:2379".to_owned(),
            fingerprint,
            fault: fault.map(str::to_owned),
        };
        let judged = |port| certificate_mismatch(std::slice::from_ref(&file), &[port]);
        assert_eq!(judged(port(Some(sha256_hex(made.der())), None)), None);
        assert_eq!(judged(port(None, None)), None, "etcd does not run");
        assert!(judged(port(Some("00".to_owned()), None)).unwrap().contains("does not serve"));
        assert!(judged(port(None, Some("refused"))).unwrap().contains("refused"));
    }
}
