//! Units whose data directory depends on a variable or on a wildcard.

use crate::support::lab::Lab;

const DATA: &str = "/var/lib/etcd/default";

/// Gives the unit these lines, and starts etcd with them.
fn restart_with(lab: &Lab, lines: &str) {
    lab.exec(
        "etcd-1",
        &format!(
            "mkdir -p /etc/systemd/system/etcd.service.d
             cat >/etc/systemd/system/etcd.service.d/data.conf <<'END'\n[Service]\n{lines}\nEND
             systemctl daemon-reload; systemctl restart etcd"
        ),
    );
}

#[test]
fn a_data_directory_is_found_as_systemd_finds_it_or_is_uncertain() {
    let lab = Lab::up(&["--members", "1"]);
    lab.etcdctl(&["put", "kept", "yes"]);
    lab.etcdops(&["backup", "--yes"]).expect_success();
    let binary = lab.exec("etcd-1", "command -v etcd");
    let with_flag = |start: &str| format!("UnsetEnvironment=ETCD_DATA_DIR\nExecStart=\nExecStart={start}");
    let with_path = |path: &str| with_flag(&format!("{} --data-dir={path}", binary.trim()));
    lab.exec(
        "etcd-1",
        &format!(
            "systemctl set-environment TOP=/var/lib; mkdir -p /etc/etcd/conf.d
             echo ETCD_DATA_DIR=/wrong >/etc/etcd/conf.d/a.conf; echo ETCD_DATA_DIR={DATA} >/etc/etcd/conf.d/b.conf"
        ),
    );

    for lines in [
        format!("StateDirectory=etcd\n{}", with_path("${STATE_DIRECTORY}/default")),
        with_path("${TOP}/etcd/default"),
        with_flag(&format!("/bin/sh -c \"exec etcd --data-dir ${{DATA:-{DATA}}}\"")),
        "EnvironmentFile=/etc/etcd/conf.d/*.conf".to_owned(),
    ] {
        restart_with(&lab, &lines);
        let problems = lab.problem_codes();
        assert!(problems.is_empty(), "{lines}: {problems:?}");

        lab.exec("etcd-1", "systemctl stop etcd");
        lab.etcdops(&["recover"]).assert_output(3, &["etcd-1 intact"]);
        lab.etcdops(&["start", "etcd-1", "--yes"]).assert_output(0, &["Data loss none"]);
        assert!(lab.keys_of_voters(&["etcd-1"]).contains("kept"), "{lines}");
    }

    // Only systemd knows the value of this variable.
    restart_with(&lab, &with_path("/var/lib/${USER}/default"));
    lab.exec("etcd-1", "systemctl stop etcd");
    let menu = lab.etcdops(&["recover"]).assert_output(3, &["etcd-1 unreadable", "${USER}"]);
    assert!(!menu.contains("empty"), "{menu}");
    lab.etcdops(&["recover", "--from-backup", "--yes"]).assert_output(3, &["is computed when etcd starts"]);
    assert_eq!(lab.exec("etcd-1", "ls /var/lib/etcd"), "default\n");
}
