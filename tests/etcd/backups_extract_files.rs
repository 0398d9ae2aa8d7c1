//! `backups extract --files` and `backups show` for a backup whose cluster is gone.

use std::fs;

use etcdops::base::encryption::{Recipients, encrypt};
use etcdops::base::files::write_private;
use etcdops::base::hash::sha256_hex;
use etcdops::base::secret::Secret;
use etcdops::etcd_files::host_files::{HostFiles, LocalFile};
use serde_json::{Value, json};

use crate::etcd::backups_boot::{cli_with, manifest, serving};
use crate::support::cli::Cli;
use crate::support::etcd::DEFAULT_VERSION;
use crate::support::keys::key;

/// A store with the backup `saved`, which has no host files. The TLS files of the inventory do not exist.
fn import_snapshot() -> Cli {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let snapshot = etcds.path("saved.db").to_string_lossy().into_owned();
    etcds.control(0, &["snapshot", "save", &snapshot]);

    let cli = cli_with(DEFAULT_VERSION);
    let cluster = "{endpoints: ['https://127.0.0.1:1'], tls: {ca: lost.crt}, backups: {store: library}}";
    cli.write("etcdops.yaml", &format!("clusters: {{c: {cluster}}}\n"));
    let _ = cli.run(["backups", "add", &snapshot, "--name", "saved"]).code(0);
    cli
}

fn attach_password(cli: &Cli, recipient: &str) {
    let mut files = HostFiles::default();
    files.add_local(LocalFile::Password, Secret::new(b"hunter2".to_vec()));
    let recipients = Recipients::read(&[recipient.to_owned()]).unwrap();
    let encrypted = encrypt(&mut files.to_tar().expose().as_slice(), Vec::new(), &recipients).unwrap();

    let mut document: Value = serde_json::from_str(&manifest(cli, "saved")).unwrap();
    document["attachments"] = json!({
        "files": {"size": encrypted.len(), "sha256": sha256_hex(&encrypted), "to": [recipient]},
        "unsaved": {"etcd-3": "timed out"},
    });
    let dir = cli.work().join("library/c/saved");
    write_private(&dir.join("files.tar.age"), &encrypted).unwrap();
    write_private(&dir.join("manifest.json"), document.to_string().as_bytes()).unwrap();
}

#[test]
fn host_files_are_unpacked_only_with_their_key_and_into_a_new_directory() {
    let cli = import_snapshot();
    let extract = |words: &[&str]| cli.run([&["backups", "extract", "--files"], words].concat());
    let _ = extract(&["out"]).code(3).stderr_contains(&["no backup of c has host files", "backups.files"]);
    let _ = extract(&["out", "saved"]).code(3).stderr_contains(&["backup saved has no host files", "backups.files"]);

    let recipient = key(&cli.work().join("key"));
    attach_password(&cli, &recipient);
    let _ = cli.run(["backups", "show"]).code(0).stdout_contains(&[&recipient, "etcd-3: timed out"]);
    let _ = extract(&["out"]).code(3).stderr_contains(&["--identity FILE"]);
    assert!(!cli.work().join("out").exists());

    let _ = extract(&["out", "--identity", "key"])
        .code(0)
        .stdout_contains(&["out/local: 1 file"])
        .stderr_contains(&["private keys", "lacks the files of etcd-3"]);
    assert_eq!(fs::read_to_string(cli.work().join("out/local/password")).unwrap(), "hunter2");
    let _ = extract(&["out", "--identity", "key"]).code(3).stderr_contains(&["not empty"]);

    let printed = extract(&["again", "saved", "--identity", "key", "-o", "json"]).code(0).stdout;
    let document: Value = serde_json::from_str(&printed).unwrap();
    assert_eq!(document["name"], "saved");
    assert_eq!(document["unpacked"]["local"], 1);
}
