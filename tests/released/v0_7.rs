//! The fixtures of release 0.7.0. Checks that do not affect each other share a lab, which saves its start.

use std::fs;

use etcdops::engine::plan::types::Plan;

use super::transcript::{holds, program};
use super::{Release, add_to_inventory, fixture, lab_with_keys, left, recovery, text};
use crate::lab::repair::timer::crash;
use crate::support::cli::{Cli, binary_path};
use crate::support::lab::{Finished, Lab};

const RELEASE: Release = Release("0.7.0");
const HOOKS: Release = Release("0.7.0/hooks");
const REPAIR: Release = Release("0.7.0/repair");

const STATE: &str = ".local/state/etcdops";

#[test]
fn the_inventory_and_the_runbooks_are_read_as_before() {
    let cli = Cli::new();
    cli.write("team/announce.yaml", &text(&RELEASE.file("announce.yaml")));
    cli.write("drain.yaml", &text(&RELEASE.file("drain.yaml")));
    HOOKS.put_state(&cli.dir("state").join("etcdops"));
    RELEASE.assert_works_without_a_cluster(&cli);
}

#[test]
fn saved_plans_and_the_last_known_state_are_written_as_they_were_read() {
    recovery::round_trip_plans_and_state(RELEASE);

    let saved = text(&HOOKS.file("restart.plan.json"));
    let plan: Plan = serde_json::from_str(&saved).unwrap();
    assert!(serde_json::to_string_pretty(&plan).unwrap() == saved);
}

#[test]
fn a_pin_keeps_its_backup() {
    recovery::assert_pin_keeps_backup(RELEASE);
}

#[test]
fn on_hosts_runs_and_plans_with_hooks_continue_and_repair_remembers() {
    let lab = lab_with_keys();
    continue_with_hooks(&lab);
    continue_repairs(&lab);
    RELEASE.resume_and_apply(&lab);
}

/// Runs etcdops with the home directory at `/home/ops`, where the journal expects its runbook.
fn run_as_ops(lab: &Lab, arguments: &str) -> Finished {
    let script = format!(
        "exec 3<{}; mount -t tmpfs none /home; mkdir /home/ops; mount --no-canonicalize --bind . /home/ops
         cd /home/ops; HOME=/home/ops exec /proc/self/fd/3 {arguments}",
        binary_path().display()
    );
    lab.bastion().command("unshare", &["--mount", "sh", "-ec", &script]).output().unwrap().into()
}

fn continue_with_hooks(lab: &Lab) {
    let home = lab.bastion().home();
    let read = |name: &str| fs::read_to_string(home.join(name)).unwrap();
    fs::create_dir_all(home.join(".config/etcdops/runbooks")).unwrap();
    fs::copy(fixture(&RELEASE.file("announce.yaml")), home.join(".config/etcdops/runbooks/announce.yaml")).unwrap();
    fs::copy(fixture(&RELEASE.file("drain.yaml")), home.join("drain.yaml")).unwrap();
    let inventory = fs::read_to_string(lab.dir().join("etcdops.yaml")).unwrap();
    add_to_inventory(lab, "hooks: {after_run: announce}");

    let plan = fixture(&HOOKS.file("restart.plan.json"));
    lab.etcdops(&["apply", plan.to_str().unwrap(), "--yes"]).expect_success();
    assert_eq!(read("announced"), "run on lab\n");

    HOOKS.put_state(&home.join(STATE));
    HOOKS.put_host_files(lab);
    fs::write(home.join("drained"), "").unwrap();
    run_as_ops(lab, &format!("resume {} --yes", HOOKS.run())).expect_success();
    assert_eq!(read("drained"), "drained lab\n");
    assert_eq!(read("announced"), "run on lab\n".repeat(2));
    assert_eq!(left(lab), "");

    fs::write(lab.dir().join("etcdops.yaml"), inventory).unwrap();
}

fn continue_repairs(lab: &Lab) {
    let state = lab.bastion().home().join(STATE);
    REPAIR.put_host_files(lab);
    assert!(lab.problem_codes().contains(&"repair-stopped".to_owned()));
    lab.etcdops(&["converge", "--repair", "--rearm", "--yes"]).expect_success();

    // A pass keeps the time of a sighting only if it could read the file. The member has made progress since, so the
    // file gets its present progress.
    crash(lab, "etcd-3");
    let path = state.join("clusters/repair/lab.json");
    let read_sighting = |text: &str| {
        let file: serde_json::Value = serde_json::from_str(text).unwrap();
        file["broken"].as_object().unwrap().values().next().unwrap().clone()
    };
    let pass = || lab.etcdops(&["converge", "--repair", "--after", "36500d", "--yes"]).assert_output(10, &["crashed"]);
    pass();
    let progress = read_sighting(&fs::read_to_string(&path).unwrap())["progress"].to_string();
    let stored = text(&REPAIR.file("sightings.json"));
    let stored = stored.replace(&read_sighting(&stored)["progress"].to_string(), &progress);
    fs::write(&path, &stored).unwrap();
    pass();
    assert_eq!(read_sighting(&fs::read_to_string(&path).unwrap()), read_sighting(&stored));

    lab.etcdops(&["start", "etcd-3", "--yes"]).expect_success();
    fs::remove_dir_all(state).unwrap();
}

#[test]
fn on_hosts_the_backup_store_is_used_and_scripts_get_the_same_responses() {
    let lab = recovery::use_backup_store(RELEASE);

    holds(&fixture(&RELEASE.file("cluster.txt")), |asked| {
        lab.bastion().command(program().to_str().unwrap(), &asked.words).output().unwrap().into()
    });
}

#[test]
fn on_hosts_a_saved_plan_of_a_recovery_is_applied() {
    recovery::apply_recovery_plan(RELEASE);
}

#[test]
fn on_hosts_run_summaries_are_listed_and_a_killed_recovery_is_resumed() {
    recovery::resume_recovery(RELEASE);
}
