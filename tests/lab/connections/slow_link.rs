//! The bytes and requests that commands need over a slow link.

use crate::support::lab::Lab;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const MB: u64 = 1_000_000;
/// The size of the values that `create_lab` writes. They compress to less than a fifth.
const DATA: u64 = 40 * MB;
const FIRST_PROBE: u64 = 1 << 20;

fn create_lab(options: &[&str]) -> Lab {
    let lab = Lab::up(options);
    let fill = r#"for i in $(seq 40); do
        base64 -w 20 /dev/urandom | sed "s/^/$(printf %0120d 0)/" | head -c 1000000 | "$0" put "key-$i" >/dev/null || exit
    done"#;
    let etcdctl = lab.dir().join("doors/etcdctl");
    assert!(lab.bastion().command("sh", &["-c", fill, etcdctl.to_str().unwrap()]).status().unwrap().success());
    lab
}

fn read_data(lab: &Lab) -> String {
    lab.etcdctl(&["get", "--prefix", "key-", "--command-timeout=1m"])
}

fn wipe(lab: &Lab) {
    for host in HOSTS {
        lab.exec(host, "systemctl stop etcd; rm -r /var/lib/etcd/default/member");
    }
}

#[test]
fn health_backup_and_restore_stay_within_their_budgets() {
    let lab = create_lab(&["--etcd", "3.6", "--tls"]);
    let before = read_data(&lab);

    let health = lab.etcdops_over_slow_link(&["health", "--timeout", "30s"]);
    health.finished.expect_success();
    assert!(health.sent + health.received < 400_000, "{} + {}", health.sent, health.received);
    assert_eq!(health.trace.matches(" host etcd-1 ").count(), 1, "{}", health.trace);

    let backup = lab.etcdops_over_slow_link(&["backup", "--yes"]);
    backup.finished.expect_success();
    assert!(backup.received < DATA / 2, "{}", backup.received);
    assert!(!backup.trace.contains(" ssh "), "{}", backup.trace);

    wipe(&lab);
    let restore = lab.etcdops_over_slow_link(&["recover", "--from-backup", "--yes"]);
    restore.finished.expect_success();
    // The plan probes each link once, to choose the route.
    assert!(restore.sent < 3 * (DATA / 5 + FIRST_PROBE), "{}\n{}", restore.sent, restore.trace);
    // Other requests poll, so their number depends on the machine.
    assert!(restore.trace.matches("host etcd-1 read the data directory").count() <= 7, "{}", restore.trace);
    assert!(restore.trace.matches("host etcd-1 check the service").count() <= 8, "{}", restore.trace);
    // The paths of one probe share a request.
    assert!(restore.trace.matches("host etcd-1 check /").count() <= 8, "{}", restore.trace);
    assert_eq!(restore.trace.matches("ssh etcd-1 log in").count(), 1, "{}", restore.trace);
    assert!(read_data(&lab) == before);
}

#[test]
fn upload_uses_the_compressor_of_each_host_and_resume_skips_finished_hosts() {
    // This version cannot compress a snapshot.
    let lab = create_lab(&["--etcd", "3.4"]);
    let before = read_data(&lab);
    lab.etcdops_over_slow_link(&["backup", "--yes"]).finished.expect_success();
    wipe(&lab);
    lab.shadow_tool("etcd-1", "zstd", "#!/bin/sh\nhead -c 1000000 | /usr/bin/zstd \"$@\"");
    lab.exec("etcd-2", "rm /usr/bin/zstd");
    lab.exec("etcd-3", "rm /usr/bin/zstd /usr/bin/gzip");

    let broken = lab.etcdops_over_slow_link(&["recover", "--from-backup", "--upload", "each", "--yes"]);
    assert!(
        broken.finished.code != Some(0) && broken.finished.stderr.contains("premature end"),
        "{:#?}",
        broken.finished
    );
    assert!((DATA..2 * DATA).contains(&broken.sent), "only one copy is uncompressed: {}", broken.sent);

    lab.exec("etcd-1", "rm /usr/local/sbin/zstd");
    let resumed = lab.etcdops_over_slow_link(&["resume", "--yes"]);
    resumed.finished.expect_success();
    assert!(resumed.sent < DATA / 3, "{}", resumed.sent);
    assert!(!resumed.trace.contains("etcd-2 upload") && !resumed.trace.contains("etcd-3 upload"), "{}", resumed.trace);
    assert!(read_data(&lab) == before);
}

#[test]
fn offline_backups_and_old_data_do_not_transfer_the_zeros_of_the_wal() {
    let lab = Lab::up(&["--spare", "1"]);
    lab.etcdctl(&["put", "key-1", "value"]);
    let offline = lab.etcdops_over_slow_link(&["backup", "--offline", "etcd-3", "--yes"]);
    offline.finished.expect_success();
    assert!(offline.received < 3 * MB, "{}", offline.received);
    lab.etcdops(&["backups", "verify", &lab.newest_backup()]).expect_success();

    lab.etcdops(&["backup", "--yes"]).expect_success();
    let restore = lab.etcdops_over_slow_link(&["recover", "--from-backup", "--old-data-to", "etcd-4:/srv", "--yes"]);
    restore.finished.expect_success();
    assert!(restore.sent + restore.received < 15 * MB, "{} + {}", restore.sent, restore.received);
    let databases = "find /srv -name '*.tar' -exec tar -xOf {} ./member/snap/db ';' | grep -ao key-1 | wc -l";
    assert!(lab.exec("etcd-4", databases).trim().parse::<u32>().unwrap() >= 3);
    assert_eq!(read_data(&lab), "key-1\nvalue\n");
}
