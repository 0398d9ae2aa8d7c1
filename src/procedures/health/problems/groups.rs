//! Members that are unhealthy for the same reason share one problem.

use std::net::SocketAddr;

use super::names::{host_or_name, name, subject, unique_name};
use crate::base::hint::Hint;
use crate::base::quote::quote;
use crate::cluster::observed::MemberState;
use crate::findings::CheckResult;
use crate::findings::problem::{Code, Problem, Severity};
use crate::host::service::{Repair, RepairAdvice, ServiceState};
use crate::observe::Evidence;
use crate::op::comparison::host_or_endpoint;
use crate::step::explain::{HOST, MEMBER, Reason, SINGLE_HOST, fill_member_hint};

/// The template variable for the endpoint of a member, in prose.
pub(super) const ENDPOINT: &str = "{endpoint}";

/// Why a member is unhealthy, with `{host}`, `{member}` and `{endpoint}` in the place of its names, so that members can share it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Fault {
    pub(super) severity: Severity,
    pub(super) code: Code,
    /// The cause, if one was found.
    pub(super) reason: Option<Reason>,
    /// What the member is, such as `down` or `unreachable`.
    pub(super) state: &'static str,
    /// The cause, as a clause without a full stop.
    pub(super) text: String,
    /// Additional information, shown only if a single member has this fault.
    pub(super) detail: Option<String>,
    pub(super) hint: Hint,
}

/// The names of one member.
struct NamesOfMember {
    shown: String,
    place: String,
    host: String,
    member: String,
    endpoint: String,
}

impl NamesOfMember {
    fn of(evidence: &Evidence, state: &MemberState) -> Self {
        Self {
            shown: match evidence.pod_of(state) {
                _ if !is_stray(evidence, state) => name(state),
                Some(_) => host_or_endpoint(state),
                None => format!("Endpoint {}", state.endpoint),
            },
            place: host_or_endpoint(state),
            host: host_or_name(state),
            member: unique_name(evidence, state),
            endpoint: state.endpoint.clone(),
        }
    }
}

/// Members with the same fault.
pub(super) struct UnhealthyGroup {
    names: Vec<NamesOfMember>,
    fault: Fault,
    /// The measured fault of each host, if that is what the members have in common.
    repairs: Vec<(String, Repair)>,
}

/// Groups members by their fault.
pub(super) fn groups<'a>(
    evidence: &Evidence,
    each: impl Iterator<Item = (&'a MemberState, Fault)>,
) -> Vec<UnhealthyGroup> {
    let mut found: Vec<UnhealthyGroup> = Vec::new();
    for (state, fault) in each {
        let names = NamesOfMember::of(evidence, state);
        let repair = evidence
            .service_of(state)
            .and_then(ServiceState::find_repair)
            .filter(|repair| repair.cause() == fault.text);
        let repairs = Vec::from_iter(repair.map(|repair| (names.host.clone(), repair)));

        match found.iter_mut().find(|group| group.has_same_fault(&fault, !repairs.is_empty())) {
            Some(group) => {
                group.names.push(names);
                group.repairs.extend(repairs);
            }
            None => found.push(UnhealthyGroup { names: vec![names], fault, repairs }),
        }
    }
    found
}

impl UnhealthyGroup {
    /// The hints of a measured fault differ in their figures, and are combined later.
    fn has_same_fault(&self, other: &Fault, is_measured: bool) -> bool {
        let own = |fault: &Fault| (fault.severity, fault.code, without_details(&fault.text));
        let has_same_hint =
            if is_measured { self.needs_repair() } else { !self.needs_repair() && self.fault.hint == other.hint };
        own(&self.fault) == own(other) && has_same_hint
    }

    /// Whether the members have intact data, and a measured fault on their hosts.
    fn needs_repair(&self) -> bool {
        !self.repairs.is_empty()
    }

    fn advise_repair(&self) -> Option<RepairAdvice> {
        let repairs: Vec<(&str, Repair)> =
            self.repairs.iter().map(|(host, repair)| (host.as_str(), repair.clone())).collect();
        self.needs_repair().then(|| RepairAdvice::combine(&repairs))
    }

    pub(super) fn result(&self) -> CheckResult {
        CheckResult::failed(self.names.iter().map(|names| names.place.clone()).collect(), self.problem())
    }

    pub(super) fn reason(&self) -> Option<Reason> {
        self.fault.reason
    }

    pub(super) fn problem(&self) -> Problem {
        Problem { severity: self.fault.severity, code: self.fault.code, text: self.text(), hint: self.hint() }
    }

    /// `e1 is down: the disk is full.`, or `e1 and e2 are down: the disk is full.`
    pub(super) fn text(&self) -> String {
        let Fault { state, text, detail, .. } = &self.fault;
        let hosts: Vec<String> = self.names.iter().map(|names| quote(&names.host)).collect();
        let text = text.replace(HOST, &hosts.join(", "));
        if let [one] = self.names.as_slice() {
            let detail = detail.as_ref().map_or_default(|detail| format!(" {detail}."));
            return format!("{} is {state}: {}.{detail}", one.shown, text.trim_end_matches('.'));
        }
        let shown: Vec<&str> = self.names.iter().map(|names| names.shown.as_str()).collect();
        let mut sentences = vec![format!(
            "{} {state}: {}.",
            subject(&shown, "is", "are"),
            without_details(&text).trim_end_matches('.')
        )];
        sentences.extend(self.advise_repair().into_iter().flat_map(|advice| advice.facts));
        sentences.join(" ")
    }

    /// The hint with the names of the members. A line about a single member is repeated for each.
    pub(super) fn hint(&self) -> Hint {
        let hosts: Vec<&String> = self.names.iter().map(|names| &names.host).collect();
        if let Some(advice) = self.advise_repair() {
            let next = self.fault.hint.steps().find(|step| matches!(step.name(), "start" | "recover"));
            return advice.hint(next.cloned()).fill(HOST, &hosts);
        }

        let mut lines: Vec<Hint> = Vec::new();
        for line in self.fault.hint.lines() {
            if [MEMBER, SINGLE_HOST, ENDPOINT].iter().any(|variable| line.has_variable(variable)) {
                let for_one = |names: &NamesOfMember| {
                    fill_member_hint(&line, &names.host, &names.member).fill_text(ENDPOINT, &names.endpoint)
                };
                lines.extend(self.names.iter().map(for_one));
            } else {
                lines.push(line.fill(HOST, &hosts));
            }
        }
        lines.dedup();
        lines.into_iter().collect()
    }
}

/// A message without addresses and times in brackets, which differ from member to member.
pub(crate) fn without_details(text: &str) -> String {
    let mut rest = text;
    let mut kept = String::new();
    while let Some((before, after)) = rest.split_once(" (") {
        let Some((inner, behind)) = after.split_once(')') else {
            break;
        };
        kept.push_str(before);
        if inner.parse::<SocketAddr>().is_err() && inner.parse::<jiff::Timestamp>().is_err() {
            kept.push_str(&format!(" ({inner})"));
        }
        rest = behind;
    }
    kept.push_str(rest);
    kept
}

/// Whether the endpoint belongs to no member.
pub(super) fn is_stray(evidence: &Evidence, state: &MemberState) -> bool {
    state.member.is_none() && evidence.observed.member_list_known
}

#[cfg(test)]
mod tests {
    use super::without_details;

    #[test]
    fn only_addresses_and_times_are_left_out() {
        assert_eq!(
            without_details("connection refused (10.77.0.11:2379): nothing listens there"),
            "connection refused: nothing listens there"
        );
        assert_eq!(
            without_details("its certificate has expired (2026-01-01T00:00:00Z)"),
            "its certificate has expired"
        );
        assert_eq!(
            without_details("it refuses (as it must) [::1]:2379 (open"),
            "it refuses (as it must) [::1]:2379 (open"
        );
    }
}
