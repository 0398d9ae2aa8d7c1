use std::collections::BTreeMap;
use std::path::Path;

use jiff::Timestamp;

use super::*;
use crate::backup_list::samples::sample;
use crate::base::encryption::tests::generate_key_pair;
use crate::base::files::write_private;
use crate::base::hash::{Sha256, hex};
use crate::base::secret::Secret;
use crate::cluster::description::{CLUSTER_SCHEMA, ClusterDescription};
use crate::etcd_files::host_files::{HostFiles, LocalFile};
use crate::etcd_files::manifest::attachments::{DESCRIPTION_FILE, HOST_FILES_FILE, SavedFiles};
use crate::op::NoProgress;
use crate::op::backup_store::Add;

fn backup_store(dir: &Path) -> BackupStore {
    BackupStore {
        dir: dir.to_owned(),
        cluster: "c".to_owned(),
        group: None,
        encryption: Encrypt::default(),
        file_encryption: Encrypt::default(),
        decrypted: encrypted::Decrypted::default(),
        files: outside::OpenFiles::default(),
        tools: None,
        keep: Keep::default(),
        off_site: Vec::new(),
    }
}

/// A backup with its manifest. The content is not a database, so only its digests can be verified.
fn put(dir: &Path, name: &str, second: i64) {
    let content = vec![u8::try_from(second).unwrap(); 544];
    let mut manifest = sample(name, Timestamp::from_second(second).unwrap()).manifest;
    manifest.size = 544;
    manifest.sha256 = hex(&Sha256::digest(&content));
    manifest.blake3 = Some(blake3::hash(&content).to_hex().to_string());
    manifest.reader = Some(READER_VERSION);
    std::fs::create_dir_all(dir.join(name)).unwrap();
    write_private(&dir.join(name).join(backup_list::MANIFEST), &take::to_json(&manifest)).unwrap();
    write_private(&dir.join(name).join("snapshot.db"), &content).unwrap();
}

fn rot(dir: &Path, name: &str) {
    let file = dir.join(name).join("snapshot.db");
    std::fs::remove_file(&file).unwrap();
    write_private(&file, &[9; 544]).unwrap();
}

/// It was sent to the hosts, where every attempt failed, and the next recovery chose it again.
#[tokio::test]
async fn a_backup_that_rotted_is_found_damaged_and_not_chosen_again() {
    let root = tempfile::tempdir().unwrap();
    put(root.path(), "old", 1);
    put(root.path(), "new", 2);
    let backup_store = backup_store(root.path());
    let newest = || {
        let backup_list = list(root.path()).unwrap();
        backup_list.newest_verified(None, Timestamp::MAX).unwrap().manifest.name.clone()
    };
    let damage = async |name: &str| backup_store.find_checked(name).await.unwrap().unwrap().manifest.damage;
    assert_eq!((damage("new").await, newest().as_str()), (None, "new"));
    rot(root.path(), "new");
    assert!(damage("new").await.is_some());
    assert_eq!((damage("old").await, newest().as_str()), (None, "old"));
}

/// The time of the copying once made the oldest backup the newest.
#[test]
fn a_backup_of_etcdops_from_elsewhere_keeps_what_is_known_of_it() {
    let (root, usb) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let backup_store = backup_store(root.path());
    let add = |from: &Path, name: &str, reuse: bool| {
        let from = from.display().to_string();
        backup_store.add(&Add { name: name.to_owned(), from, reuse, ..Add::default() }, &NoProgress)
    };
    put(usb.path(), "a", 1);
    put(usb.path(), "b", 2);
    let dir = add(&usb.path().join("a"), "a", false).unwrap();
    let file = add(&usb.path().join("b/snapshot.db"), "b", false).unwrap();
    for (backup, second) in [(dir, 1), (file, 2)] {
        let there = list(root.path()).unwrap().find(&backup.manifest.name).cloned().unwrap();
        assert_eq!(there, backup);
        assert_eq!((there.manifest.taken.as_second(), there.manifest.how), (second, BackupMethod::Live));
        assert!(there.manifest.source.cluster_id.is_some() && there.manifest.damage.is_none());
    }
    let again = add(&usb.path().join("b"), "b", false).unwrap_err();
    assert!(again.message.contains("already in the backup store as b"), "{again}");
    assert_eq!(add(&usb.path().join("b"), "b", true).unwrap().manifest.name, "b");
    put(usb.path(), "c", 3);
    rot(usb.path(), "c");
    let damaged = add(&usb.path().join("c"), "c", false).unwrap_err();
    assert!(damaged.message.contains("it is damaged"), "{damaged}");
    assert_eq!(damaged.fault, Fault::InvalidResponse, "the command can name the way to salvage it");
    let from = usb.path().join("c").display().to_string();
    let shown = backup_store.preview(&Add { name: "c".to_owned(), from, ..Add::default() }).unwrap_err();
    assert_eq!(shown.message, damaged.message, "a plan that is only shown does not trust it either");
    assert_eq!(list(root.path()).unwrap().backups.len(), 2);
}

#[test]
fn backups_that_cannot_be_removed_do_not_stop_the_others() {
    let root = tempfile::tempdir().unwrap();
    let store = backup_store(root.path());
    let names: Vec<String> = (0..70).map(|number| format!("b{number}")).collect();
    for name in &names {
        put(root.path(), name, 1);
    }
    write_private(&root.path().join("b1/manifest.json"), b"of another program").unwrap();
    let run = RunId::from_parts(Timestamp::UNIX_EPOCH, 1);
    store.add_pin(&store.new_pin(&run, &["b66".to_owned()].into())).unwrap();

    let error = store.remove(&names).unwrap_err();
    assert!(error.message.contains("b1: ") && error.message.contains("b66: unfinished run"), "{error}");
    let left: Vec<&String> = names.iter().filter(|name| root.path().join(name).exists()).collect();
    assert_eq!(left, ["b1", "b66"]);
}

#[test]
fn an_expired_undo_record_stays_while_an_unfinished_undo_needs_it() {
    let root = tempfile::tempdir().unwrap();
    let store = backup_store(root.path());
    for name in ["needed", "unused"] {
        put(&store.undo_records().dir, name, 1);
    }
    let [undo, later] = [1, 2].map(|number| RunId::from_parts(Timestamp::UNIX_EPOCH, number));
    let list_after_pruning = || {
        drop(store.begin_undo_record(&later).unwrap());
        store.undoable().into_iter().map(|record| record.manifest.name).collect::<Vec<_>>()
    };
    store.add_pin(&store.new_pin(&undo, &["needed".to_owned()].into())).unwrap();
    assert_eq!(list_after_pruning(), ["needed"]);
    store.remove_pin(&undo).unwrap();
    assert!(list_after_pruning().is_empty());
}

#[test]
fn an_undo_record_is_kept_for_14_days() {
    let root = tempfile::tempdir().unwrap();
    let store = backup_store(root.path());
    let limit = crate::base::clock::now() - jiff::SignedDuration::from_hours(14 * 24);
    let margin = jiff::SignedDuration::from_mins(10);
    for (name, taken) in [("expired", limit - margin), ("kept", limit + margin)] {
        let directory = store.undo_records().dir.join(name);
        std::fs::create_dir_all(&directory).unwrap();
        let manifest = Manifest { size: 1, ..sample(name, taken).manifest };
        write_private(&directory.join(backup_list::MANIFEST), &take::to_json(&manifest)).unwrap();
        write_private(&directory.join("snapshot.db"), &[0]).unwrap();
    }
    assert_eq!(store.undoable().len(), 2);

    drop(store.begin_undo_record(&RunId::from_parts(Timestamp::UNIX_EPOCH, 1)).unwrap());

    let names: Vec<String> = store.undoable().into_iter().map(|record| record.manifest.name).collect();
    assert_eq!(names, ["kept"]);
}

/// Writes a new private key to this path.
fn generate_keys(path: &Path) -> Encrypt {
    Encrypt { to: vec![generate_key_pair(path)], identity: Some(path.to_owned()) }
}

/// Adds backup `b`, with a description and a password as the host files of `etcd-1`.
fn put_with_attachments(store: &BackupStore) -> Result<StoredBackup, CallError> {
    let description = ClusterDescription { schema: CLUSTER_SCHEMA.to_owned(), ..ClusterDescription::default() };
    let mut files = HostFiles::default();
    files.add_local(LocalFile::Password, Secret::new(b"hunter2".to_vec()));
    let saved = SavedFiles { hosts: vec!["etcd-1".to_owned()], ..SavedFiles::default() };

    put(&store.dir, "b", 1);
    store.attach("b", &description, Some((&files, saved)), BTreeMap::new())?;
    store.kept("b", "find the backup")
}

#[tokio::test]
async fn host_files_need_their_own_key() {
    let root = tempfile::tempdir().unwrap();
    let keys = generate_keys(&root.path().join("key"));
    let store = BackupStore { file_encryption: keys.clone(), ..backup_store(root.path()) };
    let backup = put_with_attachments(&store).unwrap();

    let files = store.read_host_files(&backup).await.unwrap();
    assert_eq!(files.read_local(LocalFile::Password).unwrap().expose(), b"hunter2");

    let other = BackupStore { encryption: generate_keys(&root.path().join("other")), ..backup_store(root.path()) };
    let error = other.read_host_files(&backup).await.unwrap_err();
    assert!(error.fault == Fault::Auth && error.message.contains(&keys.to[0]), "{error}");
    assert_eq!(other.read_description(&backup).await.unwrap().schema, CLUSTER_SCHEMA);
}

#[test]
fn host_files_are_not_stored_without_recipients() {
    let root = tempfile::tempdir().unwrap();
    let error = put_with_attachments(&backup_store(root.path())).unwrap_err();

    assert!(!root.path().join("b").join(HOST_FILES_FILE).exists());
    assert!(error.message.contains("cannot encrypt"), "{error}");
}

#[tokio::test]
async fn damaged_host_files_are_left_out_of_a_copy_and_reported_by_verify() {
    let root = tempfile::tempdir().unwrap();
    let usb = tempfile::tempdir().unwrap();
    let store = BackupStore { file_encryption: generate_keys(&root.path().join("key")), ..backup_store(root.path()) };
    put_with_attachments(&store).unwrap();
    write_private(&root.path().join("b").join(HOST_FILES_FILE), b"rotten").unwrap();

    store.copy("b", &usb.path().to_string_lossy(), &NoProgress).unwrap();
    let copied = list(usb.path()).unwrap().backups.remove(0).manifest.attachments;
    assert!(usb.path().join("b").join(DESCRIPTION_FILE).exists());
    assert!(copied.files.is_none() && copied.unsaved.contains_key("etcd-1"), "{copied:?}");

    let error = store.verify_named("b", false).await.unwrap_err();
    assert!(error.message.contains(HOST_FILES_FILE), "{error}");
    let manifest = store.kept("b", "find the backup").unwrap().manifest;
    assert!(manifest.is_good());
    assert_eq!(manifest.attachments, copied);
}
