//! Shorthands of the runbook format.

use super::*;

#[test]
fn plain_defaults_sizes_and_braces_reach_the_plan_as_values() {
    let (world, _) = World::of("3.5.30".parse().unwrap(), 3).build();
    let steps = r#"
  - id: each
    for_each: ${{ cluster.hosts }}
    hosts: ${{ item }}
    steps:
      - id: run
        when: ${{ host.name != 'etcd-2' }}
        guard: [{disk: {free: 1MiB, log: "${{ space }}"}}]
        do: {host.run: {script: "${{ command }}"}}
parameters:
  command: {type: text, default: uptime}
  space: {type: text, default: 2KiB}"#;
    let plan = trial(&world, steps);
    let calls: Vec<_> = plan.steps.iter().flat_map(|step| &step.calls).collect();
    assert_eq!(calls.iter().map(|call| call.host.as_deref()).collect::<Vec<_>>(), [Some("etcd-1"), Some("etcd-3")]);
    assert_eq!(calls[0].action.with["script"], "uptime");
    let guards = serde_json::to_string(&calls[0].guard).unwrap();
    assert!(guards.contains(r#""free":1048576"#) && guards.contains(r#""log":2048"#), "{guards}");
}
