//! A cluster with users and passwords, looked at without and with credentials.

use std::time::Instant;

use etcdops::base::duration::Span;
use etcdops::base::secret::Secret;
use etcdops::cluster::observed::CauseKind;
use etcdops::observe::{Depth, Evidence, observe_with_evidence};
use etcdops::op::{Call, CallTarget, EtcdOp, EtcdResponse, NoProgress, Reply};
use etcdops::procedures::health::verdict::ClusterVerdict;
use etcdops::transport::Transport;
use etcdops::transport::etcd::Credentials;

use super::{all_healthy, cause, cluster_of, judged, query, transport, until};
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::fakes::Fake;

fn with_auth(etcds: &Etcds) {
    etcds.control(0, &["user", "add", "root:secret"]);
    etcds.control(0, &["user", "grant-role", "root", "root"]);
    etcds.control(0, &["auth", "enable"]);
}

/// An eavesdropper would get the password.
#[tokio::test]
async fn a_member_that_also_advertises_a_url_without_tls_gets_no_password_there() {
    let mut etcds = Etcds::start(DEFAULT_VERSION, 1, true, &[]);
    let cluster = cluster_of(&etcds);
    until(&cluster, "healthy", all_healthy).await;
    with_auth(&etcds);
    let (wire, heard) = Fake::recording().await;
    etcds.kill(0);
    etcds.nodes[0].advertised = Some(format!("{},{}", etcds.url(0), wire.url("http")));
    etcds.start_again(0);
    let credentials = Credentials { user: "root".to_owned(), password: Secret::new("secret".to_owned()) };
    let known = transport(&cluster, Some(credentials));
    let deadline = Instant::now() + std::time::Duration::from_secs(30);
    loop {
        let evidence = observe_with_evidence(&cluster, &known, Span::seconds(4), Depth::Thorough).await;
        assert!(evidence.observed.members.len() <= 1, "{evidence:#?}");
        let mut members = evidence.observed.members.iter().filter_map(|state| state.member.as_ref());
        if members.any(|member| member.client_urls.len() == 2) {
            break;
        }
        assert!(Instant::now() < deadline, "the second URL was never advertised");
    }
    assert_eq!(*heard.lock().unwrap(), b"", "the member was contacted without TLS");

    // A call that names this URL is sent, but without the password.
    let to = CallTarget::Etcd { endpoint: wire.url("http"), op: EtcdOp::LinearizableRead };
    let call = Call { to, timeout: Span::seconds(2) };
    while heard.lock().unwrap().is_empty() {
        assert!(Instant::now() < deadline, "nothing arrived at the other URL");
        assert!(known.perform(&call, &NoProgress).await.is_err());
    }
    let heard = heard.lock().unwrap();
    let message = String::from_utf8_lossy(&heard);
    assert!(!message.contains("secret"), "{message}");
}

/// A learner accepts no login. The status of etcd 3.4 needs none, so the voter is known but has not been logged in to.
#[tokio::test]
async fn a_learner_can_be_queried_before_any_login_to_a_voter() {
    let mut etcds = Etcds::start("3.4.23", 1, false, &[]);
    until(&cluster_of(&etcds), "healthy", all_healthy).await;
    etcds.control(0, &["put", "key", "value"]);
    with_auth(&etcds);
    let learner = etcds.prepare("e2");
    let peer_url = etcds.peer_url(learner);
    etcds.control(0, &["--user=root:secret", "member", "add", "e2", "--learner", "--peer-urls", &peer_url]);
    etcds.start_again(learner);
    let cluster = cluster_of(&etcds);
    until(&cluster, "the learner responds", all_healthy).await;

    let credentials = Credentials { user: "root".to_owned(), password: Secret::new("secret".to_owned()) };
    let transport = transport(&cluster, Some(credentials));
    let call = |index, op| Call { to: CallTarget::Etcd { endpoint: etcds.url(index), op }, timeout: Span::seconds(30) };
    transport.perform(&call(0, EtcdOp::Status), &NoProgress).await.unwrap();
    let counted = transport.perform(&call(learner, EtcdOp::CountKeys { revision: 0 }), &NoProgress).await;

    assert!(matches!(counted, Ok(Reply::Etcd(EtcdResponse::Counted { keys: 1, .. }))), "{counted:?}");
}

/// Each row says that it is a matter of who asks, and nothing that is secret.
#[track_caller]
fn all_denied(evidence: &Evidence, words: &str) {
    for state in &evidence.observed.members {
        let (kind, message) = cause(state);
        assert_eq!(kind, CauseKind::Auth, "{message}");
        assert!(message.starts_with(words) && !message.contains("guessed"), "{message}");
    }
}

#[tokio::test]
async fn quorum_is_verified_without_credentials_and_only_if_it_exists() {
    for version in ["3.3.25", "3.4.23", "3.5.30", "3.6.16", "3.7.3"] {
        let etcds = Etcds::start(version, 3, false, &[]);
        let cluster = cluster_of(&etcds);
        until(&cluster, "healthy", all_healthy).await;
        if version == "3.3.25" {
            etcds.control(0, &["role", "add", "root"]);
        }
        with_auth(&etcds);
        let evidence = query(&cluster, Span::seconds(10)).await;
        let health = judged(&evidence, &cluster);
        assert!(evidence.observed.quorum_verified, "{version}: {evidence:#?}");
        assert!(matches!(health.verdict, ClusterVerdict::Healthy | ClusterVerdict::Degraded), "{version} {health:#?}");

        let user = |password: &str| Credentials { user: "root".to_owned(), password: Secret::new(password.to_owned()) };
        let known = transport(&cluster, Some(user("secret")));
        let whole = observe_with_evidence(&cluster, &known, Span::seconds(10), Depth::Thorough).await;
        assert_eq!(judged(&whole, &cluster).verdict, ClusterVerdict::Healthy, "{version}: {whole:#?}");
        assert!(whole.observed.members.iter().all(|state| state.revision.is_some()));

        // Up to 3.4 the status needs no login.
        if !["3.3.25", "3.4.23"].contains(&version) {
            all_denied(&evidence, "etcdserver: user name is empty");
            let wrong = transport(&cluster, Some(user("guessed")));
            let denied = observe_with_evidence(&cluster, &wrong, Span::seconds(10), Depth::Thorough).await;
            all_denied(&denied, "login failed: etcdserver: authentication failed");
        }

        etcds.freeze(1);
        etcds.freeze(2);
        let timeout = Span::seconds(4);
        // The first look may still catch the old leader's last moments.
        until(&cluster, "the quorum is gone", |observed| !observed.quorum_verified).await;
        let evidence = query(&cluster, timeout).await;
        assert!(!evidence.observed.quorum_verified, "{version}: a denied read proved a quorum that is not there");
        // Logins fail now: calls without credentials still show it.
        let known =
            observe_with_evidence(&cluster, &transport(&cluster, Some(user("secret"))), timeout, Depth::Thorough).await;
        for (whose, evidence) in [("nobody", &evidence), ("root", &known)] {
            let health = judged(evidence, &cluster);
            assert_eq!(health.verdict, ClusterVerdict::NoQuorum, "{version}, seen by {whose}: {evidence:#?}");
        }
        etcds.thaw(1);
        etcds.thaw(2);
    }
}
