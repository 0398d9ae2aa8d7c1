//! One cause is one line with one hint.

use super::*;
use crate::backup_list::samples::sample;
use crate::backup_list::{BackupList, StoredBackup};
use crate::host::service::UnitState;
use crate::observe::losses::{LossKind, UnexplainedLoss};
use crate::observe::record::LastKnown;

#[test]
fn hosts_that_are_off_are_switched_on_and_not_given_up() {
    let health = judge(&evidence(false, vec![leaderless(1), silent(2), silent(3)]));
    assert_eq!(health.problems().len(), 1, "one cause, one line: {}", hints(&health));
    let hint = &health.problems()[0].hint.to_string();
    assert!(hint.contains("If they are powered off, start one of them"), "{hint}");
}

#[test]
fn stale_peer_addresses_are_not_data_loss() {
    let moved = evidence(false, vec![leaderless(1), leaderless(2), leaderless(3)]);
    let mut cluster = cluster();
    for number in 1..=3 {
        let mut host = crate::cluster::host::Host::named(&format!("h{number}"));
        host.peer_url = Some(format!("http://10.0.1.{number}:2380"));
        cluster.hosts.push(host);
    }
    let health = judge_in(&cluster, &moved);
    let text = &health.problems()[0].text;
    assert_contains(text, "still use the peer URLs http://10.0.0.1:2380, http://10.0.0.2:2380");
    assert_eq!(health.problems()[0].hint.to_string(), "etcdops recover");
    for number in 1..=3 {
        cluster.hosts[number - 1].peer_url = Some(format!("http://10.0.0.{number}:2380/"));
    }
    let met = judge_in(&cluster, &moved);
    assert!(met.problems()[0].hint.to_string().contains("etcdops logs"), "{}", hints(&met));
}

/// Without a quorum no start ends, so that systemd ends etcd every 90 s: the cause stays the same while no port is open.
#[test]
fn a_start_that_systemd_ends_too_often_waits_for_the_other_members() {
    let mut evidence = evidence(false, vec![refused(1), refused(2), refused(3)]);
    let mut cluster = cluster();
    for number in 1..=3 {
        let mut host = crate::cluster::host::Host::named(&format!("h{number}"));
        host.peer_url = Some(format!("http://10.0.1.{number}:2380"));
        let ended = service("activating", &["etcd.service: start operation timed out. Terminating."]);
        let between_two_starts =
            ServiceState { unit: UnitState { sub: "auto-restart".to_owned(), ..ended.unit }, ..ended };
        evidence.services.insert(host.name.clone(), Ok(between_two_starts));
        cluster.hosts.push(host);
    }
    let health = judge_in(&cluster, &evidence);
    assert_eq!(health.verdict, ClusterVerdict::NoQuorum, "{}", hints(&health));
    assert_contains(&health.problems()[0].text, "still use the peer URLs http://10.0.0.1:2380");
    assert_eq!(health.problems().len(), 1, "{}", hints(&health));
}

#[test]
fn ssh_that_leads_to_another_member_is_reported_with_the_line_to_correct() {
    let mut cluster = cluster();
    cluster.hosts = ["h1", "h2", "h3"].map(crate::cluster::host::Host::named).to_vec();
    let evidence = evidence(true, vec![row(1), refused(2), row(3)]);
    let url = Setting { value: "http://10.0.0.3:2380".to_owned(), from: SettingFrom::Flag };
    let settings = [("initial-advertise-peer-urls".to_owned(), url)].into();
    let there = ServiceState { settings, ..service("active", &[]) };
    let problems =
        crate::procedures::health::next_start::problems(&cluster, &[("h2".to_owned(), there)], &evidence.observed);
    let found = problems.iter().find(|problem| problem.text.starts_with("ssh to h2"));
    assert_contains(&found.unwrap().hint.to_string(), "h2: {ssh: 10.0.0.2}");
}

#[test]
fn endpoints_whose_names_are_unknown_are_there_all_the_same() {
    let nameless = |number| MemberState { member: None, ..gone(number, CauseKind::Dns, "no such host") };
    let mut evidence = evidence(false, vec![nameless(1), nameless(2)]);
    evidence.observed.member_list_known = false;
    let elsewhere: Vec<Member> = (7..=8).filter_map(|number| row(number).member).collect();
    let _ = evidence.apply_last_known_members(&cluster(), &elsewhere);
    let health = judge(&evidence);
    assert_eq!(health.problems().len(), 1, "{}", hints(&health));
    assert_contains(&health.problems()[0].text, "Cannot resolve the host name of any endpoint");
}

#[test]
fn certificates_that_end_on_one_day_are_one_warning() {
    let ending = |number, end: &str| MemberState { certificate_not_after: end.parse().ok(), ..row(number) };
    let same = "2026-12-01T12:00:00Z";
    let later = ending(3, "2026-12-05T12:00:00Z");
    let health = judge(&evidence(true, vec![ending(1, same), ending(2, same), later]));
    let reported: Vec<&str> = health.report.problems().map(|problem| problem.text.as_str()).collect();
    assert_eq!(
        reported,
        [
            "The server certificates of e1 and e2 expire in 11 days (2026-12-01T12:00:00Z).",
            "The server certificate of e3 expires in 15 days (2026-12-05T12:00:00Z).",
        ]
    );
}

#[test]
fn a_valid_certificate_is_not_reported_together_with_an_expired_one() {
    let expiring = |number, end: &str| MemberState { certificate_not_after: end.parse().ok(), ..row(number) };
    let ten_days_ago = expiring(1, "2026-11-10T12:00:00Z");
    let an_hour_ago = expiring(2, "2026-11-20T11:00:00Z");
    let in_eight_hours = expiring(3, "2026-11-20T20:00:00Z");

    let health = judge(&evidence(true, vec![ten_days_ago, an_hour_ago, in_eight_hours]));

    let reported: Vec<&str> = health.report.problems().map(|problem| problem.text.as_str()).collect();
    assert_eq!(
        reported,
        [
            "The server certificate of e1 expired 10 days ago (2026-11-10T12:00:00Z).",
            "The server certificate of e2 expired 1 day ago (2026-11-20T11:00:00Z).",
            "The server certificate of e3 expires today (2026-11-20T20:00:00Z).",
        ]
    );
}

#[test]
fn shared_fault_is_reported_once() {
    let denied = |number| MemberState {
        standing: MemberHealth::Healthy,
        ..gone(number, CauseKind::Auth, "etcdserver: user name is empty")
    };
    let health = judge(&evidence(true, vec![row(1), denied(2), denied(3)]));
    let reported: Vec<&str> = health.report.problems().map(|problem| problem.text.as_str()).collect();
    assert_eq!(reported, ["e2 and e3 are denying access: etcdserver: user name is empty."]);
}

#[test]
fn a_version_whose_store_misleads_3_6_is_reported_with_a_remedy() {
    let with = |version: &str| {
        let mut evidence = evidence(true, vec![row(1), row(2), row(3)]);
        evidence.observed.members[1].version = version.parse().ok();
        let mut health = judge(&evidence);
        health.report = health.problems().into_iter().filter(|problem| problem.severity == Severity::Notice).collect();
        assert_eq!(health.verdict, ClusterVerdict::Healthy);
        hints(&health)
    };
    let both = with("3.5.16");
    assert!(both.contains("etcd 3.5.16 on e2") && both.contains("Removed members can reappear"), "{both}");
    assert!(both.contains("promoted members") && both.contains("3.5.32 or newer"), "{both}");
    let zombies = with("3.5.25");
    assert!(zombies.contains("e2") && !zombies.contains("promoted"), "{zombies}");
    assert_eq!(with("3.5.26"), "");
    assert_eq!(with("3.6.0"), "");
}

#[test]
fn a_bad_certificate_of_a_member_is_not_sought_in_the_files_given_here() {
    let hint = |state| hints(&judge(&evidence(true, vec![row(1), row(2), state])));
    let failed = || gone(3, CauseKind::Tls, "the handshake failed");
    for (symptom, part) in [
        (Symptom::CertificateExpired, "etcdops certs renew h3"),
        (Symptom::ClockSkew, "clocks of this machine and h3"),
        (Symptom::ClientCertificateExpired, "etcdops certs renew --client"),
        (Symptom::NameMismatch, "certificate for http://10.0.0.3:2379"),
    ] {
        assert_contains(&hint(showing(symptom, failed())), part);
    }
    assert_contains(&hint(failed()), "--cacert");
}

#[test]
fn members_with_the_same_name_are_distinguished_by_host() {
    let unnamed = |mut state: MemberState| {
        state.member.as_mut().unwrap().name = "default".to_owned();
        state
    };
    let health = judge(&evidence(true, vec![unnamed(row(1)), unnamed(row(2)), unnamed(silent(3))]));
    let message = hints(&health);
    assert!(message.contains("default on h3 is "), "{message}");
}

#[test]
fn members_that_run_behind_a_firewall_may_have_a_quorum_and_are_not_recovered() {
    let mut cut = evidence(false, vec![leaderless(1), silent(2), silent(3)]);
    for host in ["h2", "h3"] {
        cut.services.insert(host.to_owned(), Ok(service("active", &[])));
    }
    let message = hints(&judge(&cut));
    assert!(message.contains("may have quorum there") && !message.contains("recover"), "{message}");
}

/// Three members that systemd could not keep running, each with this last line in its log.
fn ended(line: &str) -> Evidence {
    let refused = |number| {
        let message = format!("connection refused (10.0.0.{number}:2379): nothing listens there");
        showing(Symptom::ConnectionRefused, gone(number, CauseKind::Connect, &message))
    };
    let mut evidence = evidence(false, vec![refused(1), refused(2), refused(3)]);
    for host in ["h1", "h2", "h3"] {
        evidence.services.insert(host.to_owned(), Ok(service("failed", &[line])));
    }
    evidence
}

#[test]
fn one_cause_that_hits_all_members_is_one_line_with_one_hint() {
    for (line, cause, hint) in [
        (
            "write /var/lib/etcd/member/wal/0.tmp: no space left on device",
            "e1, e2 and e3 are down: etcd ran out of disk space",
            "Free disk space on h1, h2, h3, then run: etcdops recover",
        ),
        (
            "flag provided but not defined: -enable-v2",
            "e1, e2 and e3 are down: the command line had a flag",
            "Fix the flags on h1, h2, h3, then run: etcdops recover",
        ),
        ("bye", "e1, e2 and e3 are down: etcd is stopped", "etcdops recover"),
        (
            "panic: assertion failed: Page expected to be: 45",
            "e1, e2 and e3 are down: the database is corrupt",
            "etcdops recover",
        ),
    ] {
        let health = judge(&ended(line));
        assert_eq!(health.verdict, ClusterVerdict::NoQuorum);
        assert_eq!(health.problems().len(), 1, "{}", hints(&health));
        assert!(health.problems()[0].text.contains(cause), "{}", hints(&health));
        assert_eq!(health.problems()[0].hint.lines().next().unwrap().to_string(), hint);
    }
}

#[test]
fn one_cause_of_two_members_has_the_commands_for_both() {
    let mut two = ended("panic: tocommit(8) is out of range [lastIndex(0)]");
    two.observed.members.extend([row(4), row(5), row(6), row(7)]);
    two.observed.members.remove(0);
    two.observed.quorum_verified = true;
    let health = judge(&two);
    assert_eq!(health.problems().len(), 2, "an even number of voters is the other one: {}", hints(&health));
    assert!(health.problems()[0].text.starts_with("e2 and e3 are down: the disk was rolled back"));
    assert_eq!(health.problems()[0].hint.to_string(), "etcdops replace-member e2\netcdops replace-member e3");
}

#[test]
fn without_quorum_no_hint_needs_quorum_or_presumes_intact_data() {
    let mut mixed = ended("panic: assertion failed: Page expected to be: 45");
    for host in ["h1", "h2"] {
        mixed.services.insert(host.to_owned(), Ok(service("inactive", &[])));
    }
    let health = judge(&mixed);
    assert_contains(&health.problems()[0].hint.to_string(), "etcdops recover --full");
    for problem in health.problems() {
        assert!(problem.hint.commands().all(|command| command.name() == "recover"), "{}", hints(&health));
    }
}

#[test]
fn a_crash_loop_on_a_corrupt_page_is_a_lost_quorum() {
    let panic = "panic: freepages: failed to get all reachable pages (page 90: multiple references)";
    let mut crashing = ended(panic);
    for found in crashing.services.values_mut() {
        *found = Ok(ServiceState {
            unit: UnitState { sub: "auto-restart".to_owned(), ..service("activating", &[panic]).unit },
            ..service("activating", &[panic])
        });
    }
    let health = judge(&crashing);
    assert_eq!(health.verdict, ClusterVerdict::NoQuorum, "{}", hints(&health));
    assert_contains(&health.problems()[0].text, "the database is corrupt");
}

#[test]
fn certificates_that_have_all_expired_are_one_line() {
    let expired = |number| {
        let message = format!("its certificate has expired (2026-01-01T00:00:0{number}Z)");
        showing(Symptom::CertificateExpired, gone(number, CauseKind::Tls, &message))
    };
    let all = judge(&evidence(false, vec![expired(1), expired(2), expired(3)]));
    assert_eq!(all.problems().len(), 1, "{}", hints(&all));
    let some = judge(&evidence(true, vec![row(1), row(2), row(3), expired(4), expired(5)]));
    assert_eq!(some.problems().len(), 1, "{}", hints(&some));
    assert!(some.problems()[0].hint.to_string() == "etcdops certs renew h4 h5", "{}", hints(&some));
}

#[test]
fn hosts_that_the_inventory_lacks_are_one_line() {
    let unknown = |number| MemberState { host: None, ..row(number) };
    let mut cluster = cluster();
    cluster.hosts.push(crate::cluster::host::Host::named("h1"));
    let health = judge_in(&cluster, &evidence(true, vec![row(1), unknown(2), unknown(3)]));
    assert_eq!(health.problems().len(), 1, "{}", hints(&health));
    assert_eq!(health.problems()[0].text, "e2 and e3 run on hosts that are not in the inventory.");
}

#[test]
fn unstarted_member_is_not_reported_on_an_unknown_host() {
    let mut unstarted = MemberState { host: None, standing: MemberHealth::Unreachable, ..row(4) };
    let member = unstarted.member.as_mut().unwrap();
    (member.name, member.client_urls) = (String::new(), Vec::new());
    let mut cluster = cluster();
    cluster.hosts.push(crate::cluster::host::Host::named("h1"));
    let health = judge_in(&cluster, &evidence(true, vec![row(1), row(2), row(3), unstarted]));
    let unknown_host = crate::findings::problem::Code::MemberNotInInventory;
    assert!(health.problems().iter().all(|problem| problem.code != unknown_host), "{}", hints(&health));
    assert!(hints(&health).contains("etcdops remove-member"), "{}", hints(&health));
}

#[test]
fn a_learner_that_was_not_promoted_is_a_notice() {
    let mut learner = row(4);
    learner.member.as_mut().unwrap().learner = true;
    learner.role = Some(Role::Learner);
    let health = judge(&evidence(true, vec![row(1), row(2), row(3), learner]));
    assert_eq!(health.verdict, ClusterVerdict::Healthy);
    assert_eq!(health.problems().len(), 1, "{}", hints(&health));
    assert_eq!(health.problems()[0].severity, Severity::Notice);
    assert_eq!(health.problems()[0].hint.to_string(), "etcdops promote-member e4");
}

#[test]
fn of_lost_data_the_backup_from_before_is_named() {
    let at = |text: &str| text.parse::<Timestamp>().unwrap();
    let mut emptied = evidence(true, vec![row(1), row(2), row(3)]);
    emptied.state_before_loss = Some(LastKnown {
        revision: Some(900),
        keys: Some(800),
        findings: vec![UnexplainedLoss {
            lost: LossKind::Keys,
            found: "2026-11-20T11:00:00Z".to_owned(),
            away: Vec::new(),
        }],
        ..LastKnown::default()
    });
    let hint = |backups: Vec<StoredBackup>| {
        let mut health = judge(&emptied);
        let backup_list = BackupList { backups, broken: Vec::new() };
        health.add_backup_hints(&emptied, &backup_list);
        health.problems()[0].hint.to_string()
    };
    let after = sample("after", at("2026-11-20T11:30:00Z"));
    let before = sample("before", at("2026-11-20T10:30:00Z"));
    let named = hint(vec![after.clone(), before]);
    assert!(named.contains("etcdops recover --from-backup before\n"), "{named}");
    let none = hint(vec![after]);
    assert_contains(&none, "no backup from before the loss");
}

#[test]
fn wrong_client_url_is_reported_with_the_working_one() {
    let seen = |number: u64, endpoint: &str, advertised: &[&str]| {
        let mut state = MemberState { endpoint: endpoint.to_owned(), ..row(number) };
        let urls = advertised.iter().map(ToString::to_string).collect();
        state.member.as_mut().unwrap().client_urls = urls;
        state
    };
    let said = |members: Vec<MemberState>| {
        let health = judge(&evidence(true, members));
        assert_eq!(health.verdict, ClusterVerdict::Healthy);
        let found = health.problems().into_iter().find(|problem| problem.text.contains("advertises"));
        found.map(|problem| format!("{}\n{}", problem.text, problem.hint))
    };
    let secure = |number: u64| {
        let place = format!("e{number}:2379");
        seen(number, &format!("https://{place}"), &[&format!("http://{place}")])
    };
    assert_eq!(
        said(vec![secure(1), secure(2), row(3)]).unwrap(),
        "e1 and e2 are misconfigured: etcd advertises http:// to clients on a port that uses TLS. Clients that use the member list, \
         such as `etcdctl --cluster`, cannot connect.\n\
         On h1, set ETCD_ADVERTISE_CLIENT_URLS=\"https://e1:2379\" or the equivalent flag.\n\
         On h2, set ETCD_ADVERTISE_CLIENT_URLS=\"https://e2:2379\" or the equivalent flag.\n\
         Then run: etcdops restart h1 h2"
    );
    let others = |one: MemberState| said(vec![one, row(2), row(3)]);
    let plain = others(seen(1, "http://e1:2379", &["https://e1:2379", "http://10.0.0.1:4001"])).unwrap();
    assert_contains(&plain, "a port without TLS");
    assert_contains(&plain, "=\"http://e1:2379,http://10.0.0.1:4001\"");
    assert_contains(&others(seen(1, "http://e1:2379", &["http://localhost:2379"])).unwrap(), "=\"http://e1:2379\"");
    for (endpoint, advertised) in [
        ("https://e1:2379", "https://10.0.0.1:2379"),
        // Another port, a load balancer, and a listener without TLS for the host itself.
        ("https://e1:2379", "http://e1:4001"),
        ("https://balancer:2379", "http://e1:2379"),
        ("http://127.0.0.1:2379", "https://e1:2379"),
        ("http://127.0.0.1:2379", "http://localhost:2379"),
    ] {
        assert_eq!(others(seen(1, endpoint, &[advertised])), None, "{endpoint} {advertised}");
    }
    // Nothing is concluded from a member that does not respond.
    let silent = MemberState { raft_term: None, ..secure(1) };
    assert_eq!(others(silent), None);
}

/// Planned by a colleague, whose record is on another machine.
#[test]
fn a_removed_member_is_a_warning_and_a_forced_start_is_critical() {
    let after = |members: Vec<MemberState>| {
        let names = vec!["e4".to_owned()];
        let finding = UnexplainedLoss { lost: LossKind::Members { names }, found: String::new(), away: Vec::new() };
        let record = LastKnown { members: (1..=4).filter_map(|at| row(at).member).collect(), ..LastKnown::default() };
        let mut observed = evidence(true, members);
        observed.state_before_loss = Some(LastKnown { findings: vec![finding], ..record });
        let health = judge(&observed);
        (health.problems()[0].severity, health.alert)
    };
    assert_eq!(after(vec![row(1), row(2), row(3)]), (Severity::Warning, None));
    assert_eq!(after(vec![row(1)]), (Severity::Critical, Some(Alert::MembersLost)));
}
