//! A fact that etcd has not reported is not an empty list.

use super::*;

const ON_ALL: &str = "{id: all, hosts: '${{ HOSTS }}', do: {host.run: {script: 'true', affects: none}}}";

fn plan_steps(world: &World, cluster: &ClusterConfig, steps: &str) -> PlanResult {
    planned_with_files(world, cluster, "ours", &[("ours", &format!("title: Ours\nsteps: [{steps}]"))])
}

#[test]
fn a_step_on_all_members_is_refused_while_the_member_list_is_unknown() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    for host in &cluster.hosts {
        world.stop_etcd(&host.name);
    }

    let refusals = plan_steps(&world, &cluster, &ON_ALL.replace("HOSTS", "cluster.hosts")).unwrap_err();
    assert!(refusals[0].reason.starts_with("the member list is unknown"), "{refusals:?}");

    let if_down = ON_ALL.replace("HOSTS", "inventory.hosts").replace("id: all", "id: all, when: not cluster.members");
    assert_eq!(plan_steps(&world, &cluster, &if_down).unwrap().calls().count(), 3);
}

#[test]
fn plan_that_reads_alarms_warns_if_etcd_cannot_report_them() {
    let step = "{id: full, when: \"'NOSPACE' not in cluster.alarms\", do: {note: {text: There is space.}}}";
    for (version, is_unknown) in [("3.3.25", true), ("3.4.37", false)] {
        let (world, cluster) = World::of(version.parse().unwrap(), 3).build();
        let warnings = plan_steps(&world, &cluster, step).unwrap().summary.warnings;
        assert_eq!(warnings.iter().any(|text| text.contains("the active alarms")), is_unknown, "{warnings:?}");
    }
}
