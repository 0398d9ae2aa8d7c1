//! A recovery from an encrypted backup: unattended with the configured key, refused without one before anything changes.

use super::repeated::wiped;
use super::*;
use crate::support::keys::key;

pub(super) const SECRET: &str = "the-password-of-the-payments-database";

/// The playground's inventory with encrypted backups.
pub(super) fn encrypts(play: &Play, to: &str, identity: &str) {
    let own = play.0.dir("data").join("etcdops/playground/inventory.yaml");
    let text = fs::read_to_string(own).unwrap();
    let backups = format!("  playground:\n    backups: {{store: library, encrypt: {{to: [{to}]{identity}}}}}\n");
    play.0.write("etcdops.yaml", &text.replace("  playground:\n", &backups));
}

fn keys(play: &Play) -> String {
    play.control(&["get", "--prefix", "", "--keys-only"]).split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Files of this folder in which the secret can be read.
pub(super) fn readable(dir: &std::path::Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    entries
        .flat_map(|path| {
            if path.is_dir() {
                return readable(&path);
            }
            let bytes = fs::read(&path).unwrap_or_default();
            let found = bytes.windows(SECRET.len()).any(|part| part == SECRET.as_bytes());
            found.then_some(path).into_iter().collect()
        })
        .collect()
}

#[test]
fn an_encrypted_backup_brings_the_cluster_back() {
    let play = Play::up();
    let identity = play.0.work().join("key");
    let to = key(&identity);
    encrypts(&play, &to, "");
    play.control(&["put", "early", SECRET]);
    let _ = play.run(&["backup", "--yes"]).code(0);
    play.control(&["put", "late", "2"]);
    play.crash();
    wiped(&play, &MEMBERS);

    // Refused in the plan: nothing was stopped, restored or sent.
    let _ = play
        .run(&["recover", "--from-backup", "--yes"])
        .code(3)
        .stderr_contains(&["cannot be decrypted here", "--identity FILE"]);
    assert!(!play.dir("etcd-1").join("data").exists());

    encrypts(&play, &to, &format!(", identity: {}", identity.display()));
    let _ = play.run(&["recover", "--from-backup", "--yes"]).code(0);
    assert_eq!((keys(&play).as_str(), play.run(&["health"]).code), ("early", 0));
    let backup_store = play.0.work().join("library");
    assert_eq!(readable(&backup_store), [] as [PathBuf; 0]);
    // The hosts' files are gone, except for etcd's own data.
    for host in MEMBERS {
        assert_eq!(readable(&play.dir(host).join("state")), [] as [PathBuf; 0], "{host}");
    }

    // --then-restore takes a backup in the middle, and restores it: it must be readable before anything begins.
    encrypts(&play, &to, ", identity: missing");
    play.kill("etcd-1");
    play.kill("etcd-2");
    let _ = play
        .run(&["recover", "--force-new-cluster", "etcd-3", "--then-restore", "--yes"])
        .code(3)
        .stderr_contains(&["cannot be decrypted here", "nothing was changed"]);
}
