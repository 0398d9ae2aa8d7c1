//! A backup store with a long past, and one whose disk is full.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::support::aged_store::{add_hourly_backups, list_entries};
use crate::support::cli::{Cli, CliOutput, binary_path};
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::small_disk::SmallDisk;
use crate::support::wait_until;

const STORE: &str = "etcdops/backups/c";

fn start_etcd() -> Etcds {
    let etcds = Etcds::start(DEFAULT_VERSION, 1, false, &[]);
    wait_until("etcd serves", || etcds.etcdctl(0, &["put", "first", "1"]).status.success());
    etcds
}

fn write_inventory(cli: &Cli, etcds: &Etcds, backups: &str) {
    cli.write("etcdops.yaml", &format!("clusters:\n  c:\n    endpoints: [{}]\n    backups: {backups}\n", etcds.url(0)));
}

fn run_with_few_files(cli: &Cli, arguments: &str) -> CliOutput {
    let mut shell = cli.command_at(Path::new("sh"));
    shell.args(["-c", &format!(r#"ulimit -n 256 && exec "$0" {arguments}"#)]).arg(binary_path());
    cli.capture(&shell.output().unwrap())
}

#[test]
fn more_backups_than_open_files_are_pruned_with_a_short_screen() {
    let etcds = start_etcd();
    let cli = Cli::new();
    let store = cli.dir("state").join(STORE);
    write_inventory(&cli, &etcds, "{keep: {last: 2}}");
    let _ = cli.run(["backup", "--yes"]).code(0);

    for command in ["backups prune --yes", "backup --yes"] {
        add_hourly_backups(&store, 300);
        let ran = run_with_few_files(&cli, command).code(0);
        assert_eq!(list_entries(&store).len(), 2, "{command}");
        assert!(ran.stdout.len() + ran.stderr.len() < 2000, "{ran:?}");
    }
}

#[test]
fn a_backup_that_cannot_be_read_or_deleted_stops_neither_retention_nor_backups() {
    let etcds = start_etcd();
    let cli = Cli::unprivileged();
    let store = cli.dir("state").join(STORE);
    write_inventory(&cli, &etcds, "{keep: {last: 1}}");
    let _ = cli.run(["backup", "--yes"]).code(0);

    let old = add_hourly_backups(&store, 8);
    for (index, name) in old.iter().enumerate() {
        let mode = [0o777, 0o555, 0o777, 0o000][index % 4];
        fs::set_permissions(store.join(name), Permissions::from_mode(mode)).unwrap();
    }

    let _ = cli.run(["backup", "--yes"]).code(0);
    let left = list_entries(&store);
    assert_eq!(left[..left.len() - 1], [7, 5, 3, 1].map(|index| old[index].clone()));
    let _ = cli.run(["backups", "prune", "--plan"]).code(0).stdout_contains(&["not writable"]);

    for name in left {
        fs::set_permissions(store.join(name), Permissions::from_mode(0o777)).unwrap();
    }
}

#[test]
fn health_warns_of_a_full_disk_and_backup_deletes_only_expired_backups_for_space() {
    let etcds = start_etcd();
    let cli = Cli::new();
    let disk = SmallDisk::mount(&cli, 16);
    let store = disk.path(STORE);
    write_inventory(&cli, &etcds, "{keep: {last: 2}}");
    let _ = disk.run("etcdops backup --yes && etcdops backup --yes").code(0);
    let kept = list_entries(&store);
    let _ = disk.run("etcdops health --no-ssh -o nagios").code(0);

    disk.fill(6 << 20);
    let _ = disk.run("etcdops health --no-ssh -o nagios").code(1).stdout_contains(&["6 MiB free"]);

    // The older backup would expire only with a new one.
    disk.fill(0);
    let _ = disk.run("etcdops backup --yes").code(3);
    assert_eq!(list_entries(&store), kept);

    // First the journal does not fit, and then only the snapshot.
    for (value_bytes, free_bytes) in [(1, 0), (1_000_000, 500_000)] {
        disk.remove_ballast();
        let before = list_entries(&store);
        add_hourly_backups(&store, 100);
        put_value(&cli, &etcds, value_bytes);
        disk.fill(free_bytes);

        let _ = disk.run("etcdops backup --yes && etcdops backups verify --all").code(0);
        let left = list_entries(&store);
        assert_eq!(left.len(), 2);
        assert_eq!(left.iter().filter(|name| before.contains(name)).count(), 1, "{left:?}");
    }
}

/// Through standard input, because arguments are limited in size.
fn put_value(cli: &Cli, etcds: &Etcds, bytes: usize) {
    let value = File::open(cli.write("value", &"x".repeat(bytes))).unwrap();
    let mut etcdctl = cli.command_at(&crate::support::etcd::binary_dir(DEFAULT_VERSION).join("etcdctl"));
    etcdctl.args(["--endpoints", &etcds.url(0), "put", "large"]).stdin(value);
    assert!(etcdctl.output().unwrap().status.success());
}

#[test]
fn the_hints_for_a_journal_that_does_not_fit_work() {
    let etcds = start_etcd();
    let cli = Cli::new();
    let disk = SmallDisk::mount(&cli, 16);
    write_inventory(&cli, &etcds, "{keep: {last: 1}}");
    let _ = disk.run("etcdops backup --yes").code(0);
    add_hourly_backups(&disk.path(STORE), 20);

    // Like any other run, this one frees no space by itself.
    let run = "etcdops run backup --set prune=false --yes";
    disk.fill(0);
    let _ = disk.run(run).code(3).stderr_contains(&["etcdops backups prune"]);
    let _ = disk.run(&format!("etcdops backups prune --yes && {run}")).code(0);

    // Pruning a store on another disk would not help.
    write_inventory(&cli, &etcds, "{store: library}");
    disk.fill(0);
    let refused = disk.run(run).code(3).stderr;
    let hint = &refused[refused.find("mv -i").unwrap()..];
    let _ = disk.run(&hint.replace("DIR", "$TMPDIR").replace("$ROOT", "$HOME/..")).code(0);
    disk.fill(0);
    let _ = disk.run(run).code(0);
    assert_eq!(list_entries(&cli.work().join("library/c")).len(), 1);
}
