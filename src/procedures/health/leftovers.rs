//! Leftovers of runs on hosts: fences, freezes, overrides, markers. Each with the command that removes it.

use indexmap::IndexMap;

use super::examine::HostResponse;
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::id::RunId;
use crate::cluster::host::Host;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::findings::Gap;
use crate::findings::problem::{Code, Problem, warning};
use crate::observe::query_hosts;
use crate::op::host::upgrade::SNAPSHOT_OVERRIDE;
use crate::op::host::{LeftoversState, Marker};
use crate::op::{self, CallError, Fault};
use crate::transport::Transport;

pub use crate::observe::known_runs::HostLeftovers;

/// Asks these hosts in parallel, each within `timeout`. Asks none if the transport does not reach hosts.
pub async fn ask(hosts: &[&Host], transport: &dyn Transport, timeout: Span) -> Vec<HostLeftovers> {
    let hosts = if transport.can_reach_hosts() { hosts } else { &[] };
    query_hosts(hosts, op::Leftovers { any_freeze: true }, transport, timeout).await
}

/// The leftovers that an examination has read. A host that was not asked is left out.
pub fn from_responses(responses: &[HostResponse]) -> Vec<HostLeftovers> {
    let left = |(host, response): &HostResponse| {
        let failed =
            |reason: &String| CallError::new(Fault::Refused, "list the leftovers of runs", host, reason.clone());
        let left = match response {
            Ok(service) => service.changes.leftovers.as_ref()?.as_deref().cloned().map_err(failed),
            Err(Gap::Failed(reason)) => Err(failed(reason)),
            Err(Gap::NotRequested(_) | Gap::Unavailable(_)) => return None,
        };
        Some((host.clone(), left))
    };
    responses.iter().filter_map(left).collect()
}

/// The markers of runs, each with the hosts that have it.
pub fn markers(found: &[HostLeftovers]) -> Vec<(&Marker, Vec<&str>)> {
    let mut by_run: IndexMap<&RunId, (&Marker, Vec<&str>)> = IndexMap::new();
    for (host, left) in found {
        let Some(marker) = left.as_ref().ok().and_then(|left| left.marker.as_ref()) else { continue };
        let (_, hosts) = by_run.entry(&marker.run).or_insert((marker, Vec::new()));
        hosts.push(host);
    }
    by_run.into_values().collect()
}

/// One problem for each leftover other than a marker. Hosts with the same leftover share a problem.
///
/// `commands` returns the advice for finishing a run whose marker is on the host.
pub fn problems(found: &[HostLeftovers], commands: &dyn Fn(&RunId) -> Hint) -> Vec<Problem> {
    let mut all: IndexMap<Leftover, Vec<&str>> = IndexMap::new();
    for (host, left) in found {
        for leftover in left.iter().flat_map(|left| on_host(left, commands)) {
            all.entry(leftover).or_default().push(host);
        }
    }
    all.into_iter().map(|(leftover, hosts)| leftover.problem(&hosts)).collect()
}

/// Placeholder in hints for one of the hosts.
const ONE: &str = "{host}";
/// Placeholder in hints for all hosts.
const ALL: &str = "{hosts}";

/// Describes a leftover without naming its host, so that identical leftovers can be grouped.
#[derive(PartialEq, Eq, Hash)]
struct Leftover {
    code: Code,
    text: String,
    hint: Hint,
}

impl Leftover {
    fn problem(self, hosts: &[&str]) -> Problem {
        let hint = self.hint.fill(ALL, hosts).fill(ONE, &hosts[..1]);
        warning(self.code, self.text.replace(ALL, &and_list(hosts)), hint)
    }
}

/// Reports the hosts that did not respond: their leftovers are unknown. A host whose member is unreachable has a
/// problem already.
pub fn report_unreachable_hosts(found: &[HostLeftovers], observed: &Observed) -> Vec<Problem> {
    let is_reported =
        |host: &str| observed.on_host(host).is_some_and(|state| state.standing == MemberHealth::Unreachable);
    let silent: Vec<String> = found
        .iter()
        .filter(|(host, _)| !is_reported(host))
        .filter_map(|(host, left)| Some(format!("{host} ({})", left.as_ref().err()?.message)))
        .collect();
    if silent.is_empty() {
        return Vec::new();
    }
    let text = format!("Could not check for leftovers of earlier runs on {}.", and_list(&silent));
    vec![warning(Code::HostUnreachable, text, etcdops("config check"))]
}

fn on_host(left: &LeftoversState, commands: &dyn Fn(&RunId) -> Hint) -> Vec<Leftover> {
    let run = left.marker.as_ref().map(|marker| &marker.run);
    let run_hint_or = |otherwise: Hint| run.map_or(otherwise, commands);
    let mut all = Vec::new();
    let mut add = |code: Code, text: String, hint: Hint| all.push(Leftover { code, text, hint });

    if left.fenced && !left.departed {
        let by = run.map_or_else(
            || Hint::when("If a recovery was abandoned", etcdops("recover").arg("--start")),
            |run| Hint::when(format!("If run {run} set the fence"), commands(run)),
        );
        add(
            Code::HostFenced,
            format!("etcd is fenced on {ALL} and cannot start."),
            by.line(Hint::when("If the host has left the cluster", etcdops("add-member").arg(ONE))),
        );
    }

    if left.frozen == Some(true) {
        let after_stop = Hint::when(Hint::text("If `") + etcdops("stop") + "` froze it", etcdops("start").arg(ALL));
        add(
            Code::HostFrozen,
            format!("Configuration management is frozen on {ALL}."),
            run_hint_or(after_stop.line("If another tool froze it, unfreeze it with that tool.")),
        );
    }

    let revert = |name: &str| match name {
        "debug-log" => etcdops("debug-log off").arg(ALL).into(),
        SNAPSHOT_OVERRIDE => run_hint_or(etcdops("restart").arg(ALL).into()),
        _ => run_hint_or(etcdops("runs list").into()),
    };
    // Up to etcd 3.4, debug logging has a timer but no override. Later versions keep the timer until the restart.
    let is_unlisted =
        |name: &&String| !left.overrides.contains(name) && !left.abandoned_revert_timers.contains_key(*name);
    for name in left.overrides.iter().chain(left.revert_timers.keys().filter(is_unlisted)) {
        let until = left.revert_timers.get(name).filter(|_| !left.abandoned_revert_timers.contains_key(name));
        let text = match until {
            Some(until) => format!("The {name} override is active on {ALL} until {until}."),
            None => format!("The {name} override is active on {ALL} and does not expire."),
        };
        add(Code::OverrideActive, text, revert(name));
    }

    // An active run needs it.
    if left.no_start_limit && left.marker.is_none() {
        add(
            Code::OverrideActive,
            format!("A run left the start timeout of etcd disabled on {ALL} (zz-etcdops-start.conf)."),
            Hint::when("To restore the timeout without a restart", etcdops("start").arg(ALL)),
        );
    }

    for (name, since) in &left.abandoned_revert_timers {
        let due = left.revert_timers.get(name).map_or("", String::as_str);
        let text =
            format!("The {name} override on {ALL} was not reverted at {due}. The host stopped retrying at {since}.");
        add(Code::OverrideRevertFailed, text, revert(name));
    }

    all
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::cluster::observed::MemberState;
    use crate::observe::sample::{assert_contains, member};

    fn texts(left: LeftoversState) -> Vec<String> {
        problems(&[("etcd-1".to_owned(), Ok(left))], &|run| etcdops("resume").arg(run.to_string()).into())
            .into_iter()
            .map(|problem| format!("{} -> {}", problem.text, problem.hint))
            .collect()
    }

    #[test]
    fn a_host_that_could_not_be_asked_is_named() {
        let asked = ("etcd-1".to_owned(), Ok(LeftoversState::default()));
        assert_eq!(report_unreachable_hosts(std::slice::from_ref(&asked), &Observed::default()), Vec::new());
        let error = CallError::new(Fault::Timeout, "look for what was left", "etcd-2", "timed out");
        let found = [asked, ("etcd-2".to_owned(), Err(error))];
        assert_contains(&report_unreachable_hosts(&found, &Observed::default())[0].text, "on etcd-2 (timed out)");
        let down =
            MemberState { host: Some("etcd-2".to_owned()), member: Some(member(2)), ..MemberState::unreachable("") };
        let observed = Observed { members: vec![down], ..Observed::default() };
        assert_eq!(report_unreachable_hosts(&found, &observed), [], "it is reported as down");
    }

    #[test]
    fn each_leftover_has_the_command_that_removes_it() {
        let left = LeftoversState {
            fenced: true,
            frozen: Some(true),
            revert_timers: BTreeMap::from([("debug-log".to_owned(), "2026-11-20T13:30:00Z".to_owned())]),
            overrides: vec!["debug-log".to_owned()],
            no_start_limit: true,
            ..LeftoversState::default()
        };
        assert_eq!(
            texts(left),
            [
                "etcd is fenced on etcd-1 and cannot start. -> If a recovery was abandoned: etcdops recover --start\nIf the host has left the cluster: etcdops add-member etcd-1",
                "Configuration management is frozen on etcd-1. -> If `etcdops stop` froze it: etcdops start etcd-1\nIf another tool froze it, unfreeze it with that tool.",
                "The debug-log override is active on etcd-1 until 2026-11-20T13:30:00Z. -> etcdops debug-log off etcd-1",
                "A run left the start timeout of etcd disabled on etcd-1 (zz-etcdops-start.conf). -> To restore the timeout without a restart: etcdops start etcd-1",
            ]
        );
    }

    /// Since 3.5 the override is removed first: no other trace shows that the member still logs more.
    #[test]
    fn abandoned_revert_timer_is_reported_without_an_override() {
        let left = LeftoversState {
            revert_timers: BTreeMap::from([("debug-log".to_owned(), "2026-11-20T13:30:00Z".to_owned())]),
            abandoned_revert_timers: BTreeMap::from([("debug-log".to_owned(), "2026-11-20T19:30:30Z".to_owned())]),
            ..LeftoversState::default()
        };
        assert_eq!(
            texts(left),
            [
                "The debug-log override on etcd-1 was not reverted at 2026-11-20T13:30:00Z. The host stopped retrying at \
                 2026-11-20T19:30:30Z. -> etcdops debug-log off etcd-1"
            ]
        );
    }

    #[test]
    fn a_restart_ends_what_an_upgrade_has_left() {
        let left = LeftoversState { overrides: vec![SNAPSHOT_OVERRIDE.to_owned()], ..LeftoversState::default() };
        let told = "The raft-snapshot override is active on etcd-1 and does not expire. -> etcdops restart etcd-1";
        assert_eq!(texts(left), [told]);
    }

    #[test]
    fn with_a_marker_the_run_is_named() {
        let run: crate::base::id::RunId = "2026-11-20-1304-k3f9".parse().unwrap();
        let marker = Marker {
            run,
            who: "ada@bastion-1".to_owned(),
            machine: "m".to_owned(),
            pid: 1,
            pid_started: 1,
            since: "2026-11-20T13:04:00Z".to_owned(),
            doing: "Stop etcd on etcd-1".to_owned(),
            unit: None,
        };
        let left = LeftoversState { frozen: Some(true), marker: Some(marker.clone()), ..LeftoversState::default() };
        let found = ["etcd-1", "etcd-3"].map(|host| (host.to_owned(), Ok(left.clone())));
        assert_eq!(markers(&found), [(&marker, vec!["etcd-1", "etcd-3"])]);
        assert_eq!(
            texts(left),
            ["Configuration management is frozen on etcd-1. -> etcdops resume 2026-11-20-1304-k3f9"]
        );
    }

    #[test]
    fn the_same_leftover_on_several_hosts_is_reported_once() {
        let left = |fenced| {
            let frozen = Some(true);
            Ok(LeftoversState { fenced, frozen, ..LeftoversState::default() })
        };
        let found = [("etcd-1", false), ("etcd-2", true), ("etcd-3", false)]
            .map(|(host, fenced)| (host.to_owned(), left(fenced)));
        let reported = problems(&found, &|_| Hint::default());
        assert_eq!(reported.len(), 2, "{reported:?}");
        assert_eq!(reported[0].text, "Configuration management is frozen on etcd-1, etcd-2 and etcd-3.");
        assert_contains(&reported[0].hint.to_string(), "etcdops start etcd-1 etcd-2 etcd-3\n");
        assert!(reported[1].text.starts_with("etcd is fenced on etcd-2"), "{reported:?}");
    }

    #[test]
    fn a_host_that_is_not_frozen_is_clean() {
        let left = LeftoversState { frozen: Some(false), ..LeftoversState::default() };
        assert!(texts(left.clone()).is_empty());
        let removed = LeftoversState { fenced: true, departed: true, ..left };
        assert!(texts(removed).is_empty(), "remove-member leaves the fence in place");
    }
}
