use rcgen::{CertificateParams, CertifiedIssuer, ExtendedKeyUsagePurpose, KeyPair};

use super::*;

type Ca = CertifiedIssuer<'static, KeyPair>;

/// All CAs have the same name.
fn create_ca() -> Ca {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(rcgen::DnType::CommonName, "etcd-ca");
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

fn create_files(host: &str, issuer: &Ca, trusted: &Ca, usages: &[ExtendedKeyUsagePurpose]) -> PeerFiles {
    let mut params = CertificateParams::default();
    params.extended_key_usages = usages.to_vec();
    let pem = params.signed_by(&KeyPair::generate().unwrap(), issuer).unwrap().pem();
    let own = Some(PemText { path: "/peer.crt".to_owned(), pem });
    PeerFiles {
        host: host.to_owned(),
        server: own.clone(),
        client: own,
        trusted: Some(PemText { path: "/ca.crt".to_owned(), pem: trusted.pem() }),
        ..PeerFiles::default()
    }
}

fn list_texts(hosts: &[PeerFiles]) -> Vec<String> {
    find_odd_files(hosts).into_iter().map(|odd| odd.text).collect()
}

#[test]
fn the_host_with_another_ca_is_named() {
    let (usual, other) = (create_ca(), create_ca());
    let with_first = |first| [first, create_files("b", &usual, &usual, &[]), create_files("c", &usual, &usual, &[])];

    assert_eq!(find_odd_files(&with_first(create_files("a", &usual, &usual, &[]))), []);
    for (issuer, trusted, text) in [
        (&other, &other, "a has another CA than b and c"),
        (&other, &usual, "the peer certificate of a is from another CA than on b and c"),
        (&usual, &other, "the peer-trusted-ca-file of a lacks the CA of b and c"),
    ] {
        assert_eq!(list_texts(&with_first(create_files("a", issuer, trusted, &[]))), [text]);
    }

    let hint = find_odd_files(&with_first(create_files("a", &other, &other, &[])))[0].hint.to_string();
    assert!(hint.starts_with("On a, replace /ca.crt with b:/ca.crt, then run: etcdops certs renew a"), "{hint}");
}

#[test]
fn a_host_with_data_outranks_two_that_were_rebuilt() {
    let (usual, other) = (create_ca(), create_ca());
    let kept = PeerFiles { standing: Standing::HasData, ..create_files("c", &usual, &usual, &[]) };
    let hosts = [create_files("a", &other, &other, &[]), create_files("b", &other, &other, &[]), kept];
    assert_eq!(list_texts(&hosts), ["a and b have another CA than c"]);
}

#[test]
fn a_missing_usage_counts_only_where_etcd_needs_it() {
    let ca = create_ca();
    let hosts = ["a", "b"].map(|host| create_files(host, &ca, &ca, &[ExtendedKeyUsagePurpose::ServerAuth]));
    assert_eq!(list_texts(&hosts), ["the peer certificates of a and b lack clientAuth"]);
    assert_eq!(find_odd_files(&hosts.map(|files| PeerFiles { trusted: None, ..files })), []);
}

#[test]
fn unread_files_are_not_odd() {
    let ca = create_ca();
    let unread = PeerFiles { host: "a".to_owned(), ..PeerFiles::default() };
    assert_eq!(find_odd_files(&[unread, create_files("b", &ca, &ca, &[])]), []);
}
