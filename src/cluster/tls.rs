//! Reads certificates and keys from files. Errors name the file and what is wrong with it.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::SigningKey;

use super::certificate::Certificate;
use super::certificate::key::{KeyError, signing_key};
use super::host::TlsFiles;
use crate::base::files::{MAX_TEXT_FILE_SIZE, read_limited};
use crate::base::quote::quote;
use crate::base::text::decode_with_bom;

/// An error that names the invalid file.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct PemError(String);

fn no_content(file: &str, path: &Path, wanted: &str, text: &[u8]) -> PemError {
    let instead = content_type(text).map_or_else(String::new, |found| format!(" (found {found})"));
    PemError(format!("the {file} {} contains no {wanted}{instead}", path.display()))
}

fn damaged(file: &str, path: &Path, reason: &str) -> PemError {
    PemError(format!("the {file} {} is damaged: {reason}", path.display()))
}

/// The content of the files.
#[derive(Debug)]
pub struct TlsMaterial {
    /// The CAs that are trusted; none: those of this machine.
    pub cas: Vec<CertificateDer<'static>>,
    /// Our own certificate with its chain, and the key.
    pub identity: Option<Identity>,
    /// Notes for the operator.
    pub warnings: Vec<String>,
}

impl TlsMaterial {
    /// The first CA to expire on the chain of the client certificate.
    pub fn own_limiting_ca(&self) -> Option<Certificate> {
        super::certificate::find_limiting_ca(&self.identity.as_ref()?.chain, &self.cas)
    }

    /// The certificate with which we identify ourselves.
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
        Some(path) => certificates("CA bundle", path)?,
        None => Vec::new(),
    };
    let identity = match (&files.cert, &files.key) {
        (Some(cert), Some(key)) => Some(identity(cert, key)?),
        (None, None) => None,
        (Some(given), None) => return Err(half(given, "key")),
        (None, Some(given)) => return Err(half(given, "certificate")),
    };
    let warnings = files.key.as_deref().and_then(warn_if_world_readable).into_iter().collect();
    Ok(TlsMaterial { cas, identity, warnings })
}

/// Checks that the file contains a certificate, before its key is known.
pub fn check_certificate(path: &Path) -> Result<(), PemError> {
    certificates("certificate", path).map(|_| ())
}

fn half(given: &Path, missing: &str) -> PemError {
    let given = given.display();
    PemError(format!("a certificate and its key belong together: {given} is given, the {missing} is not"))
}

fn identity(cert: &Path, key_file: &Path) -> Result<Identity, PemError> {
    let chain = certificates("certificate", cert)?;
    let text = contents("key", key_file)?;
    let key = private_key(key_file, &text)?;
    let leaf = chain.first().map(|leaf| &leaf[..]).unwrap_or_default();
    let key = signing_key(leaf, key.secret_der()).map_err(|error| {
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
    (mode & 0o007 != 0).then(|| {
        let command = format!("chmod o= {}", quote(&path.to_string_lossy()));
        format!(
            "the key {} can be read by every user of this machine (mode {mode:03o}); type `{command}`",
            path.display()
        )
    })
}

/// The file's content. Lines of text lose surrounding spaces, which copying and pasting adds.
fn contents(what: &str, path: &Path) -> Result<Vec<u8>, PemError> {
    let bytes = read_limited(path, MAX_TEXT_FILE_SIZE)
        .map_err(|error| PemError(format!("cannot read the {what} {}: {error}", path.display())))?;
    let bytes = decode_with_bom(&bytes);
    let Ok(text) = std::str::from_utf8(&bytes) else {
        return Ok(bytes.into_owned());
    };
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

fn certificates(what: &str, path: &Path) -> Result<Vec<CertificateDer<'static>>, PemError> {
    let text = contents(what, path)?;
    let mut found = Vec::new();
    for one in CertificateDer::pem_slice_iter(&text) {
        let one = one.map_err(|error| damaged(what, path, describe_pem_error(&error)))?;
        if let Err(error) = x509_parser::parse_x509_certificate(&one) {
            let reason = format!("certificate {} cannot be read: {error}", found.len() + 1);
            return Err(damaged(what, path, &reason));
        }
        found.push(one);
    }
    if found.is_empty() { Err(no_content(what, path, "certificate", &text)) } else { Ok(found) }
}

fn private_key(path: &Path, text: &[u8]) -> Result<PrivateKeyDer<'static>, PemError> {
    if String::from_utf8_lossy(text).contains("ENCRYPTED") {
        let name = quote(&path.to_string_lossy());
        return Err(PemError(format!(
            "the key {name} is protected by a passphrase, which cannot be entered here; write it without: \
             `openssl pkey -in {name} -out PLAIN.pem` with umask 077"
        )));
    }
    match PrivateKeyDer::pem_slice_iter(text).next() {
        Some(Ok(key)) => Ok(key),
        Some(Err(error)) => Err(damaged("key", path, describe_pem_error(&error))),
        None => Err(no_content("key", path, "private key", text)),
    }
}

/// What the file contains instead: the first `-----BEGIN LABEL-----`, or DER.
fn content_type(text: &[u8]) -> Option<String> {
    // An ASN.1 sequence whose length takes more than one byte.
    if text.starts_with(&[0x30, 0x81]) || text.starts_with(&[0x30, 0x82]) {
        return Some("the binary form, DER; `openssl` writes it as PEM".to_owned());
    }
    let text = String::from_utf8_lossy(text);
    let (_, rest) = text.split_once("-----BEGIN ")?;
    let (label, _) = rest.split_once("-----")?;
    (label.len() < 40).then(|| format!("a `{label}`"))
}

#[cfg(test)]
mod tests;
