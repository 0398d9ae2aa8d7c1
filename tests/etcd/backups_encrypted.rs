//! Encrypted backups, with the private key and without it: taken, listed, verified, copied, extracted.

use std::fs;
use std::path::{Path, PathBuf};

use etcdops::base::files::write_private;
use serde_json::Value;

use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds, binary_dir};
use crate::support::keys::key;
use crate::support::wait_until;

/// Text that no file of the library may contain unencrypted.
const SECRET: &str = "the-password-of-the-payments-database";

struct World {
    etcds: Etcds,
    cli: Cli,
}

impl World {
    fn new() -> Self {
        let etcds = Etcds::start(DEFAULT_VERSION, 1, false, &[]);
        wait_until("etcd serves", || etcds.etcdctl(0, &["put", "secret", SECRET]).status.success());
        let mut cli = Cli::new();
        let system = std::env::var("PATH").unwrap_or_default();
        cli.set("PATH", &format!("{}:{system}", binary_dir(DEFAULT_VERSION).display()));
        Self { etcds, cli }
    }

    fn encrypt(&self, encrypt: &str) {
        let text = format!(
            "clusters:\n  c:\n    endpoints: [{}]\n    backups: {{store: library{encrypt}}}\n",
            self.etcds.url(0)
        );
        self.cli.write("etcdops.yaml", &text);
    }

    fn file(&self, name: &str) -> PathBuf {
        self.cli.work().join(name)
    }

    fn backups(&self) -> Vec<Value> {
        let listed = self.cli.run(["backups", "list", "-o", "json"]).code(0).stdout;
        serde_json::from_str::<Value>(&listed).unwrap()["backups"].as_array().unwrap().clone()
    }

    /// No file of the library, nor of the copies, has the value in it.
    #[track_caller]
    fn nothing_is_plain(&self) {
        fn holds(dir: &Path) -> bool {
            fs::read_dir(dir).unwrap().map(Result::unwrap).any(|entry| {
                let path = entry.path();
                if path.is_dir() {
                    return holds(&path);
                }
                let bytes = fs::read(path).unwrap();
                bytes.windows(SECRET.len()).any(|window| window == SECRET.as_bytes())
            })
        }
        assert!(!holds(&self.file("library")));
    }
}

#[test]
fn encrypted_backup_needs_its_key_except_for_the_checksum() {
    let world = World::new();
    let cli = &world.cli;
    let to = key(&world.file("key"));
    world.encrypt(&format!(", encrypt: {{to: [{to}]}}"));
    // Without a private key: one warning, after the first backup.
    let message = cli.run(["backup", "--yes"]).code(0).stderr;
    assert!(message.contains("this machine cannot decrypt the backup"), "{message}");
    let message = cli.run(["backup", "--yes"]).code(0).stderr;
    assert!(!message.contains("cannot decrypt"), "{message}");
    world.nothing_is_plain();
    let found = world.backups();
    let name = found[0]["name"].as_str().unwrap();
    let file = &world.file(found[0]["path"].as_str().unwrap());
    assert_eq!(
        (&found[0]["schema"], &found[0]["keys"], &found[0]["encrypted"]["to"][0]),
        (&Value::from("etcdops/backup/v3"), &Value::from(1), &Value::from(to.as_str())),
        "{:#}",
        found[0]
    );
    assert!(fs::read(file).unwrap().starts_with(b"age-encryption.org/v1"));

    let _ = cli
        .run(["backups", "verify", name])
        .code(0)
        .stderr_contains(&["Only the checksum was verified", "needs the private key"]);
    let _ = cli.run(["backups", "verify", name, "--boot"]).code(0).stderr_contains(&["boot test skipped"]);
    let _ = cli
        .run(["backups", "verify", name, "--boot", "--identity", "key"])
        .code(0)
        .stderr_contains(&[&format!("Verified {name}"), &format!("etcd {DEFAULT_VERSION} starts from it")]);
    // The copy is encrypted, too, and can be added again: with its manifest as it is, without it only with the key.
    let _ = cli.run(["backups", "copy", name, "library/elsewhere"]).code(0);
    let copy = format!("library/elsewhere/{name}/snapshot.db.zst.age");
    let _ = cli.run(["backups", "add", &copy, "--name", "whole"]).code(0);
    let _ = cli.run(["backups", "remove", "whole", "--yes"]).code(0);
    fs::remove_file(world.file(&format!("library/elsewhere/{name}/manifest.json"))).unwrap();
    let _ = cli.run(["backups", "add", &copy, "--name", "back"]).code(3).stderr_contains(&["--identity FILE"]);
    let _ = cli.run(["backups", "add", &copy, "--name", "back", "--identity", "key"]).code(0);
    world.encrypt("");
    let _ = cli.run(["backups", "add", &copy, "--name", "still", "--identity", "key"]).code(0);
    world.nothing_is_plain();
    assert_eq!(world.backups().len(), 4);

    let mut bytes = fs::read(file).unwrap();
    let last = bytes.len() - 1;
    bytes[last] ^= 1;
    fs::remove_file(file).unwrap();
    write_private(file, &bytes).unwrap();
    let _ = cli.run(["backups", "verify", name]).code(1).stderr_contains(&["failed verification"]);
}

#[test]
fn offline_backup_and_its_extracted_database_stay_encrypted() {
    let mut world = World::new();
    let to = key(&world.file("key"));
    world.encrypt(&format!(", encrypt: {{to: {to}, identity: key}}"));
    world.etcds.kill(0);
    let data = world.etcds.nodes[0].dir.join("data");
    let run = |words: &[&str]| world.cli.run(words).code(0);
    let _ = run(&["backups", "add", &data.to_string_lossy(), "--name", "cold"]);
    let _ = run(&["backups", "extract", "cold"]);
    let _ = run(&["backups", "verify", "--all"]);
    world.nothing_is_plain();
    let found = world.backups();
    assert!(found.len() == 2 && found.iter().all(|backup| backup["encrypted"].is_object()), "{found:#?}");
}

#[test]
fn config_check_tries_the_private_key() {
    let world = World::new();
    let (to, other) = (key(&world.file("key")), key(&world.file("other")));
    let checked = |encrypt: &str| {
        world.encrypt(encrypt);
        let ran = world.cli.run(["config", "check", "-o", "json"]);
        let found: Value = serde_json::from_str(&ran.stdout).unwrap();
        let found = found["findings"].as_array().unwrap().iter();
        let mut found = found.filter(|finding| finding["what"] == "backups").cloned();
        let finding = found.next().unwrap();
        (finding["verdict"].as_str().unwrap().to_owned(), finding["text"].as_str().unwrap().to_owned())
    };
    let verdict = |encrypt: &str| checked(encrypt).0;
    assert_eq!(verdict(&format!(", encrypt: {{to: [{to}], identity: key}}")), "ok");
    let (wrong, text) = checked(&format!(", encrypt: {{to: [{other}], identity: key}}"));
    assert!(wrong == "wrong" && text.contains("does not decrypt them"), "{text}");
    assert_eq!(verdict(&format!(", encrypt: {{to: [{to}]}}")), "warning");
    assert_eq!(verdict(&format!(", encrypt: {{to: [{to}], identity: missing}}")), "wrong");
    world.encrypt(", encrypt: {to: [age1nonsense]}");
    let _ = world.cli.run(["config", "show"]).code(2).stderr_contains(&["etcdops.yaml:4", "not a public key of age"]);
}
