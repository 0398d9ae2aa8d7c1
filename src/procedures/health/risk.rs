//! How many voters the cluster can really lose. Open connections and open files hide damage until a member restarts.

use super::alert::Alert;
use super::verdict::{ClusterVerdict, Health};
use crate::cluster::observed::{MemberHealth, Observed};

use crate::findings::problem::{Code, Problem, Severity};
use crate::findings::{Check, CheckResult, Effect, Gap, Outcome};
use crate::op::comparison::{host_or_endpoint, is_started_voter};

pub(super) fn healthy_voters(observed: &Observed) -> Vec<String> {
    let members = observed.members.iter();
    members
        .filter(|state| is_started_voter(state) && (state.standing == MemberHealth::Healthy || state.is_up_for_peers()))
        .map(host_or_endpoint)
        .collect()
}

fn effect(result: &CheckResult) -> Effect {
    match &result.outcome {
        Outcome::Failed(problem) => problem.code.effect(),
        Outcome::Passed | Outcome::NotChecked(_) => Effect::None,
    }
}

fn makes_restart_unsafe(result: &CheckResult) -> bool {
    matches!(effect(result), Effect::PreventsStart(_) | Effect::StopLosesData)
}

/// Lowers the tolerance and the verdict according to the findings on hosts.
pub(super) fn apply(health: &mut Health, observed: &Observed) {
    let up = healthy_voters(observed);
    let needed = health.quorum.needed;
    let results = &health.report.results;
    let can_restart =
        |host: &&String| !results.iter().any(|result| makes_restart_unsafe(result) && result.concerns(host));
    if observed.member_list_known {
        let by_restart = up.iter().filter(can_restart).count().saturating_sub(needed);
        let by_links = health.report.links.tolerance(&up, needed).at_most;
        health.quorum.tolerates = health.quorum.tolerates.min(by_restart).min(by_links);
    }

    let loses_data = results.iter().any(|result| effect(result) == Effect::StopLosesData);
    if loses_data && health.verdict == ClusterVerdict::Healthy {
        health.verdict = ClusterVerdict::Degraded;
    }

    if health.has(Code::CertificateChainInvalid) && health.verdict == ClusterVerdict::Healthy {
        health.verdict = ClusterVerdict::Degraded;
        health.alert.get_or_insert(Alert::ChainRejected);
    }

    // etcd serves, but not the cluster's data, or not to the API server.
    for (code, alert) in [
        (Code::DataNotPersistent, Alert::DataLost),
        (Code::ClientCertificateExpired, Alert::ClientCertificateExpired),
        (Code::ApiServerEndpointsStale, Alert::ApiServerCutOff),
    ] {
        let locks_out = |problem: &Problem| (problem.code, problem.severity) == (code, Severity::Critical);
        if health.report.problems().any(locks_out) && health.verdict == ClusterVerdict::Healthy {
            health.verdict = ClusterVerdict::Degraded;
            health.alert.get_or_insert(alert);
        }
    }
}

/// Whether a finding lowers the tolerance, or makes a restart or a reboot unsafe.
pub fn is_at_risk(health: &Health) -> bool {
    let quorum = health.quorum;
    quorum.tolerates < quorum.healthy.saturating_sub(quorum.needed)
        || health.report.results.iter().any(makes_restart_unsafe)
        || health
            .report
            .results
            .iter()
            .any(|result| matches!(effect(result), Effect::RebootLosesData | Effect::DownAfterBoot))
}

/// Whether every check that could lower the tolerance has run.
pub fn is_tolerance_verified(health: &Health, observed: &Observed) -> bool {
    let up = healthy_voters(observed);
    let quorum = health.quorum;
    let leaves_doubt = |result: &CheckResult| {
        matches!(result.check, Check::Configuration | Check::DataFiles | Check::Certificates)
            && matches!(result.outcome, Outcome::NotChecked(Gap::Failed(_) | Gap::Unavailable(_)))
            && up.iter().any(|host| result.concerns(host))
    };
    quorum.tolerates == 0
        || health.report.links.tolerance(&up, quorum.needed).verified >= quorum.tolerates
            && !health.report.results.iter().any(leaves_doubt)
}
