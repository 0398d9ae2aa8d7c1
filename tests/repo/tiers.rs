//! Every test belongs to one tier, and to one part of it.
//!
//! cargo-nextest evaluates the filtersets, as it does in a test run.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;
use tempfile::TempDir;

use super::docs::top;
use super::sources;
use crate::support::lab::Finished;

const TIERS: [&str; 6] = ["test", "ci", "slow", "sweep", "soak", "dist"];

fn stdout(command: &mut Command) -> String {
    Finished::from(command.current_dir(top()).output().unwrap()).expect_success()
}

fn filterset(tiers: &[&str]) -> String {
    stdout(Command::new(top().join("tests/tiers")).args(tiers))
}

fn all_tests() -> Vec<String> {
    let list = stdout(Command::new(std::env::current_exe().unwrap()).arg("--list"));
    list.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect()
}

/// Describes the running test binary to cargo-nextest, which would otherwise build another one.
fn describe_build() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let cargo = stdout(Command::new(env!("CARGO")).args(["metadata", "--no-deps", "--format-version=1"]));
    let package = serde_json::from_str::<serde_json::Value>(&cargo).unwrap()["packages"][0]["id"].clone();
    let binaries = json!({
        "rust-build-meta": {
            "target-directory": directory.path(), "base-output-directories": [], "non-test-binaries": {}, "linked-paths": [],
        },
        "rust-binaries": {"etcdops::main": {
            "binary-id": "etcdops::main", "binary-name": "main", "package-id": package, "kind": "test",
            "binary-path": std::env::current_exe().unwrap(), "build-platform": "target",
        }},
    });
    fs::write(directory.path().join("cargo.json"), cargo).unwrap();
    fs::write(directory.path().join("binaries.json"), binaries.to_string()).unwrap();
    directory
}

fn list_tests(filterset: &str, build: &TempDir) -> BTreeSet<String> {
    let mut nextest = Command::new(env!("CARGO"));
    nextest.args(["nextest", "list", "--color=never", "--message-format=oneline", "--filterset", filterset]);
    nextest.arg("--cargo-metadata").arg(build.path().join("cargo.json"));
    nextest.arg("--binaries-metadata").arg(build.path().join("binaries.json"));
    stdout(&mut nextest).lines().filter_map(|line| line.strip_prefix("etcdops::main ")).map(str::to_owned).collect()
}

#[test]
fn every_test_is_in_exactly_one_tier() {
    let build = describe_build();
    let tiers = TIERS.map(|tier| (tier, list_tests(&filterset(&[tier]), &build)));
    let mut wrong = Vec::new();
    for test in all_tests() {
        let found: Vec<&str> = tiers.iter().filter(|(_, tests)| tests.contains(&test)).map(|(tier, _)| *tier).collect();
        if found.len() != 1 {
            wrong.push(format!("{test} is in {found:?}"));
        }
    }
    assert!(wrong.is_empty(), "correct tests/tiers:\n{}", wrong.join("\n"));
}

/// Otherwise a renamed test would leave CI, or lose its weight, unnoticed.
#[test]
fn every_entry_matches_a_test() {
    let scheduling = fs::read_to_string(top().join(".config/nextest.toml")).unwrap();
    let text = filterset(&TIERS) + &filterset(&["quick", "pods"]) + &scheduling;
    let entries: BTreeSet<&str> = text.split("test(/^").skip(1).filter_map(|rest| rest.split('/').next()).collect();
    assert!(entries.contains("repo::"), "{entries:?}");
    let tests = all_tests();
    let unused: Vec<_> = entries.iter().filter(|entry| !tests.iter().any(|test| test.starts_with(**entry))).collect();
    assert!(unused.is_empty(), "no test starts with {unused:?}");
}

fn parts_command(durations: &Path) -> Command {
    let mut command = Command::new(top().join("tests/parts"));
    command.arg("--durations").arg(durations);
    command
}

fn write_file(directory: &TempDir, name: &str, content: &str) -> PathBuf {
    let path = directory.path().join(name);
    fs::write(&path, content).unwrap();
    path
}

/// Returns the tests of each part.
fn divide_tests(tests: &[&str], total: usize, durations: &Path) -> Vec<Vec<String>> {
    let directory = tempfile::tempdir().unwrap();
    let names = write_file(&directory, "names", &tests.join("\n"));

    let mut parts = Vec::new();
    for number in 1..=total {
        let mut select = parts_command(durations);
        select.args(["select", &format!("{number}/{total}")]).stdin(File::open(&names).unwrap());
        parts.push(stdout(&mut select).lines().map(str::to_owned).collect());
    }
    parts
}

#[test]
fn every_selected_test_is_in_exactly_one_part() {
    let build = describe_build();
    let slow = filterset(&["slow"]);

    // The last filter selects fewer tests than there are parts.
    for filter in [".", "recover|survivor", "^lab::upgrade::"] {
        let selected = list_tests(&format!("({slow}) & test(/{filter}/)"), &build);
        let selected: Vec<&str> = selected.iter().map(String::as_str).collect();

        let mut divided = divide_tests(&selected, 6, &top().join("tests/durations.txt")).concat();
        divided.sort();
        assert_eq!(divided, selected, "FILTER={filter}");
    }
}

#[test]
fn parts_are_balanced_by_duration_and_share_of_the_machine() {
    let directory = tempfile::tempdir().unwrap();
    let recorded = "etcd::long 200\netcd::short 140\netcd::renamed 900\nlab::diagnosis::diagnose::alone 100\n";
    let durations = write_file(&directory, "durations", recorded);

    // The first test occupies four times the slots of the others, and `etcd::new` counts as a minute.
    let mut tests = ["lab::diagnosis::diagnose::alone", "etcd::long", "etcd::new", "etcd::short"];
    let expected = [tests[..1].to_vec(), tests[1..].to_vec()];
    assert_eq!(divide_tests(&tests, 2, &durations), expected);

    tests.reverse();
    assert_eq!(divide_tests(&tests, 2, &durations), expected);
}

#[test]
fn a_report_updates_only_the_durations_of_passed_tests() {
    let directory = tempfile::tempdir().unwrap();
    let durations = write_file(&directory, "durations", "absent 1\nfailed 2\npassed 3\n");
    let report = r#"<testsuites><testsuite name="etcdops::main">
        <testcase name="passed" time="30.4"/>
        <testcase name="failed" time="900.0"><failure type="test timeout"/></testcase>
        <testcase name="not_started" time="0.0"><error type="execution failure"/></testcase>
        <testcase name="flaky" time="7.0"><flakyFailure time="300.0" type="test failure"/></testcase>
    </testsuite></testsuites>"#;

    stdout(parts_command(&durations).arg("record").arg(write_file(&directory, "junit.xml", report)));

    let updated = fs::read_to_string(&durations).unwrap();
    let entries: Vec<&str> = updated.lines().filter(|line| !line.starts_with('#')).collect();
    assert_eq!(entries, ["absent 1", "failed 2", "flaky 7", "passed 30"]);
}

#[test]
fn no_test_is_ignored() {
    for source in sources::all().into_iter().chain(sources::below("tests")) {
        let is_ignored = source.text.lines().any(|line| line.trim_start().starts_with("#[ignore"));
        assert!(!is_ignored, "{}: no tier runs ignored tests; use tests/tiers instead", source.module);
    }
}
