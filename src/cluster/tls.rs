//! Reads certificates and keys from files. Errors name the file and what is wrong with it.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use encoding_rs::UTF_8;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::SigningKey;

use super::certificate::Certificate;
use super::certificate::key::{KeyError, load_signing_key};
use super::host::TlsFiles;
use crate::base::files::{MAX_TEXT_FILE_SIZE, read_limited};
use crate::base::quote::quote;

/// An error that names the invalid file.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct PemError(String);

impl PemError {
    fn missing_content(file_kind: &str, path: &Path, expected: &str, text: &[u8]) -> Self {
        let instead = describe_content(text).map_or_else(String::new, |found| format!(" (found {found})"));
        Self(format!("the {file_kind} {} contains no {expected}{instead}", path.display()))
    }

    fn corrupt(file_kind: &str, path: &Path, reason: &str) -> Self {
        Self(format!("the {file_kind} {} is damaged: {reason}", path.display()))
    }

    fn incomplete_pair(given: &Path, missing: &str) -> Self {
        let given = given.display();
        Self(format!("a certificate and its key belong together: {given} is given, the {missing} is not"))
    }
}

/// The content of the files.
#[derive(Debug)]
pub struct TlsMaterial {
    /// The trusted CAs. If there are none, the system's CAs are trusted.
    pub cas: Vec<CertificateDer<'static>>,
    /// The client certificate and its key.
    pub identity: Option<Identity>,
    /// Notes for the operator.
    pub warnings: Vec<String>,
}

impl TlsMaterial {
    /// The first CA to expire on the chain of the client certificate.
    pub fn own_limiting_ca(&self) -> Option<Certificate> {
        super::certificate::find_limiting_ca(&self.identity.as_ref()?.chain, &self.cas)
    }

    /// The client certificate.
    pub fn own_certificate(&self) -> Option<Certificate> {
        Certificate::from_der(self.identity.as_ref()?.chain.first()?)
    }
}

/// A certificate with its chain, leaf first, and its key.
pub struct Identity {
    pub chain: Vec<CertificateDer<'static>>,
    pub key: Arc<dyn SigningKey>,
}

impl std::fmt::Debug for Identity {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "Identity({} certificates, key hidden)", self.chain.len())
    }
}

/// Reads the files and checks that the key belongs to the certificate.
pub fn read(files: &TlsFiles) -> Result<TlsMaterial, PemError> {
    let cas = match &files.ca {
        Some(path) => read_certificates("CA bundle", path)?,
        None => Vec::new(),
    };
    let identity = match (&files.cert, &files.key) {
        (Some(cert), Some(key)) => Some(read_identity(cert, key)?),
        (None, None) => None,
        (Some(given), None) => return Err(PemError::incomplete_pair(given, "key")),
        (None, Some(given)) => return Err(PemError::incomplete_pair(given, "certificate")),
    };

    let warnings = files.key.as_deref().and_then(warn_if_world_readable).into_iter().collect();
    Ok(TlsMaterial { cas, identity, warnings })
}

/// Checks that the file contains a certificate, before its key is known.
pub fn check_certificate(path: &Path) -> Result<(), PemError> {
    read_certificates("certificate", path).map(|_| ())
}

fn read_identity(cert: &Path, key_file: &Path) -> Result<Identity, PemError> {
    let chain = read_certificates("certificate", cert)?;
    let text = read_pem_file("key", key_file)?;
    let key = parse_private_key(key_file, &text)?;

    let leaf = chain.first().map_or_default(|leaf| &leaf[..]);
    let key = load_signing_key(leaf, key.secret_der()).map_err(|error| {
        let key = key_file.display();
        let cert = cert.display();
        PemError(match error {
            KeyError::Mismatch => format!("the key {key} does not match the certificate {cert}"),
            KeyError::Unsupported => format!(
                "the key {key} cannot be used: it is damaged or unsupported (use RSA with 2048, 3072 or 4096 bits, \
                 ECDSA P-256, P-384 or P-521, or Ed25519)"
            ),
        })
    })?;
    Ok(Identity { chain, key })
}

/// A warning if users other than the owner and the group can read the key.
fn warn_if_world_readable(path: &Path) -> Option<String> {
    let mode = fs::metadata(path).ok()?.permissions().mode() & 0o777;
    let is_open_to_others = mode & 0o007 != 0;
    if !is_open_to_others {
        return None;
    }

    let command = format!("chmod o= {}", quote(&path.to_string_lossy()));
    Some(format!(
        "the key {} can be read by every user of this machine (mode {mode:03o}); type `{command}`",
        path.display()
    ))
}

/// Returns the text as UTF-8 with each line trimmed, because copying and pasting adds spaces. A DER file is returned
/// unchanged, so that the caller's error can name its format.
fn read_pem_file(file_kind: &str, path: &Path) -> Result<Vec<u8>, PemError> {
    let bytes = read_limited(path, MAX_TEXT_FILE_SIZE)
        .map_err(|error| PemError(format!("cannot read the {file_kind} {}: {error}", path.display())))?;
    if is_der(&bytes) {
        return Ok(bytes);
    }

    // PEM allows any bytes outside its sections. Inside one, a replaced byte is reported as invalid base64.
    let (text, _, _) = UTF_8.decode(&bytes);
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    Ok(lines.join("\n").into_bytes())
}

/// Describes the error without its own message, which contains bytes of the file, perhaps of a key.
fn describe_pem_error(error: &pem::Error) -> &'static str {
    match error {
        pem::Error::MissingSectionEnd { .. } => {
            "the line `-----END …-----` is missing; is the file cut off, or all on one line?"
        }
        pem::Error::IllegalSectionStart { .. } => "`-----BEGIN …-----` is not on a line of its own",
        pem::Error::Base64Decode(_) => "the text between its BEGIN and its END is not base64",
        _ => "it is not a PEM file",
    }
}

fn read_certificates(file_kind: &str, path: &Path) -> Result<Vec<CertificateDer<'static>>, PemError> {
    let text = read_pem_file(file_kind, path)?;
    let mut found = Vec::new();
    for certificate in CertificateDer::pem_slice_iter(&text) {
        let certificate =
            certificate.map_err(|error| PemError::corrupt(file_kind, path, describe_pem_error(&error)))?;
        if let Err(error) = x509_parser::parse_x509_certificate(&certificate) {
            let reason = format!("certificate {} cannot be read: {error}", found.len() + 1);
            return Err(PemError::corrupt(file_kind, path, &reason));
        }
        found.push(certificate);
    }
    if found.is_empty() { Err(PemError::missing_content(file_kind, path, "certificate", &text)) } else { Ok(found) }
}

fn parse_private_key(path: &Path, text: &[u8]) -> Result<PrivateKeyDer<'static>, PemError> {
    if String::from_utf8_lossy(text).contains("ENCRYPTED") {
        let name = quote(&path.to_string_lossy());
        return Err(PemError(format!(
            "the key {name} is protected by a passphrase, which cannot be entered here; write it without: \
             `openssl pkey -in {name} -out PLAIN.pem` with umask 077"
        )));
    }
    match PrivateKeyDer::pem_slice_iter(text).next() {
        Some(Ok(key)) => Ok(key),
        Some(Err(error)) => Err(PemError::corrupt("key", path, describe_pem_error(&error))),
        None => Err(PemError::missing_content("key", path, "private key", text)),
    }
}

/// Whether the bytes start with an ASN.1 sequence whose length takes more than one byte. No UTF-8 text starts so.
fn is_der(bytes: &[u8]) -> bool {
    matches!(bytes, [0x30, 0x81 | 0x82, ..])
}

/// What the file contains instead: the first `-----BEGIN LABEL-----`, or DER.
fn describe_content(text: &[u8]) -> Option<String> {
    if is_der(text) {
        return Some("the binary form, DER; `openssl` writes it as PEM".to_owned());
    }
    let text = String::from_utf8_lossy(text);
    let (_, rest) = text.split_once("-----BEGIN ")?;
    let (label, _) = rest.split_once("-----")?;
    (label.len() < 40).then(|| format!("a `{label}`"))
}

#[cfg(test)]
mod tests;
