//! A member that runs in another unit than the stopped `etcd.service` of a package.

use std::fs;

use crate::support::lab::{Finished, Lab};
use crate::support::runs::run_with_answers;
use crate::support::wait_until;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const LINE: &str = "service: {unit: etcd@main}";
/// Everything that a command could have changed about the package's unit.
const PACKAGE: &str = "systemctl show etcd -p ActiveState -p UnitFileState -p DropInPaths; cat /etc/default/etcd; ls -d /var/lib/etcd/default; true";

#[track_caller]
fn assert_ends(ended: &Finished, code: i32, words: &[&str]) {
    assert_eq!(ended.code, Some(code), "{ended:#?}");
    let message = format!("{} {}", ended.stdout, ended.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    for word in words {
        assert!(message.contains(word), "{word}: {ended:#?}");
    }
}

fn wait_for_key(lab: &Lab, host: &str) {
    wait_until("the member has the key", || {
        lab.etcdctl_on(host, &["get", "kept", "--print-value-only"]).stdout.trim() == "yes"
    });
}

/// Writes the lab's smallest inventory with these lines, and returns its path.
fn inventory(lab: &Lab, name: &str, lines: &str) -> String {
    let path = lab.bastion().home().join(name);
    fs::write(&path, fs::read_to_string(lab.dir().join("etcdops.yaml")).unwrap() + lines).unwrap();
    path.display().to_string()
}

#[test]
fn init_probes_with_the_defaults_and_writes_what_differs() {
    let lab = Lab::up(&["--members", "1"]);
    let file = lab.bastion().home().join("fleet.yaml");
    let ssh_config = lab.dir().join("ssh/config").display().to_string();
    let init = |defaults: &str, code| {
        let head = format!(
            "defaults: {{ssh: {{config: {ssh_config}}}, {defaults}}}\nclusters:\n  other: {{endpoints: ['http://etcd-1:1']}}\n"
        );
        fs::write(&file, &head).unwrap();
        let answers = [("(Enter: none)", ""), ("[y/N]", "y")];
        run_with_answers(lab.bastion(), "--config fleet.yaml --cluster new init etcd-1", &answers, code);
        fs::read_to_string(&file).unwrap().replace(&head, "")
    };

    let password = lab.bastion().home().join("password");
    etcdops::base::files::write_private(&password, b"unused").unwrap();
    let entry = init(
        "service: {unit: etcd3}, data_dir: /srv/other, tls: {server_name: other.test}, api: ssh, \
         auth: {user: root, password_file: password}",
        0,
    );
    for line in ["service: {unit: etcd}", "data_dir: null", "tls: null", "auth: null"] {
        assert!(entry.contains(line), "{entry}");
    }
    assert!(!entry.contains("api:"), "{entry}");
    lab.etcdops(&["--config", "fleet.yaml", "--cluster", "new", "config", "check"]).expect_success();

    // The login that later commands will use is the one that is tested.
    fs::write(&file, "defaults: {ssh: {user: nobody}}\nclusters:\n  other: {endpoints: ['http://etcd-1:1']}\n")
        .unwrap();
    lab.etcdops(&["--config", "fleet.yaml", "init", "etcd-1", "--ssh-config", &ssh_config])
        .assert_output(3, &["nobody"]);
}

#[test]
fn a_leftover_unit_is_never_used_and_a_deliberate_move_is_possible() {
    let lab = Lab::up(&["--layout", "template", "--condition", "stopped-unit"]);
    lab.etcdctl_on("etcd-1", &["put", "kept", "yes"]).expect_success();
    let before = HOSTS.map(|host| lab.exec(host, PACKAGE));
    let written = lab.bastion().home().join("written.yaml").display().to_string();
    let newcomer = lab.other_bastion("newcomer");
    newcomer.etcdops(&["--config", &written, "init", "etcd-1", "--yes"]).expect_success();
    assert!(fs::read_to_string(&written).unwrap().contains(LINE));

    assert_ends(&lab.etcdops(&["logs", "--timeout", "30s"]), 3, &["runs in the unit `etcd@main`", LINE]);
    assert_ends(&lab.etcdops(&["debug-log", "on", "--yes"]), 3, &[LINE]);
    assert_ends(&lab.etcdops(&["debug-log", "status", "-o", "json", "--timeout", "30s"]), 3, &["etcd@main"]);
    lab.etcdops(&["backup", "--yes"]).expect_success();

    // This machine has never seen the member run, so only the other hosts show its unit.
    lab.exec("etcd-3", "systemctl stop etcd@main");
    assert_ends(&lab.other_bastion("fresh").etcdops(&["replace-member", "etcd-3", "--yes"]), 3, &["is stopped", LINE]);

    // With all members down, only the record does.
    for host in HOSTS {
        lab.exec(host, "systemctl stop etcd@main");
    }
    let explicit = inventory(&lab, "explicit.yaml", "    service: {unit: etcd}\n");
    for command in
        [&["recover", "--from-backup", "--yes"][..], &["recover"], &["recover", "--from-copy"], &["recover", "--full"]]
    {
        assert_ends(&lab.etcdops(&[&["--config", &explicit], command].concat()), 3, &["last ran in", LINE]);
    }
    assert_eq!(HOSTS.map(|host| lab.exec(host, PACKAGE)), before);

    for host in ["etcd-1", "etcd-2"] {
        lab.exec(host, "systemctl start --no-block etcd@main");
    }
    wait_for_key(&lab, "etcd-1");
    lab.exec(
        "etcd-3",
        "systemctl cat etcd@main | sed s/%i/main/g >/etc/systemd/system/kv.service; systemctl daemon-reload",
    );
    let moved = inventory(&lab, "moved.yaml", &format!("    {LINE}\n"));
    let text = fs::read_to_string(&moved).unwrap();
    fs::write(&moved, text.replace("{ssh: etcd-3}", "{ssh: etcd-3, service: {unit: kv}}")).unwrap();
    let start = ["--config", &moved, "start", "10.77.0.13", "--yes"];
    assert_ends(&lab.etcdops(&[&start[..], &["-v"]].concat()), 3, &["last ran in", "--accept service_moved"]);
    lab.etcdops(&[&start[..], &["--accept", "service_moved"]].concat()).expect_success();
    wait_for_key(&lab, "etcd-3");
    lab.exec("etcd-3", "systemctl stop kv");
    lab.etcdops(&start).expect_success();
    assert_eq!(lab.exec("etcd-3", "systemctl is-active kv etcd@main etcd; true"), "active\ninactive\ninactive\n");
    for host in HOSTS {
        wait_for_key(&lab, host);
    }
}
