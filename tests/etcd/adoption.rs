//! `resume --from` and `runs abandon --from` on a playground: which record counts, and that nothing is written before it is agreed to.

use std::fs;
use std::path::PathBuf;

use etcdops::op::host::Marker;
use serde_json::Value;

use crate::support::cli::Cli;
use crate::support::etcd;

/// Changes something, then waits for what never comes.
const NEVER: &str = "\
title: Write a file and wait in vain
steps:
  - {id: written, hosts: etcd-1, do: {host.run: {argv: [touch, WORK/written], risk: change, repeatable: true}}}
  - id: vain
    do: {wait: {}}
    expect: [{service: {on: etcd-3, running: false}}]
    within: 1s
  - {id: never, hosts: etcd-1, do: {host.run: {argv: [touch, WORK/never], repeatable: true}}}
";

/// A run that has failed, on a playground that is taken down at the end.
struct World {
    cli: Cli,
    run: String,
}

impl World {
    fn new() -> Self {
        let cli = Cli::new();
        let work = cli.work().display().to_string();
        cli.write("never.yaml", &NEVER.replace("WORK", &work));
        let etcd = etcd::binary_dir(etcd::DEFAULT_VERSION);
        let _ = cli.run(["playground", "up", "--etcd", etcd.to_str().unwrap()]).code(0);
        let _ = cli.run(["run", "./never.yaml", "--yes"]).code(1);
        let listed = cli.run(["runs", "list", "-o", "json"]).code(0).stdout;
        let listed: Value = serde_json::from_str(&listed).unwrap();
        let run = listed["runs"][0]["id"].as_str().unwrap().to_owned();
        Self { cli, run }
    }

    fn journal(&self) -> PathBuf {
        let runs = self.cli.dir("state").join("etcdops/runs");
        runs.join(&self.run).join("journal.jsonl")
    }

    fn text(&self) -> String {
        fs::read_to_string(self.journal()).unwrap()
    }

    fn copy(&self, host: usize) -> PathBuf {
        let hosts = self.cli.dir("data").join("etcdops/playground/hosts");
        hosts.join(format!("etcd-{host}/state/{}/journal", self.run))
    }

    /// The copy on this host has only so many records.
    fn cut_copy(&self, host: usize, records: usize) {
        self.put_copy(host, &first(&self.text(), records));
    }

    fn put_copy(&self, host: usize, text: &str) {
        fs::File::create(self.copy(host))
            .and_then(|mut file| std::io::Write::write_all(&mut file, text.as_bytes()))
            .unwrap();
    }
}

/// It is refused, in these words.
fn refused(world: &World, words: &[&str], message: &[&str]) {
    ends(world, words, 3, message);
}

/// It ends with this code and in these words, however they are wrapped.
fn ends(world: &World, words: &[&str], code: i32, message: &[&str]) {
    let ran = world.cli.run(words).code(code);
    let text = ran.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in message {
        assert!(text.contains(part), "no `{part}` in: {text}");
    }
}

fn first(text: &str, records: usize) -> String {
    text.lines().take(records).flat_map(|line| [line, "\n"]).collect()
}

#[test]
fn longest_journal_is_adopted_only_after_confirmation() {
    let world = World::new();
    let whole = world.text();
    let (run, from) = (world.run.as_str(), "etcd-1");
    assert_eq!(fs::read_to_string(world.copy(1)).unwrap(), whole);

    // An outdated copy does not replace the local record; nor does one without consent.
    (1..=3).for_each(|host| world.cut_copy(host, 3));
    for words in [vec!["resume", run, "--from", from], vec!["runs", "abandon", run, "--from", from]] {
        refused(&world, &words, &["not a terminal"]);
        assert_eq!(world.text(), whole);
    }
    let _ = world.cli.run(["resume", run, "--from", from, "--yes"]).code(1);
    let grown = world.text();
    assert!(grown.starts_with(&whole) && grown.len() > whole.len(), "{grown}");

    // On another bastion the longest copy counts, whichever host is named.
    world.cut_copy(1, 3);
    let aside = world.journal().with_extension("aside");
    fs::rename(world.journal(), &aside).unwrap();
    for words in [vec!["resume", run, "--from", from], vec!["runs", "abandon", run, "--from", from]] {
        refused(&world, &words, &["not a terminal"]);
        assert!(!world.journal().exists(), "nothing was agreed to");
    }
    // An administrator of a host may have written its copy: it is described in our own words.
    let honest = fs::read_to_string(world.copy(2)).unwrap();
    let told: Vec<&str> = honest
        .split("\"describe\":\"")
        .enumerate()
        .map(|(place, part)| if place == 0 { part } else { part.split_once('"').unwrap().1 })
        .collect();
    let rewritten = told.join("\"describe\":\"have a look\"");
    (1..=3).for_each(|host| world.put_copy(host, &rewritten));
    let shown = world.cli.run(["resume", run, "--from", from]).code(3).stderr;
    assert!(shown.contains("touch") && !shown.contains("have a look"), "{shown}");
    (1..=3).for_each(|host| world.put_copy(host, &honest));
    let _ = world.cli.run(["resume", run, "--from", from, "--yes"]).code(1);
    let adopted = world.text();
    assert!(adopted.starts_with(&grown) && adopted.len() > grown.len(), "{adopted}");

    // Back on the first bastion: its own record is behind, and names the other one.
    fs::rename(&aside, world.journal()).unwrap();
    for words in [vec!["resume", run, "--yes"], vec!["runs", "abandon", run, "--yes"]] {
        refused(&world, &words, &["was continued from another machine", "--from etcd-1"]);
    }
    assert_eq!(world.text(), grown);
    let _ = world.cli.run(["resume", run, "--from", "etcd-2", "--yes"]).code(1);
    assert!(world.text().starts_with(&adopted));

    // Two stories: neither is thrown away.
    let forked = first(&world.text(), 3) + &whole.lines().nth(3).unwrap().replace("\"at\":\"2", "\"at\":\"1") + "\n";
    fs::remove_file(world.journal()).unwrap();
    let file = fs::File::create_new(world.journal());
    file.and_then(|mut file| std::io::Write::write_all(&mut file, forked.as_bytes())).unwrap();
    for words in [vec!["resume", run, "--yes"], vec!["resume", run, "--from", from, "--yes"]] {
        refused(&world, &words, &["differ after record 3", "mv ", "--from etcd-"]);
        assert_eq!(world.text(), forked);
    }
}

#[test]
fn from_accepts_a_host_that_lacks_the_journal() {
    let world = World::new();
    let run = world.run.as_str();
    fs::remove_file(world.copy(3)).unwrap();
    fs::rename(world.journal(), world.journal().with_extension("aside")).unwrap();
    // It was out of reach when the run began; others have the record.
    refused(&world, &["resume", run, "--from", "etcd-3"], &["not a terminal"]);
    refused(&world, &["runs", "abandon", run, "--from", "etcd-3"], &["not a terminal"]);
}

#[test]
fn abandon_removes_locks_of_a_run_without_any_journal() {
    let world = World::new();
    let (run, from) = (world.run.as_str(), "etcd-1");
    let marker = |host: usize| world.copy(host).ancestors().nth(2).unwrap().join("playground.run");
    // As if it had been cut off: a failed run takes its markers away.
    let left = Marker {
        run: run.parse().unwrap(),
        who: "ada@bastion".to_owned(),
        machine: "lost".to_owned(),
        pid: 1,
        pid_started: 1,
        since: "2026-01-01T00:00:00Z".to_owned(),
        doing: "Write a file and wait in vain".to_owned(),
        unit: None,
    };
    let left = left.to_json().unwrap();
    let other = left.replace(run, "2026-01-01-0000-aaaa");
    for (host, text) in [(1, &left), (2, &left), (3, &other)] {
        assert!(!marker(host).exists());
        etcdops::base::files::write_private(&marker(host), text.as_bytes()).unwrap();
    }
    (1..=3).for_each(|host| fs::remove_file(world.copy(host)).unwrap());

    // On the first bastion, the suggested command works.
    for words in [vec!["resume", run, "--from", from], vec!["runs", "abandon", run, "--from", from]] {
        refused(&world, &words, &["not a terminal"]);
    }
    // That machine is lost.
    fs::rename(world.journal(), world.journal().with_extension("aside")).unwrap();
    let message = [
        "found on this machine or on any reachable host",
        &format!("etcdops resume {run} "),
        &format!("etcdops runs abandon {run} --from {from}"),
    ];
    ends(&world, &["resume", run, "--from", from, "--yes"], 2, &message);
    refused(&world, &["runs", "abandon", run, "--from", from], &["not a terminal"]);
    assert!(marker(1).exists() && marker(2).exists());
    let abandon = ["runs", "abandon", run, "--from", from, "--yes"];
    ends(&world, &abandon, 0, &["Abandoned run"]);
    assert!(!marker(1).exists() && !marker(2).exists());
    assert_eq!(fs::read_to_string(marker(3)).unwrap(), other, "another run's");
    ends(&world, &abandon, 2, &["not found on any reachable host"]);
}
