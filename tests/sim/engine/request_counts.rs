//! The numbers of requests that the main commands send to one host. The simulation is deterministic, so they are exact.

use super::*;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// The calls of a run, without those of its plan.
struct Calls(Vec<String>);

impl Calls {
    fn of_run(world: &World, cluster: &ClusterConfig, runbook: &str, parameters: &BTreeMap<String, Value>) -> Self {
        let plan = planned(world, cluster, runbook, parameters).unwrap();
        world.start_trace();
        let result = carried_out(world, &plan, &KeptJournal::until(usize::MAX)).unwrap();
        assert_eq!(result.outcome, RunOutcome::Done, "{result:?}");
        Self(world.trace())
    }

    #[track_caller]
    fn assert_counts(&self, host: &str, expected: &[(&str, usize)]) {
        let on_host: Vec<&String> = self.0.iter().filter(|line| line.contains(&format!(" on {host}: "))).collect();
        let count = |request: &str| on_host.iter().filter(|line| line.contains(&format!(" {request} on "))).count();
        let found: Vec<(&str, usize)> = expected.iter().map(|(request, _)| (*request, count(request))).collect();
        assert_eq!(found, expected, "{on_host:#?}");
    }
}

#[test]
fn the_calls_of_a_step_share_one_copy_of_the_journal() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    world.allow_quorum_loss();
    world.take_backup("own");
    for host in HOSTS {
        world.stop_etcd(host);
        world.wipe_data(host);
    }

    let calls = Calls::of_run(&world, &cluster, "recover-from-backup", &BTreeMap::new());
    for host in HOSTS {
        calls.assert_counts(host, &[("copy the journal", 11), ("check the service", 7)]);
    }
}

#[test]
fn restart_stays_within_its_budget_of_service_checks() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    let parameters = BTreeMap::from([("hosts".to_owned(), json!(HOSTS))]);

    let calls = Calls::of_run(&world, &cluster, "restart", &parameters);
    calls.assert_counts("etcd-2", &[("check the service", 8), ("check the unit", 2)]);
}

#[test]
fn the_checks_of_a_join_share_their_queries() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 1).spare(2).build();
    let parameters = BTreeMap::from([("members".to_owned(), json!(3)), ("take_backup".to_owned(), json!(false))]);

    let calls = Calls::of_run(&world, &cluster, "converge", &parameters);
    assert_eq!(world.members().iter().filter(|member| !member.learner).count(), 3);
    calls.assert_counts(&cluster.endpoints[0], &[("list the members", 72)]);
    // etcd refuses the third member for 5 s. The copy of the journal verifies the lock for each retry.
    calls.assert_counts("etcd-1", &[("read the run marker", 2)]);
}
