//! Setup commands, the backup store and common errors.

use std::fmt::Write as _;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use etcdops::backup_list::StoredBackup;
use etcdops::op::host::{CertificateState, CertificatesState, OldDataDir};
use etcdops::procedures::certs::listing::Overview;
use etcdops::procedures::maintenance::old_data_dirs::CleanupDecision;
use etcdops::ui::screen::Screen;
use etcdops::ui::{OutputOptions, Ui, backups_view, certs_view, clean_view};
use jiff::{SignedDuration, Timestamp};

use crate::support::certificates::CertificateAuthority;
use crate::support::cli::{Cli, binary_path};
use crate::support::terminal::{MENU, Terminal, screen};

/// Nothing listens on port 1.
const INVENTORY: &str = "clusters:\n  prod:\n    endpoints: [http://127.0.0.1:1]\n";
/// The unencrypted backup among the files of version 0.2.0.
const BACKUP: &str = "2026-12-26-1833-m6jj-take";

/// A machine whose `ssh` only logs this message and fails. Its paths are the same in every run.
fn machine(ssh_error: &str) -> Cli {
    let mut cli = Cli::new();
    let script = format!("#!/bin/sh\necho '{ssh_error}' >&2\nexit 255\n");
    fs::set_permissions(cli.write("bin/ssh", &script), fs::Permissions::from_mode(0o755)).unwrap();
    cli.set("PATH", &format!("{}/bin", cli.work().display()));
    cli.set("XDG_CONFIG_HOME", "/nonexistent/.config");
    cli.set("COLUMNS", "80");
    cli
}

/// Each command with its output and its exit code.
pub(super) fn transcript(cli: &Cli, commands: &[&str]) -> String {
    let mut text = String::new();
    for command in commands {
        let ran = cli.run(command.split(' '));
        writeln!(text, "$ etcdops {command}\n{}{}[exit {}]\n", ran.stdout, ran.stderr, ran.code).unwrap();
    }

    // The hints of the playground contain the path of this build.
    text.replace(binary_path().to_str().unwrap(), "etcdops")
}

fn ui() -> Arc<Ui> {
    Ui::captured(OutputOptions::default(), Screen::plain(80)).0
}

fn now() -> Timestamp {
    "2026-12-27T08:00:00Z".parse().unwrap()
}

#[test]
fn nothing_is_configured() {
    let commands = [
        "config show",
        "config show --config missing.yaml",
        "init",
        "init 127.0.0.1:1",
        "init https://127.0.0.1:1 --cacert /nonexistent/ca.crt",
        "playground up",
        "playground status",
        "playground down",
    ];
    let cli = machine("ssh: connect to host 127.0.0.1 port 22: Connection refused");
    insta::assert_snapshot!(transcript(&cli, &commands));
}

#[test]
fn invalid_inventory() {
    let cli = machine("");
    let keys = ["endpoints: a:2379 b:2379", "hosts: [a, b]", "ssh: ops", "service: etcd.service", "api: ssh\u{a0}"];
    cli.write("etcdops.yaml", &format!("clusters:\n  prod:\n    {}\n", keys.join("\n    ")));
    insta::assert_snapshot!(transcript(&cli, &["config show"]));
}

#[test]
fn cluster_selection() {
    let cli = machine("");
    let store = "    backups: {store: /var/backups/etcd}\n";
    cli.write("etcdops.yaml", &format!("{INVENTORY}{store}  staging:\n    endpoints: [http://127.0.0.1:2]\n"));
    let commands = [
        "config show",
        "config show --cluster prd",
        "config show --cluster prod",
        "top --cluster prod --user root",
        "certs --cluster prod -K",
        "init 127.0.0.1:1 --yes",
    ];
    insta::assert_snapshot!(transcript(&cli, &commands));
}

#[test]
fn unreachable_cluster() {
    let cli = machine("ops@127.0.0.1: Permission denied (publickey).");
    cli.write("etcdops.yaml", INVENTORY);
    let commands = ["config check", "certs", "clean --plan", "clean --yes", "top", "init 127.0.0.1"];
    insta::assert_snapshot!(transcript(&cli, &commands));
}

#[test]
fn a_problem_of_all_hosts() {
    let cli = machine("Bad owner or permissions on /home/ops/.ssh/config");
    let hosts = "    hosts: {etcd-2: {}, etcd-3: {}}\n";
    cli.write("etcdops.yaml", &format!("{INVENTORY}{hosts}"));
    insta::assert_snapshot!(transcript(&cli, &["config check"]));
}

#[test]
fn empty_backup_store() {
    let cli = machine("");
    cli.write("etcdops.yaml", INVENTORY);
    let commands = ["backups list", "backups verify", "backups show nightly", "backups prune", "backups sync"];
    insta::assert_snapshot!(transcript(&cli, &commands));
}

/// Gives the machine the backup store of version 0.2.0, and returns its backups.
fn unpack_backups(cli: &Cli) -> Vec<StoredBackup> {
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/0.2.0/state.tar.gz");
    let mut tar = Command::new("tar");
    tar.args(["--no-same-owner", "-xzf"]).arg(archive).arg("-C").arg(cli.work());
    assert!(tar.status().unwrap().success());

    let inventory = INVENTORY.replace("prod", "lab");
    cli.write("etcdops.yaml", &format!("{inventory}    backups: {{store: backups}}\n"));
    etcdops::procedures::backup::store::list(&cli.work().join("backups/lab")).unwrap().backups
}

#[test]
fn each_backup_has_one_line() {
    let mut backups = unpack_backups(&machine(""));
    backups[1].manifest.damage = Some("the file has another checksum than its manifest".to_owned());

    let names = ["nightly", "2026-12-26-1833-m6jj-old-history-etcd-2", &"long-".repeat(12)];
    let lists = names.map(|name| {
        backups[0].manifest.name = name.to_owned();
        backups_view::render_table(&ui(), &backups, now())
    });
    insta::assert_snapshot!(lists.join("\n\n"));
}

#[test]
fn backups() {
    let cli = machine("");
    let list = backups_view::render_table(&ui(), &unpack_backups(&cli), now());
    let commands = [
        format!("backups show {BACKUP}"),
        "backups verify --all".to_owned(),
        format!("backups keys {BACKUP}"),
        format!("backups get gone --from {BACKUP}"),
        format!("backups diff {BACKUP} {BACKUP}"),
        format!("top --backup {BACKUP}"),
        "backups show 2026-12-26-1833-m6j-take".to_owned(),
    ];
    let rest = transcript(&cli, &commands.each_ref().map(String::as_str));
    insta::assert_snapshot!(format!("$ etcdops backups list\n{list}\n\n{rest}"));
}

#[test]
fn certificates() {
    let directory = tempfile::tempdir().unwrap();
    let ca = CertificateAuthority::new(directory.path(), "prod-ca");
    let states = [("etcd-1", (2027, 1, 8)), ("etcd-2", (2027, 11, 1))].map(|(host, until)| {
        ca.issue_until(directory.path(), host, &[host], host, until);
        let file = CertificateState {
            setting: "cert-file".to_owned(),
            path: "/etc/etcd/server.crt".to_owned(),
            pem: fs::read_to_string(directory.path().join(format!("{host}.pem"))).unwrap(),
            ..CertificateState::default()
        };
        (host.to_owned(), Ok(CertificatesState { files: vec![file], ..CertificatesState::default() }))
    });
    let (overview, month) = (Overview::of(&states), SignedDuration::from_hours(30 * 24));
    let mut text = certs_view::build_table(&overview, now(), now() + month, false).render(ui().paint(), Some(80));
    for due in overview.due(now(), month) {
        write!(text, "\nwarning: {}\nhint: {}", due.text, due.hint).unwrap();
    }
    insta::assert_snapshot!(text);
}

#[test]
fn old_data() {
    let decisions = [("etcd-1", true, "backup nightly has all of its data"), ("etcd-2", false, "contains no database")];
    let decisions = decisions.map(|(host, is_removable, reason)| CleanupDecision {
        needs_backup: false,
        host: host.to_owned(),
        data_dir: OldDataDir { path: "/var/lib/etcd.old".to_owned(), size: 412 << 20, ..OldDataDir::default() },
        is_removable,
        reason: reason.to_owned(),
        put_back: false,
    });
    insta::assert_snapshot!(clean_view::build_table(&decisions).render(ui().paint(), Some(80)));
}

#[test]
fn a_picker_leaves_only_the_question_and_the_answer() {
    let mut cli = machine("");
    cli.set("TERM", "xterm");
    let mut command = Command::new(binary_path());
    command.arg("config").env_clear().envs(cli.environment()).current_dir(cli.work());
    let mut terminal = Terminal::with_columns(command, 80);
    let mut shown = terminal.wait_for_text(MENU) + MENU;
    terminal.send("sho\r");
    shown.push_str(&terminal.wait_for_text("$ etcdops config show"));
    let lines: Vec<String> = screen(&shown, 80).into_iter().filter(|line| !line.is_empty()).collect();
    assert_eq!(lines.len(), 1, "{lines:#?}");
    assert!(lines[0].starts_with("? ") && lines[0].ends_with(" show"), "{lines:#?}");
}
