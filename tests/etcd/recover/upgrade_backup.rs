//! The copy of a data directory that `kubeadm upgrade` leaves behind.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::repeated::wiped;
use super::{MEMBERS, Play};
use crate::support::wait_until;

/// `cp -r`
fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        if entry.path().is_dir() {
            copy(&entry.path(), &to.join(entry.file_name()));
        } else {
            fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
        }
    }
}

#[test]
fn the_backup_of_an_upgrade_is_restored_from_its_host() {
    let play = Play::up();
    play.control(&["put", "before-upgrade", "1"]);
    let data = play.dir("etcd-1").join("data");
    wait_until("the key is in the database", || {
        fs::read(data.join("member/snap/db")).unwrap().windows(14).any(|bytes| bytes == b"before-upgrade")
    });
    play.crash();
    let [intact, torn] =
        ["2026-03-01", "2026-04-01"].map(|day| play.0.work().join(format!("kubeadm-backup-etcd-{day}")));
    for backup in [&intact, &torn] {
        copy(&data, &backup.join("etcd"));
    }
    let database = fs::File::options().write(true).open(torn.join("etcd/member/snap/db")).unwrap();
    database.write_all_at(&vec![0; 1 << 16], 8192).unwrap();
    wiped(&play, &MEMBERS);

    let restore = |path: &Path| play.run(&["recover", "--from-backup", &format!("etcd-1:{}", path.display()), "--yes"]);
    let _ = restore(&torn).code(3).stderr_contains(&["corrupt"]);
    let _ = restore(&play.0.work().join("kubeadm-backup-etcd-2026")).code(3);
    assert_eq!(play.backups(), [""; 0]);
    let _ = restore(&intact).code(0);
    assert_eq!(play.control(&["get", "--print-value-only", "before-upgrade"]).trim(), "1");
    assert_eq!(play.backups(), ["kubeadm-backup-etcd-2026-03-01-etcd-1"]);
}
