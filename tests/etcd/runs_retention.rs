//! The number of runs that a machine remembers, and the way in which lists read them.

use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use crate::etcd::questions::World;
use crate::support::cli::CliOutput;

/// stderr holds each of these, however it is wrapped.
#[track_caller]
fn says(ran: &CliOutput, parts: &[&str]) {
    let text = ran.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in parts {
        assert!(text.contains(part), "no `{part}` in: {text}");
    }
}

fn dir(world: &World) -> PathBuf {
    world.0.dir("state").join("etcdops/runs")
}

/// The record of a run under another name, as long as this.
fn copied(world: &World, of: &str, name: &str, records: usize) {
    let text = fs::read_to_string(dir(world).join(of).join("journal.jsonl")).unwrap();
    let text: String = text.replace(of, name).split_inclusive('\n').take(records).collect();
    world.0.write(&format!("../state/etcdops/runs/{name}/journal.jsonl"), &text);
}

fn listed(world: &World) -> Vec<(String, String)> {
    let text = |run: &Value, key: &str| run[key].as_str().unwrap().to_owned();
    world.runs().iter().map(|run| (text(run, "id"), text(run, "state"))).collect()
}

#[test]
fn retention_removes_old_runs_and_keeps_unfinished_ones() {
    let world = World::new();
    let own = fs::read_to_string(world.0.dir("data").join("etcdops/playground/inventory.yaml")).unwrap();
    world.0.write("etcdops.yaml", &own.replace("    hosts:\n", "    runs: {keep: 2}\n    hosts:\n"));
    let _ = world.0.run(["config", "show"]).code(0).stdout_contains(&["runs.keep"]);
    let _ = world.0.run(["backup", "--yes"]).code(0);
    let first = listed(&world)[0].0.clone();
    for name in ["2026-01-01-0000-aaaa", "2026-01-02-0000-aaaa"] {
        copied(&world, &first, name, usize::MAX);
    }
    copied(&world, &first, "2026-01-03-0000-aaaa", 6);
    assert_eq!(listed(&world).len(), 4);
    says(&world.0.run(["backup", "--yes"]).code(0), &["Removed 2 old runs of playground", "runs.keep"]);
    let left = listed(&world);
    let names: Vec<&str> = left.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(left.len(), 3, "{left:?}");
    assert!(names.contains(&first.as_str()) && names.contains(&"2026-01-03-0000-aaaa"), "{left:?}");
    assert_eq!(fs::read_dir(dir(&world)).unwrap().count(), 4, "three runs and the index");
}

#[test]
fn list_reads_each_finished_journal_only_once() {
    const MANY: usize = 300;
    let world = World::new();
    let _ = world.0.run(["backup", "--yes"]).code(0);
    let first = listed(&world)[0].0.clone();
    for number in 0..MANY {
        copied(&world, &first, &format!("2026-01-01-0000-a{number:03}"), usize::MAX);
    }
    assert_eq!(listed(&world).len(), MANY + 1);
    // The size and the time of the file are as they were: what it says now is not read.
    let path = dir(&world).join("2026-01-01-0000-a009").join("journal.jsonl");
    let (text, written) = (fs::read(&path).unwrap(), fs::metadata(&path).unwrap().modified().unwrap());
    etcdops::base::files::replace(&path, &vec![b'x'; text.len()]).unwrap();
    fs::File::open(&path).unwrap().set_modified(written).unwrap();
    let state = |name: &str| listed(&world).into_iter().find(|(run, _)| run == name).unwrap().1;
    assert_eq!(state("2026-01-01-0000-a009"), "done");
    etcdops::base::files::replace(&path, &text).unwrap();
    // A changed journal is read again; an unreadable index is rebuilt.
    copied(&world, &first, "2026-01-01-0000-a007", 6);
    assert_ne!(state("2026-01-01-0000-a007"), "done");
    world.0.write("../state/etcdops/runs/index/playground.json", "{");
    assert_eq!(state("2026-01-01-0000-a008"), "done");
}

#[test]
fn a_newer_record_is_refused_with_the_version_to_install() {
    let world = World::new();
    let _ = world.0.run(["backup", "--yes"]).code(0);
    let run = listed(&world)[0].0.clone();
    let path = dir(&world).join(&run).join("journal.jsonl");
    let text = fs::read_to_string(&path).unwrap();
    let newer =
        text.replace("etcdops/journal/v3", "etcdops/journal/v99").replacen("\"made_by\":\"", "\"made_by\":\"9", 1);
    // Not even its plan is as it was.
    world.0.write(&format!("../state/etcdops/runs/{run}/journal.jsonl"), &newer.replace("\"baseline\":", "\"base\":"));
    says(&world.0.run(["runs", "show"]).code(2), &["its format is 99", "install etcdops 9"]);
    assert_eq!(listed(&world)[0].1, "unreadable");
    // One without a number is of the first format.
    world.0.write(
        &format!("../state/etcdops/runs/{run}/journal.jsonl"),
        &text.replace("\"schema\":\"etcdops/journal/v3\",", ""),
    );
    assert_eq!(listed(&world)[0].1, "done");
    // A record that no run can have written.
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let place = lines.iter().position(|line| line.contains("step-ended")).unwrap();
    let forged = text.replace(lines[place], &lines[place].replace("\"outcome\":\"done\"", "\"outcome\":\"failed\""));
    world.0.write(&format!("../state/etcdops/runs/{run}/journal.jsonl"), &forged);
    let message = format!("line {}: the outcome of step take does not match", place + 1);
    says(&world.0.run(["runs", "show"]).code(2), &[&message]);
}
