//! `recover` on the playground: what it says of a cluster that is well, asks of one that is dead, and takes for a backup.

mod chain;
mod encrypted;
mod lagging;
mod newest;
mod off_site;
mod other_inventory;
mod pins;
mod repeated;
mod revision;
mod upgrade_backup;
mod v2_keys;

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use expectrl::{Expect, Session};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::support::cli::{Cli, CliOutput, binary_path};
use crate::support::etcd::{DEFAULT_VERSION, Etcds, binary_dir, etcdctl};
use crate::support::keys::key;
use crate::support::s3::{SECRET, Storage, credentials};
use crate::support::terminal::{ESC, MENU, keys};
use crate::support::wait_until;

const MINUTE: Duration = Duration::from_mins(1);
const MEMBERS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// A playground of three members, taken down at the end.
struct Play(Cli);

impl Play {
    fn up() -> Self {
        Self::with_version(DEFAULT_VERSION)
    }

    fn with_version(version: &str) -> Self {
        let mut cli = Cli::new();
        cli.set("TERM", "xterm");
        let system = std::env::var("PATH").unwrap_or_default();
        cli.set("PATH", &format!("{}:{system}", binary_dir(version).display()));
        let play = Self(cli);
        let etcd = binary_dir(version);
        let _ = play.run(&["playground", "up", "--etcd", etcd.to_str().unwrap()]).code(0);
        play
    }

    fn run(&self, words: &[&str]) -> CliOutput {
        self.0.run(words)
    }

    fn json(&self, words: &[&str]) -> Value {
        serde_json::from_str(&self.run(&[words, &["-o", "json"]].concat()).stdout).unwrap()
    }

    /// etcd's own client, on the first member.
    fn control(&self, words: &[&str]) -> String {
        let health = self.json(&["health"]);
        let endpoint = health["members"][0]["endpoint"].as_str().unwrap();
        etcdctl(&binary_dir(DEFAULT_VERSION), endpoint, words)
    }

    fn dir(&self, host: &str) -> PathBuf {
        self.0.dir("data").join("etcdops/playground/hosts").join(host)
    }

    fn kill(&self, host: &str) {
        let pid = fs::read_to_string(self.dir(host).join("pid")).unwrap();
        let pid = pid.split_whitespace().next().unwrap().parse().unwrap();
        let _gone = kill_process(Pid::from_raw(pid).unwrap(), Signal::KILL);
    }

    /// Every member ends as in a crash.
    fn crash(&self) {
        for host in MEMBERS {
            self.kill(host);
        }
        wait_until("nothing answers", || matches!(self.run(&["health"]).code, 11 | 12));
    }

    /// The playground's inventory with these keys under `backups`.
    fn inventory_with(&self, backups: &str) -> String {
        let text = fs::read_to_string(self.0.dir("data").join("etcdops/playground/inventory.yaml")).unwrap();
        text.replace("  playground:\n", &format!("  playground:\n    backups: {{{backups}}}\n"))
    }

    /// The keys under `backups` for encrypted copies in this storage.
    fn copies_in(&self, storage: &Storage) -> String {
        credentials(&self.0, SECRET);
        let identity = self.0.work().join("key");
        format!("encrypt: {{to: {}, identity: {}}}, copies: {}", key(&identity), identity.display(), storage.place(""))
    }

    fn backup_with(&self, inventory: &str) -> String {
        self.run(&["--config", inventory, "backup", "--yes", "-q"]).code(0).stdout.trim().to_owned()
    }

    fn runs(&self) -> usize {
        self.json(&["runs", "list"])["runs"].as_array().unwrap().len()
    }

    fn backups(&self) -> Vec<String> {
        let listed = self.json(&["backups", "list"]);
        let names = listed["backups"].as_array().unwrap().iter();
        names.map(|backup| backup["name"].as_str().unwrap().to_owned()).collect()
    }

    /// Types the answers on a terminal; what was shown until the command ended with this code.
    #[track_caller]
    fn answering(&self, words: &str, responses: &[(&str, &str)], code: u8) -> String {
        #[expect(clippy::disallowed_methods, reason = "tests start programs themselves")]
        let mut command = std::process::Command::new("bash");
        let line = format!("{} {words}; echo \"code=$?.\"", binary_path().display());
        command.args(["--norc", "-c", &line]).env_clear().envs(self.0.environment()).current_dir(self.0.work());
        let mut session = Session::spawn(command).unwrap();
        session.set_expect_timeout(Some(MINUTE));
        session.get_process_mut().set_window_size(100, 40).unwrap();
        let mut shown = String::new();
        let end = format!("code={code}.");
        for (question, response) in responses.iter().copied().chain([(end.as_str(), "")]) {
            match session.expect(question) {
                Ok(found) => shown.push_str(&String::from_utf8_lossy(found.before())),
                Err(error) => panic!("{words}: `{question}` never came: {error}\n{shown}"),
            }
            if question != end {
                session.send(keys(response)).unwrap();
            }
        }
        shown.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

const PLAN: &str = crate::support::terminal::PROCEED;

#[test]
fn stopped_members_are_started_only_after_confirmation() {
    let play = Play::up();
    for number in 0..20 {
        play.control(&["put", &format!("key{number}"), "value"]);
    }
    let _ = play.run(&["recover"]).code(0).stderr_contains(&["playground is healthy. There is nothing to recover."]);
    let _ = play.run(&["recover", "--yes"]).code(0);
    assert_eq!(play.runs(), 0, "nothing was begun");

    let _ = play.run(&["backup", "--yes"]).code(0);
    let runs = play.runs();
    play.crash();
    let shown = play.answering("recover", &[(MENU, ESC)], 4);
    for words in [
        "Start etcd-1, etcd-2 and etcd-3",
        "loses nothing (recommended)",
        "Restore the backup from",
        "declined; nothing was changed",
    ] {
        assert!(shown.contains(words), "{words}\n{shown}");
    }
    let shown = play.answering("recover", &[(MENU, ""), (PLAN, "n")], 4);
    assert!(shown.contains("nothing was changed"), "{shown}");
    let asked = play.run(&["recover"]).code(3);
    let asked = asked.stderr_contains(&[
        "Checking all hosts and backups",
        "not a terminal",
        "nothing was changed",
        "etcdops recover --full",
    ]);
    let options = [
        "1. Recover fully",
        "(recommended)",
        "etcdops recover --start",
        "etcdops recover --from-backup",
        "(none known)",
    ];
    let _ = asked.stdout_contains(&options);
    let _ = play.run(&["recover", "--plan"]).code(0).stdout_contains(&options);
    play.answering("recover --plan", &[], 0);
    assert_eq!(play.runs(), runs, "nothing was begun");
    assert!(matches!(play.run(&["health"]).code, 11 | 12), "nobody was started");

    play.answering("recover", &[(MENU, ""), (PLAN, "y")], 0);
    let keys = || {
        let listed = play.control(&["get", "--prefix", "--keys-only", "key"]);
        listed.lines().filter(|line| !line.is_empty()).count()
    };
    assert_eq!((keys(), play.run(&["health"]).code), (20, 0));

    play.crash();
    let _ = play.run(&["recover", "--yes"]).code(0);
    assert_eq!((keys(), play.run(&["health"]).code), (20, 0));
}

/// A snapshot of a cluster that is another one.
fn foreign(play: &Play, name: &str) -> String {
    let etcds = Etcds::start(DEFAULT_VERSION, 1, false, &[]);
    wait_until("etcd serves", || etcds.etcdctl(0, &["put", "first", "1"]).status.success());
    let path = play.0.work().join(name);
    etcds.control(0, &["snapshot", "save", &path.to_string_lossy()]);
    path.to_string_lossy().into_owned()
}

#[test]
fn file_is_added_once_and_a_foreign_one_needs_accept_backup() {
    let play = Play::up();
    play.control(&["put", "ours", "1"]);
    let quiet = play.run(&["backup", "--yes", "-q"]).code(0);
    let own = play.backups().remove(0);
    assert_eq!((quiet.stdout, quiet.stderr), (format!("{own}\n"), String::new()));
    assert!(own.ends_with("-snapshot"), "{own}");
    let file = foreign(&play, "by-hand.db");
    let from_file = ["recover", "--from-backup", &file];
    let and = |more: &[&'static str]| -> Vec<String> {
        let words = from_file.iter().chain(more);
        words.map(ToString::to_string).collect()
    };

    // It is refused for whose it is, and a plan that is only shown leaves the library alone.
    let strange = "does not name its cluster";
    let refused = play.0.run(and(&["--plan", "-v"])).code(3);
    let flat = refused.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(flat.contains(strange) && flat.contains("--accept backup"), "{flat}");
    let accepted = play.0.run(and(&["--accept", "backup", "--plan"])).code(0);
    let _ = accepted.stdout_contains(&["by-hand"]).stderr_contains(&["is not in the backup store yet"]);
    let _ = play.0.run(and(&["--accept", "backup", "--manual"])).code(0);
    let kept = play.0.run(and(&["--accept", "backup", "--plan-out", "plan.json"])).code(3);
    let _ = kept.stderr_contains(&["etcdops backups add", "nothing was changed"]);
    assert_eq!(play.backups(), std::slice::from_ref(&own));

    // Added once, the same command goes as far each time.
    for _ in 0..2 {
        let asked = play.0.run(and(&["--accept", "backup"])).code(3);
        let _ = asked.stderr_contains(&["is in the backup store as by-hand", "not a terminal"]);
        assert_eq!(play.backups().len(), 2);
    }
    let copy = play.0.work().join("another-name.db");
    fs::copy(&file, &copy).unwrap();
    let copy = copy.to_string_lossy().into_owned();
    let same = play.run(&["recover", "--from-backup", &copy, "--accept", "backup", "--plan"]);
    let _ = same.code(0).stderr_contains(&["is in the backup store as by-hand"]);
    fs::remove_file(&file).unwrap();
    let other = foreign(&play, "by-hand.db");
    let _ = play
        .run(&["recover", "--from-backup", &other, "--plan"])
        .code(3)
        .stderr_contains(&[strange, "Without --plan it is added first, as by-hand-2"]);

    // Newer than ours, and never chosen automatically: neither while members answer nor if none does.
    let chosen = || {
        let _ = play.run(&["recover", "--from-backup", "--plan-out", "plan.json"]).code(0);
        let text = fs::read_to_string(play.0.work().join("plan.json")).unwrap();
        let made: Value = serde_json::from_str(&text).unwrap();
        made["parameters"]["backup"].as_str().unwrap().to_owned()
    };
    assert_eq!(play.backups()[0], "by-hand", "it is the newer one");
    assert_eq!(chosen(), own);
    play.crash();
    for host in MEMBERS {
        fs::remove_dir_all(play.dir(host).join("data")).unwrap();
    }
    assert_eq!(chosen(), own);
    let _ = play.run(&["recover", "--from-backup", "by-hand", "--plan"]).code(3);
}

/// The keys of every backup, the later ones, and those that only the file has: the restored keys show the source.
#[test]
fn offline_backup_and_foreign_files_restore_their_keys() {
    let play = Play::up();
    let keys = |wanted: &[&str]| {
        let listed = play.control(&["get", "--prefix", "--keys-only", ""]);
        let found: Vec<&str> = listed.lines().filter(|line| !line.is_empty()).collect();
        assert_eq!(found, wanted);
        assert_eq!(play.run(&["health"]).code, 0);
    };
    play.control(&["put", "first", "1"]);
    let _ = play.run(&["backup", "--offline"]).code(2).stderr_contains(&["etcdops backup --offline etcd-1"]);
    play.answering("backup --offline", &[(MENU, "etcd-2"), (PLAN, "y")], 0);
    let cold = play.backups().remove(0);
    assert!(cold.ends_with("-offline-etcd-2"), "{cold}");
    play.control(&["put", "second", "2"]);
    // etcd writes its database for it.
    let saved = play.0.work().join("saved.db").to_string_lossy().into_owned();
    play.control(&["snapshot", "save", &saved]);
    play.crash();
    let stopped = play.0.work().join("stopped.db").to_string_lossy().into_owned();
    fs::copy(play.dir("etcd-1").join("data/member/snap/db"), &stopped).unwrap();

    let stored = play.backups();
    for flags in [&[][..], &["--logical"], &["--revision", "2"]] {
        let _ = play
            .run(&[&["recover", "--from-backup", &cold, "--plan"], flags].concat())
            .code(0)
            .stderr_contains(&["Without --plan"]);
    }
    assert_eq!(play.backups(), stored, "a plan stores no backup");

    // Its database is taken out of it first.
    let _ = play
        .run(&["recover", "--from-backup", &cold, "--yes"])
        .code(0)
        .stderr_contains(&[&format!("Saved the database of backup {cold} as {cold}-db")]);
    keys(&["first"]);

    // The database of a member that had stopped, by its path: it comes into the library, and back from there. It is from before the restore.
    play.crash();
    let from_file = ["recover", "--from-backup", &stopped, "--accept", "backup"];
    let shown = play.run(&[&from_file[..], &["--plan"]].concat()).code(0).stdout;
    let shown = shown.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(shown.contains("if it was copied while etcd ran, its last changes may be missing"), "{shown}");
    let from_file = [&from_file[..], &["--yes"]].concat();
    let _ = play.run(&from_file).code(0).stderr_contains(&["is in the backup store as stopped"]);
    keys(&["first", "second"]);
    let made = play.json(&["backups", "show", "stopped"]);
    assert_eq!(made["form"], "database", "{made:#}");

    // A data directory by its path: its database is taken out of it as well.
    play.crash();
    let dir = play.dir("etcd-1").join("data").to_string_lossy().into_owned();
    let from_dir = play.run(&["recover", "--from-backup", &dir, "--yes"]).code(0);
    let _ = from_dir.stderr_contains(&["Saved the database of backup data as data-db"]);
    keys(&["first", "second"]);
}
