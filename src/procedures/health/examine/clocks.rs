//! Reports wrong clocks. One that makes valid certificates fail replaces the problems that it causes.

use crate::base::hint::etcdops;
use crate::cluster::observed::Observed;
use crate::findings::problem::{Code, Problem, critical, notice, warning};
use crate::findings::{CheckResult, Outcome, Report};
use crate::host::service::{ServiceState, WrongClock};
use crate::procedures::health::problems::no_quorum::QUORUM_LOST;
use crate::procedures::health::verdict::{ClusterVerdict, Health};

pub(super) fn apply(health: &mut Health, observed: &Observed, hosts: &[(String, ServiceState)]) {
    let is_down = matches!(health.verdict, ClusterVerdict::NoQuorum | ClusterVerdict::Unknown);

    for wrong in WrongClock::find_on_hosts(hosts.iter().map(|(host, service)| (host.as_str(), service))) {
        let text = wrong.describe();
        let hint = wrong.advise().hint(Some(etcdops("health")));
        let affected = wrong.hosts();
        let is_of_this_machine = affected.is_empty();
        let is_of_member = affected.iter().any(|host| observed.on_host(host).is_some());

        if !wrong.breaks_tls || !is_of_member && !is_of_this_machine {
            // The clock of this machine says nothing about the cluster, so it must not raise an alert.
            let report = if is_of_this_machine { notice } else { warning };
            health.report.add([CheckResult::failed(affected, report(Code::ClockSkew, text, hint))]);
            continue;
        }

        let report = if is_down { critical } else { warning };
        let cause = report(Code::ClockBreaksTls, text, hint);
        remove_symptoms(&mut health.report, &cause, &affected, observed, hosts);
        health.report.add_first(CheckResult::failed(affected, cause));
    }
}

/// `affected`: the hosts with the wrong clock. Empty: it is that of this machine.
fn remove_symptoms(
    report: &mut Report,
    cause: &Problem,
    affected: &[String],
    observed: &Observed,
    hosts: &[(String, ServiceState)],
) {
    // A stopped etcd has a cause of its own.
    let is_stopped = |host: &String| hosts.iter().any(|(name, service)| name == host && !service.is_active());
    let is_affected = |host: &String| (affected.is_empty() || affected.contains(host)) && !is_stopped(host);
    let has_stopped_member = observed.members.iter().filter_map(|state| state.host.as_ref()).any(is_stopped);

    report.results.retain_mut(|result| {
        let Outcome::Failed(problem) = &mut result.outcome else { return true };
        match problem.code {
            // The text may name members that are down for another reason.
            Code::QuorumLost if has_stopped_member => true,
            // Monitoring depends on these codes.
            Code::QuorumLost => {
                (problem.text, problem.hint) = (QUORUM_LOST.to_owned(), cause.hint.clone());
                true
            }
            Code::MajorityUnreachable | Code::ClusterUnreachable | Code::QuorumReadFailed => {
                (problem.text, problem.hint) = ("Quorum cannot be verified.".to_owned(), cause.hint.clone());
                true
            }
            Code::PeerLinkDown | Code::MemberIsolated => !result.hosts.iter().any(|host| affected.contains(host)),
            Code::CertificateExpired
            | Code::CertificateNotYetValid
            | Code::CertificateExpiring
            | Code::CertificateChainInvalid
            | Code::ClientCertificateExpired
            | Code::TlsFailed
            | Code::MemberUnreachable
            | Code::MemberUnhealthy
            | Code::MemberCannotStart
            | Code::MemberCrashLoop => !result.hosts.iter().all(is_affected),
            _ => true,
        }
    });
}
