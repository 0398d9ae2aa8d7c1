//! Runs the commands of `docs/guide/setup.md` and `docs/guide/team.md` in order, from empty accounts.

use crate::lab::packaging::install::package;
use crate::support::lab::{Lab, Workstation};
use crate::support::wait_until;
use crate::support::writer::Writer;

const VERSION: &str = "3.6.16";
const ACCOUNTS: [&str; 4] = ["operator-a", "operator-b", "timer", "monitor"];
const INVENTORY: &str = "/etc/etcdops/etcdops.yaml";

/// The code blocks of a page. The test has to take each of them, in order.
struct Guide(std::vec::IntoIter<&'static str>);

impl Guide {
    fn parse(page: &'static str) -> Self {
        let blocks = page.split("```").skip(1).step_by(2).filter(|block| !block.starts_with("text\n"));
        let blocks = blocks.map(|block| block.split_once('\n').unwrap().1);
        Self(blocks.collect::<Vec<_>>().into_iter())
    }

    #[track_caller]
    fn take(&mut self, part: &str) -> &'static str {
        let block = self.0.next().unwrap();
        assert!(block.contains(part), "expected `{part}` in:\n{block}");
        block
    }
}

/// Returns the commands that precede an uninstallation.
fn follow_setup(station: &Workstation<'_>) -> &'static str {
    let mut guide = Guide::parse(include_str!("../../../docs/guide/setup.md"));
    // The tests in `lab::packaging` cover the two builds.
    station.run("root", &guide.take("make dist").replace("make dist", "")).expect_success();
    guide.take("cargo install");
    let init = guide.take("etcdops init").lines().find(|line| line.contains("control-01")).unwrap();
    station.run("operator-a", &init.replace("control-01", "etcd-1 --yes --cluster prod")).expect_success();
    // These two are alternatives to what `init` has written.
    guide.take("clusters:");
    guide.take("hosts:");
    station.run("operator-a", guide.take("config check")).expect_success();
    station.run("operator-a", &format!("{}complete -p etcdops", guide.take("completions"))).expect_success();
    let uninstall = guide.take("--remove-timer");
    assert_eq!(guide.0.next(), None);
    uninstall
}

/// Returns the monitor's commands.
fn follow_team(station: &Workstation<'_>) -> &'static str {
    let mut guide = Guide::parse(include_str!("../../../docs/guide/team.md"));
    let as_root = |block: &str, account: &str| station.run("root", &block.replace("ACCOUNT", account)).expect_success();
    let group = guide.take("groupadd");
    for account in ACCOUNTS {
        as_root(group, account);
    }
    as_root(guide.take("/etc/etcdops"), "operator-a");
    let check = guide.take("config check");
    for account in ACCOUNTS {
        station.run(account, check).expect_success();
    }
    station.run("root", guide.take("/var/backups/etcdops")).expect_success();
    station
        .run("root", &format!("sed 's/^/    /' >>{INVENTORY} <<END\n{}END", guide.take("backups:")))
        .expect_success();
    station.run("operator-a", guide.take("backups add")).expect_success();
    as_root(guide.take("etcdops-backup@prod.timer"), "timer");
    as_root(guide.take("/var/lib/node_exporter"), "monitor");
    let monitor = guide.take("-o nagios");
    station.run("root", &format!("sed 's/^/    /' >>{INVENTORY} <<END\n{}END", guide.take("ignore"))).expect_success();
    assert_eq!(guide.0.next(), None);
    monitor
}

#[test]
fn following_the_guides_raises_no_monitoring_alert() {
    let lab = Lab::up(&["--spare", "1", "--etcd", VERSION, "--tls", "--client-cert-auth", "--settled"]);
    let station = lab.workstation("etcd-4");
    for account in ACCOUNTS {
        station.add_account(account);
    }
    let built = lab.bastion().home().join("etcdops.deb");
    package(&built);
    lab.put(&built, "etcd-4", "/root/target/dist/etcdops_0_amd64.deb", "644");
    lab.etcdctl(&["put", "/guide/first", "v"]);
    let uninstall = follow_setup(&station);
    let monitor = follow_team(&station);
    let assert_quiet = || assert!(station.run("monitor", monitor).expect_success().starts_with("ETCD OK"));
    assert_quiet();
    assert!(
        lab.exec("etcd-4", "cat /var/lib/node_exporter/etcd.prom").contains("etcdops_backup_newest_timestamp_seconds{")
    );

    // The account that ran `init` restores the newest backup of another account.
    lab.etcdctl(&["put", "/guide/second", "v"]);
    station.fire_backup_timer("prod");
    lab.etcdctl(&["put", "/guide/third", "v"]);
    station.run("operator-a", "etcdops recover --from-backup --yes").expect_success();
    assert_eq!(lab.etcdctl(&["get", "--prefix", "--keys-only", "/guide/"]), "/guide/first\n\n/guide/second\n\n");
    assert_quiet();

    let writer = Writer::start(&lab, VERSION, &["etcd-1", "etcd-2"]);
    station.run("operator-b", "etcdops debug-log on etcd-3 --for 20s --yes").expect_success();
    wait_until("the timer has ended", || lab.exec("etcd-3", "find /run/etcdops -name 'debug-log*'").is_empty());
    assert_quiet();
    station.run("operator-b", "etcdops backup --offline etcd-3 --yes").expect_success();
    assert_quiet();

    let count_old_data = || {
        let found = ["etcd-1", "etcd-2", "etcd-3"].map(|host| lab.exec(host, "find /var/lib/etcd -name '*.old'"));
        found.concat().lines().count()
    };
    assert_eq!(count_old_data(), 3);
    let confirmed = uninstall.replace(" off", " off --yes").replace("clean", "clean --all-hosts --yes");
    station.run("operator-a", &confirmed).expect_success();
    assert_eq!(count_old_data(), 1, "no backup has /guide/third");
    assert_quiet();

    let before = lab.exec("etcd-4", &format!("cat {INVENTORY}"));
    let removed =
        station.run("operator-b", "etcdops remove-member etcd-3 --yes --write-inventory 2>&1").expect_success();
    assert!(removed.contains(&format!("sudoedit {INVENTORY}")), "{removed}");
    assert_eq!(lab.exec("etcd-4", &format!("cat {INVENTORY}")), before);
    assert_eq!(lab.etcdctl_at(&["etcd-1"], &["member", "list"]).expect_success().lines().count(), 2);
    writer.end(&lab);
}
