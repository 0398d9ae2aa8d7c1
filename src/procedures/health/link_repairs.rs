//! The restarts that repair peer links.
//!
//! The guard of a restart counts a link only if it works in both directions. If two members have started with a wrong
//! setting, it therefore refuses the restart of each because of the other.

use super::risk::healthy_voters;
use super::verdict::Health;
use crate::base::hint::Command;
use crate::cluster::observed::Observed;
use crate::findings::problem::Code;
use crate::findings::{Links, Outcome, Override};

/// Adds `--accept peers` to an advised restart if its only obstacles are links that the advised restarts repair, and
/// that work in the other direction.
pub(super) fn allow_restarts(health: &mut Health, observed: &Observed) {
    let repaired = list_restarted_hosts(health);
    if repaired.is_empty() {
        return;
    }

    let up = healthy_voters(observed);
    let needed = health.quorum.needed;
    let tested = health.report.links.clone();
    let usable = count_one_way_links(&tested, &repaired);
    let keeps_quorum =
        |links: &Links, host: &String| !matches!(links.quorum_without(&up, &[host], needed), Outcome::Failed(_));

    let allow = |command: &Command| {
        let hosts = command.arguments();
        // A member that is still starting may be up by the time of its restart.
        let is_repair =
            is_plain_restart(command) && hosts.iter().all(|host| repaired.contains(host) || !up.contains(host));
        let is_refused = hosts.iter().any(|host| !keeps_quorum(&tested, host));
        if is_repair && is_refused && hosts.iter().all(|host| keeps_quorum(&usable, host)) {
            command.clone().args(["--accept", Override::Peers.name()])
        } else {
            command.clone()
        }
    };
    for problem in health.problems_mut() {
        problem.hint = problem.hint.map(str::to_owned, allow);
    }
}

fn is_plain_restart(command: &Command) -> bool {
    command.name() == "restart" && command.arguments().iter().all(|word| !word.starts_with('-'))
}

/// The hosts that the advice for broken links restarts.
fn list_restarted_hosts(health: &Health) -> Vec<String> {
    let mut hosts = Vec::new();
    for problem in health.report.problems() {
        if matches!(problem.code, Code::PeerLinkDown | Code::MemberIsolated) {
            let restarts = problem.hint.steps().filter(|command| command.name() == "restart");
            hosts.extend(
                restarts
                    .flat_map(|restart| restart.arguments().iter().take_while(|word| !word.starts_with('-')))
                    .cloned(),
            );
        }
    }
    hosts
}

/// The links, where one direction is enough for those of these hosts.
fn count_one_way_links(tested: &Links, hosts: &[String]) -> Links {
    let mut links = tested.clone();
    for ((from, to), outcome) in &mut links.tested {
        if (hosts.contains(from) || hosts.contains(to)) && tested.between(from, to) == Outcome::Passed {
            *outcome = Outcome::Passed;
        }
    }
    links
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::hint::{Hint, etcdops};
    use crate::cluster::observed::{MemberHealth, MemberState};
    use crate::findings::problem::warning;
    use crate::observe::sample;

    /// The advice to restart these hosts, if these connections between three healthy members fail.
    fn advise(restarted: &[&str], broken: &[(u8, u8)]) -> String {
        let mut observed = Observed::default();
        let mut health = Health::default();
        health.quorum.needed = 2;
        for from in 1..=3 {
            observed.members.push(MemberState {
                member: Some(sample::member(from.into())),
                host: Some(format!("e{from}")),
                standing: MemberHealth::Healthy,
                ..MemberState::unreachable("")
            });
            for to in (1..=3).filter(|to| *to != from) {
                let outcome =
                    if broken.contains(&(from, to)) { Outcome::Failed("refused".to_owned()) } else { Outcome::Passed };
                health.report.links.tested.insert((format!("e{from}"), format!("e{to}")), outcome);
            }
        }
        let hint = Hint::repair("Correct it").and_run(etcdops("restart").args(restarted));
        health.add(vec![warning(Code::PeerLinkDown, "A link is down.", hint)]);

        allow_restarts(&mut health, &observed);
        allow_restarts(&mut health, &observed);
        health.problems()[0].hint.steps().next().unwrap().to_string()
    }

    #[test]
    fn only_the_links_that_the_restarts_repair_are_accepted() {
        let deaf = [(2, 1), (3, 1), (1, 3), (2, 3)];
        assert_eq!(advise(&["e1", "e3"], &deaf), "etcdops restart e1 e3 --accept peers");

        assert_eq!(advise(&["e1"], &[(2, 1), (3, 1)]), "etcdops restart e1", "the guard passes");
        assert_eq!(advise(&["e1"], &deaf), "etcdops restart e1", "the link of e2 and e3 has another cause");
        let cut = [(2, 1), (3, 1), (2, 3), (3, 2)];
        assert_eq!(advise(&["e1", "e3"], &cut), "etcdops restart e1 e3", "quorum would be lost");
    }
}
