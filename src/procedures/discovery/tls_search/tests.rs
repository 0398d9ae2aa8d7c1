use std::sync::Arc;

use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair};

use super::*;
use crate::base::clock::now;
use crate::host::settings::container::{Container, Mount};
use crate::host::settings::{ConfigState, Setting, SettingFrom};

type Ca = CertifiedIssuer<'static, KeyPair>;

fn ca(name: &str) -> Ca {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

fn issue_until(ca: &Ca, usages: &[ExtendedKeyUsagePurpose], year: i32) -> String {
    let mut params = CertificateParams::default();
    params.extended_key_usages = usages.to_vec();
    params.not_after = rcgen::date_time_ymd(year, 1, 1);
    params.signed_by(&KeyPair::generate().unwrap(), ca).unwrap().pem()
}

fn issue(ca: &Ca, usages: &[ExtendedKeyUsagePurpose]) -> String {
    issue_until(ca, usages, 2090)
}

/// A service with these settings, which are also its variables.
fn service(settings: &[(&str, &str)]) -> ServiceState {
    let setting = |(key, value): &(&str, &str)| {
        ((*key).to_owned(), Setting { value: (*value).to_owned(), from: SettingFrom::Flag })
    };
    let variables = settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let config = Arc::new(ConfigState { variables, ..ConfigState::default() });
    ServiceState { settings: settings.iter().map(setting).collect(), config, ..ServiceState::default() }
}

/// What verifies the server, and the keys that are offered in order. Each `.crt` file has a `.key` file next to it.
async fn found(service: &ServiceState, files: &[(&str, &str)]) -> (Option<Trust>, Vec<String>) {
    let read = async |path: &str, length: u64| {
        let (certificate, is_key) = (path.replace(".key", ".crt"), path.contains(".key"));
        assert!(!is_key || length == 1, "{path} was read before the question");
        files.iter().find(|(known, _)| *known == certificate).map(|(_, content)| content.as_bytes().to_vec())
    };
    let search = Search { service, read };
    let (pairs, trusted) = search.candidates().await;
    let mut keys = Vec::new();
    for pair in &pairs {
        keys.extend(search.usable(pair, trusted.as_ref(), now()).await.map(|(_, key)| key));
    }
    (search.trust().await, keys)
}

const MEMBER: [(&str, &str); 5] = [
    ("trusted-ca-file", "/tls/ca.crt"),
    ("cert-file", "/tls/server.crt"),
    ("key-file", "/tls/server.key"),
    ("peer-cert-file", "/tls/peer.crt"),
    ("peer-key-file", "/tls/peer.key"),
];

#[tokio::test]
async fn certificates_of_clients_come_before_those_of_the_member() {
    let ca = ca("ca");
    let (root, any) = (ca.pem(), issue(&ca, &[]));
    let paths = ["/tls/peer.crt", "/tls/server.crt", "/tls/healthcheck-client.crt", "/tls/admin.crt"];
    let mut files = paths.map(|path| (path, any.as_str())).to_vec();
    files.push(("/tls/ca.crt", root.as_str()));
    let with_etcdctl = |cert, key| service(&[&MEMBER[..], &[("ETCDCTL_CERT", cert), ("ETCDCTL_KEY", key)]].concat());
    let (trust, keys) = found(&with_etcdctl("/tls/admin.crt", "/tls/admin.key"), &files).await;
    assert_eq!(trust.unwrap().file.path, "/tls/ca.crt");
    assert_eq!(keys, ["/tls/admin.key", "/tls/healthcheck-client.key", "/tls/server.key", "/tls/peer.key"]);
    let (_, keys) = found(&with_etcdctl("/tls/peer.crt", "/tls/peer.key"), &files).await;
    assert_eq!(keys, ["/tls/healthcheck-client.key", "/tls/server.key", "/tls/peer.key"]);
}

#[tokio::test]
async fn a_certificate_that_etcd_would_reject_is_not_offered() {
    let (own, other) = (ca("ca"), ca("ca"));
    let (root, peer) = (own.pem(), issue(&own, &[ServerAuth, ClientAuth]));
    for server in [issue(&own, &[ServerAuth]), issue(&other, &[]), issue_until(&own, &[], 2020)] {
        let files =
            [("/tls/ca.crt", root.as_str()), ("/tls/server.crt", server.as_str()), ("/tls/peer.crt", peer.as_str())];
        assert_eq!(found(&service(&MEMBER), &files).await.1, ["/tls/peer.key"]);
    }
}

#[tokio::test]
async fn files_are_found_through_a_yaml_configuration() {
    let ca = ca("ca");
    let (root, any) = (ca.pem(), issue(&ca, &[]));
    let yaml = service(&[
        ("client-transport-security.trusted-ca-file", "/tls/server-ca.crt"),
        ("client-transport-security.cert-file", "/tls/server.crt"),
        ("client-transport-security.key-file", "/tls/server.key"),
    ]);
    let files =
        [("/tls/server-ca.crt", root.as_str()), ("/tls/client.crt", any.as_str()), ("/tls/server.crt", any.as_str())];
    let (trust, keys) = found(&yaml, &files).await;
    assert_eq!(trust.unwrap().file.path, "/tls/server-ca.crt");
    assert_eq!(keys, ["/tls/client.key", "/tls/server.key"]);
}

#[tokio::test]
async fn paths_are_followed_through_volumes_and_the_process() {
    let ca = ca("ca");
    let (root, any) = (ca.pem(), issue(&ca, &[]));
    let mut service_state = service(&[
        ("trusted-ca-file", "ca.crt"),
        ("cert-file", "/image/server.crt"),
        ("key-file", "/image/server.key"),
        ("ETCDCTL_CERT", "/certs/admin.crt"),
        ("ETCDCTL_KEY", "/certs/admin.key"),
    ]);
    let mounts = vec![Mount { inside: "/certs".to_owned(), outside: "/srv/tls".to_owned() }];
    Arc::make_mut(&mut service_state.config).container = Some(Container { mounts, ..Container::default() });
    service_state.process.main_pid = Some(7);
    let files = [
        ("/proc/7/cwd/ca.crt", root.as_str()),
        ("/srv/tls/admin.crt", any.as_str()),
        ("/proc/7/root/image/server.crt", any.as_str()),
    ];
    let (trust, keys) = found(&service_state, &files).await;
    assert_eq!(trust.unwrap().file.path, "/proc/7/cwd/ca.crt");
    assert_eq!(keys, ["/srv/tls/admin.key", "/proc/7/root/image/server.key"]);
}

#[tokio::test]
async fn the_server_may_have_another_ca_than_the_clients() {
    let (of_server, of_clients) = (ca("site"), ca("clients"));
    let (clients, store) = (of_clients.pem(), format!("{}{}", ca("public").pem(), of_server.pem()));
    let server = format!("{}{}", KeyPair::generate().unwrap().serialize_pem(), issue(&of_server, &[]));
    let files =
        [("/tls/ca.crt", clients.as_str()), ("/tls/server.crt", server.as_str()), (OTHER_CAS[2], store.as_str())];
    let trust = found(&service(&MEMBER), &files).await.0.unwrap();
    assert_eq!((encode_pem(&trust.file.certificates), trust.is_server), (of_server.pem(), false));
    let trust = found(&service(&MEMBER), &files[..2]).await.0.unwrap();
    assert_eq!((trust.file.certificates, trust.is_server), (decode_pem(&server), true));
}

#[test]
fn a_client_certificate_is_required_in_every_spelling() {
    let requires = |settings: &[(&str, &str)]| {
        let read = async |_: &str, _: u64| None::<Vec<u8>>;
        Search { service: &service(settings), read }.requires_certificate()
    };
    for value in ["true", "True", "TRUE", "t", "T", "1"] {
        assert!(requires(&[("client-cert-auth", value)]), "{value}");
    }
    assert!(requires(&[("trusted-ca-file", "/tls/ca.crt"), ("client-cert-auth", "false")]));
    assert!(!requires(&[("cert-file", "/tls/server.crt"), ("client-cert-auth", "False")]));
}
