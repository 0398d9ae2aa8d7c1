//! Changes to the files, units and binaries of etcd's hosts. `health` and `recover` advise the same repair, and
//! following it brings back every key.

use super::changes::{HOSTS, assert_has, assert_whole, make_known, read_first_screen, wait_for_advice};
use crate::lab::harness::output::said;
use crate::support::hints::ROUNDS;
use crate::support::lab::Lab;
use crate::support::wait_until;

const SETTINGS: &str = "/etc/default/etcd";
const DROP_IN: &str = "/etc/systemd/system/etcd.service.d/site.conf";

struct Accident {
    hosts: &'static [&'static str],
    change: String,
    /// A part of the advised repair.
    advice: String,
    /// The script that makes this repair.
    repair: String,
}

fn edit_settings(hosts: &'static [&'static str], script: &str, advice: &str) -> Accident {
    Accident {
        hosts,
        change: format!("cp {SETTINGS} /root/settings; {script} {SETTINGS}"),
        advice: advice.to_owned(),
        repair: format!("cp /root/settings {SETTINGS}"),
    }
}

fn add_drop_in(hosts: &'static [&'static str], directives: &str, advice: &str) -> Accident {
    Accident {
        hosts,
        change: format!(
            "mkdir -p $(dirname {DROP_IN}); printf '[Service]\\n{directives}\\n' >{DROP_IN}; systemctl daemon-reload"
        ),
        advice: advice.to_owned(),
        repair: format!("rm {DROP_IN}; systemctl daemon-reload"),
    }
}

fn start_lab() -> Lab {
    let lab = Lab::up(&["--members", "3", "--tls", "--inventory", "smallest"]);
    // After a timeout, systemd would restart a waiting member before the advised command does.
    for host in HOSTS {
        lab.exec(
            host,
            &format!(
                "mkdir -p $(dirname {DROP_IN}); cd $(dirname {DROP_IN})
                 printf '[Service]\\nTimeoutStartSec=1h\\n' >patient.conf; systemctl daemon-reload"
            ),
        );
    }
    make_known(&lab);
    lab
}

fn cause(lab: &Lab, accident: &Accident) {
    for host in accident.hosts {
        lab.exec(host, &format!("systemctl stop etcd; {}", accident.change));
    }
    for host in accident.hosts {
        lab.exec(host, "systemctl start --no-block etcd");
    }
}

fn play(lab: &Lab, accident: &Accident) -> String {
    cause(lab, accident);
    follow_advice(lab, accident)
}

/// The members restart one at a time, and keep serving over their connections to a sound leader.
fn play_while_serving(lab: &Lab, accident: &Accident) -> String {
    let sound = HOSTS.into_iter().find(|host| !accident.hosts.contains(host)).unwrap();
    lab.etcdops(&["move-leader", sound, "--yes"]).expect_success();
    for host in accident.hosts {
        lab.exec(host, &format!("{}; systemctl restart etcd", accident.change));
    }
    follow_advice(lab, accident)
}

/// Repairs only the hosts that the advice names, and runs only its command. Returns the first output of `recover`.
fn follow_advice(lab: &Lab, accident: &Accident) -> String {
    let mut broken = accident.hosts.to_vec();
    let mut menus = Vec::new();
    while !broken.is_empty() {
        assert!(menus.len() < ROUNDS, "{menus:#?}");
        wait_for_advice(lab, &accident.advice);
        assert_has(&read_first_screen(lab), &[&accident.advice]);
        let menu = said(&lab.etcdops(&["recover", "--plan", "--timeout", "30s"]));
        assert_has(&menu, &[&accident.advice]);

        let advice = wait_for_advice(lab, &accident.advice);
        let repairs: Vec<&str> = advice.hint.lines().filter(|line| line.contains(&accident.advice)).collect();
        assert!(advice.hint.starts_with(repairs[0]), "{advice:#?}");
        assert!(menu.matches(repairs[0]).count() <= 1, "{menu}");
        menus.push(menu);

        for host in broken.extract_if(.., |host| repairs.iter().any(|line| line.contains(*host))) {
            lab.exec(host, &accident.repair);
        }
        lab.run_step(&advice.steps[0]);
    }

    assert_whole(lab);
    wait_until("`health` has no problem", || lab.advice().is_none());
    menus.remove(0)
}

#[test]
fn a_change_that_stops_two_members_is_put_back_before_any_recovery() {
    let lab = start_lab();

    let advice = format!("set data-dir to /var/lib/etcd/default in {SETTINGS}");
    let typo = edit_settings(&["etcd-1", "etcd-2"], "sed -i s,etcd/default,etcd/defualt,", &advice);
    let menu = play(&lab, &typo);
    assert!(!menu.contains("(recommended)"), "{menu}");

    let advice = format!("remove ProtectSystem from {DROP_IN}");
    play(&lab, &add_drop_in(&["etcd-2", "etcd-3"], "ProtectSystem=strict\\nStateDirectory=", &advice));
}

#[test]
fn a_limit_that_keeps_etcd_from_its_wal_is_not_taken_for_corrupt_data() {
    let limit = add_drop_in(&["etcd-1", "etcd-3"], "LimitFSIZE=1M", "remove LimitFSIZE from");
    let menu = play(&start_lab(), &limit);
    assert!(!menu.contains("corrupt"), "{menu}");
}

#[test]
fn a_rejected_setting_is_named_although_a_start_has_failed_since() {
    let lab = start_lab();
    let advice = format!("remove heartbeat-interval from {SETTINGS}");
    let script = "echo ETCD_HEARTBEAT_INTERVAL=900 >>";
    play(&lab, &edit_settings(&HOSTS, script, &advice));

    // No healthy host is left to compare with, so the description must survive the run.
    for host in HOSTS {
        lab.exec(host, &format!("systemctl stop etcd; {script} {SETTINGS}"));
    }
    let failed = lab.etcdops(&["recover", "--start", "--yes", "--accept", "next-start", "--timeout", "30s"]);
    assert_ne!(failed.code, Some(0), "{failed:#?}");
    assert_has(&read_first_screen(&lab), &["On etcd-1, etcd-2 and etcd-3, heartbeat-interval is 900"]);
}

#[test]
fn files_that_etcd_cannot_use_are_named() {
    let lab = start_lab();

    let key = "/etc/etcd/pki/server.key";
    let repair = format!("chown etcd: {key}");
    let change = format!("chown root: {key}; chmod 600 {key}");
    play(&lab, &Accident { hosts: &["etcd-2"], change, advice: format!("etcd-2: {repair}"), repair });

    let binary = Accident {
        hosts: &["etcd-2", "etcd-3"],
        change: "cp /usr/bin/etcd /opt/plain; chmod 644 /opt/plain; mount --bind /opt/plain /usr/bin/etcd".to_owned(),
        advice: "Restore the binary on".to_owned(),
        repair: "chmod 755 /opt/plain".to_owned(),
    };
    play(&lab, &binary);
}

#[test]
fn another_user_in_the_unit_gets_the_files_one_by_one() {
    let lab = start_lab();
    cause(&lab, &add_drop_in(&["etcd-2"], "User=nobody", ""));

    let advice = wait_for_advice(&lab, "On etcd-2: chown -R nobody: /var/lib/etcd");
    assert_has(&read_first_screen(&lab), &["changed: On etcd-2, User is nobody"]);

    lab.exec("etcd-2", "chown -R nobody: /var/lib/etcd");
    wait_for_advice(&lab, "On etcd-2: chown nobody: /etc/etcd/pki/server.key");
    lab.exec("etcd-2", "chown nobody: /etc/etcd/pki/server.key");
    lab.run_step(&advice.steps[0]);
    assert_whole(&lab);
}

#[test]
fn members_that_reject_their_peers_are_repaired_and_restarted() {
    let lab = start_lab();

    let other_ca = Accident {
        hosts: &["etcd-3"],
        change: format!(
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 99 -subj /CN=corp \
                 -keyout /root/corp.key -out /etc/corp.crt 2>&1
             sed -i 's,^ETCD_PEER_TRUSTED_CA_FILE=.*,ETCD_PEER_TRUSTED_CA_FILE=/etc/corp.crt,' {SETTINGS}"
        ),
        advice: "replace /etc/corp.crt with".to_owned(),
        repair: "cp /etc/etcd/pki/ca.crt /etc/corp.crt".to_owned(),
    };
    let menu = play(&lab, &other_ca);
    assert!(!menu.contains("--without"), "{menu}");

    let script = "printf 'ETCD_PEER_CERT_ALLOWED_CN=etcd-peer\\nETCD_PEER_CLIENT_CERT_AUTH=true\\n' >>";
    play(&lab, &edit_settings(&["etcd-1", "etcd-3"], script, "remove peer-cert-allowed-cn"));
}

#[test]
fn two_members_that_listen_on_loopback_are_restarted_despite_their_links() {
    let script = "sed -i 's,^ETCD_LISTEN_PEER_URLS=.*,ETCD_LISTEN_PEER_URLS=https://127.0.0.1:2380,'";
    let menu =
        play_while_serving(&start_lab(), &edit_settings(&["etcd-1", "etcd-3"], script, "set listen-peer-urls to"));
    assert!(!menu.contains("firewall"), "{menu}");
}

#[test]
fn two_members_with_a_proxy_are_restarted_despite_their_links() {
    let script = "echo HTTPS_PROXY=http://127.0.0.1:3128 >>";
    play_while_serving(&start_lab(), &edit_settings(&["etcd-1", "etcd-2"], script, "remove HTTPS_PROXY from"));
}
