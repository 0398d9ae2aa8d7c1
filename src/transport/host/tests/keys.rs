//! Private keys are compared with their certificates on the host.

use super::*;
use crate::op;

#[tokio::test]
async fn a_key_is_matched_with_its_certificate_and_is_not_sent() {
    let world = World::new();
    let [key, other] = [(); 2].map(|()| rcgen::KeyPair::generate().unwrap());
    let certificate = rcgen::CertificateParams::default().self_signed(&key).unwrap().pem();
    let [both, foreign, empty] = ["both.pem", "foreign.key", "empty.pem"].map(|name| world.path(name));
    write(&both, key.serialize_pem() + &certificate);
    write(&foreign, other.serialize_pem());
    write(&empty, "");
    let flags = format!("--peer-cert-file={both}\n--peer-key-file={foreign}\n--peer-trusted-ca-file={empty}");
    write(world.path("argv"), format!("sleep\n{flags}\n"));
    let HostResponse::Service(service) = world.ask(op::InspectService.into()).await.unwrap() else {
        panic!("the reply is not a service");
    };
    let files = &service.start_environment.needs.pem;
    assert_eq!(files[&both].key_of, Some(vec![both.clone()]));
    assert_eq!(files[&foreign].key_of, Some(Vec::new()));
    assert_eq!(files[&both].certificates.replace('\n', ""), certificate.replace('\n', ""));
    let causes: Vec<String> =
        op::host::certificates::find_unusable_files(&service).into_iter().map(|(cause, _)| cause).collect();
    let [mismatch, no_ca] = &causes[..] else { panic!("{causes:?}") };
    assert!(mismatch.ends_with(&format!("is not the key of {both}")), "{mismatch}");
    assert!(no_ca.ends_with("holds no certificate"), "{no_ca}");
}
