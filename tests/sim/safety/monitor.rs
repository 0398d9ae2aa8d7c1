//! After a successful run and its timers, `health` must not warn about anything that etcdops has done.

use std::collections::BTreeSet;
use std::time::Duration;

use etcdops::backup_list::BackupList;
use etcdops::base::duration::Span;
use etcdops::base::hint::Hint;
use etcdops::engine::plan::types::Plan;
use etcdops::engine::run::state::State;
use etcdops::engine::run::summary;
use etcdops::findings::problem::{Code, Problem, Severity};
use etcdops::observe::{self, Depth};
use etcdops::op::{BackupStoreOp, Query};
use etcdops::procedures::backup;
use etcdops::procedures::health::examine::{Request, examine};
use etcdops::procedures::health::leftovers;
use etcdops::transport::Transport;

use super::harness::MemoryJournal;
use super::scenarios::Scenario;
use crate::world::World;

const TIMEOUT: Span = Span::seconds(10);
const LONGEST_TIMER: Duration = Duration::from_mins(70);

/// The warnings that the scenario did not start with, and that the operator did not ask for.
pub fn find_unexpected_warnings(
    scenario: &Scenario,
    after: &World,
    plan: &Plan,
    journal: &MemoryJournal,
) -> Vec<String> {
    let state = State::try_from_events(plan, journal.events().iter().map(|journal| &**journal)).unwrap();
    let departed = summary::summarize_run(plan, &state).changes.departed;

    let after = after.fork();
    after.advance(LONGEST_TIMER);
    let mut found = collect_warnings(scenario, &after, &departed);
    found.retain(|problem| !is_requested(scenario, &after, problem.code));

    if !found.is_empty() {
        let before = collect_warnings(scenario, &scenario.world.fork(), &[]);
        found.retain(|problem| before.iter().all(|known| known.code != problem.code));
    }
    found.iter().map(|problem| format!("the monitor reports {:?}: {}", problem.code, problem.text)).collect()
}

/// Whether the warning describes the state that the runbook is meant to produce.
fn is_requested(scenario: &Scenario, after: &World, code: Code) -> bool {
    let members = |world: &World| {
        world.model().members.into_iter().map(|one| (one.peer_urls, one.learner)).collect::<BTreeSet<_>>()
    };
    match code {
        Code::MemberStopped | Code::MemberFenced | Code::QuorumLost | Code::HostFenced | Code::HostFrozen => {
            matches!(scenario.name.as_str(), "stop" | "fence-members")
        }
        // With `wait: false`, the run ends before Kubernetes has started the member.
        Code::MemberUnstarted => scenario.name == "join-pod",
        // The command updates the inventory after the run.
        Code::StrayEndpoint => members(&scenario.world) != members(after),
        Code::EvenVoterCount => members(after).iter().filter(|(_, is_learner)| !is_learner).count() % 2 == 0,
        // The run has removed the cause of an earlier alarm, which the operator then disarms.
        Code::AlarmStale => scenario.label.contains("diverged"),
        _ => false,
    }
}

fn collect_warnings(scenario: &Scenario, world: &World, departed: &[String]) -> Vec<Problem> {
    let cluster = &scenario.cluster;
    let mut found = world
        .drive(async {
            let examined = examine(cluster, world, Request::new(TIMEOUT, Depth::Brief)).await;
            let mut found: Vec<Problem> = examined.health.report.problems().cloned().collect();

            let mut host_leftovers = leftovers::ask(&cluster.hosts.iter().collect::<Vec<_>>(), world, TIMEOUT).await;
            for (host, response) in &mut host_leftovers {
                if let Ok(state) = response {
                    state.departed |= departed.contains(host);
                }
            }
            found.extend(leftovers::problems(&host_leftovers, &|_| Hint::text("resume")));

            let listed =
                observe::execute_query(&Query::BackupStore(BackupStoreOp::List), cluster, world, TIMEOUT).await;
            let store = listed.read::<BackupList>().unwrap();
            // Unlike the real store, the simulation does not verify the safety copy of a survivor while it fetches it.
            if store.regular().any(|backup| backup.manifest.verified.is_some()) {
                found.extend(backup::problems::problems(store, None, world.now()));
            }
            found
        })
        .unwrap();
    found.retain(|problem| problem.severity != Severity::Notice);
    found
}
