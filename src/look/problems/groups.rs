//! Members that are unhealthy for the same reason share one problem.

use std::net::SocketAddr;

use super::Severity;
use super::member::is_stray;
use super::names::{host_or_name, name, unique_name};
use crate::cluster::observed::MemberSeen;
use crate::look::Evidence;
use crate::look::verdict::Problem;

/// Commands that take several hosts.
const MULTI_HOST_COMMANDS: [&str; 5] = ["start", "stop", "restart", "logs", "certs renew"];
/// A line of a hint with one of these is about a single member, and is repeated for each.
const SINGLE_MEMBER_PARTS: [&str; 3] = ["{member}", "{endpoint}", "add-member {host}"];

/// Why a member is unhealthy, with `{host}`, `{member}` and `{endpoint}` in the place of its names, so that members can share it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Trouble {
    pub(super) severity: Severity,
    pub(super) text: String,
    /// Additional information, shown only if a single member has this trouble.
    pub(super) detail: Option<String>,
    pub(super) hint: String,
}

/// The names of one member.
struct NamesOfMember {
    shown: String,
    host: String,
    member: String,
    endpoint: String,
}

impl NamesOfMember {
    fn of(evidence: &Evidence, seen: &MemberSeen) -> Self {
        Self {
            shown: if is_stray(evidence, seen) { format!("endpoint {}", seen.endpoint) } else { name(seen) },
            host: host_or_name(seen),
            member: unique_name(evidence, seen),
            endpoint: seen.endpoint.clone(),
        }
    }
}

/// Members with the same trouble.
pub(super) struct TroubledMembers {
    names: Vec<NamesOfMember>,
    trouble: Trouble,
}

/// Groups members by their trouble.
pub(super) fn groups<'a>(
    evidence: &Evidence,
    each: impl Iterator<Item = (&'a MemberSeen, Trouble)>,
) -> Vec<TroubledMembers> {
    let mut found: Vec<TroubledMembers> = Vec::new();
    for (seen, trouble) in each {
        let names = NamesOfMember::of(evidence, seen);
        match found.iter_mut().find(|group| are_the_same(&group.trouble, &trouble)) {
            Some(group) => group.names.push(names),
            None => found.push(TroubledMembers { names: vec![names], trouble }),
        }
    }
    found
}

fn are_the_same(one: &Trouble, other: &Trouble) -> bool {
    let own = |trouble: &Trouble| (trouble.severity, without_details(&trouble.text), trouble.hint.clone());
    own(one) == own(other)
}

impl TroubledMembers {
    pub(super) fn problem(&self) -> Problem {
        Problem { severity: self.trouble.severity, text: self.text(), hint: self.hint() }
    }

    /// `e1: its disk is full`, or `each of e1, e2: its disk is full`.
    pub(super) fn text(&self) -> String {
        let Trouble { text, detail, .. } = &self.trouble;
        if let [one] = self.names.as_slice() {
            let detail = detail.as_ref().map(|detail| format!(" ({detail})")).unwrap_or_default();
            return self.fill(&format!("{}: {text}{detail}", one.shown));
        }
        let shown: Vec<&str> = self.names.iter().map(|names| names.shown.as_str()).collect();
        let text = self.fill(&without_details(text));
        let each = if text.starts_with("it") { "each of " } else { "" };
        format!("{each}{}: {text}", shown.join(", "))
    }

    pub(super) fn hint(&self) -> String {
        self.fill(&self.trouble.hint)
    }

    fn fill(&self, template: &str) -> String {
        let mut lines: Vec<String> = Vec::new();
        for line in template.lines() {
            if SINGLE_MEMBER_PARTS.iter().any(|word| line.contains(word)) {
                lines.extend(self.names.iter().map(|names| fill_line(line, &[names])));
            } else {
                lines.push(fill_line(line, &self.names.iter().collect::<Vec<_>>()));
            }
        }
        lines.dedup();
        lines.join("\n")
    }
}

fn fill_line(line: &str, all: &[&NamesOfMember]) -> String {
    let joined = |part: fn(&NamesOfMember) -> &String, with: &str| {
        let parts: Vec<&str> = all.iter().map(|names| part(names).as_str()).collect();
        parts.join(with)
    };
    let mut line = line.to_owned();
    for command in MULTI_HOST_COMMANDS {
        let hosts = joined(|names| &names.host, " ");
        line = line.replace(&format!("etcdops {command} {{host}}"), &format!("etcdops {command} {hosts}"));
    }
    line.replace("{host}", &joined(|names| &names.host, ", "))
        .replace("{member}", &joined(|names| &names.member, ", "))
        .replace("{endpoint}", &joined(|names| &names.endpoint, ", "))
}

/// A message without addresses and times in brackets, which differ from member to member.
pub(in crate::look) fn without_details(text: &str) -> String {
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
