//! The commands that `health` recommends.

use super::*;

#[test]
fn a_downgrade_that_was_stopped_is_finished_or_taken_back() {
    let mut evidence = evidence(true, vec![row(1), row(2), row(3)]);
    evidence.observed.downgrade_to = Some("3.4".parse().unwrap());
    let told = hints(&judge(&evidence));
    assert!(told.contains("etcdops downgrade --to 3.4") && told.contains("etcdops upgrade --to 3.5.35"), "{told}");
}

#[test]
fn running_but_unreachable_member_gets_no_start_hint() {
    for (state, part) in [(showing(Symptom::Silent, silent(3)), "etcdops restart h3"), (silent(3), "firewalls")] {
        let mut evidence = evidence(true, vec![row(1), row(2), state]);
        assert!(hints(&judge(&evidence)).contains("etcdops recover"));
        evidence.services.insert("h3".to_owned(), Ok(service("active", &[])));
        let reported = hints(&judge(&evidence));
        assert!(reported.contains(part) && !reported.contains("etcdops start"), "{reported}");
    }
}

#[test]
fn a_host_that_is_off_is_switched_on_and_a_member_that_never_started_is_left_to_the_planner() {
    let mut evidence = evidence(true, vec![row(1), row(2), silent(3)]);
    let error = CallError::new(Fault::Timeout, "look at the service", "h3", "ssh: Connection timed out");
    evidence.services.insert("h3".to_owned(), Err(error));
    let reported = hints(&judge(&evidence));
    assert!(reported.contains("power and network of h3") && !reported.contains("etcdops start"), "{reported}");

    let never = Cause::new(CauseKind::Etcd, "it has never started");
    evidence.observed.members[2].role = Some(Role::Unstarted);
    evidence.observed.members[2].cause = Some(never);
    evidence.services.clear();
    let reported = hints(&judge(&evidence));
    assert!(reported.contains("etcdops recover") && !reported.contains("etcdops start"), "{reported}");
}

#[test]
fn members_that_run_and_do_not_find_each_other_are_not_given_up() {
    let expired = |number| showing(Symptom::CertificateExpired, gone(number, CauseKind::Tls, "too old"));
    let all = judge(&evidence(false, vec![expired(1), expired(2), expired(3)]));
    assert!(all.problems()[0].text.contains("have expired"), "{}", hints(&all));
    let mut restarted = evidence(false, vec![expired(1), expired(2), expired(3)]);
    restarted.stalled_endpoints = vec!["http://10.0.0.1:2379".to_owned()];
    let cut = evidence(false, vec![leaderless(1), leaderless(2), refused(3)]);
    for (evidence, part) in [(restarted, "etcdops certs renew h1 h2 h3"), (cut, "etcdops logs h1 h2")] {
        let health = judge(&evidence);
        assert_eq!(health.verdict, ClusterVerdict::NoQuorum);
        assert!(health.problems()[0].hint.to_string().contains(part), "{}", hints(&health));
    }
}

#[test]
fn what_no_host_of_the_inventory_explains_has_a_command_as_well() {
    let strange = MemberState { member: None, ..gone(3, CauseKind::Tls, "its certificate is for another name") };
    let unknown = MemberState { host: None, ..row(4) };
    let nameless = gone(2, CauseKind::Dns, "no such host");
    let mut cluster = cluster();
    cluster.hosts.push(crate::cluster::host::Host::named("h1"));
    let evidence = evidence(true, vec![row(1), nameless, strange, unknown]);
    let hints = hints(&judge_in(&cluster, &evidence));
    for part in ["DNS on this machine", "from `endpoints:`", "under `hosts:` of c"] {
        assert!(hints.contains(part), "no `{part}` in {hints}");
    }
}

#[test]
fn without_a_member_list_a_host_that_had_no_member_is_not_a_voter() {
    let mut evidence = evidence(false, vec![refused(1), refused(2), refused(3), refused(4)]);
    evidence.observed.member_list_known = false;
    let members: Vec<Member> = (1..=3).filter_map(|number| row(number).member).collect();
    for state in &mut evidence.observed.members {
        state.member = None;
    }
    let mut cluster = cluster();
    for number in 1..=4 {
        let mut host = crate::cluster::host::Host::named(&format!("h{number}"));
        host.client_url = Some(format!("http://10.0.0.{number}:2379"));
        cluster.hosts.push(host);
    }
    let around = |voters| Circumstances { now: "2026-11-20T12:00:00Z".parse().unwrap(), inventory: true, voters };
    let guessed = verdict(&evidence, &cluster, around(None));
    assert_eq!((guessed.quorum.voters, guessed.quorum.needed), (4, 3));
    assert!(!hints(&guessed).contains("has 4 voters"), "{}", hints(&guessed));
    let voters = evidence.apply_last_known_members(&cluster, &members);
    let recalled = verdict(&evidence, &cluster, around(voters));
    assert_eq!((recalled.quorum.voters, recalled.quorum.needed), (3, 2));
    assert!(!hints(&recalled).contains("h4"), "{}", hints(&recalled));
}

#[test]
fn for_a_server_that_is_not_etcd_no_log_is_proposed() {
    let mut evidence = evidence(false, vec![showing(Symptom::NotEtcd, gone(1, CauseKind::Etcd, "a web server"))]);
    evidence.observed.member_list_known = false;
    let hints = hints(&judge(&evidence));
    assert!(hints.contains("Check the endpoint http://10.0.0.1:2379"), "{hints}");
    assert!(!hints.contains("etcdops logs"), "{hints}");
}
