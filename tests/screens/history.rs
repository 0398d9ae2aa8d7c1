//! `history` and `--revision`.

use std::fs::File;
use std::path::Path;
use std::process::Command;

use etcdops::etcd_files::bolt::Writer;
use etcdops::etcd_files::key_value::{KeyValue, Revision};
use serde_json::json;

use super::setup::transcript;
use crate::support::cli::Cli;

const COMPACTED: u64 = 88_210_000;

fn machine() -> Cli {
    let mut cli = Cli::new();
    cli.set("COLUMNS", "80");
    cli.write(
        "etcdops.yaml",
        "clusters:\n  lab:\n    endpoints: [http://127.0.0.1:1]\n    backups: {store: backups}\n",
    );
    cli
}

/// A database in which 46 ConfigMaps were deleted with etcdctl, and then a namespace with kubectl.
fn write_database(path: &Path) {
    let mut writer = Writer::new(File::create_new(path).unwrap()).unwrap();
    // Version 0 is a deletion.
    let mut write = |main: u64, sub: u64, key: &str, version: u64, value: &str| {
        let mut revision = Revision { main, sub }.encode();
        revision.extend((version == 0).then_some(b't'));
        let stored = KeyValue { key: key.as_bytes(), version, value: value.as_bytes(), ..KeyValue::default() };
        writer.put(&revision, &stored.encode()).unwrap();
    };
    let namespace = |deleted: Option<&str>| json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "deletionTimestamp": deleted}});
    let billing: Vec<String> = (10..56).map(|number| format!("/registry/configmaps/billing/{number}")).collect();
    let mut shop: Vec<String> = (0..161).map(|number| format!("/registry/secrets/shop/{number}")).collect();
    for (sub, key) in (0..).zip(billing.iter().chain(&shop)) {
        write(2, sub, key, 1, "value");
    }
    write(3, 0, "/registry/namespaces/shop", 1, &namespace(None).to_string());
    for (sub, key) in (0..).zip(&billing) {
        write(88_213_402, sub, key, 0, "");
    }
    write(88_213_650, 0, "/registry/namespaces/shop", 2, &namespace(Some("2026-11-20T14:32:05Z")).to_string());
    shop.push("/registry/namespaces/shop".to_owned());
    for (main, key) in (88_213_651..).zip(&shop) {
        write(main, 0, key, 0, "");
    }
    writer.end_bucket(b"key").unwrap();
    writer.put(b"finishedCompactRev", &Revision::first_of(COMPACTED).encode()).unwrap();
    writer.end_bucket(b"meta").unwrap();
    writer.finish().unwrap();
}

#[test]
fn deletions() {
    let cli = machine();
    write_database(&cli.work().join("incident.db"));
    let _ = cli.run(["backups", "add", "incident.db"]).code(0);
    let listed = cli.run(["history", "--backup", "incident"]).code(0);
    insta::assert_snapshot!("list", format!("{}{}", listed.stdout, listed.stderr));
    let commands = [
        "history /registry/secrets/shop/7 --backup incident",
        "history --namespace billing --backup incident -o json",
        "history --prefix /app/ --backup incident",
        "backups keys --prefix /registry/namespaces/ --revision 88213649",
        "backups diff incident --prefix /registry/namespaces/ --revision 88213649",
        "backups get /registry/secrets/shop/7 --revision 88213700",
        "backups get /registry/secrets/shop/7 --revision 5",
        "restore-keys --namespace shop --revision 99000000 --from incident",
        "restore-keys --revision 88213649",
        "recover --from-backup --revision 5",
        "history",
    ];
    insta::assert_snapshot!("details", transcript(&cli, &commands));
}

#[test]
fn backups_of_released_versions() {
    let cli = machine();
    let mut commands = Vec::new();
    for (archive, backup) in
        [("state.tar.gz", "2026-12-22-0135-zh2p-take"), ("0.2.0/state.tar.gz", "2026-12-26-1833-m6jj-take")]
    {
        let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(archive);
        let mut tar = Command::new("tar");
        tar.args(["--no-same-owner", "-xzf"]).arg(archive).arg("-C").arg(cli.work());
        assert!(tar.status().unwrap().success());
        commands.extend([format!("history --backup {backup}"), format!("backups diff {backup} --revision 1")]);
    }
    insta::assert_snapshot!(transcript(&cli, &commands.iter().map(String::as_str).collect::<Vec<_>>()));
}
