//! The reasons why an endpoint is not a healthy member, with separate words for each cause.

use etcdops::base::duration::Span;
use etcdops::cluster::host::TlsFiles;
use etcdops::cluster::observed::{CauseKind, Symptom};
use etcdops::procedures::health::verdict::ClusterVerdict;

use super::{all_healthy, cause, cluster_of, configured, judged, query, until};
use crate::support::certificates::CertificateAuthority;
use crate::support::etcd::{DEFAULT_VERSION, Etcds, Port};
use crate::support::fakes::Fake;

#[tokio::test]
async fn endpoint_without_a_member_is_listed_separately() {
    let etcds = Etcds::start(DEFAULT_VERSION, 1, false, &[]);
    let mut cluster = cluster_of(&etcds);
    until(&cluster, "healthy", all_healthy).await;
    cluster.endpoints.push(etcds.url(0).replace("127.0.0.1", "localhost"));
    let evidence = query(&cluster, Span::seconds(5)).await;
    assert_eq!(evidence.observed.members.len(), 2);
    let stray = evidence.observed.members.iter().find(|state| state.member.is_none()).unwrap();
    assert!(cause(stray).1.contains("load balancer"), "{stray:#?}");
    let health = judged(&evidence, &cluster);
    assert_eq!((health.verdict, health.quorum.voters), (ClusterVerdict::Healthy, 1));
}

/// The cause for one endpoint.
async fn only_cause(url: String, tls: TlsFiles, symptom: Option<Symptom>) -> (CauseKind, String) {
    let cluster = configured(vec![url], tls);
    let evidence = query(&cluster, Span::seconds(2)).await;
    assert_eq!(judged(&evidence, &cluster).verdict, ClusterVerdict::Unknown, "{evidence:#?}");
    let (kind, message) = cause(&evidence.observed.members[0]);
    assert_eq!(evidence.observed.members[0].symptom(), symptom, "{message}");
    (kind, message.to_owned())
}

#[tokio::test]
async fn each_endpoint_that_is_not_etcd_has_its_own_cause() {
    let none = TlsFiles::default;
    let hole = Fake::black_hole().await;
    let (kind, message) = only_cause(hole.url("http"), none(), Some(Symptom::Silent)).await;
    assert_eq!(kind, CauseKind::Timeout, "{message}");
    assert!(message.contains("accepted, but no response"), "{message}");

    let garbage = Fake::responding_with(b"\x00\xff\x13garbage that is nothing\n").await;
    let (kind, message) = only_cause(garbage.url("http"), none(), Some(Symptom::NotEtcd)).await;
    assert_eq!(kind, CauseKind::Etcd, "{message}");
    assert!(message.contains("is not etcd"), "{message}");

    let web = Fake::http().await;
    let (kind, message) = only_cause(web.url("http"), none(), Some(Symptom::NotEtcd)).await;
    assert_eq!(kind, CauseKind::Etcd, "{message}");
    assert!(message.contains("HTTP/1 server"), "{message}");

    let free = Port::take();
    let (kind, message) =
        only_cause(format!("http://127.0.0.1:{}", free.number), none(), Some(Symptom::ConnectionRefused)).await;
    assert_eq!(kind, CauseKind::Connect, "{message}");
    assert!(message.contains("connection refused"), "{message}");

    // The kernel has no way for a connection to everybody.
    let (kind, message) = only_cause("http://255.255.255.255:2379".to_owned(), none(), None).await;
    assert_eq!(kind, CauseKind::Connect, "{message}");
    assert_eq!(message, "no route to host (255.255.255.255:2379)");

    let (kind, message) = only_cause("http://no-such-host.invalid:2379".to_owned(), none(), None).await;
    assert_eq!(kind, CauseKind::Dns, "{message}");
}

#[tokio::test]
async fn each_tls_failure_has_its_own_message() {
    let dir = tempfile::tempdir().unwrap();
    let ca = CertificateAuthority::new(dir.path(), "the right authority");
    let other = tempfile::tempdir().unwrap();
    let stranger = CertificateAuthority::new(other.path(), "another authority");
    let trusting = |ca: &CertificateAuthority| TlsFiles { ca: Some(ca.certificate.clone()), ..TlsFiles::default() };
    ca.issue(dir.path(), "good", &["127.0.0.1"]);
    ca.issue_as(dir.path(), "cn-only", &[], "127.0.0.1");
    ca.issue(dir.path(), "elsewhere", &["elsewhere.example"]);
    ca.issue_until(dir.path(), "old", &["127.0.0.1"], "old", (2021, 1, 1));
    let mut cases = Vec::new();
    for (file, tls, words, symptom) in [
        ("good", trusting(&stranger), "unknown authority", Some(Symptom::UnknownCa)),
        ("cn-only", trusting(&ca), "not valid for any names", Some(Symptom::NameMismatch)),
        ("elsewhere", trusting(&ca), "not valid for 127.0.0.1, only for", Some(Symptom::NameMismatch)),
        ("old", trusting(&ca), "has expired (2021-01-01", Some(Symptom::CertificateExpired)),
    ] {
        let server = Fake::tls(dir.path(), file).await;
        cases.push((only_cause(server.url("https"), tls, symptom).await, words));
    }
    let plain = Fake::http().await;
    cases.push((only_cause(plain.url("https"), trusting(&ca), None).await, "try http://"));
    for ((kind, message), words) in cases {
        assert_eq!(kind, CauseKind::Tls, "{message}");
        assert!(message.contains(words), "no `{words}` in: {message}");
    }
}

#[tokio::test]
async fn missing_client_certificate_is_named() {
    let etcds = Etcds::start(DEFAULT_VERSION, 1, true, &[]);
    let cluster = cluster_of(&etcds);
    until(&cluster, "healthy", all_healthy).await;
    let without = TlsFiles { ca: cluster.tls.ca.clone(), ..TlsFiles::default() };
    let (kind, message) = only_cause(etcds.url(0), without, Some(Symptom::ClientCertificateRejected)).await;
    assert_eq!(kind, CauseKind::Tls, "{message}");
    assert!(message.contains("client certificate"), "{message}");
    let (kind, message) =
        only_cause(etcds.url(0).replace("https", "http"), TlsFiles::default(), Some(Symptom::TlsRequired)).await;
    assert_eq!(kind, CauseKind::Tls, "{message}");
    assert!(message.contains("https://"), "{message}");
}
