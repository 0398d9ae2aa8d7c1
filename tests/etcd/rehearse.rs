//! `etcdops rehearse` with real etcd processes: a recovery that touches nothing but its own temporary cluster, and leaves nothing of that.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use etcdops::base::draft::DirDraft;
use etcdops::playground::{self, Options};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::etcd::backups_boot::{cli_with, serving};
use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds, binary_dir};
use crate::support::keys::key;
use crate::support::wait_until;

const SOON: Duration = Duration::from_secs(60);

/// A cluster of one with a few keys, and a backup of it.
fn backed_up() -> (Etcds, Cli) {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_with(DEFAULT_VERSION);
    let inventory = format!("clusters:\n  c:\n    endpoints: [{}]\n    backups: {{store: library}}\n", etcds.url(0));
    cli.write("etcdops.yaml", &inventory);
    let _ = cli.run(["backup", "--yes"]).code(0);
    (etcds, cli)
}

fn backup(cli: &Cli) -> String {
    let list = cli.run(["backups", "list", "-o", "json"]).code(0).stdout;
    let list: Value = serde_json::from_str(&list).unwrap();
    list["backups"][0]["name"].as_str().unwrap().to_owned()
}

/// What is in the library beside the backup.
fn drafts(cli: &Cli) -> Vec<PathBuf> {
    let entries = fs::read_dir(cli.work().join("library/c")).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    paths.filter(|path| path.file_name().unwrap().to_string_lossy().starts_with('.')).collect()
}

/// Processes that were started for a rehearsal of this world.
fn processes(cli: &Cli) -> usize {
    let mark = format!("ETCDOPS_REHEARSAL={}", cli.work().display());
    let entries = fs::read_dir("/proc").unwrap().flatten();
    let environments = entries.filter_map(|entry| fs::read(entry.path().join("environ")).ok());
    environments.filter(|all| all.split(|byte| *byte == 0).any(|pair| pair.starts_with(mark.as_bytes()))).count()
}

fn nothing_is_left(cli: &Cli) -> bool {
    processes(cli) == 0 && drafts(cli).is_empty()
}

#[test]
fn a_rehearsal_shows_the_times_and_leaves_nothing() {
    let (etcds, cli) = backed_up();
    let _ = cli.run(["rehearse", "--plan"]).code(0).stdout_contains(&[
        "etcd 3.5.35",
        "recover --from-backup",
        "Differences in a real recovery:",
    ]);
    assert!(drafts(&cli).is_empty());
    let done = cli.run(["rehearse"]).code(0).stdout_contains(&[
        "The recovery took ",
        "of them without service",
        "Differences in a real recovery:",
        "A rebuild from nothing would lack:",
    ]);
    assert!(done.stdout.ends_with("\nRehearsal passed. c was not touched.\n"), "{done:?}");
    assert!(done.stdout.contains("etcd on rehearsal-1"), "{done:?}");
    let hints = ["Next steps", "etcdops resume", "etcdops clean", "etcdops runs"];
    for misleading in ["etcd-1", "playground", "does not describe"].into_iter().chain(hints) {
        assert!(!done.stdout.contains(misleading) && !done.stderr.contains(misleading), "{misleading}: {done:?}");
    }
    assert!(nothing_is_left(&cli));
    assert!(etcds.control(0, &["get", "first"]).contains('1'));
    let runs = cli.run(["runs", "list", "-o", "json"]).code(0).stdout;
    assert!(!runs.contains("recover-from-backup"), "{runs}");
    let _ = cli
        .run(["health", "--no-ssh"])
        .code(0)
        .stdout_contains(&["A recovery was last rehearsed ", "without service."]);
    let health: Value = serde_json::from_str(&cli.run(["health", "--no-ssh", "-o", "json"]).stdout).unwrap();
    assert_eq!(health["rehearsed"]["backup"], backup(&cli).as_str());
    assert_eq!(health["rehearsed"]["failure"], Value::Null);

    let document = cli.run(["rehearse", "-o", "json"]).code(0).stdout;
    let document: Value = serde_json::from_str(&document).unwrap();
    assert_eq!(document["schema"], "etcdops/rehearsal/v1");
    assert_eq!(document["gaps"][0]["kind"], "off-site-copy");
    assert!(document["took_ms"].as_u64() > document["without_service_ms"].as_u64());
}

/// etcd's programs, one of which does something else than to show its version.
fn tools(cli: &Cli, odd: &str, instead: &str) -> String {
    for name in ["etcd", "etcdutl"] {
        let real = binary_dir(DEFAULT_VERSION).join(name).display().to_string();
        let otherwise = if name == odd { instead } else { "exec \"$REAL\" \"$@\"" };
        let script =
            format!("#!/bin/sh\nREAL={real}\ncase $1 in --version | version) exec $REAL \"$@\" ;; esac\n{otherwise}\n");
        let path = cli.write(&format!("tools/{name}"), &script);
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }
    cli.work().join("tools").display().to_string()
}

/// No end of the command leaves its processes or its files behind: neither while its etcd runs nor while the recovery works.
#[test]
fn interrupted_rehearsal_leaves_no_process_or_file() {
    let (_etcds, cli) = backed_up();
    let ends = [
        (Signal::INT, Some(4), "etcdutl"),
        (Signal::TERM, Some(4), "etcd"),
        (Signal::HUP, Some(4), "etcd"),
        (Signal::KILL, None, "etcd"),
        (Signal::KILL, None, "etcdutl"),
    ];
    for (round, (signal, code, odd)) in ends.into_iter().enumerate() {
        // One for each: what is being killed may still begin something.
        let began = cli.work().join(format!("began-{round}"));
        let waits = format!("echo >{}; exec sleep 600", began.display());
        let dir = tools(&cli, odd, &waits);
        let mut command = cli.command();
        command.args(["rehearse", "--etcd", &dir]);
        let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        wait_until("it waits", || began.exists());
        assert!(processes(&cli) > 0 && drafts(&cli).len() == 1);
        kill_process(Pid::from_raw(i32::try_from(child.id()).unwrap()).unwrap(), signal).unwrap();
        assert_eq!(child.wait().unwrap().code(), code, "{signal:?}");
        wait_until("nothing is left", || nothing_is_left(&cli));
    }
    let _ = cli.run(["health", "--no-ssh"]).code(0);
}

/// The secrets of the backup are in it.
#[test]
fn temporary_cluster_requires_its_own_client_certificate() {
    let parent = tempfile::tempdir().unwrap();
    // Its lock tells other rehearsals, of tests beside this one, that the cluster is in use.
    let place = DirDraft::begin(parent.path(), "rehearsal").unwrap();
    let root = place.dir().join("cluster");
    let options = Options {
        members: Some(1),
        spare: None,
        etcd: Some(binary_dir(DEFAULT_VERSION)),
        is_rehearsal: true,
        enables_v2: false,
        timeout: SOON,
        last_members: Vec::new(),
    };
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let made = runtime.block_on(playground::up(&root, &options, &|_: &str| ())).unwrap();
    let url = made.state.hosts[0].client_url();
    let responses = |url: &str, with: &[&str]| ask(url, &root.join("pki"), with);
    let own = ["--cert", "own.crt", "--key", "own.key"];
    assert!(responses(&url, &own));
    assert!(!responses(&url, &[]), "it answers without a certificate");
    assert!(!responses(&url.replace("https", "http"), &[]), "it answers without TLS");
    runtime.block_on(playground::drill::end(&root)).unwrap();
    assert!(!responses(&url, &own));
}

#[expect(clippy::disallowed_methods, reason = "tests start programs themselves")]
fn ask(url: &str, pki: &Path, with: &[&str]) -> bool {
    let mut command = std::process::Command::new(binary_dir(DEFAULT_VERSION).join("etcdctl"));
    let words = ["--endpoints", url, "--dial-timeout=1s", "--command-timeout=1s", "--cacert", "ca.crt"];
    command.current_dir(pki).args(words).args(with).args(["get", "x"]);
    command.output().unwrap().status.success()
}

#[test]
fn missing_backup_or_binary_is_reported_before_any_start() {
    let (_etcds, mut cli) = backed_up();
    let name = backup(&cli);
    let _ = cli
        .run(["rehearse", "nightly"])
        .code(3)
        .stderr_contains(&["there is no backup nightly", "etcdops backups list"]);
    let other = std::env::join_paths([binary_dir("3.4.23"), "/usr/sbin".into(), "/usr/bin".into(), "/bin".into()]);
    cli.set("PATH", other.unwrap().to_str().unwrap());
    let _ = cli.run(["rehearse"]).code(3).stderr_contains(&[
        "c runs etcd 3.5.35",
        "no etcd 3.5",
        "is etcd 3.4.23",
        "etcdops rehearse --etcd",
    ]);
    assert!(nothing_is_left(&cli));
    let _ = cli.run(["backups", "remove", &name, "--yes"]).code(0);
    let _ = cli.run(["rehearse"]).code(3).stderr_contains(&["c has no verified backup", "etcdops backup"]);
}

/// `health` says so until one succeeds.
#[test]
fn a_failed_rehearsal_is_a_warning() {
    let (_etcds, cli) = backed_up();
    let broken = tools(&cli, "etcdutl", "echo 'it is broken' >&2; exit 1");
    let _ =
        cli.run(["rehearse", "--etcd", &broken]).code(1).stderr_contains(&["the rehearsal failed; c was not touched"]);
    assert!(nothing_is_left(&cli));
    let _ = cli
        .run(["health", "--no-ssh"])
        .code(0)
        .stdout_contains(&["The last recovery rehearsal failed", "etcdops rehearse"]);
}

#[test]
fn an_encrypted_backup_needs_its_key_here_too() {
    let (etcds, cli) = backed_up();
    let to = key(&cli.work().join("key"));
    let inventory = format!(
        "clusters:\n  c:\n    endpoints: [{}]\n    backups: {{store: library, encrypt: {{to: [{to}]}}}}\n",
        etcds.url(0)
    );
    cli.write("etcdops.yaml", &inventory);
    let _ = cli.run(["backup", "--yes"]).code(0);
    let _ = cli.run(["rehearse"]).code(3).stderr_contains(&["cannot be decrypted here", "--identity FILE"]);
    assert!(nothing_is_left(&cli));
    let _ = cli.run(["rehearse", "--identity", "key"]).code(0).stdout_contains(&["The recovery took "]);
    assert!(nothing_is_left(&cli));
}
