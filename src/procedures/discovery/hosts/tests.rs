use super::*;
use crate::cluster::member::Id;
use crate::cluster::observed::MemberState;
use crate::host::service::UnitState;

fn member(name: &str, host: &str) -> Member {
    Member {
        id: Id(1),
        name: name.to_owned(),
        peer_urls: vec![format!("https://{host}:2380")],
        client_urls: vec![format!("https://{host}:2379")],
        learner: false,
    }
}

fn tls_policy() -> UrlPolicy {
    UrlPolicy::of(&ClusterConfig { endpoints: vec!["https://etcd-1:2379".to_owned()], ..ClusterConfig::default() })
}

fn response(ssh: &str) -> (String, ServiceResponse) {
    (
        ssh.to_owned(),
        Ok(Box::new(ServiceState {
            unit: UnitState { exists: true, ..UnitState::default() },
            ..ServiceState::default()
        })),
    )
}

/// The hosts of these members, if ssh reaches each under its first name.
fn found(members: Vec<Member>) -> Vec<FoundHost> {
    let seen = |member| MemberState { member: Some(member), ..MemberState::unreachable("") };
    let observed = Observed { members: members.into_iter().map(seen).collect(), ..Observed::default() };
    let mut found: Vec<FoundHost> = Vec::new();
    for one in wanted(&observed, &[]) {
        let responses = vec![response(&one.names[0])];
        let next = from_responses(one, responses, &|name| found.iter().all(|other| other.name != name));
        found.push(next);
    }
    found
}

#[test]
fn only_hosts_that_their_endpoint_does_not_describe_are_listed() {
    let mut all = found(vec![member("m1", "etcd-1.example.org"), member("etcd-2", "10.0.0.2")]);
    let spare = FoundHost {
        member: None,
        name: "etcd-9".to_owned(),
        ssh: Ok("etcd-9".to_owned()),
        service: None,
        no_sudo: None,
        certificate: None,
        is_unmanaged: false,
    };
    all.push(spare);
    let lines = lines(&all, &BTreeMap::new(), &tls_policy());
    let line = |name: &str, key, value: &str| HostLine {
        name: name.to_owned(),
        keys: vec![(key, value.to_owned())],
        unit: None,
        unsure: None,
    };
    assert_eq!(
        lines,
        [line("etcd-2", "client_url", "https://10.0.0.2:2379"), line("etcd-9", "peer_url", "https://etcd-9:2380")]
    );
}

#[test]
fn a_member_cannot_give_ssh_an_option() {
    assert_eq!(names_of(&member("-oProxyCommand=x", "10.0.0.1"), true), ["10.0.0.1"]);
    assert_eq!(names_of(&member("m", "10.0.0.1"), true), ["m", "10.0.0.1"]);
    assert_eq!(names_of(&member("m", "etcd-1"), true), ["etcd-1", "m"]);
}

#[test]
fn each_host_has_a_valid_name_of_its_own_whatever_its_member_is_called() {
    let members = vec![
        member("infra0", "10.0.0.1"),
        member("infra0", "10.0.0.2"),
        member("Rack 3: node #7", "10.0.0.3"),
        member("one", "box"),
        member("two", "box"),
    ];
    let found = found(members);
    let names: Vec<&str> = found.iter().map(|one| one.name.as_str()).collect();
    assert_eq!(names, ["10.0.0.1", "10.0.0.2", "10.0.0.3", "box", "two"]);
    let draft = ClusterDraft {
        name: "c".to_owned(),
        endpoints: vec!["https://10.0.0.1:2379".to_owned()],
        hosts: lines(&found, &BTreeMap::new(), &tls_policy()),
        ..ClusterDraft::default()
    };
    assert_eq!(draft.cluster().map(|cluster| cluster.name), Ok("c".to_owned()));
}

#[test]
fn a_host_whose_sudo_wants_a_password_is_reached_by_ssh() {
    let refused = CallError::new(Fault::Sudo, "look", "etcd-2", "sudo: a password is required");
    let one =
        WantedHost { member: Some(member("etcd-2", "10.0.0.2")), names: vec!["etcd-2".to_owned()], certificate: None };
    let found = from_responses(one, vec![("etcd-2".to_owned(), Err(refused.clone()))], &|_| true);
    assert_eq!((found.ssh.as_deref(), found.no_sudo.as_ref()), (Ok("etcd-2"), Some(&refused)));
    assert_eq!(
        lines(&[found], &BTreeMap::new(), &tls_policy())[0].unsure,
        None,
        "the next command may have the password"
    );
}

#[test]
fn no_host_of_a_tls_cluster_gets_a_plain_client_url() {
    let (mut both, mut plain) = (member("etcd-2", "10.0.0.2"), member("etcd-3", "10.0.0.3"));
    both.client_urls.insert(0, "http://10.0.0.2:2378".to_owned());
    plain.client_urls = vec!["http://10.0.0.3:2378".to_owned()];
    let lines = lines(&found(vec![both, plain]), &BTreeMap::new(), &tls_policy());
    assert_eq!(lines[0].keys, [("client_url", "https://10.0.0.2:2379".to_owned())]);
    assert_eq!(lines[1].keys, [("peer_url", "https://10.0.0.3:2380".to_owned())]);
    assert!(lines[1].unsure.as_ref().unwrap().contains("no https://"));
}
