//! Certificates renewed by a CA, as `openssl` and kubeadm make them.

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    KeyUsagePurpose, SanType,
};

use super::*;
use crate::base::duration::Span;

const YEAR: Span = Span::seconds(365 * 24 * 3600);

fn timestamp(text: &str) -> Timestamp {
    text.parse().unwrap()
}

fn make_ca(name: &str, until: i32) -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = rcgen::date_time_ymd(2020, 1, 1);
    params.not_after = rcgen::date_time_ymd(until, 1, 1);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

fn issue_server_certificate(issuer: &CertifiedIssuer<'static, KeyPair>) -> String {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, "etcd-1");
    params.distinguished_name.push(DnType::OrganizationName, "Ops, north");
    params.not_after = rcgen::date_time_ymd(2026, 1, 1);
    params.subject_alt_names = vec![SanType::DnsName("etcd-1".try_into().unwrap())];
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    params.use_authority_key_identifier_extension = true;
    params.signed_by(&KeyPair::generate().unwrap(), issuer).unwrap().pem()
}

fn terms(names: &[String]) -> Terms<'_> {
    Terms { names, now: timestamp("2025-12-20T10:00:00Z"), valid_for: YEAR }
}

fn extensions_except(der: &[u8], excluded: &[&str]) -> Vec<(String, Vec<u8>)> {
    let (_, parsed) = x509_parser::parse_x509_certificate(der).unwrap();
    let all = parsed.extensions().iter();
    all.map(|one| (one.oid.to_id_string(), one.value.to_vec()))
        .filter(|(id, _)| !excluded.contains(&id.as_str()))
        .collect()
}

#[test]
fn a_renewed_certificate_keeps_everything_and_gets_the_missing_names() {
    let (old_issuer, new_issuer) = (make_ca("old", 2040), make_ca("new", 2040));
    let text = issue_server_certificate(&old_issuer);
    let old = decode_pem(&text).remove(0);
    let trusted = decode_pem(&(old_issuer.pem() + &new_issuer.pem()));
    let ca = CertificateAuthority::from_key(new_issuer.key().serialize_pem().as_bytes(), &trusted).unwrap();
    assert_eq!(ca.certificate, *new_issuer.der());
    let names = ["etcd-1", "10.0.0.1", "2001:db8::1"].map(str::to_owned);
    let new = ca.renew(&old, terms(&names)).unwrap();
    let (before, after) = (Certificate::from_der(&old).unwrap(), Certificate::from_der(&new).unwrap());
    assert_eq!((after.subject, after.issuer), (before.subject, "new".to_owned()));
    assert_eq!(after.names, names);
    assert_eq!(after.not_before, timestamp("2025-12-20T09:00:00Z"));
    assert_eq!(after.not_after, timestamp("2026-12-20T10:00:00Z"));
    let changed = ["2.5.29.17", "2.5.29.35"];
    assert_eq!(extensions_except(&new, &changed), extensions_except(&old, &changed));
    let parts = |der| {
        let (_, parsed) = x509_parser::parse_x509_certificate(der).unwrap();
        (parsed.subject().as_raw().to_vec(), parsed.public_key().raw.to_vec(), parsed.raw_serial().to_vec())
    };
    assert_eq!((parts(&old).0, parts(&old).1), (parts(&new).0, parts(&new).1));
    assert_ne!(parts(&old).2, parts(&new).2);
    assert!(
        is_issued_by(&encode_pem(std::slice::from_ref(&new)), new_issuer.der())
            && !is_issued_by(&text, new_issuer.der())
    );
    assert_eq!(decode_pem(&encode_pem(&[new.clone(), old.clone()])), [new, old]);
}

#[test]
fn no_certificate_outlives_its_ca() {
    let issuer = make_ca("ends soon", 2026);
    let key = issuer.key().serialize_pem();
    let old = decode_pem(&issue_server_certificate(&issuer)).remove(0);
    let ca = CertificateAuthority::from_key(key.as_bytes(), &decode_pem(&issuer.pem())).unwrap();
    let renewed = ca.renew(&old, terms(&[])).unwrap();
    assert_eq!(Certificate::from_der(&renewed).unwrap().not_after, timestamp("2026-01-01T00:00:00Z"));
    let late = Terms { now: timestamp("2026-01-02T00:00:00Z"), ..terms(&[]) };
    assert!(ca.renew(&old, late).unwrap_err().contains("expired"));
}

/// The tests' own `openssl` makes the forms that older programs wrote.
#[test]
fn keys_are_read_in_the_three_forms_of_openssl() {
    let dir = tempfile::tempdir().unwrap();
    let run = |words: &str| {
        #[expect(clippy::disallowed_methods, reason = "tests start processes of their own")]
        let output =
            std::process::Command::new("openssl").args(words.split(' ')).current_dir(dir.path()).output().unwrap();
        assert!(output.status.success(), "{words}: {}", String::from_utf8_lossy(&output.stderr));
    };
    run("genrsa -traditional -out rsa.key 2048");
    run("ecparam -name secp384r1 -genkey -noout -out ec.key");
    run("genpkey -algorithm ed25519 -out ed.key");
    for (name, form) in [("rsa", "RSA PRIVATE"), ("ec", "EC PRIVATE"), ("ed", "BEGIN PRIVATE")] {
        run(&format!("req -x509 -new -key {name}.key -subj /CN=ca/OU=a/OU=b -days 9999 -out {name}.crt"));
        let read = |ending: &str| std::fs::read_to_string(dir.path().join(format!("{name}.{ending}"))).unwrap();
        assert!(read("key").contains(form), "{name}");
        let trusted = decode_pem(&read("crt"));
        let ca = CertificateAuthority::from_key(read("key").as_bytes(), &trusted).unwrap();
        let old = decode_pem(&issue_server_certificate(&test_ca())).remove(0);
        let new = ca.renew(&old, Terms { now: crate::base::clock::now(), ..terms(&[]) }).unwrap();
        crate::base::files::write_public(&dir.path().join("new.crt"), encode_pem(&[new]).as_bytes()).unwrap();
        run(&format!("verify -CAfile {name}.crt new.crt"));
    }
    let [other, another] = ["other", "another"].map(|name| make_ca(name, 2040).pem());
    let rsa = std::fs::read(dir.path().join("rsa.key")).unwrap();
    let refused = |among: &str| CertificateAuthority::from_key(&rsa, &decode_pem(among)).err().unwrap();
    assert_eq!(refused(&other), "it is not the key of other");
    assert!(refused(&format!("{other}{another}")).contains("none of the trusted CAs"));
    run("pkey -in rsa.key -aes128 -passout pass:secret -out closed.key");
    let encrypted = std::fs::read(dir.path().join("closed.key")).unwrap();
    assert!(CertificateAuthority::from_key(&encrypted, &[]).err().unwrap().contains("passphrase"));
}

fn test_ca() -> CertifiedIssuer<'static, KeyPair> {
    make_ca("first", 2040)
}

#[test]
fn a_new_ca_issues_certificates_that_it_can_renew() {
    let made = generate_ca("etcd of tools", timestamp("2025-12-20T10:00:00Z")).unwrap();
    let own = Certificate::first_from_pem(&made.certificate).unwrap();
    assert!(own.is_ca && own.not_after > timestamp("2035-01-01T00:00:00Z"), "{own:?}");
    let ca = CertificateAuthority::from_key(made.key.as_bytes(), &decode_pem(&made.certificate)).unwrap();
    let names = ["etcd-1".to_owned(), "10.0.0.1".to_owned()];
    let issued = ca.issue("etcd-1", terms(&names)).unwrap();
    let observed = Certificate::first_from_pem(&issued.certificate).unwrap();
    assert_eq!((observed.subject.as_str(), observed.issuer.as_str()), ("etcd-1", "etcd of tools"));
    assert_eq!(observed.names, names);
    assert!(is_issued_by(&issued.certificate, &ca.certificate));
    assert!(!observed.is_ca && issued.key.contains("PRIVATE KEY"));
}
