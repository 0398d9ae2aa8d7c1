//! The certificates that etcd is set to use, read on the host.

use super::*;
use crate::op;
use crate::op::host::script::PEER;
use crate::op::host::{CertificatesSeen, peer_reach};

/// A certificate for these years, behind its own key, as one file.
fn pem(years: std::ops::Range<i32>) -> (String, String) {
    let mut params = rcgen::CertificateParams::default();
    params.not_before = rcgen::date_time_ymd(years.start, 1, 1);
    params.not_after = rcgen::date_time_ymd(years.end, 1, 1);
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = params.self_signed(&key).unwrap().pem();
    (key.serialize_pem() + &certificate, certificate)
}

async fn seen(world: &World) -> CertificatesSeen {
    match world.ask(op::Certificates.into()).await.unwrap() {
        HostAnswer::Certificates(seen) => seen,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn configured_certificates_are_reported_with_the_hosts_time() {
    let world = World::new();
    write(world.path("argv"), "/usr/bin/etcd\n--name=h\n");
    assert_eq!(seen(&world).await.files, [], "no TLS at all");
    let (peer, authorities) = (world.path("peer.pem"), world.path("ca.pem"));
    let argv = format!(
        "/usr/bin/etcd\n--peer-cert-file={peer}\n--peer-trusted-ca-file={authorities}\n--cert-file={}\n--trusted-ca-file={}\n",
        world.path("gone.pem"),
        world.path("empty.pem"),
    );
    write(world.path("argv"), &argv);
    write(&peer, &pem(2020..2021).0);
    write(&authorities, &(pem(2020..2021).1 + &pem(2020..2090).1));
    write(world.path("empty.pem"), "nothing\n");
    let found = seen(&world).await;
    let here = crate::base::clock::now();
    assert!((here.as_second() - found.now.as_second()).abs() < 60, "{found:?}");
    let told: Vec<String> = found
        .files
        .iter()
        .map(|one| {
            let end = one.trouble.clone().unwrap_or_else(|| one.not_after.to_string());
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
async fn the_reason_why_a_peer_refuses_a_certificate_is_a_sentence() {
    let world = World::new();
    let said = async |alert: &str| {
        let line = format!(
            "4087:error:0A000418:SSL routines:ssl3_read_bytes:{alert}:../ssl/record/rec_layer_s3.c:1601:SSL alert number 48"
        );
        let script = format!("{PEER}{}refusal 'verify return:1\n{line}'", peer_reach::FUNCTIONS);
        let look = op::RunLook { command: Command::Script(script), become_root: true };
        match world.ask(look.into()).await.unwrap() {
            HostAnswer::Ran(ran) => ran.stdout,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(said("tlsv1 alert unknown ca").await.trim(), "the authority that issued it is not trusted there");
    assert_eq!(said("sslv3 alert bad certificate").await.trim(), "bad certificate");
}
