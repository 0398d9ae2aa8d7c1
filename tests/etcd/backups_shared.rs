//! Links and backups of other clusters in a backup store.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};

use etcdops::base::draft::DirDraft;
use etcdops::base::ownership::{self, Kind};
use etcdops::base::{directory, files};

use crate::etcd::backups_boot::{cli_with, serving};
use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::s3::entries;

/// Cluster `prod` keeps one backup in `store`. Cluster `other` has two backups in `private`.
struct Stores {
    _etcds: Etcds,
    cli: Cli,
}

impl Stores {
    fn new(has_group: bool) -> Self {
        let (etcds, mut cli) = (serving(DEFAULT_VERSION, &[]), cli_with(DEFAULT_VERSION));
        let group = if has_group { format!(", group: {}", rustix::process::getegid().as_raw()) } else { String::new() };
        let entry = |name: &str, backups: &str| {
            format!("  {name}: {{endpoints: ['{}'], backups: {{{backups}}}}}\n", etcds.url(0))
        };
        let prod = entry("prod", &format!("store: store, keep: {{last: 1}}{group}"));
        cli.write("etcdops.yaml", &format!("clusters:\n{prod}{}", entry("other", "store: private")));
        cli.set("ETCDOPS_CLUSTER", "prod");
        for _ in 0..2 {
            let _ = cli.run(["--cluster", "other", "backup", "--yes"]).code(0);
        }
        Self { _etcds: etcds, cli }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.cli.work().join(name)
    }

    fn backup(&self) -> String {
        self.cli.run(["backup", "--yes", "-q"]).code(0).stdout.trim().to_owned()
    }
}

/// The path, mode and content hash of everything in a directory tree.
fn fingerprint(path: &Path) -> Vec<String> {
    let hash = blake3::hash(&fs::read(path).unwrap_or_default());
    let own = format!("{} {:o} {hash:.8}", path.display(), path.metadata().map_or(0, |found| found.mode()));
    std::iter::once(own).chain(entries(path).iter().flat_map(|name| fingerprint(&path.join(name)))).collect()
}

#[test]
fn a_linked_cluster_directory_is_refused_if_others_can_write_to_the_store() {
    for has_group in [true, false] {
        let stores = Stores::new(has_group);
        fs::create_dir(stores.path("store")).unwrap();
        fs::set_permissions(stores.path("store"), Permissions::from_mode(0o2770)).unwrap();
        symlink(stores.path("private/other"), stores.path("store/prod")).unwrap();
        let before = fingerprint(&stores.path("private"));
        for command in ["backup --yes", "backups prune --yes", "backups verify --all", "backups list"] {
            let ran = stores.cli.run(command.split(' '));
            assert_eq!(fingerprint(&stores.path("private")), before, "{command}");
            let _ = ran.code(3).stderr_contains(&["symbolic link"]);
        }
    }
}

/// Other accounts can write to the store, but the inventory names no group.
fn writable_store() -> Stores {
    let stores = Stores::new(false);
    fs::create_dir(stores.path("store")).unwrap();
    // Only root can give it a foreign group.
    let mode = if lchown(stores.path("store"), None, Some(65534)).is_ok() { 0o775 } else { 0o777 };
    fs::set_permissions(stores.path("store"), Permissions::from_mode(mode)).unwrap();
    stores
}

#[test]
fn an_own_link_to_the_cluster_directory_is_followed_in_a_writable_store() {
    let stores = writable_store();
    files::create_private_dir(&stores.path("disk/etcd")).unwrap();
    symlink(stores.path("disk"), stores.path("mount")).unwrap();
    symlink("../mount/etcd", stores.path("store/prod")).unwrap();

    let (_, newest) = (stores.backup(), stores.backup());
    assert_eq!(entries(&stores.path("disk/etcd")), std::slice::from_ref(&newest));
    for command in ["backups list", "backups verify --boot", &format!("backups copy {newest} out")] {
        let _ = stores.cli.run(command.split(' ')).code(0);
    }
    fs::copy(stores.path(&format!("out/{newest}/snapshot.db")), stores.path("added.db")).unwrap();
    let _ = stores.cli.run(["backups", "add", "added.db"]).code(0);
    assert!(stores.path("disk/etcd/added/snapshot.db").is_file());

    // Links below it are still not followed.
    let foreign = entries(&stores.path("private/other")).remove(0);
    symlink(stores.path("private/other").join(&foreign), stores.path("disk/etcd").join(&foreign)).unwrap();
    assert_ne!(stores.cli.run(["backups", "copy", &foreign, "out"]).code, 0);
}

#[test]
fn an_untrusted_link_on_the_way_to_the_cluster_directory_is_refused() {
    for (untrusted, is_foreign) in [("store/prod", true), ("store/disk", true), ("store/prod", false)] {
        let stores = writable_store();
        symlink(stores.path("private"), stores.path("store/disk")).unwrap();
        symlink("disk/other", stores.path("store/prod")).unwrap();
        if is_foreign && rustix::process::geteuid().is_root() {
            lchown(stores.path(untrusted), Some(65534), None).unwrap();
        } else {
            fs::hard_link(stores.path(untrusted), stores.path("second-name")).unwrap();
        }

        let before = fingerprint(&stores.path("private"));
        for command in ["backup --yes", "backups prune --yes", "backups list"] {
            let _ = stores.cli.run(command.split(' ')).code(3).stderr_contains(&[untrusted, "another"]);
            assert_eq!(fingerprint(&stores.path("private")), before, "{command}");
        }
    }
}

#[test]
fn no_link_below_the_cluster_directory_is_followed() {
    let stores = Stores::new(true);
    stores.backup();
    let (store, private) = (stores.path("store/prod"), stores.path("private/other"));
    let [first, second] = entries(&private).try_into().unwrap();
    symlink(private.join(&first), store.join(&first)).unwrap();
    symlink(&private, store.join("restore-keys.undo")).unwrap();
    fs::create_dir(store.join(&second)).unwrap();
    let before = fingerprint(&private);
    for (linked, copied) in [("manifest.json", "snapshot.db"), ("snapshot.db", "manifest.json")] {
        let (from, to) = (private.join(&second), store.join(&second));
        fs::remove_dir_all(&to).and_then(|()| fs::create_dir(&to)).unwrap();
        symlink(from.join(linked), to.join(linked)).unwrap();
        fs::copy(from.join(copied), to.join(copied)).unwrap();
        let _ = stores.cli.run(["backups", "verify", "--all"]);
        stores.backup();
        assert_eq!(fingerprint(&private), before);
        for name in [&first, &second] {
            assert_ne!(stores.cli.run(["backups", "copy", name, "out"]).code, 0);
        }
        assert_eq!(entries(&stores.path("out")), [""; 0]);
    }
}

#[test]
fn backups_of_another_cluster_are_neither_pruned_nor_shared() {
    let stores = Stores::new(true);
    fs::create_dir(stores.path("store")).unwrap();
    let store = stores.path("store/prod");
    fs::rename(stores.path("private/other"), &store).unwrap();
    let foreign = entries(&store);
    let state = || foreign.iter().flat_map(|name| fingerprint(&store.join(name))).collect::<Vec<_>>();
    let before = state();
    let (expired, _) = (stores.backup(), stores.backup());
    let _ = stores.cli.run(["backups", "prune", "--yes"]).code(0);
    assert_eq!(state(), before);
    assert!(!store.join(expired).exists());
}

#[test]
fn a_linked_root_and_a_link_in_a_private_store_work() {
    for (has_group, link, target) in [(true, "store", "disk"), (false, "store/prod", "disk/prod")] {
        let stores = Stores::new(has_group);
        files::create_private_dir(&stores.path(target)).unwrap();
        files::create_private_dir(stores.path(link).parent().unwrap()).unwrap();
        symlink(stores.path(target), stores.path(link)).unwrap();
        let (_, newest) = (stores.backup(), stores.backup());
        let _ = stores.cli.run(["backups", "verify", "--boot"]).code(0);
        let _ = stores.cli.run(["rehearse"]).code(0);
        assert_eq!(entries(&stores.path("disk/prod")), [newest]);
    }
}

#[test]
fn a_link_that_appears_during_an_operation_redirects_nothing() {
    let cli = Cli::new();
    let (store, private, moved) = (cli.work().join("store/prod"), cli.work().join("private"), cli.work().join("moved"));
    for name in ["store/prod/old", "private/old", "private/.new.part"] {
        cli.write(&format!("{name}/manifest.json"), r#"{"schema": "etcdops/backup/v1"}"#);
    }
    directory::register_store(&store, true);
    let draft = DirDraft::begin(&store, "new").unwrap();
    let expired = ownership::claim(&store.join("old"), Kind::Backup).unwrap();
    let before = fingerprint(&private);
    fs::rename(&store, &moved).unwrap();
    symlink(&private, &store).unwrap();

    assert!(directory::create(&draft.dir().join("snapshot.db")).is_err());
    assert!(files::write_private(&draft.dir().join("manifest.json"), b"new").is_err());
    assert!(files::replace(&store.join("old/manifest.json"), b"new").is_err());
    expired.delete().unwrap();
    drop(draft);
    assert_eq!(fingerprint(&private), before);
    assert_eq!(entries(&moved), [""; 0]);
}
