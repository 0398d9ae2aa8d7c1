//! The systemd timers of `backup` and `rehearse`.

use serde_json::Value;

use super::done;
use crate::support::lab::Lab;
use crate::support::wait_until;

/// The program, its inventory and what that names, on a host. The inventory's folder.
pub(super) fn installed_on(lab: &Lab, host: &str) -> String {
    let dir = lab.dir().display().to_string();
    lab.put(crate::support::cli::binary_path(), host, "/usr/local/bin/etcdops", "755");
    for name in ["etcdops.yaml", "pki/ca.crt", "pki/client.crt", "pki/client.key", "password"] {
        lab.put(&lab.dir().join(name), host, &format!("{dir}/{name}"), "600");
    }
    dir
}

/// A spare host is the machine with etcdops: one with systemd.
#[test]
fn timers_back_up_and_rehearse_and_log_a_failure() {
    let options = ["--members", "3", "--spare", "1", "--tls", "--client-cert-auth", "--auth"];
    let lab = Lab::up(&options);
    let here = "etcd-4";
    let dir = installed_on(&lab, here);
    let etcdops = |words: &str| lab.try_exec(here, &format!("etcdops --config {dir}/etcdops.yaml {words}"));
    let units = "ls /etc/systemd/system/etcdops-backup-lab.*";
    let refused = etcdops("backup --install-timer 6h");
    assert!(refused.code == Some(3) && refused.stderr.contains("ExecStart="), "{refused:?}");
    assert_ne!(lab.try_exec(here, units).code, Some(0), "nothing was agreed to");
    done(&etcdops("backup --install-timer 6h --yes"));
    lab.exec(here, "systemd-analyze verify /etc/systemd/system/etcdops-backup-lab.timer");
    let show = |what: &str| lab.exec(here, &format!("systemctl show -P {what} etcdops-backup-lab.timer"));
    assert_eq!((show("ActiveState"), show("UnitFileState")), ("active\n".to_owned(), "enabled\n".to_owned()));
    assert!(show("TimersCalendar").contains("00/6:00:00"), "{}", show("TimersCalendar"));

    let list = etcdops("backups list -o json").expect_success();
    let list: Value = serde_json::from_str(&list).unwrap();
    let found = list["backups"].as_array().unwrap();
    assert!(found.len() == 1 && found[0]["verified"]["at"].is_string(), "{list:#}");

    // The data has a login, which the rehearsal does not need.
    done(&etcdops("rehearse --install-timer 7d --yes"));
    let health: Value = serde_json::from_str(&etcdops("health -o json").expect_success()).unwrap();
    assert!(!health["rehearsed"].is_null(), "{health:#}");
    done(&etcdops("rehearse --remove-timer --yes"));
    assert_ne!(lab.try_exec(here, "ls /etc/systemd/system/etcdops-rehearse-*").code, Some(0));

    done(&etcdops("backup --install-timer 1h --yes"));
    assert!(show("TimersCalendar").contains("*:00:00"), "{}", show("TimersCalendar"));
    for member in ["etcd-1", "etcd-2", "etcd-3"] {
        lab.exec(member, "systemctl stop --no-block etcd");
    }
    wait_until("they are stopped", || {
        ["etcd-1", "etcd-2", "etcd-3"]
            .iter()
            .all(|member| lab.try_exec(member, "systemctl is-active etcd").stdout == "inactive\n")
    });
    assert_ne!(lab.try_exec(here, "systemctl start etcdops-backup-lab.service").code, Some(0));
    assert_eq!(lab.try_exec(here, "systemctl is-failed etcdops-backup-lab.service").stdout, "failed\n");
    let journal = lab.exec(here, "journalctl -o cat -u etcdops-backup-lab.service");
    assert!(journal.contains("no member is healthy enough"), "{journal}");
    let health = etcdops("health -o prometheus").stdout;
    assert!(health.contains(r#"etcdops_job_failures{cluster="lab",task="backup",owner="etcd-4"} 1"#), "{health}");

    done(&etcdops("backup --remove-timer --yes"));
    assert_ne!(lab.try_exec(here, units).code, Some(0));
    assert_ne!(lab.try_exec(here, "systemctl is-active etcdops-backup-lab.timer").stdout, "active\n");
    assert!(!etcdops("health -o prometheus").stdout.contains("job"));
}
