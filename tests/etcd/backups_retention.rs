//! Kept and removed backups: after a backup, by `backups prune`, and the warning of `health` about an old one.

use std::fs;

use serde_json::Value;

use crate::support::cli::{Cli, binary_path};
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::terminal::Terminal;
use crate::support::wait_until;

fn serving() -> Etcds {
    let etcds = Etcds::start(DEFAULT_VERSION, 1, false, &[]);
    wait_until("etcd serves", || etcds.etcdctl(0, &["put", "first", "1"]).status.success());
    etcds
}

fn inventory(cli: &Cli, etcds: &Etcds, backups: &str) {
    let text = format!("clusters:\n  c:\n    endpoints: [{}]\n    backups: {backups}\n", etcds.url(0));
    cli.write("etcdops.yaml", &text);
}

/// The newest first.
fn names(cli: &Cli) -> Vec<String> {
    let listed = cli.run(["backups", "list", "-o", "json"]).code(0).stdout;
    let listed: Value = serde_json::from_str(&listed).unwrap();
    let backups = listed["backups"].as_array().unwrap().iter();
    backups.map(|backup| backup["name"].as_str().unwrap().to_owned()).collect()
}

/// Every folder of the library, also those that cannot be seen.
fn dirs(cli: &Cli) -> usize {
    fs::read_dir(cli.work().join("library/c")).unwrap().count()
}

fn damage(cli: &Cli, name: &str) {
    let path = cli.work().join(format!("library/c/{name}/snapshot.db"));
    let mut bytes = fs::read(&path).unwrap();
    bytes[5000] ^= 0x10;
    let mut file = fs::File::create(&path).unwrap();
    std::io::Write::write_all(&mut file, &bytes).unwrap();
    let _ = cli.run(["backups", "verify", name]).code(1);
}

#[test]
fn only_a_successful_backup_prunes_expired_backups() {
    let mut etcds = serving();
    let cli = Cli::new();
    inventory(&cli, &etcds, "{store: library, keep: {last: 2}}");
    let mut taken = Vec::new();
    for _ in 0..4 {
        let _ = cli.run(["backup", "--yes"]).code(0);
        taken.insert(0, names(&cli)[0].clone());
    }
    assert_eq!((names(&cli), dirs(&cli)), (taken[..2].to_vec(), 2));

    // One fewer would be kept now; but nothing new was taken.
    inventory(&cli, &etcds, "{store: library, keep: {last: 1}}");
    etcds.kill(0);
    let failed = cli.run(["backup", "--yes"]);
    assert_ne!(failed.code, 0, "{failed:?}");
    assert_eq!(names(&cli), taken[..2]);
}

#[test]
fn prune_needs_confirmation_and_keeps_the_newest_verified_backup() {
    let etcds = serving();
    let cli = Cli::new();
    inventory(&cli, &etcds, "{store: library}");
    for _ in 0..4 {
        let _ = cli.run(["backup", "--yes"]).code(0);
    }
    let all = names(&cli);
    let _ = cli.run(["backups", "prune", "--yes"]).code(0);
    assert_eq!(names(&cli), all, "no rule: everything is kept");

    inventory(&cli, &etcds, "{store: library, keep: {last: 2}}");
    let shown = cli.run(["backups", "prune", "--plan"]).code(0).stdout;
    assert!(shown.contains(&all[2]) && shown.contains("no rule keeps it"), "{shown}");
    let _ = cli.run(["backups", "prune"]).code(3).stderr_contains(&["not a terminal", "nothing was removed", "--yes"]);
    declined(&cli);
    assert_eq!(names(&cli), all);
    let _ = cli.run(["backups", "prune", "--yes"]).code(0).stderr_contains(&["Deleted 2 backups"]);
    assert_eq!((names(&cli), dirs(&cli)), (all[..2].to_vec(), 2));

    // The newest is damaged: the one before is the newest that can be trusted, and the damaged one is not ours to throw away.
    damage(&cli, &all[0]);
    inventory(&cli, &etcds, "{store: library, keep: {last: 0}}");
    let _ = cli.run(["backups", "prune", "--yes"]).code(0);
    assert_eq!(names(&cli), all[..2]);
}

fn declined(cli: &Cli) {
    #[expect(clippy::disallowed_methods, reason = "tests start the program themselves")]
    let mut command = std::process::Command::new("bash");
    let line = format!("{} backups prune; echo \"code=$?.\"", binary_path().display());
    command
        .args(["--norc", "-c", &line])
        .env_clear()
        .envs(cli.environment())
        .env("TERM", "xterm")
        .current_dir(cli.work());
    let mut terminal = Terminal::spawn(command);
    terminal.wait_for_text("Permanently delete 2 backups?");
    terminal.send("n\r");
    terminal.wait_for_exit(4);
}

/// No rule ever removes the last one of a cluster, a cold copy, or what others made: a name does.
#[test]
fn remove_needs_the_exact_name_and_confirmation() {
    let etcds = serving();
    let cli = Cli::new();
    inventory(&cli, &etcds, "{store: library}");
    let saved = etcds.path("theirs.db").to_string_lossy().into_owned();
    etcds.control(0, &["snapshot", "save", &saved]);
    let _ = cli.run(["backups", "add", &saved]).code(0);
    let _ = cli.run(["backup", "--yes"]).code(0);
    let own = names(&cli)[0].clone();
    let _ = cli
        .run(["backups", "remove", "their", "--yes"])
        .code(2)
        .stderr_contains(&["backup `their` not found", "etcdops backups list"]);
    let _ = cli.run(["backups", "remove", "theirs"]).code(3).stderr_contains(&["nothing was removed"]);
    assert_eq!(dirs(&cli), 2);
    let _ = cli.run(["backups", "remove", "theirs", "--yes"]).code(0).stderr_contains(&["Deleted 1 backup."]);
    assert_eq!((names(&cli), dirs(&cli)), (vec![own], 1));
}

/// Also if the inventory names no place for backups: there are some, so they are taken regularly.
#[test]
fn health_warns_of_an_old_backup_wherever_it_is_kept() {
    let etcds = serving();
    for store in ["{store: library}", "{}"] {
        let cli = Cli::new();
        inventory(&cli, &etcds, store);
        let health = || {
            let observed = cli.run(["health"]).code(0);
            format!("{}{}", observed.stdout, observed.stderr)
        };
        assert_eq!(health().contains("warning:"), store != "{}", "{store}: {}", health());
        assert_eq!(health().contains("note: This machine has no backup"), store == "{}", "{store}: {}", health());
        let _ = cli.run(["backup", "--yes"]).code(0);
        assert!(!health().contains("backup"), "{}", health());
        let listed = cli.run(["backups", "list", "-o", "json"]).stdout;
        let listed: Value = serde_json::from_str(&listed).unwrap();
        let file = std::path::PathBuf::from(
            listed["backups"][0]["path"]
                .as_str()
                .unwrap()
                .replace("$ROOT", cli.work().parent().unwrap().to_str().unwrap()),
        );
        let path = cli.work().join(file).with_file_name("manifest.json");
        let mut manifest: Value = serde_json::from_str(&fs::read_to_string(&path).unwrap()).unwrap();
        manifest["taken"] = "2020-01-01T00:00:00Z".into();
        let text = serde_json::to_vec(&manifest).unwrap();
        std::io::Write::write_all(&mut fs::File::create(&path).unwrap(), &text).unwrap();
        assert!(health().contains("The newest verified backup is"), "{store}: {}", health());
    }
}

#[test]
fn a_backup_deletes_only_the_backups_that_its_plan_names() {
    let etcds = serving();
    let cli = Cli::new();
    inventory(&cli, &etcds, "{store: library}");
    let _ = cli.run(["backup", "--yes"]).code(0);
    let planned = names(&cli)[0].clone();
    inventory(&cli, &etcds, "{store: library, keep: {last: 1}}");
    let _ = cli.run(["backup", "--plan"]).code(0).stdout_contains(&["delete expired backups", &planned]);
    let _ = cli.run(["backup", "--plan-out", "plan.json"]).code(0);

    inventory(&cli, &etcds, "{store: library}");
    let _ = cli.run(["backup", "--yes"]).code(0);
    let later = names(&cli)[0].clone();
    inventory(&cli, &etcds, "{store: library, keep: {last: 1}}");
    let _ = cli.run(["apply", "plan.json", "--yes"]).code(0).stdout_contains(&["1 removed:", &planned]);
    assert_eq!(names(&cli)[1..], [later]);
}

#[test]
fn a_directory_with_the_manifest_of_another_program_is_not_removed() {
    let etcds = serving();
    let cli = Cli::new();
    inventory(&cli, &etcds, "{store: library}");
    cli.write("library/c/theirs/manifest.json", r#"{"tool": "cron"}"#);
    let data = cli.write("library/c/theirs/snapshot.db", "data");
    cli.write("library/c/torn/manifest.json", r#"{"schema": "etcdops/backup/v1", "na"#);
    let refused = cli.run(["backups", "remove", "torn", "theirs", "--yes"]);
    let _ = refused.code(3).stderr_contains(&["cannot remove theirs", "nothing was removed"]);
    assert_eq!(dirs(&cli), 2);
    let _ = cli.run(["backups", "remove", "torn", "--yes"]).code(0);
    assert!(data.exists() && dirs(&cli) == 1);
}
