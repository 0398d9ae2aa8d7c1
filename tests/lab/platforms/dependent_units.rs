//! Units on etcd's hosts that depend on its unit.

use crate::support::lab::Lab;
use crate::support::runs::{kill_run, run_id, spawn_until_step};
use crate::support::wait_until;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// Installs and starts a unit with one dependency.
fn start_unit(lab: &Lab, host: &str, name: &str, dependency: &str) {
    lab.exec(
        host,
        &format!(
            "printf '%s\\n' [Unit] {dependency} After=etcd.service [Service] 'ExecStartPre=test ! -e /run/{name}-fails' \
               'ExecStart=sleep infinity' >/etc/systemd/system/{name}.service
             systemctl daemon-reload; systemctl start {name}"
        ),
    );
}

fn is_active(lab: &Lab, host: &str, unit: &str) -> bool {
    lab.try_exec(host, &format!("systemctl is-active {unit}")).stdout == "active\n"
}

#[test]
fn units_that_require_etcd_keep_their_processes() {
    let lab = Lab::up(&[]);
    lab.etcdctl(&["put", "kept", "yes"]);
    for host in HOSTS {
        start_unit(&lab, host, "requiring", "Requires=etcd.service");
        start_unit(&lab, host, "part", "PartOf=etcd.service");
    }
    // systemctl quotes this name. No other unit depends on etcd there.
    lab.exec(
        "etcd-2",
        "systemctl stop requiring part; cp /etc/systemd/system/part.service /etc/systemd/system/db@.service",
    );
    lab.exec("etcd-2", r"systemctl daemon-reload; systemctl start 'db@15\x2dmain'");

    let show = "systemctl show -p ActiveState -p MainPID requiring part 'db@*'";
    let read_state = || HOSTS.map(|host| lab.exec(host, show));
    let before = read_state();

    lab.etcdops(&["backup", "--offline", "etcd-1", "--yes"]).assert_output(0, &["Downtime none"]);
    for command in [
        "restart etcd-1 etcd-2 etcd-3",
        "stop etcd-2",
        "restart etcd-2",
        "settings set snapshot-count=5000",
        "replace-member etcd-3",
        "recover --from-backup",
    ] {
        let words: Vec<&str> = command.split(' ').chain(["--yes"]).collect();
        lab.etcdops(&words).expect_success();
        assert_eq!(read_state(), before, "{command}");
    }
    assert!(lab.keys_of_voters(&HOSTS).contains("kept"));

    let removed = lab.etcdops(&["remove-member", "etcd-3", "--yes"]);
    removed.assert_output(0, &["requiring.service", "cannot start while etcd is fenced there"]);
    assert_eq!(read_state(), before);
}

#[test]
fn units_that_are_bound_to_etcd_are_named_and_started_again() {
    let lab = Lab::up(&[]);
    start_unit(&lab, "etcd-1", "bound", "BindsTo=etcd.service");
    start_unit(&lab, "etcd-1", "indirect", "Requires=bound.service");
    start_unit(&lab, "etcd-1", "retired", "BindsTo=etcd.service");
    lab.exec("etcd-1", "systemctl stop retired");
    let read_state = || ["bound", "indirect", "retired"].map(|unit| is_active(&lab, "etcd-1", unit));

    let backup = ["backup", "--offline", "etcd-1", "--yes"];
    lab.etcdops(&backup).assert_output(0, &["Downtime only bound.service and indirect.service on etcd-1"]);
    assert_eq!(read_state(), [true, true, false]);

    lab.etcdops(&["stop", "etcd-1", "--yes"]).expect_success();
    wait_until("systemd has stopped the units", || read_state() == [false; 3]);
    lab.etcdops(&["start", "etcd-1", "--yes"]).assert_output(0, &["also starts bound.service and indirect.service"]);
    assert_eq!(read_state(), [true, true, false]);

    lab.etcdops(&["backup", "--yes"]).expect_success();
    kill_run(spawn_until_step(lab.bastion(), &["recover", "--from-backup", "--yes"], "fenced"));
    lab.etcdops(&["resume", &run_id(lab.bastion()), "--yes"]).expect_success();
    assert_eq!(read_state(), [true, true, false]);

    lab.exec("etcd-1", "touch /run/bound-fails");
    lab.etcdops(&backup).assert_output(1, &["bound.service on etcd-1 has not started again"]);
}

/// A removed member exits by itself, and systemd passes an automatic restart on to the dependent units.
#[test]
fn the_exit_of_a_removed_member_leaves_no_unit_stopped() {
    let lab = Lab::up(&[]);
    lab.exec(
        "etcd-3",
        "cd /etc/systemd/system; mkdir -p etcd.service.d; printf '[Service]\\nRestart=always\\n' >etcd.service.d/again.conf",
    );
    start_unit(&lab, "etcd-3", "requiring", "Requires=etcd.service");
    start_unit(&lab, "etcd-3", "bound", "BindsTo=etcd.service");
    let read_state = || lab.exec("etcd-3", "systemctl show -p ActiveState -p MainPID requiring");
    let before = read_state();

    lab.etcdops(&["replace-member", "etcd-3", "--yes"]).assert_output(0, &["Downtime only bound.service"]);

    assert_eq!(read_state(), before);
    assert!(is_active(&lab, "etcd-3", "bound"));
    assert_eq!(lab.exec("etcd-3", "systemctl show -P Restart etcd"), "always\n");

    kill_run(spawn_until_step(lab.bastion(), &["replace-member", "etcd-3", "--yes"], "exited"));
    lab.etcdops(&["resume", &run_id(lab.bastion()), "--yes"]).expect_success();

    assert_eq!(read_state(), before);
    assert!(is_active(&lab, "etcd-3", "bound"));
    assert_eq!(lab.exec("etcd-3", "systemctl show -P Restart etcd"), "always\n");
}

#[test]
fn a_linked_unit_survives_the_replacement_of_its_member() {
    let lab = Lab::up(&[]);
    lab.etcdctl(&["put", "kept", "yes"]);
    lab.exec(
        "etcd-3",
        "unit=$(systemctl show -P FragmentPath etcd); systemctl disable etcd
         mkdir -p /srv/units; mv $unit /srv/units/; systemctl enable /srv/units/etcd.service",
    );

    lab.etcdops(&["replace-member", "etcd-3", "--yes"]).expect_success();

    assert!(lab.keys_of_voters(&HOSTS).contains("kept"));
    let state = lab.exec("etcd-3", "systemctl is-enabled etcd; readlink /etc/systemd/system/etcd.service");
    assert_eq!(state, "enabled\n/srv/units/etcd.service\n");
}
