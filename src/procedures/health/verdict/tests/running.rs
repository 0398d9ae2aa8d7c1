//! Members that run and do not work.

use super::*;
use crate::host::service::ProcessState;

fn running(active: &str) -> ServiceState {
    ServiceState { process: ProcessState { main_pid: Some(7), ..service(active, &[]).process }, ..service(active, &[]) }
}

#[test]
fn a_member_that_ignores_clients_may_still_vote_and_its_cause_is_unknown() {
    let mute =
        MemberState { standing: MemberHealth::Unhealthy, ..gone(3, CauseKind::Etcd, "the client port is silent") };
    let mut evidence = evidence(true, vec![row(1), row(2), mute]);
    evidence.stalled_endpoints = vec!["http://10.0.0.3:2379".to_owned()];
    evidence.services.insert("h3".to_owned(), Ok(running("active")));
    assert_contains(&hints(&judge(&evidence)), "It may still vote. The cause is unknown. The service is active.");
    evidence.services.insert("h3".to_owned(), Ok(running("activating")));
    let starting = hints(&judge(&evidence));
    assert!(!starting.contains("vote") && starting.contains("The service is activating"), "{starting}");
}

#[test]
fn members_that_run_with_another_scheme_are_not_called_off() {
    let lost = |number| gone(number, CauseKind::Connect, "the connection was closed");
    let mut evidence = evidence(false, vec![lost(1), leaderless(2), lost(3)]);
    for host in ["h1", "h3"] {
        let urls = Setting { value: "https://0.0.0.0:2379".to_owned(), from: SettingFrom::Flag };
        let settings = [("listen-client-urls".to_owned(), urls)].into();
        evidence.services.insert(host.to_owned(), Ok(ServiceState { settings, ..running("active") }));
    }
    let message = hints(&judge(&evidence));
    assert_contains(&message, "e1 and e3 are unreachable: etcd is running and serves clients over https");
    assert!(message.contains("Use https in the inventory") && !message.contains("firewall"), "{message}");
}

#[test]
fn a_cut_link_is_the_cause_of_a_lost_quorum() {
    let mut evidence = evidence(false, vec![leaderless(1), leaderless(2), refused(3)]);
    for (from, to) in [("h1", "h2"), ("h2", "h1")] {
        evidence.services.insert(from.to_owned(), Ok(running("active")));
        let failed = crate::findings::Outcome::Failed("timed out".to_owned());
        evidence.links.tested.insert((from.to_owned(), to.to_owned()), failed);
    }
    let message = hints(&judge(&evidence));
    assert!(message.contains("h1 and h2 cannot reach each other") && !message.contains("unknown"), "{message}");
}
