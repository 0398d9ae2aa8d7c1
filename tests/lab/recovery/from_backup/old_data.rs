//! Old data that moves to another host because its own disk is too small.

use super::{DATA, is_back, untouched};
use crate::support::lab::{Finished, Lab};
use crate::support::runs::run_id;

const DIR: &str = "/srv/old";

fn said(ended: &Finished) -> String {
    let all = format!("{}{}", ended.stdout, ended.stderr);
    all.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The old data of etcd-1 and etcd-2 moves to etcd-3, which is full halfway: nothing is deleted before the copy is complete.
pub fn leaves_for_another_host(lab: &Lab, backup: &str) {
    let make = format!("mkdir -m 700 {DIR} && mount -t tmpfs -o size=1m tmpfs {DIR}");
    lab.exec("etcd-3", &make);
    let place = format!("etcd-3:{DIR}");
    let asked = ["recover", "--from-backup", backup, "--accept", "backup", "--yes", "--old-data-to", &place];
    untouched(lab, &lab.etcdops(&asked), "etcd-3 has only");
    let before = run_id(lab.bastion());
    let ended = lab.etcdops(&[&asked[..], &["--accept", "disk"]].concat());
    assert_eq!(ended.code, Some(1), "{}", said(&ended));
    assert!(said(&ended).contains("o space left"), "{}", ended.stderr);
    assert!(!said(&ended).contains("etcd has failed"), "the senders are not at fault: {}", ended.stderr);
    let run = run_id(lab.bastion());
    let record = said(&lab.etcdops(&["runs", "show", &run]));
    assert!(record.contains("nothing is deleted before etcd-3 has a complete copy"), "{record}");
    assert_ne!(run, before, "it has begun");
    assert_eq!(lab.exec("etcd-3", &format!("ls -A {DIR}")), "", "nothing has a name, and nothing is in the way");
    let senders = ["etcd-1", "etcd-2"];
    let digests = senders.map(|host| {
        lab.exec(host, &format!("sha256sum <{DATA}/member/snap/db; cat {DATA}/member/wal/*.wal | sha256sum"))
    });

    lab.exec("etcd-3", &format!("mount -o remount,size=900m {DIR}"));
    let done = lab.etcdops(&["resume", &run, "--yes"]);
    assert_eq!(done.code, Some(0), "{}{}", done.stdout, done.stderr);
    assert!(said(&done).contains("is on etcd-3, in /srv/old"), "{}", done.stdout);
    is_back(lab);
    for (host, digests) in senders.into_iter().zip(digests) {
        let file = format!("{DIR}/lab-{host}-{run}.tar");
        let kept = format!(
            "stat -c %a:%U {file} >&2; [ $(stat -c %a {file}) = 600 ] && tar -xOf {file} ./member/snap/db | sha256sum; \
             tar -xOf {file} --wildcards './member/wal/*.wal' | sha256sum"
        );
        assert_eq!(lab.exec("etcd-3", &kept), digests, "{host}: what was there is there");
        assert_eq!(lab.exec(host, &format!("ls -A {DATA}.etcdops-{run}.old")), "", "{host}: all of it has left");
    }
    lab.exec("etcd-3", &format!("test -s {DATA}.etcdops-{run}.old/member/snap/db"));
    lab.exec("etcd-3", &format!("umount {DIR}"));
    lab.etcdctl(&["put", "after", "the backup"]);
}

/// A separate log is included, in its default place within the data directory.
pub fn leaves_with_its_log(lab: &Lab, from: &[&str], log: &str) {
    lab.exec("etcd-4", &format!("mkdir -m 700 {DIR}"));
    let place = format!("etcd-4:{DIR}");
    let more = ["--hosts", "etcd-1,etcd-2", "--old-data-to", &place];
    let done = lab.etcdops(&[from, &more].concat());
    assert_eq!(done.code, Some(0), "{}{}", done.stdout, done.stderr);
    assert_eq!(lab.etcdctl(&["--endpoints", "http://etcd-1:2379", "get", "--print-value-only", "key7"]), "value7\n");
    let run = run_id(lab.bastion());
    for host in ["etcd-1", "etcd-2"] {
        let listed = lab.exec("etcd-4", &format!("tar -tf {DIR}/lab-{host}-{run}.tar"));
        let log_there = listed.contains("./member/wal/0") && listed.contains(".wal\n");
        assert!(log_there && listed.contains("./member/snap/db"), "{host}: {listed}");
        let left = format!("ls -A {DATA}.etcdops-{run}.old {log}.etcdops-{run}.old | grep -v : | grep . ; true");
        assert_eq!(lab.exec(host, &left), "", "{host}");
        lab.exec(host, &format!("test -s {log}/*.wal"));
    }
}
