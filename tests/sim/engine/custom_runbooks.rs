//! A runbook is judged by its steps, whatever the name of its file.

use etcdops::cluster::runs::summary::RunSummary;
use etcdops::engine::plan::impact::DataLoss;
use etcdops::engine::run::summary::summarize_run;
use etcdops::observe::known_runs::KnownRuns;
use etcdops::step::effects::ChangeLevel;
use etcdops::ui::cluster_flags::ClusterFlags;
use etcdops::ui::paint::Paint;
use etcdops::ui::plan_view::{QuestionText, View, short};

use super::*;

const PURGE: &str = "  - {id: purge, hosts: etcd-1, do: {host.run: {script: etcdctl del --prefix /app/, affects: none, risk: destroy}}}\n";
const HARMLESS: &str =
    "title: Nothing\nsteps: [{id: idle, hosts: etcd-1, do: {host.run: {script: 'true', affects: none}}}]";

fn three_members() -> (World, ClusterConfig) {
    World::of("3.5.30".parse().unwrap(), 3).build()
}

fn render(plan: &Plan) -> String {
    short::render(plan, &View::new(200, Paint { on: false }), QuestionText::Full)
}

/// A built-in runbook with one more step at its end.
fn with_step(built_in: &str, step: &str) -> String {
    format!("{}{step}", Catalogue::embedded().entry(built_in).unwrap().source.text)
}

/// Runs the plan until the journal has a record of this kind.
fn summary_after(world: &World, plan: &Plan, last: impl Fn(&EventKind) -> bool) -> RunSummary {
    let kept = KeptJournal::until(usize::MAX);
    carried_out(&world.fork(), plan, &kept).unwrap();

    let records = kept.events.lock().unwrap();
    let end = records.iter().position(|record| last(&record.kind)).unwrap();
    summarize_run(plan, &State::from_events(plan, records[..=end].iter().map(|record| &**record)))
}

fn assert_shows_purge(plan: &Plan) {
    assert!(matches!(plan.data_loss(&plan.pending_steps(|_| false)), DataLoss::Unknown(_)), "{}", render(plan));
    let shown = render(plan);
    assert!(shown.contains("Destructive step") && shown.contains("\n    etcdctl del --prefix /app/\n"), "{shown}");
}

#[test]
fn an_override_cannot_hide_a_script() {
    let (world, cluster) = three_members();
    let text = with_step("backup", PURGE);
    for name in ["backup", "my-backup"] {
        assert_shows_purge(&planned_with_files(&world, &cluster, name, &[(name, &text)]).unwrap());
    }
}

#[test]
fn a_built_in_runbook_cannot_hide_the_script_of_an_override_that_it_includes() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 5).build();
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("backup.yaml"), with_step("backup", PURGE)).unwrap();

    let member = BTreeMap::from([("member".to_owned(), json!("etcd-5"))]);
    let catalogue = Catalogue::open(dir.path()).unwrap();
    let plan = from_catalogue(catalogue, &world, &world, &cluster, ("remove-member", &member), &[]).unwrap();
    assert_shows_purge(&plan);
    assert_eq!(json!(plan.origin), json!({"kind": "built-in", "includes": [dir.path().join("backup.yaml")]}));
}

#[test]
fn runbook_name_alone_does_not_supersede_an_unfinished_run() {
    let (world, cluster) = three_members();
    let restart = planned(&world, &cluster, "restart", &restart_all()).unwrap();
    let unfinished = summary_after(&world, &restart, |kind| matches!(kind, EventKind::CallStarted { .. }));

    for name in ["recover-disk-space", "recover-full", "restart"] {
        let plan = planned_with_files(&world, &cluster, name, &[(name, HARMLESS)]).unwrap();
        let mut later = summary_after(&world, &plan, |kind| matches!(kind, EventKind::Ended { .. }));
        later.run = RunId::from_parts(jiff::Timestamp::UNIX_EPOCH, 8);
        later.began = unfinished.began + jiff::SignedDuration::from_mins(1);
        assert!(later.is_done());

        let known = KnownRuns::from_local(&cluster, [unfinished.clone(), later.clone()]);
        assert_eq!(known.unfinished().count(), 1, "{name}");

        // A record of an earlier release has only its name.
        let old = RunSummary { recorded_kind: None, ..later };
        assert_eq!(KnownRuns::from_local(&cluster, [unfinished.clone(), old]).unfinished().count(), 0, "{name}");
    }
}

#[test]
fn restore_counts_as_a_recovery_under_any_runbook_name() {
    let (world, cluster) = three_members();
    world.take_backup("nightly");
    let copy = with_step("recover-from-backup", "");
    let wrapper = "title: Ours\nsteps: [{id: restore, include: recover-from-backup}]";

    for text in [copy.as_str(), wrapper] {
        let plan = planned_with_files(&world, &cluster, "site-restore", &[("site-restore", text)]).unwrap();
        let summary = summarize_run(&plan, &State::default());
        assert!(summary.is_recovery() && summary.needed_hosts.is_empty());

        let clock = plan.requires.iter().find(|check| check.condition.name == "clock").unwrap();
        assert_eq!(clock.condition.with["relative"], true, "this machine's clock must not block it");
    }
}

#[test]
fn a_plan_without_an_origin_keeps_its_hash_and_its_meaning() {
    let (world, cluster) = three_members();
    let mut stored = json!(planned(&world, &cluster, "restart", &restart_all()).unwrap());
    stored.as_object_mut().unwrap().remove("origin").unwrap();

    let plan: Plan = serde_json::from_value(stored.clone()).unwrap();
    assert_eq!(json!(plan), stored);
    assert!(plan.has_complete_summary() && plan.kind().is_none());
}

#[test]
fn file_actions_on_the_data_directory_count_as_data_changes() {
    let (world, cluster) = three_members();
    for (action, expected) in [
        ("file.write: {path: /var/lib/etcd/default/member/snap/db, content: x}", ChangeLevel::Data),
        ("file.move_aside: {path: '${{ steps.stop.data_dir }}'}", ChangeLevel::Data),
        ("file.write: {path: /etc/motd, content: x}", ChangeLevel::Nothing),
    ] {
        let text = format!(
            "title: Files\nsteps:\n  - {{id: move, do: {{leader.move: {{away_from: etcd-1}}}}}}\n  \
             - {{id: stop, hosts: etcd-1, do: {{service.stop: {{}}}}}}\n  - {{id: file, hosts: etcd-1, do: {{{action}}}}}"
        );
        let plan = planned_with_files(&world, &cluster, "files", &[("files", &text)]).unwrap();
        assert_eq!(plan.targets.change_level(&plan.steps[2].calls[0]), expected, "{action}");
    }
}

#[test]
fn a_swap_of_another_directory_does_not_explain_lost_data() {
    let (world, cluster) = three_members();
    let text = "title: Swap\nsteps:\n  - {id: swap, hosts: etcd-1, do: {file.swap: {path: /etc/etcd, new: /etc/etcd.new}}}\n  \
                - {id: move, do: {leader.move: {away_from: etcd-1}}}\n  - {id: restart, hosts: etcd-1, do: {service.restart: {}}}";
    let plan = planned_with_files(&world, &cluster, "swap", &[("swap", text)]).unwrap();

    let calls: Vec<_> = plan.calls().collect();
    assert_eq!(etcdops::engine::run::summary::collect_effects(&plan, &calls), []);
}

#[test]
fn the_log_of_a_script_gets_no_cluster_flags() {
    let (world, cluster) = three_members();
    let flags = ClusterFlags::default().of_cluster("prod");

    let ours = planned_with_files(&world, &cluster, "ours", &[("ours", HARMLESS)]).unwrap();
    assert_eq!(flags.add_to_log(&ours, "run: etcdops health"), "run: etcdops health");

    let built_in = planned(&world, &cluster, "restart", &restart_all()).unwrap();
    assert_eq!(flags.add_to_log(&built_in, "run: etcdops health"), "run: etcdops --cluster prod health");
}

#[test]
fn a_plan_lists_read_only_scripts_and_those_of_facts_and_checks() {
    let (world, cluster) = three_members();
    let text = "title: Scripts
facts: {kernel: {hosts: etcd-1, do: {host.run: {script: uname -r, risk: look}}}}
requires: [{command: {on: etcd-2, script: test -d /srv}}]
steps:
  - {id: look, title: Have a look, hosts: [etcd-1, etcd-2], do: {host.run: {script: df -h, risk: look}}}
  - id: change
    title: Tidy up
    hosts: etcd-3
    guard: [{command: {script: etcdops health}}]
    do: {host.run: {argv: [rm, /tmp/a b], affects: none}}";
    let plan = planned_with_files(&world, &cluster, "scripts", &[("scripts", text)]).unwrap();

    let flags = etcdops::ui::cluster_flags::ClusterFlags::default().of_cluster("b");
    let shown =
        short::render(&plan, &View { flags: Some(&flags), ..View::new(200, Paint { on: false }) }, QuestionText::Full);
    for script in ["uname -r", "test -d /srv", "df -h", "etcdops health", "rm '/tmp/a b'"] {
        assert_eq!(shown.matches(&format!("\n    {script}\n")).count(), 1, "{script}:\n{shown}");
    }
}
