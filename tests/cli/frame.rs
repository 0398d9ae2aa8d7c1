//! The frame of the command line: help, wrong words, exit codes, broken pipes.

use std::io::Read;
use std::process::Stdio;

use crate::support::cli::Cli;

#[test]
fn help_goes_to_stdout_and_points_to_the_topics() {
    let ran = Cli::new().run(["--help"]).code(0).stderr("");
    for line in ran.stdout.lines() {
        assert!(line.chars().count() <= 100, "{line}");
        assert_eq!(line, line.trim_end());
    }
    let _ = ran.stdout_contains(&["Usage: etcdops", "completions", "etcdops help exit-codes", "etcdops help flags"]);
    let _ = Cli::new().run(["help", "flags"]).code(0).stdout_contains(&["--discovery-srv"]);
    let _ = Cli::new().run(["help", "exit-codes"]).code(0).stdout_contains(&["Exit codes:", "70  Internal error"]);
}

#[test]
fn a_leading_tilde_in_a_file_flag_is_the_home_directory() {
    let cli = Cli::new();
    cli.write("../home/mine.yaml", INVENTORY);
    let ran = cli.run(["config", "show", "--config=~/mine.yaml", "--cluster", "paws", "--cacert", "~/ca.crt"]);
    let _ = ran.code(0).stdout_contains(&["$ROOT/home/ca.crt"]);
}

#[test]
fn no_words_at_all_lead_to_the_first_command() {
    let begin = ["No cluster is configured", "etcdops init", "etcdops --help"];
    let _ = Cli::new().run([""; 0]).code(2).stdout("").stderr_contains(&begin);
}

#[test]
fn the_version_is_one_line() {
    let expected = format!("etcdops {}\n", env!("CARGO_PKG_VERSION"));
    let _ = Cli::new().run(["--version"]).code(0).stdout(&expected);
}

#[test]
fn a_wrong_word_gets_the_nearest_right_one() {
    let _ = Cli::new()
        .run(["completons", "bash"])
        .code(2)
        .stdout("")
        .stderr_contains(&["unknown command `completons`", "`completions`"]);
    let _ = Cli::new().run(["completions", "bash", "--timeout", "5"]).code(2).stderr_contains(&[
        "invalid value for --timeout",
        "`5` is not a duration",
        "`30s`",
    ]);
    let _ = Cli::new().run(["completions", "tcsh"]).code(2).stderr_contains(&["bash, zsh, fish"]);
}

#[test]
fn a_reader_that_goes_away_is_a_quiet_success() {
    let mut child = Cli::new()
        .command()
        .args(["completions", "bash"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    drop(child.stdout.take());
    let mut message = String::new();
    child.stderr.take().unwrap().read_to_string(&mut message).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(0));
    assert_eq!(message, "");
}

#[test]
fn results_that_a_full_disk_does_not_take_are_no_success() {
    let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
    let cli = Cli::new();
    let mut program = cli.command();
    let ended = program.args(["runbooks", "schema"]).stdout(full).output().unwrap();
    let message = String::from_utf8_lossy(&ended.stderr).into_owned();
    assert_eq!(ended.status.code(), Some(3), "{message}");
    assert!(message.contains("the results cannot be written: No space left"), "{message}");
}

#[test]
fn an_unreadable_record_does_not_block_other_runs() {
    let cli = Cli::new();
    cli.write("../state/etcdops/runs/2026-11-20-1304-k3f9/journal.jsonl", "nonsense\n");
    cli.write("../state/etcdops/runs/2026-11-20-1305-k3f9/journal.jsonl", "{\"at\":");
    let ran = cli.run(["resume"]).code(2);
    let _ = ran.stderr_contains(&["skipping run 2026-11-20-1304-k3f9", "no run to resume"]);
    let listed = cli.run(["runs", "list"]).code(0);
    assert!(!listed.stdout.contains("1305"), "it never began: {}", listed.stdout);
}

const INVENTORY: &str = "\
clusters:
  tools-k8s:
    endpoints: ['https://tools-k8s-etcd-01:2379']
    hosts: {tools-k8s-etcd-01: {}, tools-k8s-etcd-02: {}}
  paws:
    endpoints: ['https://paws-etcd-01:2379']
";

fn configured() -> Cli {
    let cli = Cli::new();
    cli.write("etcdops.yaml", INVENTORY);
    cli
}

/// Each: words, exit code, what must be said.
fn is_taught(cli: &Cli, cases: &[(&[&str], i32, &[&str])]) {
    for (words, code, message) in cases {
        let ran = cli.run(*words).code(*code);
        assert!(!ran.stderr.contains("panicked") && !ran.stderr.contains("a bug"), "{words:?}: {}", ran.stderr);
        let _ = ran.stdout("").stderr_contains(message);
    }
}

#[test]
fn unknown_names_get_the_nearest_known_one() {
    is_taught(
        &configured(),
        &[
            (
                &["health", "--cluster", "tool-k8s"],
                2,
                &["cluster `tool-k8s` not found", "did you mean `--cluster tools-k8s`?"],
            ),
            (&["health"], 2, &["no cluster selected", "tools-k8s, paws"]),
            (&["run", "restrat", "--cluster", "paws"], 2, &["runbook `restrat` not found", "did you mean `restart`?"]),
            (&["runbooks", "show", "restrat"], 2, &["did you mean `restart`?"]),
            (
                &["logs", "tools-k8s-etcd-1", "--cluster", "tools-k8s"],
                2,
                &["tools-k8s-etcd-1", "did you mean `tools-k8s-etcd-01`?"],
            ),
            (&["runs", "show", "k3f9"], 2, &["no run is called `k3f9`", "etcdops runs list"]),
            (&["resume", "k3f9"], 2, &["no run is called `k3f9`"]),
            (&["health", "--timout", "3s"], 2, &["--timeout"]),
        ],
    );
}

#[test]
fn malformed_values_are_named() {
    is_taught(
        &configured(),
        &[
            (&["health", "--endpoints", "http://a:b:c"], 2, &["http://a:b:c"]),
            (&["health", "--endpoints", "ftp://etcd-1"], 2, &["ftp"]),
            (&["health", "--endpoints", "https://etcd-1:99999"], 2, &["99999"]),
            (&["health", "--watch", "10ms"], 2, &["the minimum is 100ms"]),
            (&["health", "--timeout", "soon"], 2, &["`soon` is not a duration"]),
            (&["health", "-o", "xml"], 2, &["table, json, nagios"]),
            (&["run", "restart", "--cluster", "paws", "--set", "hosts"], 2, &["NAME=VALUE"]),
            (&["health", "--config", "nowhere.yaml"], 2, &["nowhere.yaml", "check the path in --config"]),
            (&["apply", "etcdops.yaml"], 2, &["etcdops.yaml is not a plan"]),
            (
                &["recover", "--cluster", "paws", "--from-backup", "s3://bucket/etcd/paws/b"],
                2,
                &["off-site backup s3://bucket/etcd/paws/b was not found", "`backups.copies`"],
            ),
        ],
    );
}

/// A host's name is never an option of ssh, and a value is never a piece of shell.
#[test]
fn hostile_names_and_values_stay_what_they_are() {
    let cli = Cli::new();
    cli.write(
        "etcdops.yaml",
        "clusters: {a: {endpoints: ['http://127.0.0.1:1'], hosts: {'-oProxyCommand=touch gotcha': {}}}}\n",
    );
    let ran = cli.run(["config", "show"]).code(2).stderr_contains(&["-oProxyCommand=touch gotcha"]);
    assert!(ran.stdout.is_empty(), "{}", ran.stdout);
    let cli = configured();
    let value = "x'\"\n$(touch gotcha)`touch gotcha`";
    let set = format!("hosts={value}");
    let ran = cli.run(["run", "restart", "--cluster", "paws", "--set", set.as_str()]);
    assert!((2..=3).contains(&ran.code), "{ran:?}");
    assert!(!cli.work().join("gotcha").exists());
    let ran = cli.run(["runs", "show", "\x1b[2Jk3f9"]).code(2);
    assert!(!ran.stderr.contains('\x1b'), "{:?}", ran.stderr);
}
