//! The etcd that replays a WAL on a host is never the real member, and does not outlive etcdops.

use super::wal_replay::{ONE, with_saved_database};
use crate::lab::harness::data::{in_data, keys, put};
use crate::lab::harness::output::run;
use crate::support::lab::Lab;
use crate::support::runs::kill_run;
use crate::support::{launcher, wait_until};

const CONFIG: &str = "/etc/etcd.yaml";
const SMALL_VAR_TMP: &str = "mount -t tmpfs -o size=200m none /var/tmp";

/// A stopped member whose last 20 keys are only in its WAL.
fn with_keys_in_wal() -> Lab {
    let lab = with_saved_database("3.6");
    put(&lab, 20..40);
    in_data(&lab, "etcd-1", "systemctl stop etcd; cp -a /root/db member/snap/db");
    lab
}

/// Makes the unit start /opt/bin/etcd, which runs this script if it is not asked for its version. `$REAL` is etcd.
fn wrap_etcd(lab: &Lab, script: &str, is_executable: bool) {
    let file = if is_executable { "/opt/bin/etcd.sh" } else { "/opt/bin/etcd" };
    let setup = format!(
        r#"set -e
        mkdir -p /opt/bin /etc/systemd/system/etcd.service.d
        sed -n 's/^ETCD_\([A-Z_]*\)=\(.*\)/\1 \2/p' /etc/default/etcd | while read -r name value; do
          echo "$(echo "$name" | tr 'A-Z_' 'a-z-'): $value"
        done >{CONFIG}
        grep -q ^data-dir {CONFIG} || echo 'data-dir: /var/lib/etcd/default' >>{CONFIG}
        printf '#!/bin/sh\nREAL=/usr/bin/etcd\n[ "$1" != --version ] || exec $REAL --version\n%s\n' '{script}' >{file}
        chmod 755 {file}
        printf '[Service]\nExecStart=\nExecStart=/opt/bin/etcd\n' >/etc/systemd/system/etcd.service.d/wrap.conf
        systemctl daemon-reload"#
    );
    lab.exec("etcd-1", &setup);

    if is_executable {
        let local = lab.bastion().home().join("launcher");
        launcher::build(&local);
        lab.put(&local, "etcd-1", "/opt/bin/etcd", "755");
    }
}

fn list_leftovers(lab: &Lab) -> String {
    lab.exec("etcd-1", "pgrep -u etcd -l; find /var/tmp /var/lib/etcd -name 'etcdops-replay*'")
}

#[test]
fn the_binary_behind_a_script_replays_the_wal() {
    let lab = with_keys_in_wal();
    let log = "echo \"$#\" >>/var/lib/etcd/starts";
    wrap_etcd(&lab, &format!("{log}; exec $REAL --config-file {CONFIG} \"$@\""), false);

    let output = run(&lab, "recover --from-copy etcd-1 --yes", 0);

    assert_eq!(lab.keys_of_voters(&ONE), keys(0..40), "{output}");
    assert!(output.contains("Data loss none"), "{output}");
    assert_eq!(lab.exec("etcd-1", "cat /var/lib/etcd/starts"), "0\n", "only systemd has run the script");
}

#[test]
fn the_configuration_file_of_a_launcher_is_overridden() {
    let lab = with_keys_in_wal();
    wrap_etcd(&lab, &format!("exec $REAL --config-file {CONFIG} \"$@\""), true);

    let output = run(&lab, "recover --from-copy etcd-1 --yes", 0);

    assert_eq!(lab.keys_of_voters(&ONE), keys(0..40), "{output}");
    assert!(!output.contains("possibly"), "{output}");
}

#[test]
fn a_launcher_that_opens_the_real_data_is_killed() {
    let lab = with_keys_in_wal();
    let open_real_data = "[ $# = 0 ] || exec sleep 3000 </var/lib/etcd/default/member/snap/db";
    wrap_etcd(&lab, &format!("{open_real_data}; exec $REAL --config-file {CONFIG}"), true);

    let output = run(&lab, "recover --from-copy etcd-1 --yes", 5);

    assert!(output.contains("instead of the temporary data directory, and was killed"), "{output}");
    assert!(output.contains("fix the error above and repeat this command"), "{output}");
    assert_eq!(list_leftovers(&lab), "");

    let output = run(&lab, &format!("recover --from-backup {} --yes", lab.newest_backup()), 0);
    assert!(output.contains("possibly writes that are only in the WAL"), "{output}");
    assert_eq!(lab.keys_of_voters(&ONE), keys(0..40));
}

#[test]
fn temporary_etcd_exits_if_etcdops_is_killed() {
    let lab = with_keys_in_wal();
    wrap_etcd(&lab, "exec sleep 3000 <data/member/snap/db", true);

    let mut command = lab.bastion().etcdops_command(&["recover", "--from-copy", "etcd-1", "--yes"]);
    let recovery = command.spawn().unwrap();
    wait_until("the temporary etcd runs", || list_leftovers(&lab).contains("sleep"));
    kill_run(recovery);

    wait_until("the host has cleaned up", || list_leftovers(&lab).is_empty());
}

#[test]
fn replay_falls_back_to_the_data_disk_and_the_plan_warns_if_both_are_small() {
    let lab = with_keys_in_wal();
    let small_data_disk = "cp -a . /root/data; mount -t tmpfs -o size=300m none $PWD; cp -a /root/data/. $PWD";
    in_data(&lab, "etcd-1", &format!("{SMALL_VAR_TMP}; {small_data_disk}"));

    let plan = run(&lab, "recover --from-copy --plan", 0);
    assert!(
        plan.contains("Data loss possibly writes") && plan.contains("of disk space on etcd-1, in /var/tmp"),
        "{plan}"
    );

    lab.exec("etcd-1", "mount -o remount,size=2g /var/lib/etcd/default");
    let output = run(&lab, "recover --from-copy --yes", 0);

    assert_eq!(lab.keys_of_voters(&ONE), keys(0..40), "{output}");
    assert!(output.contains("Data loss none") && !output.contains("possibly"), "{output}");
    assert!(!list_leftovers(&lab).contains("etcdops-replay"));
}
