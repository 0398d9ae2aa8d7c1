//! The results of `health` that `config check` also shows: damage that the next restart would expose.

use super::findings::{CheckVerdict, Finding, finding};
use crate::cluster::observed::MemberHealth;
use crate::findings::problem::Code;
use crate::findings::{Check, CheckResult, Gap, Outcome};
use crate::procedures::health::examine::Examined;

pub(super) fn findings(examined: &Examined) -> Vec<Finding> {
    let evidence = &examined.evidence;
    let report = &examined.health.report;
    // A host that does not respond has an error of its own.
    let responded = |name: &&String| examined.hosts.iter().any(|(host, response)| host == *name && response.is_ok());

    let mut found = Vec::new();
    let is_shown = |result: &&CheckResult| {
        let codes = [Code::ServiceNotEnabled, Code::CertificateChainInvalid];
        matches!(result.check, Check::PeerLinks | Check::DataFiles)
            || matches!(&result.outcome, Outcome::Failed(problem) if codes.contains(&problem.code))
    };
    for result in report.results.iter().filter(is_shown) {
        let text = match &result.outcome {
            Outcome::Failed(problem) => problem.text.clone(),
            Outcome::NotChecked(Gap::Failed(reason)) => format!("not checked: {reason}"),
            Outcome::Passed | Outcome::NotChecked(_) => continue,
        };
        let hosts = result.hosts.iter().filter(responded);
        found.extend(hosts.map(|host| finding(host, result.check.subject(), CheckVerdict::Warning, &text)));
    }

    let disabled = report.problems().filter(|problem| problem.code == Code::AuthenticationDisabled);
    found.extend(disabled.map(|problem| finding("here", "login", CheckVerdict::Warning, &problem.text)));
    for problem in report.problems().filter(|problem| problem.code == Code::GrpcProxy) {
        let is_only_route = evidence.observed.describe_hiding_proxy().is_some();
        let verdict = if is_only_route { CheckVerdict::Wrong } else { CheckVerdict::Warning };
        let remedy = problem.hint.to_string().replace('\n', " ");
        found.push(finding("here", "endpoints", verdict, format!("{} {remedy}", problem.text)));
    }

    // Up to etcd 3.4 a member reports its status without a login, so it looks healthy.
    let looks_healthy = evidence.observed.members.iter().any(|state| state.standing == MemberHealth::Healthy);
    match &evidence.login_failure {
        Some(reason) if looks_healthy => found.push(finding("here", "login", CheckVerdict::Wrong, reason)),
        None if looks_healthy && !evidence.observed.quorum_verified => {
            found.push(finding("here", "quorum", CheckVerdict::Warning, "not checked: no linearizable read succeeded"));
        }
        _ => {}
    }
    found
}
