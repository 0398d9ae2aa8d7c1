use super::*;

fn codes(evidence: &Evidence) -> Vec<Code> {
    judge(evidence).report.problems().map(|problem| problem.code).collect()
}

fn with_third(state: MemberState) -> Evidence {
    evidence(true, vec![row(1), row(2), state])
}

#[test]
fn the_code_of_a_member_follows_its_cause() {
    let failed = |kind| gone(3, kind, "failed");
    for (state, code) in [
        (refused(3), Code::MemberUnreachable),
        (leaderless(3), Code::MemberUnhealthy),
        (failed(CauseKind::Dns), Code::NameNotResolved),
        (failed(CauseKind::Tls), Code::TlsFailed),
        (showing(Symptom::CertificateExpired, failed(CauseKind::Tls)), Code::CertificateExpired),
        (showing(Symptom::NotEtcd, failed(CauseKind::Etcd)), Code::NotEtcd),
    ] {
        assert_eq!(codes(&with_third(state)), [code]);
    }
}

#[test]
fn the_code_of_a_member_follows_its_log() {
    for (line, code) in [
        ("bye", Code::MemberStopped),
        ("no space left on device", Code::MemberCannotStart),
        ("panic: invalid freelist page", Code::MemberDatabaseCorrupt),
        ("walpb: crc mismatch", Code::MemberDataLost),
        ("the member has been permanently removed from the cluster", Code::MemberRemoved),
        ("cannot fetch cluster info from peer urls", Code::PeerLinkDown),
    ] {
        let mut evidence = with_third(refused(3));
        evidence.services.insert("h3".to_owned(), Ok(service("failed", &[line])));
        assert_eq!(codes(&evidence), [code], "{line}");
    }
}

#[test]
fn the_wording_of_a_cause_does_not_change_the_diagnosis() {
    for kind in [CauseKind::Connect, CauseKind::Timeout, CauseKind::Tls, CauseKind::Etcd] {
        let diagnosis = |message: &str| {
            let health = judge(&evidence(false, vec![leaderless(1), gone(2, kind, message), gone(3, kind, message)]));
            health.problems().into_iter().map(|problem| (problem.code, problem.hint)).collect::<Vec<_>>()
        };
        let misleading = "refused; its certificate has expired; the connection is accepted; not etcd";
        assert_eq!(diagnosis(misleading), diagnosis("failed"), "{kind:?}");
    }
}

#[test]
fn a_command_for_one_host_is_repeated_for_each_member() {
    let mut evidence = evidence(true, vec![row(1), row(2), row(3), refused(4), refused(5)]);
    for host in ["h4", "h5"] {
        let log = ["the member has been permanently removed from the cluster"];
        evidence.services.insert(host.to_owned(), Ok(service("failed", &log)));
    }
    // The members were added again, and their hosts still have the old data.
    for member in evidence.observed.members[3..].iter_mut().filter_map(|state| state.member.as_mut()) {
        member.name.clear();
        member.client_urls.clear();
    }
    assert_eq!(judge(&evidence).problems()[0].hint.to_string(), "etcdops add-member h4\netcdops add-member h5");
}
