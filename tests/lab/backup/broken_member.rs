//! Backups and restores from members on which etcd cannot start.

use crate::lab::harness::data::{DATA, ZERO_DATABASE, in_data, keys, put};
use crate::lab::harness::output::run;
use crate::support::lab::Lab;

const READ_ONLY: &str = "mount --bind $PWD $PWD && mount -o remount,bind,ro $PWD";

#[track_caller]
fn assert_stopped(lab: &Lab, host: &str) {
    let state = lab.exec(host, "systemctl show etcd -p ActiveState --value");
    assert!(matches!(state.trim(), "inactive" | "failed"), "{state}");
}

#[test]
fn damaged_data_is_archived_marked_and_salvaged() {
    let lab = Lab::up(&["--members", "1", "--etcd", "3.4"]);
    put(&lab, 0..5);
    in_data(&lab, "etcd-1", "systemctl stop etcd; cp -a member /root/intact");
    for fault in ["sed -i s/key-2/key-X/ member/wal/*.wal", ZERO_DATABASE, "rm member/snap/db", "rm -r member/wal"] {
        in_data(&lab, "etcd-1", &format!("rm -r member; cp -a /root/intact member; {fault}"));
        let files = || in_data(&lab, "etcd-1", "find . -type f | sort | xargs cksum");
        let before = files();
        let output = run(&lab, "backup --offline etcd-1 --yes", 0);
        let (_, hint) = output.split_once("etcdops backups salvage ").expect(&output);
        let name = hint.split(' ').next().unwrap();
        assert_eq!(files(), before, "{fault}");
        assert_stopped(&lab, "etcd-1");
        assert_ne!(lab.etcdops(&["backups", "verify", name]).code, Some(0), "{fault}");
        assert!(!run(&lab, "backups list", 0).contains("cold yes"), "{fault}");
        assert!(run(&lab, &format!("recover --from-backup {name} --yes"), 3).contains("backups salvage"));
        run(&lab, &format!("backups salvage {name}"), 0);
        let listed = run(&lab, &format!("backups keys {name}-salvaged"), 0);
        assert!(keys(0..5).iter().all(|key| listed.contains(key)), "{fault}: {listed}");
    }
    run(&lab, "recover --from-backup --yes", 0);
    assert_eq!(lab.keys_of_voters(&["etcd-1"]), keys(0..5));
}

#[test]
fn host_that_cannot_start_etcd_is_backed_up_and_restored_from() {
    let lab = Lab::up(&["--inventory", "smallest"]);
    put(&lab, 0..5);
    let binary = "$(command -v etcd)";
    for (fault, repair) in [
        (READ_ONLY.to_owned(), format!("umount {DATA}")),
        (format!("echo {binary} >/root/path; mv {binary} /root/etcd"), "mv /root/etcd $(cat /root/path)".to_owned()),
        ("systemctl mask etcd".to_owned(), "systemctl unmask etcd".to_owned()),
    ] {
        in_data(&lab, "etcd-1", &fault);
        assert!(run(&lab, "backup --offline etcd-1 --yes", 0).contains("stays stopped"), "{fault}");
        assert_stopped(&lab, "etcd-1");
        assert!(run(&lab, "backups keys", 0).contains("key-4"), "{fault}");
        lab.exec("etcd-1", &format!("{repair}; systemctl start etcd"));
    }
    put(&lab, 5..8);
    for host in ["etcd-2", "etcd-3"] {
        in_data(&lab, host, "systemctl stop etcd; rm -r member");
    }
    in_data(&lab, "etcd-1", &format!("systemctl mask --now etcd; {READ_ONLY}"));
    run(&lab, "backup --offline etcd-1 --yes", 0);
    run(&lab, "run salvage --set hosts=etcd-1 --yes", 0);
    run(&lab, "recover --from-copy etcd-1 --hosts etcd-2,etcd-3 --yes", 0);
    assert_eq!(lab.keys_of_voters(&["etcd-2", "etcd-3"]), keys(0..8));
    assert_stopped(&lab, "etcd-1");
}

#[test]
fn backup_of_a_rebootstrapped_member_does_not_claim_a_healthy_cluster() {
    let lab = Lab::up(&[]);
    put(&lab, 0..2);
    run(&lab, "health --timeout 30s", 0);
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        lab.exec(host, "systemctl stop etcd");
    }
    let alone = r#"sed -i -E '/^ETCD_INITIAL_CLUSTER=/s/,[^"]*//' /etc/default/etcd"#;
    in_data(&lab, "etcd-1", &format!("rm -r member; {alone}; systemctl start etcd"));
    let output = run(&lab, "backup --offline etcd-1 --yes", 0);
    assert!(!output.contains("is healthy") && output.contains("etcdops health"), "{output}");
    assert_eq!(lab.keys_of_voters(&["etcd-1"]), keys(0..0));
}
