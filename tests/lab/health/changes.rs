//! Accidents outside etcd's data. `health` says what has changed, and its repair brings back every key.

use serde_json::Value;

use crate::lab::harness::data::{keys, put};
use crate::lab::harness::output::{run, said};
use crate::support::hints::Advice;
use crate::support::lab::Lab;
use crate::support::wait_until;

pub(super) const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// A cluster with keys that `health` has seen while it was healthy.
fn start_known_cluster(options: &[&str]) -> Lab {
    let lab = Lab::up(&[&["--members", "3"], options].concat());
    make_known(&lab);
    lab
}

pub(super) fn make_known(lab: &Lab) {
    put(lab, 0..5);
    wait_until("`health` has seen the healthy cluster", || lab.advice().is_none());
}

pub(super) fn wait_for_advice(lab: &Lab, text: &str) -> Advice {
    let mut last = None;
    wait_until(text, || {
        last = lab.advice();
        last.as_ref().is_some_and(|advice| format!("{} {}", advice.text, advice.hint).contains(text))
    });
    last.unwrap()
}

/// The output of `health` on one line. It must fit on the first screen.
pub(super) fn read_first_screen(lab: &Lab) -> String {
    let done = lab.etcdops(&["health", "--timeout", "30s"]);
    assert!(done.stdout.lines().count() <= 24, "{}", done.stdout);
    said(&done)
}

#[track_caller]
pub(super) fn assert_has(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| text.contains(part)), "{parts:?} in: {text}");
}

#[track_caller]
pub(super) fn assert_whole(lab: &Lab) {
    wait_until("all members serve", || lab.etcdctl_at(&HOSTS, &["endpoint", "health"]).code == Some(0));
    assert_eq!(lab.keys_of_voters(&HOSTS), keys(0..5));
}

/// Signs the key of the host again, with the CA in /root.
fn reissue(lab: &Lab, host: &str, usages: &str) {
    let address = host.replace("etcd-", "10.77.0.1");
    lab.exec(
        host,
        &format!(
            "set -e; cd /etc/etcd/pki
             printf 'subjectAltName=DNS:{host},IP:{address},IP:127.0.0.1\\nextendedKeyUsage={usages}\\n' >/root/extensions
             openssl req -new -key server.key -subj /CN={host} |
                 openssl x509 -req -days 365 -CA /root/ca.crt -CAkey /root/ca.key -extfile /root/extensions -out server.crt 2>&1"
        ),
    );
}

#[test]
fn a_rebuilt_host_with_a_new_ca_is_named_and_rejoins() {
    let lab = start_known_cluster(&["--tls"]);
    lab.exec(
        "etcd-1",
        "set -e; systemctl stop etcd; rm -r /var/lib/etcd/default; sed -i s/STATE=new/STATE=existing/ /etc/default/etcd
         name=$(openssl x509 -in /etc/etcd/pki/ca.crt -noout -subject -nameopt compat); cd /root
         openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj \"${name#subject=}\" -keyout ca.key -out ca.crt 2>&1
         cat ca.crt >/etc/etcd/pki/ca.crt",
    );
    reissue(&lab, "etcd-1", "serverAuth,clientAuth");
    lab.try_exec("etcd-1", "systemctl start etcd");

    let cause = "etcd-1 has another CA than etcd-2 and etcd-3";
    let repair = "On etcd-1, replace /etc/etcd/pki/ca.crt with etcd-2:/etc/etcd/pki/ca.crt";
    let advice = wait_for_advice(&lab, cause);
    assert_has(&read_first_screen(&lab), &[cause, repair, "etcd-1 trusts another CA than on"]);
    assert_has(&run(&lab, "certs", 10), &[cause, repair, "(another CA)"]);
    assert_has(&run(&lab, "replace-member etcd-1 --yes", 3), &[cause, repair]);
    assert_has(&run(&lab, "start etcd-1 --yes -v", 3), &[cause, repair]);
    assert_has(&said(&lab.etcdops(&["recover"])), &[cause, repair]);

    lab.put(&lab.dir().join("pki/ca.crt"), "etcd-1", "/etc/etcd/pki/ca.crt", "644");
    assert_has(&run(&lab, "certs renew etcd-1 --plan", 0), &["Signing CA: `lab "]);
    lab.run_step(&advice.steps[0]);

    // The logs of the peers still have their rejections.
    let screen = read_first_screen(&lab);
    assert!(!screen.contains("reject") && !screen.contains("another CA"), "{screen}");
    run(&lab, "certs", 0);
    lab.follow_hints();
    assert_whole(&lab);
}

#[test]
fn certificates_without_client_authentication_are_renewed_with_it() {
    let lab = start_known_cluster(&["--tls"]);
    for host in HOSTS {
        for file in ["ca.crt", "ca.key"] {
            lab.put(&lab.dir().join("pki").join(file), host, &format!("/root/{file}"), "600");
        }
        reissue(&lab, host, "serverAuth");
    }

    let cause = "peer certificates of etcd-1, etcd-2 and etcd-3 lack clientAuth";
    assert_has(&read_first_screen(&lab), &[cause, "etcdops certs renew etcd-1 etcd-2 etcd-3"]);
    assert_has(&run(&lab, "certs", 10), &[cause, "(lacks clientAuth)"]);

    for host in HOSTS {
        lab.exec(host, "systemctl restart --no-block etcd");
    }
    wait_until("quorum is lost", || lab.etcdops(&["health"]).code == Some(11));
    let advice = wait_for_advice(&lab, cause);
    assert_has(&read_first_screen(&lab), &[cause, "/etc/etcd/pki/server.crt lacks clientAuth"]);
    assert_has(&said(&lab.etcdops(&["recover"])), &[cause]);

    lab.run_step(&advice.steps[0]);
    assert_whole(&lab);
}

#[test]
fn a_stale_name_record_is_named_with_both_addresses() {
    let lab = start_known_cluster(&["--tls"]);
    let edit = "s/10.77.0.13/10.77.0.33/";
    let correct_on = |host| lab.exec(host, &format!("sed -i {edit} /etc/hosts"));
    lab.exec(
        "etcd-3",
        "systemctl stop etcd; ip addr del 10.77.0.13/24 dev eth0; ip addr add 10.77.0.33/24 dev eth0
         sed -i s/10.77.0.13/10.77.0.33/g /etc/default/etcd; systemctl start --no-block etcd",
    );
    correct_on("etcd-3");
    lab.edit_names_of_bastion(edit);

    let cause = "etcd-1 and etcd-2 resolve etcd-3 to 10.77.0.13, but it has 10.77.0.33";
    let repair = "On etcd-1 and etcd-2, change the address of etcd-3 to 10.77.0.33";
    wait_for_advice(&lab, cause);
    assert_has(&read_first_screen(&lab), &[cause, repair]);
    assert_has(&said(&lab.etcdops(&["recover"])), &[cause, repair]);

    correct_on("etcd-1");
    correct_on("etcd-2");
    assert_whole(&lab);
}

#[test]
fn a_drop_in_is_put_back_although_monitoring_saw_it_before_the_restart() {
    let lab = start_known_cluster(&[]);
    run(&lab, "settings set max-txn-ops=512 --yes", 0);
    let drop_in = "/etc/systemd/system/etcd.service.d/hardening.conf";
    lab.exec(
        "etcd-2",
        &format!(
            "mkdir -p $(dirname {drop_in}); printf '[Service]\\nLimitAS=20M\\nEnvironment=API_TOKEN=hunter2\\n' >{drop_in}
             systemctl daemon-reload"
        ),
    );
    run(&lab, "health", 0);
    lab.try_exec("etcd-2", "systemctl restart etcd");

    let advice = wait_for_advice(&lab, &format!("remove LimitAS from {drop_in}"));
    let screen = read_first_screen(&lab);
    assert_has(&screen, &["changed: On etcd-2, LimitAS is 20M"]);
    assert_has(&said(&lab.etcdops(&["recover"])), &["changed: On etcd-2, LimitAS is 20M", "remove LimitAS from"]);

    let json = lab.etcdops(&["health", "-o", "json"]).stdout;
    let document: Value = serde_json::from_str(&json).unwrap();
    let names: Vec<&Value> = document["differences"].as_array().unwrap().iter().map(|one| &one["name"]).collect();
    assert_eq!(names, ["LimitAS", "API_TOKEN"]);
    assert!(!json.contains("hunter2"), "{json}");

    lab.exec("etcd-2", &format!("rm {drop_in}; systemctl daemon-reload"));
    lab.run_step(&advice.steps[0]);
    assert_whole(&lab);
}

#[test]
fn peer_links_under_a_supervisor_are_not_called_broken() {
    let lab = start_known_cluster(&["--tls"]);
    // The child gets its settings from a file that the unit does not name. Under another name, it is not found either.
    for (host, program) in [("etcd-1", "etcd"), ("etcd-2", "store")] {
        lab.exec(
            host,
            &format!(
                "set -e; mkdir -p /opt/k0s /etc/systemd/system/etcd.service.d; cp /bin/dash /opt/k0s/supervisor
                 cp $(command -v etcd) /opt/k0s/{program}; mv /etc/default/etcd /opt/k0s/settings
                 echo 'set -a; . /opt/k0s/settings; /opt/k0s/{program}; exit' >/opt/k0s/manifest
                 printf '[Service]\\nType=simple\\nExecStart=\\nExecStart=/opt/k0s/supervisor /opt/k0s/manifest\\n' \
                     >/etc/systemd/system/etcd.service.d/supervisor.conf
                 systemctl daemon-reload; systemctl restart etcd"
            ),
        );
        assert_whole(&lab);
    }

    let codes = lab.problem_codes();
    let screen = read_first_screen(&lab);
    assert!(!codes.iter().any(|code| code == "member-isolated" || code == "peer-link-down"), "{screen}");
    assert_has(&screen, &["not checked"]);

    run(&lab, "restart etcd-1 --yes", 0);
    assert_whole(&lab);
}
