//! Advice for a cluster of etcd 2, which most commands refuse.

use super::verdict::Health;
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::version::table::works_on_etcd_2;
use crate::findings::problem::Code;
use crate::observe::Evidence;

/// Replaces each hint that depends on a command that would be refused. Does nothing for other versions.
pub fn replace_refused_hints(health: &mut Health, evidence: &Evidence) {
    if !is_etcd_2(evidence) {
        return;
    }

    for problem in health.problems_mut().filter(|problem| problem.code != Code::VersionLimited) {
        let Some(refused) = problem.hint.commands().find(|command| !works_on_etcd_2(command.name())) else { continue };
        problem.hint = describe_manual_repair(refused);
    }
}

/// If no member responds, the installed binaries decide.
pub fn is_etcd_2(evidence: &Evidence) -> bool {
    let installed = evidence.observed.members.iter().filter_map(|state| evidence.service_of(state)?.software.version);
    evidence.observed.lowest_version().or(installed.min()).is_some_and(|version| !version.has_v3_api())
}

fn describe_manual_repair(refused: &Command) -> Hint {
    let name = refused.name();
    match (name, refused.arguments()) {
        ("start" | "restart", hosts @ [_, ..]) if hosts.iter().all(|word| !word.starts_with('-')) => {
            Hint::repair(format!("On {}, {name} the etcd service by hand.", and_list(hosts)))
        }
        _ => Hint::text(format!("The {name} command does not work with etcd 2, so repair this by hand."))
            .line(Hint::when("To look for the cause", etcdops("logs"))),
    }
}
