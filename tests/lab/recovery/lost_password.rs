//! The root password is lost or not used, while a client with its own user keeps writing.

use std::collections::BTreeSet;

use crate::support::lab::{Finished, Lab};
use crate::support::runs::run_with_answers;
use crate::support::terminal::TYPE_NAME;
use crate::support::wait_until;

const COMMAND: &str = "etcdops recover --from-copy --disable-auth";
const ETCDCTL: &str = "etcdctl --endpoints http://etcd-1:2379,http://etcd-2:2379,http://etcd-3:2379";

/// All output, without line breaks.
fn output(ended: &Finished) -> String {
    format!("{} {}", ended.stdout, ended.stderr).split_whitespace().collect::<Vec<_>>().join(" ")
}

fn acknowledged(lab: &Lab) -> BTreeSet<String> {
    lab.exec("etcd-1", "cat /root/acknowledged").lines().map(str::to_owned).collect()
}

fn start_writer(lab: &Lab) {
    for command in [
        "role add app",
        "role grant-permission app readwrite app/ --prefix",
        "user add app:secret",
        "user grant-role app app",
    ] {
        lab.etcdctl(&command.split(' ').collect::<Vec<_>>());
    }
    let put = format!("{ETCDCTL} --user app:secret put app/$i x && echo app/$i >>/root/acknowledged");
    let script = format!("echo 'i=0; while i=$((i + 1)); do {put}; sleep 0.2; done' >/root/writer");
    lab.exec("etcd-1", &format!("{script}; touch /root/acknowledged; systemd-run --unit writer sh /root/writer"));
    wait_until("the client writes", || !acknowledged(lab).is_empty());
}

#[test]
fn a_user_without_the_root_role_is_refused_before_any_change() {
    let lab = Lab::up(&["--members", "2", "--etcd", "3.6", "--auth", "--tls", "--client-cert-auth"]);
    // The common name of the lab's client certificate is `client`.
    let password_file = lab.dir().join("password");
    let password = std::fs::read_to_string(&password_file).unwrap();
    lab.etcdctl(&["user", "add", &format!("client:{}", password.trim())]);
    lab.etcdctl(&["put", "key", "kept"]);
    lab.etcdops(&["move-leader", "etcd-1", "--yes"]).expect_success();
    lab.etcdops(&["backup", "--yes"]).expect_success();
    let pid = lab.exec("etcd-1", "pidof etcd");
    let expect = |command: &str, code: i32, text: &str| {
        let ended = lab.etcdops(&command.split(' ').collect::<Vec<_>>());
        assert!(ended.code == Some(code) && output(&ended).contains(text), "{command}: {ended:#?}");
    };
    let user = format!("--user client --password-file {}", password_file.display());
    expect(&format!("restart etcd-1 --accept quorum --yes {user}"), 3, "root role is required to move leadership");
    expect(&format!("restart etcd-2 --accept quorum --plan {user}"), 0, "Restart etcd on etcd-2");
    expect(&format!("remove-member etcd-2 --no-backup --yes {user}"), 3, "root role");
    expect(&format!("recover --from-backup --yes -v {user}"), 3, "--accept root_role");
    expect(&format!("recover --from-backup --plan --accept root_role {user}"), 0, "root role");

    lab.exec("etcd-2", "systemctl stop etcd; mv /var/lib/etcd/default /root/data");
    wait_until("quorum is lost", || lab.try_etcdctl(&["get", "key"]).code != Some(0));
    expect(
        &format!("recover --force-new-cluster etcd-1 --plan {user}"),
        0,
        "Not checked: the role of the etcd user client",
    );

    // The user of a certificate needs no login, so its role is known without quorum.
    let inventory = std::fs::read_to_string(lab.dir().join("etcdops.yaml")).unwrap();
    let lines: Vec<&str> = inventory.lines().filter(|line| !line.contains("auth:")).collect();
    std::fs::write(lab.dir().join("etcdops.yaml"), lines.join("\n")).unwrap();
    expect("recover --force-new-cluster etcd-1 --yes", 3, "root role is required");

    assert_eq!(lab.exec("etcd-1", "pidof etcd"), pid);
    lab.exec("etcd-2", "mv /root/data /var/lib/etcd/default; systemctl start etcd");
    wait_until("the cluster serves its data", || lab.try_etcdctl(&["get", "key"]).stdout.contains("kept"));
}

#[test]
fn access_is_regained_without_losing_an_acknowledged_write() {
    let lab = Lab::up(&["--members", "3", "--auth", "--v2"]);
    let password = std::fs::read_to_string(lab.dir().join("password")).unwrap();
    let password = password.trim();
    lab.etcdctl(&["lease", "grant", "3600"]);
    start_writer(&lab);
    let set_password = |flags: &str, new: &str| {
        lab.exec("etcd-1", &format!("echo '{new}' | {ETCDCTL} {flags} user passwd root --interactive=false"));
    };
    set_password(&format!("--user 'root:{password}'"), "lost");

    for command in [&["health"][..], &["recover"], &["backup", "--yes"]] {
        let ended = lab.etcdops(&[command, &["--timeout", "30s", "-v"]].concat());
        assert!(ended.code != Some(0) && output(&ended).contains(COMMAND), "{ended:#?}");
    }

    // The restore would drop a v2 key, which is found out before anything stops.
    let v2 = |method: &str| {
        let request = format!("-fsS -o /dev/null -X {method} http://etcd-1:2379/v2/keys/old?value=x");
        assert!(lab.bastion().command("curl", &request.split(' ').collect::<Vec<_>>()).status().unwrap().success());
    };
    v2("PUT");
    let refused = lab.etcdops(&["recover", "--from-copy", "--disable-auth", "--yes", "-v"]);
    assert!(refused.code == Some(3) && output(&refused).contains("--accept v2_data"), "{refused:#?}");
    v2("DELETE");
    let before = acknowledged(&lab).len();
    wait_until("the client still writes", || acknowledged(&lab).len() > before + 2);

    let responses = [(TYPE_NAME, "lab")];
    run_with_answers(lab.bastion(), "recover --from-copy --disable-auth --password-file /nonexistent", &responses, 0);

    let is_reported = || lab.problem_codes().iter().any(|code| code == "authentication-disabled");
    assert!(is_reported());
    assert_eq!(lab.etcdops(&["health", "--no-ssh", "-o", "nagios"]).code, Some(1));

    set_password("", password);
    lab.exec("etcd-1", &format!("{ETCDCTL} auth enable"));
    assert_ne!(lab.try_exec("etcd-1", &format!("{ETCDCTL} get app/1")).code, Some(0));
    let before = acknowledged(&lab).len();
    wait_until("the client writes with its old password", || acknowledged(&lab).len() > before + 1);
    lab.exec("etcd-1", "systemctl stop writer");
    let stored = lab.etcdctl(&["get", "--prefix", "--keys-only", "app/"]);
    let stored: BTreeSet<String> = stored.lines().map(str::to_owned).collect();
    assert_eq!(acknowledged(&lab).difference(&stored).next(), None, "an acknowledged write is lost");
    assert!(lab.etcdctl(&["lease", "list"]).contains("found 1 lease"));
    lab.etcdctl(&["get", "app/1", "--rev=1"]);
    lab.etcdops(&["health", "--timeout", "30s"]).expect_success();
    assert!(!is_reported());
}
