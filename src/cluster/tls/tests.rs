use std::path::PathBuf;

use super::*;
use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ED25519};

struct Dir(tempfile::TempDir);

impl Dir {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn write(&self, name: &str, content: &str) -> PathBuf {
        let path = self.0.path().join(name);
        crate::base::files::write_private(&path, content.as_bytes()).unwrap();
        path
    }

    /// A self-signed certificate and its key.
    fn write_pair(&self, name: &str) -> (PathBuf, PathBuf) {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
        let cert = CertificateParams::new(vec!["etcd-1".into()]).unwrap().self_signed(&key).unwrap();
        (self.write(&format!("{name}.pem"), &cert.pem()), self.write(&format!("{name}.key"), &key.serialize_pem()))
    }
}

fn files(ca: Option<&PathBuf>, pair: Option<(&PathBuf, &PathBuf)>) -> TlsFiles {
    TlsFiles {
        ca: ca.cloned(),
        cert: pair.map(|(cert, _)| cert.clone()),
        key: pair.map(|(_, key)| key.clone()),
        ..TlsFiles::default()
    }
}

fn error(files: &TlsFiles) -> String {
    read(files).unwrap_err().to_string()
}

/// A SEC1 key: the inner part of a P-256 PKCS#8 key, which follows 29 bytes of header.
fn to_sec1_pem(pkcs8: &KeyPair) -> String {
    let der = pkcs8.serialize_der();
    let inner = &der[29..];
    let encoded = encode_base64(inner);
    format!("-----BEGIN EC PRIVATE KEY-----\n{encoded}\n-----END EC PRIVATE KEY-----\n")
}

fn encode_base64(bytes: &[u8]) -> String {
    const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut text = String::new();
    for chunk in bytes.chunks(3) {
        let word = chunk.iter().fold(0_u32, |word, byte| (word << 8) | u32::from(*byte)) << (8 * (3 - chunk.len()));
        for place in 0..4 {
            let letter = LETTERS[((word >> (18 - 6 * place)) & 63) as usize];
            text.push(if place <= chunk.len() { char::from(letter) } else { '=' });
        }
    }
    text
}

#[test]
fn a_valid_bundle_certificate_and_key_are_read() {
    let dir = Dir::new();
    let (cert, key) = dir.write_pair("a");
    let (other, _) = dir.write_pair("b");
    let both = format!("{}{}", fs::read_to_string(&cert).unwrap(), fs::read_to_string(&other).unwrap());
    let bundle = dir.write("bundle.pem", &both);
    let found = read(&files(Some(&bundle), Some((&cert, &key)))).unwrap();
    assert_eq!(found.cas.len(), 2);
    assert_eq!(found.identity.as_ref().unwrap().chain.len(), 1);
    assert!(found.warnings.is_empty(), "{:?}", found.warnings);
    assert!(!format!("{found:?}").contains("Pkcs8"));
    assert!(read(&TlsFiles::default()).unwrap().identity.is_none());
}

#[test]
fn sec1_keys_are_read() {
    let dir = Dir::new();
    let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
    let cert = CertificateParams::new(vec!["x".into()]).unwrap().self_signed(&pair).unwrap();
    let cert = dir.write("c.pem", &cert.pem());
    let key = dir.write("c.key", &to_sec1_pem(&pair));
    let found = read(&files(None, Some((&cert, &key)))).unwrap();
    assert_eq!(found.identity.unwrap().key.algorithm(), rustls::SignatureAlgorithm::ECDSA);
}

#[test]
fn a_key_of_another_certificate_is_refused() {
    let dir = Dir::new();
    let (cert, _) = dir.write_pair("a");
    let (_, key) = dir.write_pair("b");
    let message = error(&files(None, Some((&cert, &key))));
    assert!(message.contains("does not match the certificate"), "{message}");
    let other_kind = KeyPair::generate_for(&PKCS_ED25519).unwrap().serialize_pem();
    let key = dir.write("ed.key", &other_kind);
    assert!(error(&files(None, Some((&cert, &key)))).contains("does not match"));
}

#[test]
fn each_invalid_file_gets_a_specific_error() {
    let dir = Dir::new();
    let (cert, key) = dir.write_pair("a");
    let missing = dir.0.path().join("none");
    let empty = dir.write("empty", "");
    let garbage = dir.write("garbage", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n");
    let torn = dir.write("torn", "-----BEGIN CERTIFICATE-----\nAAAA\n");
    let locked =
        dir.write("locked", "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n");
    let old_locked = dir.write(
        "old",
        "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n\nAAAA\n-----END RSA PRIVATE KEY-----\n",
    );
    let bad_key = dir.write("bad", "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n");
    for (files, part) in [
        (files(Some(&missing), None), "cannot read the CA bundle"),
        (files(Some(&empty), None), "contains no certificate"),
        (files(Some(&key), None), "found a `PRIVATE KEY`"),
        (files(Some(&garbage), None), "damaged"),
        (files(Some(&torn), None), "damaged"),
        (files(None, Some((&cert, &missing))), "cannot read the key"),
        (files(None, Some((&cert, &empty))), "contains no private key"),
        (files(None, Some((&cert, &cert))), "found a `CERTIFICATE`"),
        (files(None, Some((&cert, &locked))), "passphrase"),
        (files(None, Some((&cert, &old_locked))), "passphrase"),
        (files(None, Some((&cert, &bad_key))), "cannot be used"),
        (files(None, Some((&key, &key))), "contains no certificate"),
    ] {
        let message = error(&files);
        assert!(message.contains(part), "{part}: {message}");
    }
    let half = TlsFiles { cert: Some(cert), ..TlsFiles::default() };
    assert!(error(&half).contains("the key is not"));
}

#[test]
fn a_world_readable_key_gives_a_warning() {
    let dir = Dir::new();
    let (cert, key) = dir.write_pair("a");
    for (mode, warnings) in [(0o600, 0), (0o640, 0), (0o644, 1)] {
        fs::set_permissions(&key, fs::Permissions::from_mode(mode)).unwrap();
        let found = read(&files(None, Some((&cert, &key)))).unwrap();
        assert_eq!(found.warnings.len(), warnings, "{mode:o}");
    }
}

/// The name of an encoding, and its encoder.
type Encoding<'a> = (&'a str, &'a dyn Fn(&str) -> Vec<u8>);

#[test]
fn text_files_are_read_in_every_encoding() {
    let dir = Dir::new();
    let (cert, key) = dir.write_pair("a");
    let [cert, key] = [cert, key].map(|path| fs::read_to_string(path).unwrap());
    let wide = |text: &str| -> Vec<u8> {
        let marked = format!("\u{feff}{text}");
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect()
    };
    let encodings: [Encoding<'_>; 5] = [
        ("mark", &|text| format!("\u{feff}{text}").into_bytes()),
        ("windows", &|text| text.replace('\n', "\r\n").into_bytes()),
        ("wide", &wide),
        ("latin", &|text| [&b"issued by M\xfcller\n"[..], text.as_bytes()].concat()),
        ("indented", &|text| text.replace('\n', "\n    ").into_bytes()),
    ];
    for (name, encode) in encodings {
        let [cert, key] = [("crt", &cert), ("key", &key)].map(|(end, text)| {
            let path = dir.0.path().join(format!("{name}.{end}"));
            crate::base::files::write_private(&path, &encode(text)).unwrap();
            path
        });
        let found = read(&files(Some(&cert), Some((&cert, &key))));
        assert!(found.is_ok(), "{name}: {found:?}");
    }
}

#[test]
fn errors_never_contain_parts_of_a_key() {
    let dir = Dir::new();
    let (cert, key) = dir.write_pair("a");
    let key = fs::read_to_string(key).unwrap();
    for (text, part) in [
        (key.replace('\n', " "), "all on one line"),
        (key.replace('\n', "\\n"), "on a line of its own"),
        (key.replace("MIG", "M\u{2013}G"), "not base64"),
    ] {
        let path = dir.write("damaged.key", &text);
        let message = error(&files(None, Some((&cert, &path))));
        assert!(message.contains(part) && !message.contains("65,") && !message.contains("MIG"), "{message}");
    }
    let der = dir.0.path().join("a.der");
    let bytes = CertificateDer::from_pem_slice(&fs::read(&cert).unwrap()).unwrap();
    crate::base::files::write_private(&der, &bytes).unwrap();
    assert!(error(&files(Some(&der), None)).contains("DER"));
}
