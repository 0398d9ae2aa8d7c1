//! The certificates that etcd is set to use, read on the host.

use super::*;
use crate::op;
use crate::op::host::CertificatesState;

/// A certificate for these years, behind its own key, as one file.
fn pem(years: std::ops::Range<i32>) -> (String, String) {
    let mut params = rcgen::CertificateParams::default();
    params.not_before = rcgen::date_time_ymd(years.start, 1, 1);
    params.not_after = rcgen::date_time_ymd(years.end, 1, 1);
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = params.self_signed(&key).unwrap().pem();
    (key.serialize_pem() + &certificate, certificate)
}

async fn query_certificates(world: &World) -> CertificatesState {
    match world.ask(op::Certificates.into()).await.unwrap() {
        HostResponse::Certificates(state) => state,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn configured_certificates_are_reported_with_the_hosts_time() {
    let world = World::new();
    write(world.path("argv"), "/usr/bin/etcd\n--name=h\n");
    assert_eq!(query_certificates(&world).await.files, [], "no TLS at all");
    let (peer, cas) = (world.path("peer.pem"), world.path("ca.pem"));
    let argv = format!(
        "/usr/bin/etcd\n--peer-cert-file={peer}\n--peer-trusted-ca-file={cas}\n--cert-file={}\n--trusted-ca-file={}\n",
        world.path("gone.pem"),
        world.path("empty.pem"),
    );
    write(world.path("argv"), &argv);
    write(&peer, &pem(2020..2021).0);
    write(&cas, &(pem(2020..2021).1 + &pem(2020..2090).1));
    write(world.path("empty.pem"), "nothing\n");
    let found = query_certificates(&world).await;
    let here = crate::base::clock::now();
    assert!((here.as_second() - found.now.as_second()).abs() < 60, "{found:?}");
    let told: Vec<String> = found
        .files
        .iter()
        .map(|one| {
            let end = one.fault.clone().unwrap_or_else(|| one.not_after.to_string());
            format!("{} {end}", one.setting)
        })
        .collect();
    assert_eq!(
        told,
        [
            "peer-cert-file 2021-01-01T00:00:00Z",
            "peer-trusted-ca-file 2090-01-01T00:00:00Z",
            "cert-file does not exist",
            "trusted-ca-file holds no certificate",
        ]
    );
    assert_eq!(found.files[0].path, peer);
}

#[tokio::test]
async fn the_other_certificates_of_etcds_ca_are_found_in_kubeadms_layout() {
    use crate::cluster::certificate::{CertificateAuthority, Terms, decode_pem, generate_ca};
    let (world, now) = (World::new(), crate::base::clock::now());
    let ca = generate_ca("etcd-ca", now).unwrap();
    let signer = CertificateAuthority::from_key(ca.key.as_bytes(), &decode_pem(&ca.certificate)).unwrap();
    let issued = || signer.issue("any", Terms { names: &[], now, valid_for: Span::seconds(60) }).unwrap();
    std::fs::create_dir_all(world.path("pki/etcd")).unwrap();
    write(world.path("pki/etcd/ca.crt"), &ca.certificate);
    for name in ["pki/etcd/peer.crt", "pki/etcd/healthcheck-client.crt"] {
        write(world.path(name), issued().certificate);
    }
    let combined = issued();
    write(world.path("pki/etcd/with-key.pem"), combined.key + &combined.certificate);
    write(world.path("pki/apiserver.crt"), pem(2020..2021).1);
    let (peer, trusted) = (world.path("pki/etcd/peer.crt"), world.path("pki/etcd/ca.crt"));
    write(world.path("argv"), format!("/usr/bin/etcd\n--peer-cert-file={peer}\n--peer-trusted-ca-file={trusted}\n"));
    write(world.path("pki/apiserver-etcd-client.crt"), issued().certificate);
    let found = query_certificates(&world).await;
    let clients = found.files.iter().filter(|file| file.is_client_certificate());
    let clients: Vec<_> = clients.map(|file| (file.path.rsplit('/').next().unwrap(), file.key.is_some())).collect();
    assert_eq!(
        clients,
        [("apiserver-etcd-client.crt", false), ("healthcheck-client.crt", false), ("with-key.pem", true)]
    );
    assert!(found.files.iter().all(|file| !file.pem.contains("PRIVATE KEY")));
}
