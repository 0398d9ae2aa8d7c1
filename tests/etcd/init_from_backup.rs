//! `init --from-backup` on a machine that has only the backups and their key.

use std::fs;
use std::path::PathBuf;

use etcdops::base::files::write_private;
use etcdops::base::hash::sha256_hex;
use serde_json::{Value, json};

use crate::etcd::backups_boot::serving;
use crate::support::cli::{Cli, CliOutput};
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::keys::key;
use crate::support::s3::{BUCKET, SECRET, Storage, credentials};

/// The old bastion, with one backup of cluster `c` in its store and in a bucket.
struct Lost {
    etcds: Etcds,
    storage: Storage,
    old: Cli,
    recipient: String,
    backup: String,
}

/// The output of `init`, and the inventory that it has written.
struct Rebuilt {
    output: CliOutput,
    text: String,
}

impl Lost {
    fn new() -> Self {
        let etcds = serving(DEFAULT_VERSION, &[]);
        let storage = Storage::start();
        let old = Cli::new();
        credentials(&old, SECRET);

        let recipient = key(&old.work().join("key")).trim().to_owned();
        let inventory = format!(
            "clusters:\n  c:\n    endpoints: [{}]\n    want: {{members: 1}}\n    backups:\n      store: store\n      \
             keep: {{last: 7}}\n      encrypt: {{to: {recipient}, identity: key}}\n      copies: {}\n",
            etcds.url(0),
            storage.place(", keep: {daily: 30}")
        );
        old.write("etcdops.yaml", &inventory);
        let backup = old.run(["--no-ssh", "backup", "--yes", "-q"]).code(0).stdout.trim().to_owned();
        Self { etcds, storage, old, recipient, backup }
    }

    fn path(&self, below: &str) -> String {
        self.old.work().join(below).display().to_string()
    }

    fn backup_file(&self, name: &str) -> PathBuf {
        self.old.work().join("store/c").join(&self.backup).join(name)
    }

    fn edit(&self, name: &str, change: impl FnOnce(&mut Value)) {
        let path = self.backup_file(name);
        let mut value: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        change(&mut value);
        write_private(&path, value.to_string().as_bytes()).unwrap();
    }

    /// Runs `init` with an empty home directory.
    fn run_init(&self, arguments: &[&str]) -> Rebuilt {
        let mut cli = Cli::new();
        credentials(&cli, SECRET);
        cli.set("AWS_ENDPOINT_URL", &format!("http://{}", self.storage.address()));

        let command = ["--config", "new.yaml", "init", "--yes", "--from-backup"];
        let output = cli.run(command.iter().chain(arguments));
        Rebuilt { output, text: fs::read_to_string(cli.work().join("new.yaml")).unwrap_or_default() }
    }

    #[track_caller]
    fn rebuild(&self, place: &str) -> Rebuilt {
        let Rebuilt { output, text } = self.run_init(&[place, "--identity", &self.path("key")]);
        Rebuilt { output: output.code(0), text }
    }
}

impl Rebuilt {
    fn entry(&self) -> Value {
        serde_yaml::from_str::<Value>(&self.text).unwrap()["clusters"]["c"].clone()
    }
}

#[test]
fn each_form_of_a_place_gives_the_inventory() {
    let lost = Lost::new();
    let backup = &lost.backup;
    let levels = [String::new(), "/c".to_owned(), format!("/c/{backup}"), format!("/c/{backup}/snapshot.db.zst.age")];
    let encrypt = json!({ "to": lost.recipient, "identity": lost.path("key") });

    for level in &levels {
        let entry = lost.rebuild(&lost.path(&format!("store{level}"))).entry();
        assert_eq!(entry["endpoints"], json!([lost.etcds.url(0)]), "{level}");
        assert_eq!(entry["want"], json!({ "members": 1 }));
        assert_eq!(entry["backups"], json!({ "store": lost.path("store"), "keep": { "last": 7 }, "encrypt": encrypt }));
        let hosts = entry["hosts"].as_object().unwrap();
        assert!(hosts.values().all(|host| host["peer_url"].is_string() && host["client_url"].is_string()), "{entry}");

        let prefix = format!("s3://{BUCKET}/etcd");
        let endpoint = format!("http://{}", lost.storage.address());
        let copies = json!({ "to": prefix, "endpoint": endpoint, "keep": { "daily": 30 } });
        let entry = lost.rebuild(&format!("{prefix}{level}")).entry();
        assert_eq!(entry["backups"], json!({ "keep": { "last": 7 }, "encrypt": encrypt, "copies": copies }), "{level}");
    }

    let without_key = lost.run_init(&[&lost.path("store")]);
    assert_eq!(without_key.text, "");
    let _ = without_key.output.code(3).stderr_contains(&["--identity FILE"]);

    fs::rename(lost.path("store/c"), lost.path("usb")).unwrap();
    let outside = lost.rebuild(&lost.path(&format!("usb/{backup}")));
    assert!(outside.entry()["backups"]["store"].is_null(), "{}", outside.text);
    let _ = outside.output.stderr_contains(&[&format!("usb/{backup}")]);
}

#[test]
fn a_store_with_several_clusters_needs_a_choice() {
    let lost = Lost::new();
    lost.old.write("store/other/backup/manifest.json", "{}");
    let (store, identity) = (lost.path("store"), lost.path("key"));

    let _ = lost.run_init(&[&store, "--identity", &identity]).output.code(2).stderr_contains(&["clusters: c, other"]);
    let chosen = lost.run_init(&[&store, "--identity", &identity, "--cluster", "c"]);
    assert_eq!(chosen.entry()["endpoints"], json!([lost.etcds.url(0)]));
}

#[test]
fn a_backup_without_a_description_gives_the_hosts_of_its_members() {
    let lost = Lost::new();
    lost.edit("manifest.json", |manifest| _ = manifest.as_object_mut().unwrap().remove("attachments"));

    let rebuilt = lost.rebuild(&lost.path("store"));
    let entry = rebuilt.entry();
    assert_eq!(entry["endpoints"], json!([lost.etcds.url(0)]));
    assert_eq!(entry["hosts"].as_object().unwrap().len(), 1);
    assert!(entry["want"].is_null(), "{entry}");
    let _ = rebuilt.output.stderr_contains(&["no description"]);
}

#[test]
fn a_forged_backup_chooses_no_command_and_no_recipient() {
    let lost = Lost::new();
    let foreign = key(&lost.old.work().join("foreign")).trim().to_owned();
    lost.edit("cluster.json", |description| {
        let inventory = &mut description["inventory"];
        inventory["clients"] = json!({ "stop": "forged", "start": "forged", "check": null });
        inventory["install"] = json!({ "command": "forged" });
        inventory["tools"] = json!("/forged");
        inventory["hooks"] = json!({ "before_run": ["forged"] });
        inventory["auth"]["user"] = json!("root\n    tools: /forged");
        inventory["backups"]["store"] = json!("/forged");
        inventory["backups"]["encrypt"]["to"] = json!([foreign]);
        inventory["backups"]["copies"] = json!([{ "to": "s3://forged", "profile": "forged" }]);

        let mut local = inventory["hosts"][0].clone();
        local["name"] = json!("bastion");
        local["shell"] = json!("local");
        local["client_url"] = Value::Null;
        local["peer_url"] = Value::Null;
        local["service"] = json!({ "kind": "process", "unit": "etcd", "process_dir": "/forged" });

        let mut remote = inventory["hosts"][0].clone();
        remote["shell"] =
            json!({ "ssh": { "destination": "-oProxyCommand=forged", "user": "-oforged", "config": "/forged" } });
        remote["freeze"] = json!({ "on": "forged", "off": "forged" });
        remote["data_dir"] = json!("/var/lib/etcd\n    tools: /forged");
        inventory["hosts"] = json!([remote, local]);
    });
    let forged = fs::read(lost.backup_file("cluster.json")).unwrap();
    lost.edit("manifest.json", |manifest| {
        manifest["attachments"]["description"] = json!({ "size": forged.len(), "sha256": sha256_hex(&forged) });
        manifest["encrypted"]["to"] = json!([lost.recipient, foreign]);
    });

    let rebuilt = lost.rebuild(&lost.path("store"));
    let entry = rebuilt.entry();
    let keys: Vec<&str> = entry.as_object().unwrap().keys().map(String::as_str).collect();
    assert_eq!(keys, ["endpoints", "backups", "want", "hosts"]);
    assert!(!rebuilt.text.contains("forged"), "{}", rebuilt.text);
    assert_eq!(entry["hosts"]["bastion"], json!({}));
    assert_eq!(entry["backups"]["encrypt"]["to"], json!(lost.recipient));
    assert!(rebuilt.text.contains(&format!("# {foreign}")), "{}", rebuilt.text);
    let _ = rebuilt.output.stderr_contains(&[&foreign]);
}
