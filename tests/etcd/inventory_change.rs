//! The new endpoints for the inventory after a change of members: shown after every way to run a plan, written only on request.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::Stdio;

use serde_json::Value;

use crate::support::cli::Cli;
use crate::support::etcd;
use crate::support::terminal::{PROCEED, Terminal};

/// A playground of three members and a spare host; taken down at the end.
struct World(Cli);

impl World {
    fn new() -> Self {
        let world = Self(Cli::new());
        let etcd = etcd::binary_dir(etcd::DEFAULT_VERSION);
        let up = ["playground", "up", "--spares", "1", "--etcd", etcd.to_str().unwrap()];
        let _ = world.0.run(up).code(0);
        world
    }

    fn inventory(&self) -> PathBuf {
        self.0.dir("data").join("etcdops/playground/inventory.yaml")
    }

    fn endpoints(&self) -> String {
        let text = fs::read_to_string(self.inventory()).unwrap();
        text.lines().find(|line| line.contains("endpoints:")).unwrap().to_owned()
    }

    fn newest_run(&self) -> String {
        let ran = self.0.run(["runs", "list", "-o", "json"]).code(0);
        let document: Value = serde_json::from_str(&ran.stdout).unwrap();
        document["runs"][0]["id"].as_str().unwrap().to_owned()
    }

    /// Confirms a command on a terminal, and answers the offer to update the inventory. Returns the output after that answer.
    fn answering(&self, words: &str, response: &str) -> String {
        #[expect(clippy::disallowed_methods, reason = "tests start the program themselves")]
        let mut command = std::process::Command::new("bash");
        let line = format!("{} {words}; echo \"code=$?.\"", crate::support::cli::binary_path().display());
        command.args(["--norc", "-c", &line]).env_clear().envs(self.0.environment()).current_dir(self.0.work());
        let mut terminal = Terminal::with_columns(command, 200);
        terminal.wait_for_text(PROCEED);
        terminal.send("y\r");
        let result = terminal.wait_for_text("[Y/n] ");
        assert!(result.contains("playground is healthy") && !result.contains("Next steps"), "{result}");
        terminal.send(&format!("{response}\r"));
        terminal.wait_for_exit(0)
    }

    fn client_url(&self, host: &str) -> String {
        let file: Value = serde_yaml::from_str(&fs::read_to_string(self.inventory()).unwrap()).unwrap();
        file["clusters"]["playground"]["hosts"][host]["client_url"].as_str().unwrap().to_owned()
    }

    fn edit(&self, old: &str, new: &str) {
        let text = fs::read_to_string(self.inventory()).unwrap();
        assert!(text.contains(old), "{text}");
        etcdops::base::files::replace(&self.inventory(), text.replace(old, new).as_bytes()).unwrap();
    }

    /// Whether `health` warns about an unfenced host.
    fn warns_of_unfenced(&self) -> bool {
        self.0.run(["health", "-o", "json"]).code(0).stdout.contains("dead-host-unfenced")
    }

    /// Carries something out until this step begins, then is killed.
    fn killed_at(&self, words: &[&str], step: &str) {
        let mut child = self.0.command().args(words).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap().contains(step)), "{step} never came");
        child.kill().unwrap();
        child.wait().unwrap();
    }
}

/// A diff is shown in which the line of endpoints that has this URL comes or goes.
fn changed(shown: &str, sign: char, url: &str) -> bool {
    shown.lines().any(|line| line.starts_with(sign) && line.contains("endpoints:") && line.contains(url))
}

#[test]
fn change_is_shown_after_every_kind_of_run_and_written_only_on_request() {
    let world = World::new();
    let run = |words: &[&str]| world.0.run(words).code(0);
    let before = fs::read_to_string(world.inventory()).unwrap();
    let client = before.lines().skip_while(|line| !line.contains("etcd-4:")).find_map(|line| {
        let url = line.trim().strip_prefix("client_url: ")?;
        Some(url.to_owned())
    });
    let client = client.unwrap();
    assert!(!world.endpoints().contains(&client), "a spare host is no endpoint");

    // Killed in the middle, resumed: shown, the file is as it was.
    let add = ["add-member", "etcd-4", "--no-backup", "--yes", "-o", "json"];
    world.killed_at(&add, "new/join/joined/start");
    let id = world.newest_run();
    let resumed = run(&["resume", &id, "--yes"]);
    let write = format!("etcdops resume {id} --write-inventory");
    assert!(changed(&resumed.stderr, '+', &client), "{}", resumed.stderr);
    let flat = resumed.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(flat.contains(&write), "{}", resumed.stdout);
    assert_eq!(fs::read_to_string(world.inventory()).unwrap(), before);
    let _ = run(&["resume", &id, "--write-inventory"]);
    assert!(world.endpoints().contains(&client), "{}", world.endpoints());

    // A plan file: shown.
    let plan = world.0.work().join("plan.json");
    let plan = plan.to_str().unwrap();
    let _ = run(&["remove-member", "etcd-4", "--no-backup", "--plan-out", plan]);
    let applied = run(&["apply", plan, "--yes"]);
    assert!(changed(&applied.stderr, '-', &client), "{}", applied.stderr);
    assert!(world.endpoints().contains(&client), "{}", world.endpoints());
    let _ = run(&["resume", &world.newest_run(), "--write-inventory"]);
    assert_eq!(fs::read_to_string(world.inventory()).unwrap(), before);

    // `run`: written.
    let add = ["run", "add-member", "--set", "host=etcd-4", "--set", "take_backup=false", "--yes"];
    let shown = run(&[&add[..], &["--write-inventory"]].concat());
    assert!(shown.stderr.contains("Updated "), "{}", shown.stderr);
    assert!(changed(&shown.stderr, '+', &client) && !shown.stderr.contains("hosts:\n"), "{}", shown.stderr);
    assert!(world.endpoints().contains(&client), "{}", world.endpoints());

    // Nothing about members: nothing to write.
    let other = run(&["run", "restart", "--set", "hosts=etcd-4", "--yes", "--write-inventory"]);
    assert!(other.stderr.contains("changed no members"), "{}", other.stderr);
}

#[test]
fn a_terminal_is_offered_the_update_and_a_skipped_update_is_caught_up() {
    let world = World::new();
    let before = world.endpoints();
    let declined = world.answering("add-member etcd-4 --no-backup", "n");
    assert!(declined.contains(&format!("etcdops resume {} --write-inventory", world.newest_run())), "{declined}");
    assert_eq!(world.endpoints(), before);

    let accepted = world.answering("remove-member etcd-3 --no-backup", "");
    assert!(accepted.contains("Next steps") && !accepted.contains("--write-inventory"), "{accepted}");
    let listed =
        ["etcd-1", "etcd-2", "etcd-3", "etcd-4"].map(|host| world.endpoints().contains(&world.client_url(host)));
    assert_eq!(listed, [true, true, false, true], "{}", world.endpoints());
    assert!(!world.warns_of_unfenced());
}

#[test]
fn a_replaced_host_stays_known_until_it_is_fenced_or_declared_dead() {
    let world = World::new();
    let run = |words: &str| world.0.run(words.split(' ')).code(0);
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let entry = |host: &str| format!("      {host}:\n");
    let cut_off =
        |host: &str| format!("{}        ssh: {{local: false, destination: 127.0.0.1, port: {closed}}}\n", entry(host));
    let replace = |old: &str, new: &str| {
        let _ = run(&format!("stop {old} --yes"));
        world.edit(&entry(old), &cut_off(old));
        let replaced = run(&format!("replace-member {old} --host {new} --no-backup --write-inventory --yes"));
        let _ = replaced.stdout_contains(&[&format!("etcdops remove-member {old}")]);
        assert!(!world.endpoints().contains(&world.client_url(old)), "{}", world.endpoints());
        assert!(world.warns_of_unfenced());
    };

    replace("etcd-3", "etcd-4");
    let _ = run("remove-member etcd-3 --yes").stdout_contains(&["If etcd-3 comes back"]);
    assert!(world.warns_of_unfenced(), "the host is still unreachable");
    world.edit(&cut_off("etcd-3"), &entry("etcd-3"));
    let _ = run("remove-member etcd-3 --yes").stdout_contains(&["Fenced etcd-3"]);
    assert!(!world.warns_of_unfenced());

    replace("etcd-4", "etcd-3");
    let _ = run("remove-member etcd-4 --dead etcd-4 --write-inventory --yes");
    assert!(!world.warns_of_unfenced());
    assert!(!fs::read_to_string(world.inventory()).unwrap().contains("etcd-4"));
}
