//! Two operators and a monitor, each with a Unix account, get the same verdict and the same backups.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::lab::{Account, Lab};
use crate::support::wait_until;
use crate::support::writer::Writer;

const VERSION: &str = "3.6.16";

struct Team {
    lab: Lab,
    a: Account,
    b: Account,
    monitor: Account,
}

fn json(account: &Account, arguments: &str) -> Value {
    let ran = account.etcdops(&format!("{arguments} -o json"));
    serde_json::from_str(&ran.stdout).unwrap_or_else(|_| panic!("{ran:#?}"))
}

/// The severity and code of each problem.
fn problems(account: &Account) -> Vec<String> {
    let document = json(account, "health --timeout 6s");
    let word = |value: &Value| value.as_str().unwrap().to_owned();
    let problems = document["problems"].as_array().unwrap().iter();
    let mut found: Vec<String> =
        problems.map(|one| format!("{} {}", word(&one["severity"]), word(&one["code"]))).collect();
    found.sort();
    found
}

/// The text with single spaces, however it was wrapped.
fn unwrapped(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

impl Team {
    /// All three have seen a healthy cluster, and A has taken a backup of the key `first`.
    fn new(options: &[&str]) -> Self {
        let lab = Lab::up(&[&["--members", "3", "--etcd", VERSION], options].concat());
        let [a, b, monitor] = lab.accounts(["operator-a", "operator-b", "monitor"]);
        lab.etcdctl(&["put", "first", "v"]);
        a.etcdops("backup --yes").expect_success();
        let team = Self { lab, a, b, monitor };
        team.all_report(&[]);
        team
    }

    /// Waits until all three report the same problems, and these satisfy the condition.
    #[track_caller]
    fn agree(&self, is_expected: impl Fn(&[String]) -> bool) {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            // A comes last, so that the others cannot depend on anything that its check does.
            let [monitor, b, a] = [&self.monitor, &self.b, &self.a].map(problems);
            if a == b && a == monitor && is_expected(&a) {
                return;
            }
            assert!(Instant::now() < deadline, "A: {a:?}\nB: {b:?}\nmonitor: {monitor:?}");
        }
    }

    #[track_caller]
    fn all_report(&self, expected: &[&str]) {
        self.agree(|found| found == expected);
    }

    /// Kills a run of A. All three report it, B cannot start another, and B finishes it.
    #[track_caller]
    fn b_finishes(&self, step: &str, arguments: &str) {
        self.a.killed_at("call-ended", step, arguments);
        self.agree(|found| found.iter().any(|problem| problem.ends_with("run-unfinished")));
        let newest = json(&self.b, "runs list")["runs"][0].clone();
        assert_eq!(newest["state"], "crashed", "{newest}");
        assert!(newest["by"].as_str().unwrap().starts_with("operator-a@"), "{newest}");
        let run = newest["id"].as_str().unwrap();
        assert!(self.b.etcdops(&format!("runs show {run}")).expect_success().contains(run));
        self.b.etcdops("resume --yes").expect_success();
    }

    fn lose_all_but_etcd_3(&self) {
        self.lab.kill("etcd-1");
        self.lab.kill("etcd-2");
        wait_until("the quorum is lost", || self.a.etcdops("health --timeout 3s").stdout.contains("no leader"));
    }

    fn keys(&self, host: &str) -> String {
        let found = self.lab.etcdctl_at(&[host], &["get", "--prefix", "--keys-only", ""]).expect_success();
        unwrapped(&found)
    }
}

#[test]
fn maintenance_by_one_account_is_seen_by_all() {
    let team = Team::new(&["--spare", "1"]);
    let Team { lab, a, b, .. } = &team;
    let writer = Writer::start(lab, VERSION, &["etcd-1", "etcd-2"]);
    a.etcdops("debug-log on etcd-2 --yes").expect_success();
    team.all_report(&["warning override-active"]);
    b.etcdops("debug-log off --yes").expect_success();

    a.killed_at("call-ended", "/restart", "restart etcd-1 etcd-2 etcd-3");
    let (asked, shown) = (b.etcdops("restart etcd-3"), b.etcdops("move-leader --plan"));
    assert!(asked.code == Some(3) && asked.stderr.contains("operator-a@"), "{asked:#?}");
    assert!(shown.code == Some(3) || shown.stderr.contains("cannot run now"), "{shown:#?}");
    b.etcdops("resume --yes").expect_success();
    team.all_report(&[]);

    for (step, arguments) in [("/restart", "restart etcd-3 etcd-2"), ("/remove", "replace-member etcd-3")] {
        team.b_finishes(step, arguments);
        team.all_report(&[]);
    }
    a.killed_at("call-started", "take", "backup");
    team.all_report(&[]);
    a.etcdops("replace-member etcd-3 --host etcd-4 --yes").expect_success();
    team.agree(|found| found.iter().all(|problem| problem == "warning stray-endpoint"));
    writer.end(lab);
}

#[test]
fn recovery_by_one_account_raises_no_false_alarm_for_the_others() {
    let team = Team::new(&["--inventory", "smallest"]);
    let Team { lab, a, b, monitor } = &team;
    for is_killed in [false, true] {
        lab.etcdctl(&["put", "later", "v"]);
        team.all_report(&[]);
        if is_killed {
            team.b_finishes("/stop", "recover --from-backup");
        } else {
            a.etcdops("recover --from-backup --yes").expect_success();
            // The timer has not run `health` since.
            let backup = b.etcdops("backup --yes");
            assert!(
                backup.code == Some(0) && !format!("{}{}", backup.stdout, backup.stderr).contains("! "),
                "{backup:#?}"
            );
        }
        team.all_report(&[]);
        assert_eq!(team.keys("etcd-2"), "first");
    }
    let message = unwrapped(&monitor.etcdops("health").expect_success());
    assert!(message.contains("note: operator-b@") && message.contains("restored backup"), "{message}");

    team.lose_all_but_etcd_3();
    team.b_finishes("/stop", "recover --force-new-cluster etcd-3 --dead etcd-1 --dead etcd-2");
    team.all_report(&["warning dead-host-unfenced"; 2]);
    a.etcdops("remove-member etcd-1 --dead etcd-1 --yes").expect_success();
    team.agree(|found| found.iter().filter(|problem| problem.ends_with("dead-host-unfenced")).count() == 1);
    assert_eq!(team.keys("etcd-3"), "first");
}

#[test]
fn split_brain_is_critical_for_all_accounts_until_it_is_fenced() {
    let team = Team::new(&[]);
    let Team { lab, a, b, monitor } = &team;
    team.lose_all_but_etcd_3();
    a.etcdops("recover --force-new-cluster etcd-3 --dead etcd-1 --dead etcd-2 --yes").expect_success();
    lab.etcdctl_at(&["etcd-3"], &["put", "recovered", "v"]).expect_success();
    for host in ["etcd-1", "etcd-2"] {
        lab.cut("etcd-3", &["--from", host]);
        lab.start(host);
    }
    wait_until("the old cluster serves", || lab.etcdctl_at(&["etcd-1"], &["put", "stale", "v"]).code == Some(0));
    team.all_report(&["critical dead-host-serving", "critical split-brain"]);
    let fence = "etcdops stop --fence etcd-1 etcd-2";
    assert_eq!(json(b, "health")["problems"][0]["hint"], fence);

    // Without any record, the members alone show the split.
    let fresh = lab.other_bastion("fresh").etcdops(&["health", "--no-ssh"]);
    assert!(fresh.code == Some(10) && fresh.stdout.contains(&format!("To keep etcd-3: {fence}")), "{fresh:#?}");
    assert_eq!(monitor.etcdops("health -o nagios").code, Some(2));
    let suspect = b.etcdops("backup --yes");
    assert!(suspect.stdout.contains("is disputed"), "{suspect:#?}");
    for hosts in ["etcd-1", "etcd-1 etcd-2 etcd-3"] {
        assert_eq!(b.etcdops(&format!("stop --fence {hosts} --yes")).code, Some(3));
    }

    b.killed_at("call-started", "/fence", "stop --fence etcd-1 etcd-2");
    a.etcdops("resume --yes").expect_success();
    for host in ["etcd-1", "etcd-2"] {
        lab.try_exec(host, "systemctl start etcd");
        assert_ne!(lab.try_exec(host, "pgrep -x etcd").code, Some(0), "{host}");
    }
    team.agree(|found| found.iter().all(|problem| problem == "warning stray-endpoint"));
    assert_eq!(team.keys("etcd-3"), "first recovered");
    b.etcdops("health --accept-state").expect_success();
    let plan = unwrapped(&a.etcdops("recover --from-backup --plan").expect_success());
    assert!(plan.contains("Skips the newer backup") && plan.contains("(disputed)"), "{plan}");
}

#[test]
fn diverged_member_is_detected_and_backed_up_before_its_replacement() {
    let team = Team::new(&[]);
    let Team { lab, a, b, .. } = &team;
    lab.etcdctl(&["put", "key", "AAAA-most"]);
    lab.exec(
        "etcd-1",
        "cd /var/lib/etcd/default/member/snap; until grep -q AAAA-most db; do sleep 0.1; done
         systemctl stop etcd; sed -i s/AAAA-most/AAAA-only/g db; systemctl start etcd",
    );
    wait_until("etcd-1 serves", || lab.etcdctl_at(&["etcd-1"], &["get", "key"]).stdout.contains("AAAA-only"));
    // B has not checked the cluster since.
    let plan = unwrapped(&b.etcdops("replace-member etcd-1 --plan").expect_success());
    assert!(plan.contains("keys that only etcd-1 has"), "{plan}");
    let plan = unwrapped(&b.etcdops("replace-member etcd-1 --no-backup --plan").expect_success());
    assert!(plan.contains("keys that only etcd-1 has") && !plan.contains("Back up"), "{plan}");
    team.all_report(&["critical data-differs"]);
    b.etcdops("replace-member etcd-1 --yes").expect_success();
    team.all_report(&[]);
    let backups = json(a, "backups list");
    let mut names = backups["backups"].as_array().unwrap().iter().map(|backup| backup["name"].as_str().unwrap());
    let minority = names.find(|name| name.ends_with("minority-etcd-1")).unwrap_or_else(|| panic!("{backups}"));
    assert!(a.etcdops(&format!("backups get key --from {minority}")).expect_success().contains("AAAA-only"));
    assert!(lab.etcdctl_at(&["etcd-1"], &["get", "key"]).expect_success().contains("AAAA-most"));
}

#[test]
fn accounts_share_one_backup_store_and_an_accepted_state() {
    let team = Team::new(&[]);
    let Team { lab, a, b, monitor } = &team;
    std::thread::scope(|scope| {
        for account in [a, b, monitor] {
            scope.spawn(|| {
                account.sh("for round in 1 2 3 4; do etcdops backup --yes -q || exit; done").expect_success()
            });
        }
    });
    a.etcdops("backup --yes").expect_success();
    let listed = json(b, "backups list");
    assert_eq!(json(monitor, "backups list")["backups"], listed["backups"]);
    assert_eq!(listed["backups"].as_array().unwrap().len(), 2, "{listed}");
    b.etcdops("backups verify").expect_success();
    let modes = b.sh("find ../store/*/ -printf '%y %m %g\\n' | sort -u").expect_success();
    assert_eq!(modes, "d 2770 etcdops\nf 660 etcdops\n");

    for number in 0..12 {
        lab.etcdctl(&["put", &format!("key-{number}"), "v"]);
    }
    team.all_report(&[]);
    lab.etcdctl(&["del", "--prefix", ""]);
    team.all_report(&["critical keys-lost"]);
    a.etcdops("health --accept-state").expect_success();
    team.all_report(&[]);
}

#[test]
fn a_private_store_is_shared_by_following_the_hints() {
    let lab = Lab::up(&["--members", "1", "--etcd", VERSION]);
    let [a, b] = lab.accounts(["operator-a", "operator-b"]);
    lab.etcdctl(&["put", "first", "secret"]);
    let store = lab.dir().join("team/store/my backups");
    let configure = |group: &str| {
        let line = format!("    backups: {{store: \"{}\"{group}}}", store.display());
        for account in [&a, &b] {
            account.sh(&format!("sed -i '$d' etcdops.yaml; echo '{line}' >>etcdops.yaml")).expect_success();
        }
    };
    let hint_of_refusal = || {
        let (refused, plan) = (b.etcdops("backup --yes"), b.etcdops("backup --plan"));
        assert!(refused.code == Some(3) && plan.stderr.contains("cannot run now"), "{refused:#?}{plan:#?}");
        unwrapped(refused.stderr.split_once("hint:").unwrap().1)
    };
    configure("");
    let private = a.etcdops("backup --yes -q").expect_success();
    assert!(hint_of_refusal().contains("backups.group"));
    configure(", group: operator-a");
    assert!(hint_of_refusal().contains("usermod -aG operator-a"));
    configure(", group: unknown");
    assert!(hint_of_refusal().contains("groupadd unknown"));

    configure(&format!(", group: {}", b.sh("getent group etcdops | cut -d: -f3").expect_success().trim()));
    lab.run_as_root_with(&a, hint_of_refusal().strip_prefix("run as root: ").unwrap()).expect_success();
    let shared = a.etcdops("backup --yes -q").expect_success();
    let of_timer = lab.run_as_root_with(&a, "etcdops backup --yes -q").expect_success();
    for name in [private, shared, of_timer] {
        assert!(b.etcdops(&format!("backups get first --from {}", name.trim())).expect_success().contains("secret"));
        b.etcdops(&format!("backups verify {}", name.trim())).expect_success();
    }
    b.etcdops("backup --yes").expect_success();
}

#[test]
fn inventory_shared_as_in_the_guide_stays_owned_by_root() {
    let lab = Lab::up(&["--members", "3", "--etcd", VERSION, "--tls", "--client-cert-auth"]);
    let [a, b] = lab.accounts(["operator-a", "operator-b"]);
    a.sh("mv etcdops.yaml unused; etcdops init etcd-1 --yes && mv unused etcdops.yaml").expect_success();
    // The bastion shares /etc with the machine that runs the tests.
    let directory = lab.dir().join("team/etc").display().to_string();
    let guide = include_str!("../../../docs/guide/team.md").split_once("## Share the inventory").unwrap().1;
    let commands = guide.split("```sh\n").nth(2).unwrap().split_once("```").unwrap().0;
    let commands = commands.replace("/etc/etcdops", &directory).replace("ACCOUNT", "operator-a");
    lab.run_as_root_with(&a, &format!("set -e\n{commands}")).expect_success();

    let read = || b.sh(&format!("cat {directory}/etcdops.yaml")).expect_success();
    let before = read();
    let remove = format!("etcdops --config {directory}/etcdops.yaml remove-member etcd-3");
    let shown = b.sh(&format!("while echo y; do sleep 1; done | script -qec '{remove}' /dev/null")).expect_success();
    assert!(shown.contains("sudoedit"), "{shown}");
    assert_eq!(lab.etcdctl_at(&["etcd-1"], &["member", "list"]).expect_success().lines().count(), 2);
    assert_eq!(read(), before);
}
