//! A team's setup gets a year older, and meets ordinary changes. After each one, the scheduled backups go on, or the
//! monitor says why not.

use std::fs;
use std::time::Duration;

use serde_json::Value;

use crate::support::aged_store::add_hourly_backups;
use crate::support::keys::key;
use crate::support::lab::{Account, Finished, Lab};
use crate::support::s3::{KEY, Relay, SECRET, Storage, entries};

/// With the limit on open files that systemd gives a service.
const JOB: &str = "ulimit -Sn 1024; etcdops backup --yes -q --scheduled 1h";
const STORE: &str = "../store/lab";

struct Team {
    lab: Lab,
    storage: Storage,
    relay: Relay,
    /// It runs the job, and makes the changes.
    operator: Account,
    monitor: Account,
}

#[test]
fn backups_go_on_for_a_year_or_the_monitor_says_why_not() {
    let lab = Lab::up(&["--members", "1", "--etcd", "3.5.35", "--v2", "--settled"]);
    let [operator, monitor] = lab.accounts(["operator", "monitor"]);
    let storage = Storage::start();
    let relay = Relay::start(&storage);
    let _forward = lab.forward_to_test(&relay.address);
    let team = Team { lab, storage, relay, operator, monitor };

    team.set_up();
    team.age_the_store();
    team.add_retention();
    team.archive_a_copy_in_a_large_bucket();
    team.break_a_long_upload();
    team.move_the_runbooks();
    team.fill_the_disk();
    team.serve_v2_data();
    team.require_tls();
    team.enable_authentication();
    team.stop_the_job();
}

impl Team {
    fn as_root(&self, script: &str) -> String {
        self.lab.run_as_root_with(&self.operator, &format!("set -e; {script}")).expect_success()
    }

    /// Gives the monitor the operator's inventory and TLS files.
    fn share_inventory(&self) {
        self.as_root(
            "sed s,/operator/,/monitor/,g etcdops.yaml >../monitor/etcdops.yaml
            if [ -d ../operator/.config ]; then cp -r ../operator/.config ../monitor; fi
            chown -R monitor ../monitor",
        );
    }

    fn check(&self) -> Finished {
        self.monitor.etcdops("health -o nagios --no-ssh --timeout 60s")
    }

    /// Runs the job, and returns the name of its backup, which the monitor can read and the bucket has.
    #[track_caller]
    fn back_up(&self) -> String {
        let name = self.operator.sh(JOB).expect_success().trim().to_owned();

        let shown = self.monitor.etcdops(&format!("backups show {name} -o json")).expect_success();
        assert!(serde_json::from_str::<Value>(&shown).unwrap()["verified"].is_object(), "{shown}");
        assert!(self.storage.copies("lab").join(&name).join("manifest.json").exists(), "{name} is not off-site");
        name
    }

    #[track_caller]
    fn assert_backups_go_on(&self) -> String {
        let name = self.back_up();
        self.check().assert_output(0, &[]);
        name
    }

    #[track_caller]
    fn assert_alert(&self, reason: &str) {
        let check = self.check();
        assert!(check.code == Some(1) && check.stdout.contains(reason), "{check:#?}");
    }

    fn count_backups(&self) -> usize {
        self.as_root(&format!("ls {STORE}")).lines().count()
    }

    fn set_up(&self) {
        let identity = self.lab.bastion().home().join("key");
        let recipient = key(&identity);
        let copies = self.relay.place(", keep: {last: 20, daily: 3}");
        let backups = format!("encrypt: {{to: {recipient}, identity: ~/key}}, copies: {copies}");

        self.as_root(&format!(
            r"install -o operator -m 600 {} ../operator/key
            install -d -m 755 ../runbooks
            sed -i -e 's|keep: {{last: 2}}|{backups}|' -e '1i runbooks: ../runbooks' ../operator/etcdops.yaml",
            identity.display()
        ));
        let credentials = format!(r"[default]\naws_access_key_id = {KEY}\naws_secret_access_key = {SECRET}\n");
        self.operator.sh(&format!("mkdir .aws; printf '{credentials}' >.aws/credentials")).expect_success();
        self.share_inventory();

        self.lab.etcdctl(&["put", "first", "v"]);
        self.assert_backups_go_on();
    }

    fn age_the_store(&self) {
        let past = self.lab.bastion().home().join("past");
        fs::create_dir(&past).unwrap();
        self.as_root(&format!("cp -r {STORE}/* {0}; chmod -R a+rwX {0}", past.display()));
        add_hourly_backups(&past, 365 * 24);
        self.as_root(&format!(
            "chown -R operator:etcdops {0}; chmod -R g+rwX,o= {0}/*; cp -an {0}/. {STORE}; rm -r {0}; chmod 2770 {STORE}",
            past.display()
        ));

        let newest = self.assert_backups_go_on();
        assert_eq!(self.count_backups(), 365 * 24 + 2);
        let plan = self.operator.etcdops("recover --from-backup --plan").expect_success();
        assert!(plan.contains(&newest) && plan.lines().count() < 60, "{plan}");
    }

    fn add_retention(&self) {
        let rules = "sed -i 's/group: etcdops/&, keep: {last: 20, monthly: 12}/' etcdops.yaml";
        self.operator.sh(rules).expect_success();
        self.share_inventory();

        self.assert_backups_go_on();
        assert!((30..=32).contains(&self.count_backups()), "{}", self.count_backups());
    }

    fn archive_a_copy_in_a_large_bucket(&self) {
        let oldest = entries(&self.storage.copies("lab")).into_iter().find(|name| !name.starts_with('.')).unwrap();
        let archived = self.storage.add_older_copies("lab", &oldest, 720).pop().unwrap();
        self.relay.archive(&archived);
        self.relay.set_latency(Duration::from_millis(250));

        self.assert_backups_go_on();
        assert!(self.storage.copies("lab").join(archived).join("manifest.json").exists());
        self.relay.set_latency(Duration::ZERO);
    }

    fn break_a_long_upload(&self) {
        self.relay.fail_next_transfer_after(Duration::from_secs(22));
        self.assert_backups_go_on();
    }

    fn move_the_runbooks(&self) {
        self.as_root("mv ../runbooks ../moved");
        self.back_up();
        self.assert_alert("cannot read the runbook directory");
        self.as_root("mv ../moved ../runbooks");
    }

    fn fill_the_disk(&self) {
        self.as_root(
            "cp -a ../store ../kept; mount -t tmpfs -o size=16m store ../store; cp -a ../kept/. ../store
            cat /dev/zero >../store/ballast || true",
        );
        assert_ne!(self.operator.sh(JOB).code, Some(0));
        self.assert_alert("The disk of the backup store has");

        self.as_root("rm ../store/ballast");
        self.assert_backups_go_on();
    }

    fn serve_v2_data(&self) {
        let v2 = |arguments: &str| self.lab.exec("etcd-1", &format!("curl -s http://etcd-1:2379/v2/keys/{arguments}"));
        v2("network -X PUT -d value=10.1.0.0/16");
        let name = self.assert_backups_go_on();

        v2("network -X DELETE");
        self.operator.etcdops(&format!("recover --from-backup {name} --yes")).expect_success();
        assert!(v2("network").contains("10.1.0.0/16"));
        assert_eq!(self.lab.etcdctl(&["get", "first"]), "first\nv\n");
        self.assert_backups_go_on();
    }

    fn require_tls(&self) {
        self.operator.etcdops("certs enable --yes").expect_success();
        self.operator.etcdops("certs enable --require --yes").assert_output(3, &["--write-inventory"]);
        self.assert_backups_go_on();

        self.operator.etcdops("certs enable --client-certs --write-inventory --yes").expect_success();
        self.share_inventory();
        self.assert_backups_go_on();
    }

    fn enable_authentication(&self) {
        let etcdctl = |commands: &[&str]| {
            let binary = crate::support::etcd::binary_dir("3.5.35").join("etcdctl");
            let login = "--endpoints https://etcd-1:2379 --cacert ca.crt --cert client.crt --key client.key";
            for command in commands {
                self.as_root(&format!(
                    "cd ../operator/.config/etcdops/pki/lab; {} {login} {command}",
                    binary.display()
                ));
            }
        };
        etcdctl(&["user add root:secret", "user grant-role root root", "auth enable"]);

        self.assert_alert("cannot take snapshots");
        assert_ne!(self.operator.sh(JOB).code, Some(0));
        let metrics = self.monitor.etcdops("health -o prometheus --no-ssh").stdout;
        assert!(metrics.contains(r#"code="job-failed""#), "{metrics}");

        etcdctl(&[
            "--user root:secret user add etcdops --no-password",
            "--user root:secret user grant-role etcdops root",
        ]);
        self.assert_backups_go_on();
    }

    fn stop_the_job(&self) {
        let long_ago = jiff::Timestamp::now() - Duration::from_mins(121);
        self.operator
            .sh(&format!(r#"sed -i 's/"last_end": "[^"]*"/"last_end": "{long_ago}"/' {STORE}/.job-*"#))
            .expect_success();
        self.assert_alert("is due every 1h, but has recorded no run for 2 hours");
    }
}
