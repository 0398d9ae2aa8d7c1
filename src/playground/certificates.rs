//! Certificates for a playground, valid only there: only users who can read its directory can connect to its members.

use std::path::{Path, PathBuf};

use super::PlaygroundError;
use crate::base::clock::now;
use crate::base::duration::Span;
use crate::base::files::{create_private_dir, write_private};
use crate::cluster::certificate::{CertificateAuthority, Issued, Terms, decode_pem, generate_ca};

/// Longer than any playground with certificates exists.
const VALID_FOR: Span = Span::seconds(7 * 24 * 3600);

/// The user whom etcd sees in the certificate: data with a login opens for it without a password.
const USER: &str = "root";

/// The CA, the certificate and its key, for members and clients alike.
pub(super) fn files(root: &Path) -> [PathBuf; 3] {
    ["ca.crt", "own.crt", "own.key"].map(|name| root.join("pki").join(name))
}

/// The variables that make etcd accept nothing without them, from clients and from peers.
pub(super) fn settings(root: &Path) -> [(&'static str, String); 8] {
    let [ca, cert, key] = files(root).map(|file| file.display().to_string());
    [
        ("TRUSTED_CA_FILE", ca.clone()),
        ("CERT_FILE", cert.clone()),
        ("KEY_FILE", key.clone()),
        ("CLIENT_CERT_AUTH", "true".to_owned()),
        ("PEER_TRUSTED_CA_FILE", ca),
        ("PEER_CERT_FILE", cert),
        ("PEER_KEY_FILE", key),
        ("PEER_CLIENT_CERT_AUTH", "true".to_owned()),
    ]
}

/// The CA's own key is never written.
pub(super) fn write(root: &Path) -> Result<(), PlaygroundError> {
    let issued = issue().map_err(|reason| PlaygroundError::Certificates { reason })?;
    create_private_dir(&root.join("pki"))?;
    for (file, text) in files(root).iter().zip([&issued.0, &issued.1.certificate, &issued.1.key]) {
        write_private(file, text.as_bytes())?;
    }
    Ok(())
}

fn issue() -> Result<(String, Issued), String> {
    let ca = generate_ca("etcdops playground", now())?;
    let issuing = CertificateAuthority::from_key(ca.key.as_bytes(), &decode_pem(&ca.certificate))?;
    let terms = Terms { names: &["127.0.0.1".to_owned()], now: now(), valid_for: VALID_FOR };
    Ok((ca.certificate, issuing.issue(USER, terms)?))
}
