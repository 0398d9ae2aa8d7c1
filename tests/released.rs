//! The files of every release still open, and the commands and output of 0.7.0 keep working.
//! `tests/released/README.md` says how the fixtures were made.

mod recovery;
mod transcript;
mod v0_2;
mod v0_3;
mod v0_4;
mod v0_5;
mod v0_6;
mod v0_7;

use std::fs;
use std::path::{Path, PathBuf};

use clap::{Arg, Command};
use serde_json::Value;

use crate::support::cli::Cli;
use crate::support::lab::{Finished, Lab};
use transcript::{holds, program};

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(name)
}

fn text(name: &str) -> String {
    fs::read_to_string(fixture(name)).unwrap()
}

/// The fixtures of one release: their directory below `tests/released`.
#[derive(Clone, Copy)]
struct Release(&'static str);

const FIRST: Release = Release(".");

impl Release {
    fn file(self, name: &str) -> String {
        format!("{}/{name}", self.0)
    }

    /// The ID of the unfinished run.
    fn run(self) -> String {
        let journal = text(&self.file("journal.jsonl"));
        let first: Value = serde_json::from_str(journal.lines().next().unwrap()).unwrap();
        first["kind"]["created"]["plan"]["run"].as_str().unwrap().to_owned()
    }

    /// The user's `~/.local/state/etcdops`.
    fn put_state(self, state: &Path) {
        unpack(&self.file("state.tar.gz"), state);
        self.put_journal(state);
    }

    fn put_journal(self, state: &Path) {
        let run = state.join("runs").join(self.run());
        fs::create_dir_all(&run).unwrap();
        let journal = text(&self.file("journal.jsonl"));
        etcdops::base::files::write_private(&run.join("journal.jsonl"), journal.as_bytes()).unwrap();
    }

    /// The hosts and the bastion as the killed run has left them. `notice`: what it has written on the first two hosts.
    fn put_run(self, lab: &Lab, notice: &str) {
        self.put_state(&lab.bastion().home().join(".local/state/etcdops"));
        self.put_host_files(lab);
        lab.exec("etcd-1", &format!("echo '{notice}' >/etc/notice"));
        lab.exec("etcd-2", &format!("echo '{notice}' >/etc/notice; touch /run/frozen"));
    }

    /// Replaces `/var/lib/etcdops` on each host.
    fn put_host_files(self, lab: &Lab) {
        let journal = format!("/var/lib/etcdops/{}/journal", self.run());
        for host in HOSTS {
            lab.exec(host, "rm -rf /var/lib/etcdops; mkdir -m 700 /var/lib/etcdops; rm -f /run/frozen /run/read");
            lab.put(&fixture(&self.file("hosts.tar.gz")), host, "/run/hosts.tar.gz", "600");
            let unpacked = format!("tar -C /var/lib/etcdops --strip-components=2 -xzf /run/hosts.tar.gz ./{host}");
            lab.exec(host, &unpacked);
            lab.put(&fixture(&self.file("journal.jsonl")), host, &journal, "600");
        }
    }

    /// The commands of `alone.txt` give the same results for the release's inventory and runbook.
    fn assert_works_without_a_cluster(self, cli: &Cli) {
        for name in ["etcdops.yaml", "notice.yaml"] {
            cli.write(name, &text(&self.file(name)));
        }
        let root = cli.dir("work").parent().unwrap().display().to_string();
        holds(&fixture(&self.file("alone.txt")), |asked| {
            let mut ended = Finished::from(cli.command_at(&program()).args(&asked.words).output().unwrap());
            ended.stdout = ended.stdout.replace(&root, "$ROOT");
            ended
        });
    }

    /// Applies the saved plan of `restore-keys`, and undoes the earlier run.
    fn apply_and_undo_key_restores(self, lab: &Lab) {
        let keys = || lab.etcdctl(&["get", "--prefix", "/app/"]);

        lab.etcdops(&["apply", fixture(&self.file("keys.plan.json")).to_str().unwrap(), "--yes"]).expect_success();
        assert_eq!(keys(), "/app/a\none\n/app/b\ntwo\n");
        lab.etcdops(&["restore-keys", "--undo", text(&self.file("restored.txt")).trim(), "--yes"]).expect_success();
        assert_eq!(keys(), "/app/b\ntwo\n");
    }

    /// Resumes the run of `notice.yaml`, and applies the saved plan of `replace-member`.
    fn resume_and_apply(self, lab: &Lab) {
        self.put_run(lab, "maintenance");
        for host in HOSTS {
            lab.exec(host, "touch /run/read");
        }
        let started = || lab.exec("etcd-3", "systemctl show -P ActiveEnterTimestampMonotonic etcd");
        let before = started();
        lab.etcdops(&["resume", &self.run(), "--yes"]).expect_success();
        assert_eq!(HOSTS.map(|host| lab.exec(host, "cat /etc/notice")), ["maintenance\n"; 3]);
        assert_ne!(started(), before, "the last step restarts etcd-3");
        assert_eq!(left(lab), "");

        let member =
            || lab.etcdctl(&["member", "list"]).lines().find(|line| line.contains("etcd-3")).unwrap().to_owned();
        let before = member();
        fs::remove_dir_all(lab.bastion().home().join(".local/state/etcdops/runs")).unwrap();
        let plan = fixture(&self.file("replace.plan.json")).display().to_string();
        lab.etcdops(&["apply", &plan, "--yes"]).expect_success();
        assert_ne!(member(), before, "etcd-3 has a new member ID");
        assert_eq!(lab.etcdctl(&["--endpoints", "etcd-3:2379", "get", "kept", "--print-value-only"]), "yes\n");
    }
}

#[expect(clippy::disallowed_methods, reason = "tests start programs themselves")]
fn unpack(name: &str, dir: &Path) {
    fs::create_dir_all(dir).unwrap();
    let mut tar = std::process::Command::new("tar");
    tar.arg("-xzf").arg(fixture(name)).arg("-C").arg(dir);
    assert!(tar.status().unwrap().success());
}

/// Each line of the list: a command, what it takes, and its flags as `-s|--long` or `--long=VALUE`.
#[test]
fn every_command_and_flag_is_still_taken() {
    let mut now = etcdops::cli::command();
    now.build();
    let mut wrong = Vec::new();
    for line in text("0.7.0/commands.txt").lines() {
        let words: Vec<&str> = line.split(' ').skip(1).collect();
        let end = words.iter().position(|word| !word.starts_with(char::is_lowercase));
        let (path, arguments) = words.split_at(end.unwrap_or(words.len()));
        let found = path.iter().try_fold(&now, |command, name| command.find_subcommand(name));
        let Some(command) = found else {
            wrong.push(format!("{}: no such command", path.join(" ")));
            continue;
        };
        let missing = arguments.iter().filter(|argument| !takes(command, argument));
        wrong.extend(missing.map(|argument| format!("{}: {argument}", path.join(" "))));
        let flags = arguments.join(" ");
        let needed = command.get_arguments().filter(|argument| argument.is_required_set());
        let new =
            needed.filter(|argument| argument.get_long().is_some_and(|long| !flags.contains(&format!("--{long}"))));
        wrong.extend(new.map(|argument| format!("{}: needs {argument} now", path.join(" "))));
        let positional = |word: &&&str| word.starts_with(['<', '[']);
        let needed = command.get_positionals().filter(|argument| argument.is_required_set()).count();
        if needed > arguments.iter().filter(positional).count() {
            wrong.push(format!("{}: needs more words now", path.join(" ")));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

fn takes(command: &Command, argument: &str) -> bool {
    if argument.starts_with(['<', '[']) {
        return command.get_positionals().next().is_some();
    }
    let (names, value) = argument.split_once('=').map_or((argument, false), |(names, _)| (names, true));
    let takes_value = |found: &Arg| found.get_num_args().is_some_and(|count| count.takes_values());
    let is_called = |found: &Arg, name: &str| match name.strip_prefix("--") {
        Some(long) => found.get_long() == Some(long),
        None => found.get_short() == name.chars().nth(1),
    };
    names.split('|').all(|name| {
        let mut all = command.get_arguments();
        all.any(|found| is_called(found, name) && takes_value(found) == value)
    })
}

#[test]
fn the_inventory_and_the_runbook_are_read_as_before() {
    let cli = Cli::new();
    for name in ["etcdops.yaml", "announce.yaml"] {
        cli.write(name, &text(name));
    }
    let secret = cli.write("password", "something\n");
    fs::set_permissions(&secret, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    let root = cli.dir("work").parent().unwrap().display().to_string();
    holds(&fixture("alone.txt"), |asked| {
        let mut command = cli.command_at(&program());
        let ended = command.envs(asked.variables.iter().copied()).args(&asked.words).output().unwrap();
        let mut ended = Finished::from(ended);
        ended.stdout = ended.stdout.replace(&root, "$ROOT");
        ended
    });
}

#[test]
fn the_library_is_listed_and_every_backup_verified() {
    let cli = Cli::new();
    cli.write("etcdops.yaml", "clusters: {lab: {endpoints: ['http://127.0.0.1:1']}}\n");
    FIRST.put_state(&cli.dir("state").join("etcdops"));
    let listed = cli.run(["backups", "list", "-o", "json"]).code(0).stdout;
    let listed: Value = serde_json::from_str(&listed).unwrap();
    let backups = listed["backups"].as_array().unwrap();
    assert_eq!(backups.len(), 1, "{listed}");
    assert_eq!((&backups[0]["revision"], &backups[0]["keys"]), (&2.into(), &1.into()), "{listed}");
    let _ = cli.run(["backups", "verify", "--all"]).code(0);
}

#[test]
fn an_unfinished_run_is_listed_and_shown() {
    let cli = Cli::new();
    FIRST.put_state(&cli.dir("state").join("etcdops"));
    let listed = cli.run(["runs", "list", "-o", "json"]).code(0).stdout;
    let listed: Value = serde_json::from_str(&listed).unwrap();
    let row = &listed["runs"][0];
    assert_eq!((&row["state"], &row["resumable"]), (&"elsewhere".into(), &true.into()), "{listed}");
    assert_eq!((&row["id"], &row["cluster"]), (&FIRST.run().into(), &"lab".into()), "{listed}");
    let shown = cli.run(["runs", "show", "--plan"]).code(0);
    let _ = shown
        .stdout_contains(&["Announce upgrade on etcd-1, etcd-2, etcd-3", "/etc/notice"])
        .stderr_contains(&["outcome unknown"]);
}

/// The cluster that the fixtures were made on.
fn lab() -> Lab {
    let token = "ETCD_INITIAL_CLUSTER_TOKEN=released";
    Lab::up(&["--members", "3", "--etcd", "3.5.35", "--set", token])
}

/// A cluster with the same history as after `restore_keys` in `common.sh`.
fn lab_with_keys() -> Lab {
    let lab = lab();
    for write in ["put kept yes", "put /app/a one", "put /app/b two", "del /app/a", "put /app/a one", "del /app/b"] {
        lab.etcdctl(&write.split(' ').collect::<Vec<_>>());
    }
    add_freeze_commands(&lab);
    lab
}

/// Gives the lab's inventory the `freeze` commands that the fixtures were made with.
fn add_freeze_commands(lab: &Lab) {
    let freeze = "freeze: {on: touch /run/frozen, off: rm -f /run/frozen, check: test -e /run/frozen}";
    add_to_inventory(lab, freeze);
}

fn add_to_inventory(lab: &Lab, line: &str) {
    let inventory = lab.dir().join("etcdops.yaml").display().to_string();
    let edit = format!("s#^    hosts:#    {line}\\n&#");
    assert!(lab.bastion().command("sed", &["-i", &edit, &inventory]).status().unwrap().success());
}

fn left(lab: &Lab) -> String {
    let script = "ls /run/frozen /var/lib/etcdops/*.run 2>/dev/null; true";
    HOSTS.iter().map(|host| lab.exec(host, script)).collect()
}

#[test]
fn on_hosts_an_unfinished_run_is_carried_on_or_given_up() {
    let lab = lab();
    let run = FIRST.run();
    let notices = || HOSTS.map(|host| lab.exec(host, "cat /etc/notice 2>/dev/null; true"));
    FIRST.put_run(&lab, "upgrade, for 45m");
    let plan = fixture("restart.plan.json").display().to_string();
    let taken = lab.etcdops(&["apply", &plan, "--yes"]);
    assert_eq!(taken.code, Some(3), "{}", taken.stderr);
    assert!(taken.stderr.contains(&run), "its markers count: {}", taken.stderr);

    for host in HOSTS {
        lab.exec(host, "touch /run/read");
    }
    lab.etcdops(&["resume", &run, "--yes"]).expect_success();
    assert_eq!(notices(), ["upgrade, for 45m\n"; 3]);
    assert_eq!(left(&lab), "");

    FIRST.put_run(&lab, "upgrade, for 45m");
    let home = lab.bastion().home().join(".local/state/etcdops/runs");
    fs::remove_dir_all(home).unwrap();
    lab.etcdops(&["runs", "abandon", &run, "--from", "etcd-3", "--yes"]).expect_success();
    assert_eq!(left(&lab), "/run/frozen\n", "what it held stays");
}

#[test]
fn on_hosts_a_kept_plan_is_applied_or_refused() {
    let lab = lab();
    let plan = fixture("restart.plan.json").display().to_string();
    lab.exec("etcd-2", "systemctl stop etcd");
    let refused = lab.etcdops(&["apply", &plan, "--yes"]);
    assert_eq!(refused.code, Some(3), "{}", refused.stderr);
    let words = refused.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.contains("etcd-2 was healthy, now it is not healthy"), "{words}");
    lab.exec("etcd-2", "systemctl start etcd");
    let started = "systemctl show -P ActiveEnterTimestampMonotonic etcd";
    let before = lab.exec("etcd-3", started);
    fs::remove_dir_all(lab.bastion().home().join(".local/state/etcdops/runs")).unwrap();
    lab.etcdops(&["apply", &plan, "--yes"]).expect_success();
    assert_ne!(lab.exec("etcd-3", started), before, "it was restarted");
}
