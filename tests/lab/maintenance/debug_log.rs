//! `debug-log --for`: the host reverts the level on a timer, without the bastion.

use crate::support::lab::Lab;
use crate::support::wait_until;

const ON: [&str; 6] = ["debug-log", "on", "etcd-1", "--for", "20s", "--yes"];

/// Its traces on the host, apart from etcd's own settings.
fn left(lab: &Lab, host: &str) -> String {
    let find = "find /run/etcdops /run/systemd/system -name '*debug-log*' 2>/dev/null; systemctl list-units --plain --no-legend 'etcdops-lease-*'; true";
    lab.exec(host, find)
}

/// The level that was set last while etcd ran.
fn last_set(lab: &Lab, host: &str) -> String {
    let set = "journalctl -q -u etcd -o cat | sed -n 's/.*globalLogLevel set to \"\\([A-Z]*\\)\".*/\\1/p' | tail -n 1";
    lab.exec(host, set).trim().to_owned()
}

/// The level that the running process was given.
fn given(lab: &Lab, host: &str) -> String {
    let level = "tr '\\0' '\\n' </proc/$(systemctl show -P MainPID etcd)/environ | sed -n 's/^ETCD_LOG_LEVEL=//p'";
    lab.exec(host, level).trim().to_owned()
}

fn start(lab: &Lab, host: &str) -> String {
    lab.exec(host, "systemctl show -P InvocationID etcd")
}

/// Programs that are not on the host's path any more.
fn hide(lab: &Lab, host: &str, programs: &[&str]) {
    for program in programs {
        lab.exec(host, &format!("mv /usr/bin/{program} /usr/bin/{program}.hidden"));
    }
}

/// The override is gone then, and etcd runs as it was started.
fn on_until_the_timer_waits_for_etcd_2(lab: &Lab) {
    lab.etcdops(&ON).expect_success();
    lab.exec("etcd-2", "systemctl stop etcd");
    wait_until("the timer has come and waits", || lab.try_exec("etcd-1", "pgrep -f '^sleep 10$'").code == Some(0));
    assert_eq!(given(lab, "etcd-1"), "debug");
}

#[test]
fn timer_reverts_the_level_without_a_restart_on_3_4() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.4", "--tls", "--client-cert-auth"]);
    let began = start(&lab, "etcd-1");
    let status = |words: &str| {
        let shown = lab.etcdops(&["debug-log", "status"]).expect_success();
        let of_host = |line: &str| line.split_whitespace().take(2).eq(["etcd-1", words]);
        assert!(shown.lines().any(of_host), "{words}: {shown}");
    };
    status("info");
    // With curl, and with openssl alone.
    for hidden in [&[] as &[&str], &["curl"]] {
        hide(&lab, "etcd-1", hidden);
        lab.etcdops(&ON).expect_success();
        assert_eq!(last_set(&lab, "etcd-1"), "DEBUG");
        assert_ne!(left(&lab, "etcd-1"), "", "the timer is armed");
        status("debug");
        wait_until("the host has set the level back", || {
            last_set(&lab, "etcd-1") == "INFO" && left(&lab, "etcd-1").is_empty()
        });
        status("info");
    }
    assert_eq!(start(&lab, "etcd-1"), began, "nothing was restarted");

    hide(&lab, "etcd-1", &["openssl"]);
    let refused = lab.etcdops(&ON);
    assert_eq!(refused.code, Some(3), "{}", refused.stderr);
    for words in ["etcd-1 has neither curl nor openssl", "install curl or openssl on etcd-1"] {
        let message = refused.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(message.contains(words), "{message}");
    }
    assert_eq!(last_set(&lab, "etcd-1"), "INFO");
    lab.etcdops(&["health"]).expect_success();
}

#[test]
fn timer_delays_its_restart_during_a_run_or_while_a_voter_is_down() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.5", "--tls", "--client-cert-auth"]);
    // With curl, and with etcdctl alone; the second time another run is active when the time is up.
    for (hidden, marked) in [(&[] as &[&str], false), (&["curl"], true)] {
        hide(&lab, "etcd-1", hidden);
        lab.etcdops(&ON).expect_success();
        assert_eq!(given(&lab, "etcd-1"), "debug");
        let began = start(&lab, "etcd-1");
        if marked {
            lab.exec("etcd-1", "echo '{}' >/var/lib/etcdops/lab.run");
            wait_until("the timer has come and waits", || {
                lab.try_exec("etcd-1", "pgrep -f '^sleep 10$'").code == Some(0)
            });
            assert!(!left(&lab, "etcd-1").contains(".conf"), "the override is gone at once");
            assert_eq!((start(&lab, "etcd-1"), given(&lab, "etcd-1")), (began.clone(), "debug".to_owned()));
            lab.exec("etcd-1", "rm /var/lib/etcdops/lab.run");
        }
        wait_until("the host has restarted its member", || {
            start(&lab, "etcd-1") != began && given(&lab, "etcd-1").is_empty() && left(&lab, "etcd-1").is_empty()
        });
        wait_until("all are well", || lab.etcdops(&["health"]).code == Some(0));
    }

    // While another voter is down it waits as well.
    on_until_the_timer_waits_for_etcd_2(&lab);
    lab.exec("etcd-2", "systemctl start etcd");
    wait_until("the host has restarted its member", || {
        given(&lab, "etcd-1").is_empty() && left(&lab, "etcd-1").is_empty()
    });
    wait_until("all are well", || lab.etcdops(&["health"]).code == Some(0));

    // The caller need not wait for the host, which never reaches it here.
    on_until_the_timer_waits_for_etcd_2(&lab);
    lab.exec("etcd-1", "systemctl kill -s STOP etcdops-lease-etcd-debug-log.service");
    let off = || lab.etcdops(&["debug-log", "off", "etcd-1", "--yes"]).code;
    assert_eq!(off(), Some(3), "the restart would cost the quorum");
    lab.exec("etcd-2", "systemctl start etcd");
    wait_until("debug logging is off", || off() == Some(0));
    assert_eq!(given(&lab, "etcd-1"), "");
    assert_eq!(left(&lab, "etcd-1"), "");
}

/// Reloads systemd more often than any timer is due, as configuration management may.
pub fn keep_reloading(lab: &Lab, host: &str) {
    lab.exec(host, "systemd-run sh -c 'while sleep 3; do systemctl daemon-reload; done'");
}

#[test]
fn timer_keeps_its_deadline_across_reloads_and_cleans_up() {
    for (debian, etcd) in [("12", "3.4"), ("11", "3.5"), ("13", "3.6")] {
        let lab = Lab::up(&["--debian", debian, "--etcd", etcd]);
        lab.exec("etcd-1", "ln -sf /usr/share/zoneinfo/America/Lima /etc/localtime");
        keep_reloading(&lab, "etcd-1");
        lab.etcdops(&ON).expect_success();
        assert!(lab.etcdops(&["health", "-o", "json"]).stdout.contains("override-active"), "{etcd}");
        wait_until("the timer has reverted the level", || left(&lab, "etcd-1").is_empty());
        assert!(given(&lab, "etcd-1").is_empty() && last_set(&lab, "etcd-1") != "DEBUG");
        assert_eq!(lab.exec("etcd-1", "find /run/systemd/system -name '*etcdops*'"), "");
        lab.etcdops(&["health", "-o", "nagios"]).expect_success();
    }
}
