//! Every test belongs to one tier. cargo-nextest evaluates the filtersets, as it does in a test run.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use serde_json::json;
use tempfile::TempDir;

use super::docs::top;
use super::sources;
use crate::support::lab::Finished;

const TIERS: [&str; 5] = ["test", "ci", "slow", "soak", "dist"];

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

fn tests_of(tier: &str, build: &TempDir) -> BTreeSet<String> {
    let mut nextest = Command::new(env!("CARGO"));
    nextest.args(["nextest", "list", "--color=never", "--message-format=oneline", "--filterset", &filterset(&[tier])]);
    nextest.arg("--cargo-metadata").arg(build.path().join("cargo.json"));
    nextest.arg("--binaries-metadata").arg(build.path().join("binaries.json"));
    stdout(&mut nextest).lines().filter_map(|line| line.strip_prefix("etcdops::main ")).map(str::to_owned).collect()
}

#[test]
fn every_test_is_in_exactly_one_tier() {
    let build = describe_build();
    let tiers = TIERS.map(|tier| (tier, tests_of(tier, &build)));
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

#[test]
fn no_test_is_ignored() {
    for source in sources::all().into_iter().chain(sources::below("tests")) {
        let is_ignored = source.text.lines().any(|line| line.trim_start().starts_with("#[ignore"));
        assert!(!is_ignored, "{}: no tier runs ignored tests; use tests/tiers instead", source.module);
    }
}
