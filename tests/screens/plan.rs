//! Plans of users' runbooks, the full plan, a resumed plan, and refusals.

use std::collections::BTreeMap;

use etcdops::cluster::host::ClusterConfig;
use etcdops::cluster::version::Version;
use etcdops::engine::plan::request::Refusal;
use etcdops::engine::plan::types::Plan;
use etcdops::engine::run::confirmation::list_questions;
use etcdops::engine::run::state::State;
use etcdops::engine::runbook::catalogue::Catalogue;
use etcdops::engine::runbook::reference::list_examples;
use etcdops::engine::runbook::types::Runbook;
use etcdops::session::advice::refusal::failure_from_refusals;
use etcdops::ui::paint::Paint;
use etcdops::ui::plan_view::{self, QuestionText, View, short};
use etcdops::ui::prompt::render_prompt_line;
use etcdops::ui::screen::Screen;
use etcdops::ui::{OutputOptions, Ui};
use serde_json::{Value, json};

use crate::sim::safety::harness::Job;
use crate::support::cli::Cli;
use crate::world::World;

const WITHOUT_PHASES: &str = r#"
title: Patch the hosts
requires:
  - cluster: {healthy: true}
steps:
  - id: each_host
    for_each: cluster.hosts
    steps:
      - {id: step_down, do: {leader.move: {away_from: "${{ item }}"}}}
      - {id: run_patch, title: install updates, hosts: "${{ item }}", do: {host.run: {argv: [patch], risk: change}}}
      - {id: restart_it, hosts: "${{ item }}", do: {service.restart: {}}}
  - {id: drop_third, do: {member.remove: {member: etcd-3}}}
"#;

const WITH_PHASES: &str = r#"
title: Restart all members
steps:
  - {id: warn, do: {plan.warn: {text: [Watches reconnect., "", "${{ none }}", Watches reconnect.]}}}
  - {id: early, do: {wait: {}}}
  - {id: never, phase: Skipped, when: "false", do: {wait: {}}}
  - id: first
    phase: {title: Check the cluster, done: Checked the cluster}
    steps:
      - {id: inner, phase: Ignored, do: {wait: {}}, expect: [{cluster: {healthy: true}}]}
  - id: each_host
    for_each: cluster.hosts
    steps:
      - id: one
        phase: {title: "Restart ${{ item }}", running: "Restarting ${{ item }}", done: "Restarted ${{ item }}"}
        steps:
          - {id: away, do: {leader.move: {away_from: "${{ item }}"}}}
          - {id: restart, hosts: "${{ item }}", do: {service.restart: {}}}
  - {id: result, do: {plan.result: {text: Restarted all members}}}
  - {id: next, do: {plan.next_step: {text: Check the cluster, command: etcdops health}}}
"#;

/// Plans a built-in runbook, or the text of a user's runbook, on a cluster of this size.
fn planned(size: usize, down: &[&str], runbook: &str, parameters: Value) -> Result<Plan, Vec<Refusal>> {
    let (world, cluster) = World::of(Version::new(3, 5, 35), size).spare(1).build();
    for host in down {
        world.destroy_host(host);
    }
    planned_in(&world, &cluster, runbook, parameters)
}

fn planned_in(world: &World, cluster: &ClusterConfig, runbook: &str, parameters: Value) -> Result<Plan, Vec<Refusal>> {
    let catalogue = Catalogue::embedded();
    let includes =
        |name: &str| catalogue.load(name).map(|found| found.runbook.clone()).map_err(|reason| reason.to_string());
    let (name, runbook): (&str, Runbook) = match includes(runbook) {
        Ok(found) => (runbook, found),
        Err(_) => ("mine", serde_yaml::from_str(runbook).unwrap()),
    };
    let parameters: BTreeMap<String, Value> = serde_json::from_value(parameters).unwrap();
    Job { name, runbook: &runbook, includes: &includes, cluster, parameters: &parameters, dead: &[] }.plan(world, 1)
}

fn own(size: usize, text: &str) -> Plan {
    planned(size, &[], text, json!({})).unwrap()
}

fn screen(plan: &Plan, done: &[String]) -> String {
    let [question] = list_questions(plan, &State::default()).try_into().unwrap();
    let view = View { done, ..View::new(80, Paint::PLAIN) };
    format!(
        "{}\n\n{}",
        short::render(plan, &view, QuestionText::FirstSentence),
        render_prompt_line(&question).trim_end()
    )
}

#[test]
fn without_phases() {
    insta::assert_snapshot!(screen(&own(3, WITHOUT_PHASES), &[]));
}

#[test]
fn with_phases() {
    let plan = own(3, WITH_PHASES);
    let ranges: Vec<_> = plan.summary.phases.iter().map(|phase| phase.steps.clone()).collect();
    assert_eq!(ranges, [0..2, 2..4, 4..6, 6..8]);
    assert_eq!(plan.summary.result.as_deref(), Some("Restarted all members"));
    assert_eq!(plan.hash(), own(3, WITH_PHASES).hash());
    let done: Vec<String> = plan.steps[..5].iter().map(|step| step.path.clone()).collect();
    insta::assert_snapshot!("short", screen(&plan, &[]));
    insta::assert_snapshot!("resumed", screen(&plan, &done));
    insta::assert_snapshot!("full", plan_view::render(&plan, &View::new(80, Paint::PLAIN)));
}

#[test]
fn a_long_loop_is_one_phase() {
    let phases = own(7, WITH_PHASES).summary.phases;
    assert_eq!(phases[1].title, "Restart etcd-1, etcd-2, etcd-3 and 4 more, one at a time");
    assert_eq!(phases[1].done, "Restarted etcd-1, etcd-2, etcd-3 and 4 more");
    assert_eq!((phases.len(), phases[1].steps.clone()), (2, 2..16));
}

#[test]
fn a_hold_belongs_to_the_phases_inside_it() {
    let text = "
title: Hold
steps:
  - {id: away, phase: Prepare, do: {leader.move: {away_from: etcd-1}}}
  - {id: held, hosts: etcd-1, hold: {service.stop: {}}, steps: [{id: work, phase: Work, do: {wait: {}}}]}
  - {id: last, phase: Finish, do: {wait: {}}}
";
    let ranges: Vec<_> = own(3, text).summary.phases.into_iter().map(|phase| phase.steps).collect();
    assert_eq!(ranges, [0..1, 1..4, 4..5]);
}

#[test]
fn a_fallback_must_be_a_value_of_its_choice() {
    let cli = Cli::new();
    for (parameter, code) in [
        ("{type: choice, values: [fast, slow], default: fast, fallback: slow}", 0),
        ("{type: choice, values: [fast, slow], default: fast, fallback: slower}", 2),
        ("{type: text, default: fast, fallback: slow}", 2),
    ] {
        let steps = "steps: [{id: tell, do: {plan.warn: {text: '${{ speed }}'}}}]";
        cli.write("speed.yaml", &format!("title: Speed\nparameters:\n  speed: {parameter}\n{steps}\n"));
        let ran = cli.run(["runbooks", "check", "./speed.yaml"]).code(code);
        assert_eq!(format!("{}{}", ran.stdout, ran.stderr).contains("is not a value of the choice"), code != 0);
    }
}

#[test]
fn a_runbook_has_at_most_seven_markers() {
    let cli = Cli::new();
    for (count, code) in [(7, 0), (8, 2)] {
        let steps = (0..count).map(|number| format!("  - {{id: s{number}, phase: Wait {number}, do: {{wait: {{}}}}}}"));
        cli.write("many.yaml", &format!("title: Many\nsteps:\n{}\n", steps.collect::<Vec<_>>().join("\n")));
        let ran = cli.run(["runbooks", "check", "./many.yaml"]).code(code);
        assert_eq!(format!("{}{}", ran.stdout, ran.stderr).contains("at most 7 `phase` markers"), code != 0);
    }

    let repeated = (0..8).map(|number| format!("  - {{id: s{number}, phase: Wait, do: {{wait: {{}}}}}}\n"));
    cli.write("same.yaml", &format!("title: Same\nsteps:\n{}", repeated.collect::<String>()));
    cli.run(["runbooks", "check", "./same.yaml"]).code(0);
}

#[test]
fn every_example_of_the_reference_can_be_planned() {
    for (name, example) in list_examples() {
        let plan = planned(3, &[], &format!("title: Example\nsteps:\n{example}"), json!({}));
        assert!(plan.is_ok(), "{name}: {plan:?}");
    }
}

fn on_all_hosts(keys: &str) -> String {
    format!("{{title: Mine, steps: [{{id: all, hosts: [etcd-1, etcd-2, etcd-3], {keys}}}]}}")
}

#[test]
fn a_script_on_voters_warns_until_its_effect_is_declared() {
    let warnings = |keys| own(3, &on_all_hosts(keys)).summary.warnings.concat();
    assert!(warnings("do: {host.run: {script: patch}}").contains("3 voters at once. Set `affects`"));
    assert!(warnings("at_once: 1, do: {host.run: {script: patch}}").contains("keeps running. Set `affects`"));
    assert_eq!(warnings("do: {host.run: {script: patch, affects: none}}"), "");
    assert_eq!(warnings("do: {host.run: {script: uptime, risk: look}}"), "");
}

#[test]
fn at_once_is_suggested_only_if_it_keeps_quorum() {
    for (action, helps) in [
        ("service.restart: {}", true),
        ("host.run: {script: patch, affects: member_down}", true),
        ("service.stop: {}", false),
    ] {
        let plan = |limit| planned(3, &[], &on_all_hosts(&format!("{limit}do: {{{action}}}")), json!({}));
        let hint = failure_from_refusals("mine", &plan("").unwrap_err()).hint_text().unwrap();
        assert_eq!((hint.contains("`at_once: 1`"), hint.contains("--accept")), (helps, !helps), "{hint}");
        assert_eq!(plan("at_once: 1, ").is_ok(), helps);
    }
}

fn render_refusals(runbook: &str, refusals: &[Refusal]) -> String {
    let failure = failure_from_refusals(runbook, refusals);
    let (ui, captured) = Ui::captured(OutputOptions::default(), Screen::plain(80));
    failure.show(&ui);
    captured.stderr()
}

/// A fact finds the failure in the first runbook, and a step in the second.
#[test]
fn an_inaccessible_host() {
    let (world, cluster) = World::of(Version::new(3, 5, 35), 3).build();
    world.allow_sudo("etcd-2", false);

    let screens = ["debug-log-on", "start"].map(|runbook| {
        let refusals = planned_in(&world, &cluster, runbook, json!({ "hosts": "etcd-2" })).unwrap_err();
        render_refusals(runbook, &refusals)
    });
    insta::assert_snapshot!(screens.join("\n"));
}

#[test]
fn refusals() {
    let unsafe_restart = "{title: Restart, steps: [{id: restart, hosts: etcd-1, do: {service.restart: {}}}]}";
    let cases: [(&str, &[&str], &str, Value); 7] = [
        ("a healthy member while another is down", &["etcd-3"], "replace-member", json!({ "member": "etcd-1" })),
        ("a restart while another member is down", &["etcd-3"], "restart", json!({ "hosts": "etcd-1" })),
        ("an unreachable host", &["etcd-3"], "start", json!({ "hosts": "etcd-3" })),
        ("a stop of all members", &[], "stop", json!({ "hosts": "etcd-1,etcd-2,etcd-3" })),
        ("an unknown member", &[], "remove-member", json!({ "member": "etcd-7" })),
        ("a recovery without a backup", &[], "recover-from-backup", json!({})),
        ("an error in a user's runbook", &[], unsafe_restart, json!({})),
    ];
    let screens = cases.map(|(label, down, runbook, parameters)| {
        let refusals = planned(3, down, runbook, parameters).unwrap_err();
        let name = if runbook == unsafe_restart { "mine" } else { runbook };
        format!("# {label}\n{}", render_refusals(name, &refusals))
    });
    insta::assert_snapshot!(screens.join("\n"));
}

#[test]
fn a_recovery_names_the_settings_of_its_fresh_hosts_once() {
    let mut plan = own(3, WITHOUT_PHASES);
    for host in ["etcd-2", "etcd-3"] {
        plan.summary.diff.extend([
            format!("TLS settings on {host}, to match etcd-1"),
            "+ client-cert-auth=true".to_owned(),
            format!("New certificate on {host}, signed with ca.key"),
            format!("+ member.crt for {host}"),
        ]);
    }
    assert_eq!(screen(&plan, &[]).matches("+ client-cert-auth=true").count(), 2, "other plans show their values");

    plan.origin = None;
    plan.runbook = "recover-full".to_owned();
    let block = "
  TLS settings on etcd-2 and etcd-3, to match etcd-1
  New certificate on etcd-2 and etcd-3, signed with ca.key
  The full plan lists the values.
";
    assert!(screen(&plan, &[]).contains(block), "{}", screen(&plan, &[]));
    assert!(plan_view::render(&plan, &View::new(80, Paint::PLAIN)).contains("+ member.crt for etcd-3"));
}

#[test]
fn only_the_last_run_of_a_command_warns_about_the_quorum_afterwards() {
    let first = planned(3, &[], "stop", json!({"hosts": "etcd-3"})).unwrap();
    let last = planned(3, &[], "restart", json!({"hosts": "etcd-2"})).unwrap();
    assert!(screen(&first, &[]).contains("loses quorum"));

    let whole = screen(&plan_view::chain::prepend_run(&first, &last), &[]);
    assert!(whole.contains("3 of 3 afterwards") && !whole.contains("loses quorum"), "{whole}");
}
