//! Causes that show in the recent logs of a running member and of its peers.

use std::collections::BTreeMap;

use super::*;
use crate::cluster::host::ClusterConfig;
use crate::cluster::inventory::ClusterEntry;
use crate::cluster::member::{Id, Member};
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::host::service::{ActiveState, ProcessState, UnitState};
use crate::host::settings::container::Container;
use crate::op::host::search_log::{RecentLine, RecentLog};

const WRONG_ADDRESS: &str = r#"{"level":"warn","msg":"rejected connection on peer endpoint","remote-addr":"10.0.0.113:39948","server-name":"etcd-1","dns-names":["etcd-3"],"error":"tls: \"10.0.0.113\" does not match any of DNSNames [\"etcd-3\"]"}"#;
const TIMEOUT: &str = r#"{"level":"warn","msg":"prober detected unhealthy status","remote-peer-id":"a1a1","error":"dial tcp 10.0.0.1:2380: i/o timeout"}"#;

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "no `{part}` in {text}");
}

fn member(number: u64) -> Member {
    Member {
        id: Id(0xa0a0 + number * 0x101),
        name: format!("etcd-{number}"),
        peer_urls: vec![format!("http://etcd-{number}:2380")],
        client_urls: vec![format!("http://etcd-{number}:2379")],
        learner: false,
    }
}

/// Three members, of which etcd-3 runs and is not healthy.
struct Fixture {
    cluster: ClusterConfig,
    observed: Observed,
    service: ServiceState,
    logs: BTreeMap<&'static str, RecentLog>,
}

impl Fixture {
    fn new() -> Self {
        let row = |number: u64| MemberState {
            member: Some(member(number)),
            host: Some(format!("etcd-{number}")),
            standing: if number == 3 { MemberHealth::Unhealthy } else { MemberHealth::Healthy },
            ..MemberState::unreachable(&format!("http://etcd-{number}:2379"))
        };
        let members = (1..=3).map(row).collect();
        Self {
            cluster: ClusterEntry::empty("c").config,
            observed: Observed { quorum_verified: true, member_list_known: true, members, ..Observed::default() },
            service: ServiceState {
                unit: UnitState { active: ActiveState::Active, ..with_log(&[]).unit },
                process: ProcessState { main_pid: Some(7), age: Some(600), ..with_log(&[]).process },
                ..with_log(&[])
            },
            logs: BTreeMap::new(),
        }
    }

    fn logs(mut self, host: &'static str, age: u64, lines: &[&str]) -> Self {
        let lines = lines.iter().map(|text| RecentLine { age, text: (*text).to_owned() });
        self.logs.entry(host).or_default().lines.extend(lines);
        self
    }

    fn set(mut self, key: &str, value: &str) -> Self {
        self.service.settings.insert(key.to_owned(), Setting { value: value.to_owned(), from: SettingFrom::Flag });
        self
    }

    fn case(&self) -> Investigation<'_> {
        let party = |host: &'static str| MemberEvidence {
            log: self.logs.get(host),
            ..MemberEvidence::from_observed(host, &self.observed)
        };
        let subject = MemberEvidence { service: Some(&self.service), ..party("etcd-3") };
        Investigation {
            cluster: &self.cluster,
            observed: &self.observed,
            subject,
            others: vec![party("etcd-1"), party("etcd-2")],
        }
    }

    fn cause(&self) -> Option<Explanation> {
        let found = self.case().cause()?;
        Some(Explanation {
            text: found.text.replace(HOST, "etcd-3"),
            hint: fill_member_hint(&found.hint, "etcd-3", "e3"),
            ..found
        })
    }
}

#[test]
fn a_rejection_is_found_in_the_log_of_a_peer() {
    let found = Fixture::new().logs("etcd-3", 1, &[TIMEOUT]).logs("etcd-1", 1, &[WRONG_ADDRESS; 3]).cause().unwrap();
    assert_contains(&found.text, "etcd-1 rejects etcd-3, which connects from an address");
    assert_contains(
        &found.evidence.unwrap(),
        "Log of etcd-1: rejected connection on peer endpoint: tls: \"10.0.0.113\"",
    );
    assert_contains(&found.hint.to_string(), "peer certificate of etcd-3");
    assert!(found.is_permanent);
}

#[test]
fn the_holder_of_an_expired_certificate_is_named_whichever_end_logs_it() {
    let line = |id: &str| {
        format!("health check for peer {id} could not connect: x509: certificate has expired or is not yet valid")
    };
    let hint = |fixture: Fixture| fixture.cause().unwrap().hint.to_string();
    assert!(hint(Fixture::new().logs("etcd-2", 1, &[&line("a3a3")])).ends_with("etcdops certs renew etcd-3"));
    assert!(hint(Fixture::new().logs("etcd-3", 1, &[&line("a2a2")])).ends_with("etcdops certs renew etcd-2"));
}

#[test]
fn a_timeout_is_a_cause_but_not_a_permanent_one() {
    let found = Fixture::new().logs("etcd-3", 1, &[TIMEOUT]).cause().unwrap();
    assert_eq!((found.text.as_str(), found.is_permanent), ("etcd-3 cannot connect to the peer port of etcd-1", false));
}

#[test]
fn messages_about_others_and_repaired_faults_are_not_blamed() {
    let other = WRONG_ADDRESS.replace("etcd-3", "etcd-33");
    assert_eq!(Fixture::new().logs("etcd-1", 1, &[other.as_str(); 3]).cause(), None, "another host");
    assert_eq!(Fixture::new().logs("etcd-1", 1, &[WRONG_ADDRESS]).cause(), None, "a single connection");
    let active = r#"{"level":"info","msg":"peer became active","peer-id":"a3a3"}"#;
    assert_eq!(Fixture::new().logs("etcd-1", 9, &[WRONG_ADDRESS; 3]).logs("etcd-1", 1, &[active]).cause(), None);
    assert_eq!(Fixture::new().logs("etcd-3", 1, &[TIMEOUT, "raft.node: a3a3 elected leader a1a1"]).cause(), None);

    let mut restarted = Fixture::new().logs("etcd-1", 9, &[WRONG_ADDRESS; 3]);
    restarted.service.process.age = Some(5);
    assert_eq!(restarted.cause(), None, "logged before the restart");

    let mut peer_is_down = Fixture::new().logs("etcd-3", 1, &[TIMEOUT]);
    peer_is_down.observed.members[0].standing = MemberHealth::Unreachable;
    assert_eq!(peer_is_down.cause(), None);
}

#[test]
fn a_message_that_is_no_longer_repeated_is_not_permanent() {
    assert!(!Fixture::new().logs("etcd-1", 30, &[WRONG_ADDRESS; 3]).cause().unwrap().is_permanent);
}

#[test]
fn a_running_member_is_restarted_and_not_started() {
    let found =
        Fixture::new().logs("etcd-3", 1, &["write /d/member/snap/tmp: no space left on device"]).cause().unwrap();
    assert_eq!(found.hint.to_string(), "Free disk space on etcd-3, then run: etcdops restart etcd-3");
}

#[test]
fn a_listener_with_another_scheme_is_a_permanent_cause() {
    let reason = |key, value| Fixture::new().set(key, value).cause().map(|found| (found.reason, found.is_permanent));
    assert_eq!(reason("listen-client-urls", "https://0.0.0.0:2379"), Some((Reason::EndpointWrong, true)));
    assert_eq!(reason("listen-peer-urls", "https://10.0.0.3:2380"), Some((Reason::PeerUrlWrong, true)));
    assert_eq!(reason("listen-client-urls", "https://127.0.0.1:2379,http://10.0.0.3:2379"), None);
    assert_eq!(reason("listen-client-urls", "https://10.0.0.3:12379"), None, "a proxy may have the endpoint");
}

#[test]
fn an_unknown_cause_comes_with_the_evidence() {
    let fixture =
        Fixture::new().logs("etcd-3", 1, &[r#"{"level":"warn","msg":"something new"}"#]).logs("etcd-1", 1, &[]);
    assert_eq!(fixture.cause(), None);
    assert_eq!(
        fixture.case().evidence().unwrap(),
        "The service is active. The logs of etcd-3, etcd-1 have no known error. Last warning: something new"
    );
}

#[test]
fn a_join_that_failed_is_explained_by_the_one_rejection_that_a_peer_logged() {
    let mut fixture = Fixture::new().logs("etcd-1", 300, &[WRONG_ADDRESS]);
    fixture.service = with_log(&["cannot fetch cluster info from peer urls: could not retrieve cluster information"]);
    let found = fixture.cause().unwrap();
    assert_contains(&found.text, "etcd-1 rejects etcd-3");
    assert!(found.hint.to_string().ends_with("then run: etcdops start etcd-3"), "{}", found.hint);
    fixture.logs.clear();
    assert_contains(&fixture.cause().unwrap().text, "member list from no other member");
}

#[test]
fn a_member_that_has_committed_more_than_the_cluster_is_not_replaced() {
    let state = "newRaft a3a3 [peers: [], term: 2, commit: 230, applied: 0, lastindex: 230, lastterm: 2]";
    let with_cluster_at = |index| {
        let mut fixture = Fixture::new();
        fixture.service.logs.last = vec![state.to_owned()];
        fixture.observed.members[0].raft_index = Some(index);
        fixture.cause()
    };
    let found = with_cluster_at(130).unwrap();
    assert_eq!((found.reason, found.is_permanent), (Reason::AheadOfCluster, true));
    assert_eq!(with_cluster_at(230), None);
}

#[test]
fn the_network_is_not_blamed_while_a_container_starts() {
    let mut fixture = Fixture::new().logs("etcd-3", 1, &[TIMEOUT]);
    fixture.service.config = ConfigState { container: Some(Container::default()), ..ConfigState::default() }.into();
    assert_eq!(fixture.cause().unwrap().reason, Reason::LinkFails);
    (fixture.service.process.main_pid, fixture.service.process.age) = (None, None);
    let found = fixture.cause().unwrap();
    assert_contains(&found.text, "has not opened its ports yet");
    assert!(!found.is_permanent);
}
