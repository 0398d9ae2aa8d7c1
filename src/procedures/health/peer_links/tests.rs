use super::*;
use crate::cluster::member::Id;
use crate::findings::Gap;
use crate::findings::problem::Problem;
use crate::host::service::{NetworkState, PeerLinkState, PeerReply, ProcessState};
use crate::host::settings::{Setting, SettingFrom};
use crate::observe::sample::{assert_contains, member};
use crate::step::membership::tests::with_context;

const CLUSTER: Id = Id(0xc1);

/// Healthy members whose links all work. etcd-1 leads.
struct Case {
    observed: Observed,
    hosts: Vec<(String, ServiceState)>,
}

impl Case {
    fn of(count: u64) -> Self {
        let row = |id| MemberState {
            member: Some(member(id)),
            host: Some(format!("etcd-{id}")),
            standing: MemberHealth::Healthy,
            leader: Some(Id(1)),
            ..MemberState::default()
        };
        let members = (1..=count).map(row).collect();
        let observed = Observed { cluster_id: Some(CLUSTER), leader: Some(Id(1)), members, ..Observed::default() };
        let host = |id| {
            let name = format!("etcd-{id}");
            let link = |url| PeerLinkState { url, address: None, reply: PeerReply::Etcd(CLUSTER) };
            let listens = Setting { value: "http://0.0.0.0:2380".to_owned(), from: SettingFrom::Flag };
            let mut service = ServiceState {
                process: ProcessState { main_pid: Some(7), ..ProcessState::default() },
                settings: [("listen-peer-urls".to_owned(), listens)].into(),
                network: NetworkState {
                    peer_links: (1..=count)
                        .filter(|other| *other != id)
                        .flat_map(|other| member(other).peer_urls)
                        .map(link)
                        .collect(),
                    ..NetworkState::default()
                },
                ..ServiceState::default()
            };
            service.start_environment.addresses = Some(vec![format!("10.0.0.{id}").parse().unwrap()]);
            (name, service)
        };
        Self { hosts: (1..=count).map(host).collect(), observed }
    }

    fn link(&mut self, from: usize, to: usize) -> &mut PeerLinkState {
        let url = format!("http://etcd-{to}:2380");
        self.hosts[from - 1].1.network.peer_links.iter_mut().find(|link| link.url == url).unwrap()
    }

    fn fail(mut self, links: &[(usize, usize)], fault: &LinkFault) -> Self {
        for (from, to) in links {
            self.link(*from, *to).reply = PeerReply::Failed(fault.clone());
        }
        self
    }

    fn checked(&self) -> (Links, Vec<CheckResult>) {
        let mut found = None;
        with_context(|context| found = Some(check(context.cluster, &self.observed, &self.hosts)));
        found.unwrap()
    }

    /// The only problem, with its hosts.
    #[track_caller]
    fn problem(&self) -> (Problem, Vec<String>) {
        let mut failed = self.checked().1.into_iter().filter_map(|result| match result.outcome {
            Outcome::Failed(problem) => Some((problem, result.hosts)),
            Outcome::Passed | Outcome::NotChecked(_) => None,
        });
        let first = failed.next().expect("a problem");
        assert_eq!(failed.next(), None);
        first
    }
}

#[test]
fn working_links_pass_explicitly() {
    for count in 1..=5 {
        let (_, results) = Case::of(count).checked();
        assert!(matches!(results[..], [CheckResult { outcome: Outcome::Passed, .. }]), "{results:?}");
    }
}

#[test]
fn a_cut_link_names_the_member_that_must_not_stop() {
    let (problem, _) = Case::of(3).fail(&[(2, 3), (3, 2)], &LinkFault::TimedOut).problem();
    assert_eq!(problem.code, Code::PeerLinkDown);
    assert_eq!(
        problem.text,
        "etcd-2 and etcd-3 cannot reach each other on port 2380. The cluster loses quorum if etcd-1 stops."
    );
    let (problem, _) = Case::of(5).fail(&[(2, 3), (3, 2)], &LinkFault::TimedOut).problem();
    assert_eq!(problem.text, "etcd-2 and etcd-3 cannot reach each other on port 2380.");
}

#[test]
fn a_closed_port_is_one_problem_and_lowers_the_tolerance() {
    let (problem, _) = Case::of(3).fail(&[(1, 3), (2, 3)], &LinkFault::Refused).problem();
    assert_contains(&problem.text, "etcd-1 and etcd-2 cannot reach etcd-3 on port 2380. Connections are refused.");
    assert_contains(&problem.text, "The cluster loses quorum if etcd-1 or etcd-2 stops.");
    assert_eq!(problem.code, Code::PeerLinkDown, "etcd-3 may be restarted");
}

#[test]
fn an_expired_certificate_is_one_problem_and_forbids_a_restart() {
    let case = Case::of(3).fail(&[(1, 2), (3, 2)], &LinkFault::Expired).fail(&[(2, 1), (2, 3)], &LinkFault::Rejected);
    let (problem, hosts) = case.problem();
    assert_eq!((problem.code, hosts), (Code::MemberIsolated, vec!["etcd-2".to_owned()]));
    assert_contains(&problem.text, "etcd-2 is cut off from etcd-1 and etcd-3");
    assert_eq!(problem.hint.to_string(), "etcdops certs renew etcd-2");
}

#[test]
fn a_changed_ca_file_forbids_a_restart_although_incoming_links_work() {
    let (problem, hosts) = Case::of(3).fail(&[(2, 1), (2, 3)], &LinkFault::Untrusted).problem();
    assert_eq!((problem.code, hosts), (Code::MemberIsolated, vec!["etcd-2".to_owned()]));
}

#[test]
fn a_url_that_leads_elsewhere_fails_although_etcd_responds() {
    let mut case = Case::of(3);
    case.link(1, 2).address = "10.0.0.2".parse().ok();
    case.link(1, 3).address = "192.0.2.3".parse().ok();
    case.link(2, 3).address = "10.0.0.1".parse().ok();
    assert_contains(&case.problem().0.text, "http://etcd-3:2380 (10.0.0.1) leads to etcd-1.");
    case.link(2, 3).address = "127.0.1.1".parse().ok();
    assert_contains(&case.problem().0.text, "leads to etcd-2.");
    let mut case = Case::of(3);
    case.link(2, 3).reply = PeerReply::Etcd(Id(9));
    assert_contains(&case.problem().0.text, "another etcd cluster");
}

#[test]
fn a_cut_link_to_the_leader_explains_a_member_without_one() {
    let mut case = Case::of(3).fail(&[(1, 3), (3, 1)], &LinkFault::TimedOut);
    case.observed.members[2].standing = MemberHealth::Unhealthy;
    case.observed.members[2].leader = None;
    let (problem, _) = case.problem();
    assert_eq!(problem.code, Code::PeerLinkDown);
    assert_contains(&problem.text, "This leaves etcd-3 without a leader.");
}

#[test]
fn a_member_that_is_down_is_not_tested() {
    let mut case = Case::of(3).fail(&[(1, 3), (2, 3)], &LinkFault::Refused);
    case.observed.members[2].standing = MemberHealth::Unreachable;
    assert_eq!(responsive_members(&case.observed).map(member_label).collect::<Vec<_>>(), ["etcd-1", "etcd-2"]);
    assert!(case.checked().1.iter().all(|result| result.outcome == Outcome::Passed));
}

#[test]
fn links_from_a_host_that_did_not_respond_are_not_checked() {
    let mut case = Case::of(3);
    case.hosts.truncate(1);
    let (links, _) = case.checked();
    let up = ["etcd-1", "etcd-2", "etcd-3"];
    assert!(matches!(links.quorum_without(&up, &["etcd-3"], 2), Outcome::NotChecked(Gap::Unavailable(_))));
    assert!(matches!(links.quorum_without(&up, &["etcd-1"], 2), Outcome::NotChecked(Gap::Failed(_))));
}
