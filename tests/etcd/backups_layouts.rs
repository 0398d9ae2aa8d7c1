//! Backups as other tools store them. The layouts are built around real snapshots, and no such tool runs.

use std::fs;
use std::io::Write;

use etcdops::base::files::write_private;
use serde_json::Value;

use crate::etcd::backups_boot::{cli_with, put_v2, serving};
use crate::etcd::backups_forms::run_etcdctl_backup;
use crate::etcd::backups_packed::{gzip, tar, zip};
use crate::etcd::history::json;
use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds};

/// The date in all names and metadata.
const TAKEN: &str = "2025-05-01T10:20:00Z";

fn save(etcds: &Etcds) -> Vec<u8> {
    let path = etcds.path("saved.db");
    etcds.control(0, &["snapshot", "save", &path.to_string_lossy()]);
    fs::read(path).unwrap()
}

fn write(cli: &Cli, path: &str, content: &[u8]) {
    let path = cli.work().join(path);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    write_private(&path, content).unwrap();
}

fn write_gzip(cli: &Cli, path: &str, content: &[u8]) {
    write(cli, path, b"");
    gzip(content, &cli.work().join(path));
}

/// The directory itself, and an archive of it.
fn with_archive(cli: &Cli, dir: &str) -> [String; 2] {
    let archive = format!("./{}.tgz", dir.replace('/', "-"));
    write_gzip(cli, &archive, &tar(&[(".", &cli.work().join(dir))]));
    [format!("./{dir}"), archive]
}

fn show(cli: &Cli, path: &str) -> Value {
    json(cli, &["backups", "show", path])
}

#[track_caller]
fn expect(cli: &Cli, arguments: &[&str], code: i32, parts: &[&str]) -> String {
    let ended = cli.run(arguments).code(code);
    let output = format!("{} {}", ended.stdout, ended.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(parts.iter().all(|part| output.contains(part)), "{arguments:?}: {output}");
    output
}

#[test]
fn the_snapshot_and_the_date_of_each_tool_are_found() {
    let snapshot = save(&serving(DEFAULT_VERSION, &[]));
    let cli = cli_with(DEFAULT_VERSION);

    // The directory was renamed, so only the metadata has the date.
    write_gzip(&cli, "kops/main/copy/etcd.backup.gz", &snapshot);
    write(&cli, "kops/main/copy/_etcd_backup.meta", br#"{"etcdVersion": "3.5.9", "timestamp": "1746094800"}"#);
    write(&cli, "kops/main/control/etcd-cluster-spec", br#"{"memberCount": 3}"#);

    write(&cli, "kubespray/etcd-2025-05-01_10:20:00/snapshot.db", &snapshot);

    write(&cli, "openshift/snapshot_2025-05-01_102000.db", &snapshot);
    let resources = tar(&[("static-pod-resources/pod.yaml", &cli.work().join("etcdops.yaml"))]);
    write_gzip(&cli, "openshift/static_kuberesources_2025-05-01_102000.tar.gz", &resources);

    write_gzip(&cli, "gardener/v2/Full-00000000-00000002-1746094800.gz", &snapshot);
    let mut zlib = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::default());
    zlib.write_all(&snapshot).unwrap();
    write(&cli, "gardener-zlib/v2/Full-00000000-00000002-1746094800.zlib", &zlib.finish().unwrap());

    write(&cli, "bitnami/db-2025-05-01_10-20", &snapshot);
    write(&cli, "bitnami/db-2025-05-01_10-50.part", &snapshot[..8192]);

    let rke = "rke/2025-05-01T10:20:00Z_etcd.zip";
    write(&cli, rke, b"");
    let state = ("/etc/kubernetes/2025-05-01T10:20:00Z_etcd.rkestate", br#"{"desiredState": {}}"#.as_slice());
    zip(&[("backup/2025-05-01T10:20:00Z_etcd", &snapshot), state], &cli.work().join(rke));

    let tools = ["kops", "kubespray", "openshift", "gardener", "gardener-zlib", "bitnami", "rke"];
    let mut paths: Vec<String> = tools.iter().flat_map(|dir| with_archive(&cli, dir)).collect();
    paths.extend([rke, "kops/main/copy/etcd.backup.gz", "kubespray/etcd-2025-05-01_10:20:00"].map(str::to_owned));
    for (number, path) in paths.iter().enumerate() {
        let name = format!("added-{number}");
        expect(&cli, &["backups", "add", path, "--name", &name], 0, &["1 key"]);
        for source in [path, &name] {
            assert_eq!(show(&cli, source)["taken"], TAKEN, "{path}");
            let _ = cli.run(["backups", "keys", source]).code(0).stdout("first\n");
        }
    }

    expect(&cli, &["backups", "add", "kops/main/copy/etcd.backup.gz"], 0, &["Verified copy:"]);
}

#[test]
fn the_snapshot_of_kubespray_wins_over_the_v2_backup_next_to_it() {
    let version = "3.5.16";
    let mut etcds = serving(version, &["--enable-v2"]);
    put_v2(&etcds);
    let snapshot = save(&etcds);
    etcds.kill(0);
    let cli = cli_with(version);
    fs::rename(run_etcdctl_backup(&etcds, version, "v2", &[]), cli.work().join("spray")).unwrap();
    write(&cli, "spray/snapshot.db", &snapshot);

    for (number, path) in with_archive(&cli, "spray").iter().enumerate() {
        let parts = ["1 key", "Used snapshot.db, and skipped member", "does not include member (with v2 data)"];
        expect(&cli, &["backups", "verify", path], 0, &parts);
        expect(&cli, &["backups", "keys", path], 0, &["first", "Used snapshot.db"]);
        expect(&cli, &["backups", "salvage", path, "--name", &format!("salvaged-{number}")], 0, &["1 key"]);
    }
    assert_eq!(show(&cli, "./spray/member")["form"], "v2-backup");

    write(&cli, "spray/snapshot.db", &snapshot[..snapshot.len() / 2]);
    expect(&cli, &["backups", "verify", "./spray"], 0, &["does not include snapshot.db (unusable:"]);
}

#[test]
fn a_data_directory_wins_over_an_old_snapshot_in_it() {
    let mut etcds = serving(DEFAULT_VERSION, &[]);
    let data = etcds.nodes[0].dir.join("data");
    write_private(&data.join("snapshot.db"), &save(&etcds)).unwrap();
    etcds.control(0, &["put", "second", "2"]);
    etcds.kill(0);

    let cli = cli_with(DEFAULT_VERSION);
    let path = data.display().to_string();
    expect(
        &cli,
        &["backups", "extract", &path, "--name", "b"],
        0,
        &["Used member, and skipped snapshot.db (revision 2)"],
    );
    let _ = cli.run(["backups", "keys", "b"]).code(0).stdout("first\nsecond\n");
}

#[test]
fn several_snapshots_are_chosen_by_content_or_listed() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let older = save(&etcds);
    etcds.control(0, &["put", "second", "2"]);
    let newer = save(&etcds);
    let foreign = save(&serving(DEFAULT_VERSION, &[]));
    let cli = cli_with(DEFAULT_VERSION);
    let write_day =
        |dir: &str, day: u8, snapshot: &[u8]| write(&cli, &format!("{dir}/db-2025-05-0{day}_10-20"), snapshot);

    write_day("two", 1, &older);
    write_day("two", 2, &newer);
    for path in with_archive(&cli, "two") {
        let choice = "Used db-2025-05-02_10-20, and skipped db-2025-05-01_10-20 (revision 2)";
        expect(&cli, &["backups", "verify", &path], 0, &["2 keys", choice]);
    }

    write_day("rolled-back", 1, &newer);
    write_day("rolled-back", 2, &older);
    write_day("clusters", 1, &foreign);
    write_day("clusters", 2, &newer);
    for day in 1..=5 {
        write_day("many", day, &newer);
    }
    for (dir, count) in [("rolled-back", 2), ("clusters", 2), ("many", 5)] {
        let [path, archive] = with_archive(&cli, dir);
        let listed = format!("it contains {count} backups (db-2025-05-0{count}_10-20, ");
        let hint = format!("etcdops backups add {path}/db-2025-05-0{count}_10-20");
        expect(&cli, &["backups", "add", &path], 3, &[&listed, &hint]);
        expect(&cli, &["backups", "add", &archive], 3, &[&listed, "unpack it"]);
    }
    assert_eq!(json(&cli, &["backups", "list"])["backups"], Value::Array(Vec::new()));

    // A store of etcdops has manifests, which only the path of a single backup brings along.
    expect(&cli, &["backups", "add", "./two"], 0, &[]);
    expect(&cli, &["backups", "verify", "./library"], 1, &["name a single backup", "backups verify ./library/c/two"]);
}

#[test]
fn the_delta_snapshots_of_gardener_are_named_as_missing() {
    let snapshot = save(&serving(DEFAULT_VERSION, &[]));
    let cli = cli_with(DEFAULT_VERSION);
    let full = "v2/Full-00000000-00000002-1746094800.gz";
    write_gzip(&cli, full, &snapshot);
    write_gzip(&cli, "v2/Incr-00000003-00000040-1746095100.gz", br#"[{"etcdEvent": {}}]"#);

    for path in with_archive(&cli, "v2").iter().map(String::as_str).chain([full]) {
        expect(&cli, &["backups", "verify", path], 0, &["1 key", "delta snapshots, which reach revision 40"]);
    }
}

#[test]
fn an_empty_name_is_not_the_prefix_of_the_only_backup() {
    let cli = cli_with(DEFAULT_VERSION);
    write(&cli, "only.db", &save(&serving(DEFAULT_VERSION, &[])));
    expect(&cli, &["backups", "add", "only.db"], 0, &[]);

    expect(&cli, &["backups", "keys", "on"], 0, &["first"]);
    expect(&cli, &["backups", "keys", ""], 2, &["not found"]);
}
