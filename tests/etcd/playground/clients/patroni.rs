//! Recoveries under a real Patroni whose former leader is now a lagging replica.

use rustix::process::Signal;

use super::super::raised::Cluster;
use crate::support::patroni::Patroni;
use crate::support::wait_until;

const ROWS: &str = "select count(*) from orders";
const IN_RECOVERY: &str = "select pg_is_in_recovery()";

fn is_primary(patroni: &Patroni, name: &str) -> bool {
    patroni.role(name).as_deref() == Some("Leader") && patroni.sql(name, IN_RECOVERY).as_deref() == Some("f")
}

/// Waits for a primary. It must be `pg2` with all rows, and `pg1` must never have been promoted.
#[track_caller]
fn pg2_leads(patroni: &Patroni) {
    wait_until("Patroni has a primary", || is_primary(patroni, "pg2") || is_primary(patroni, "pg1"));
    assert!(!patroni.log("pg1").contains("promoted self"), "the lagging replica was promoted");
    assert_eq!(patroni.sql("pg2", ROWS).as_deref(), Some("20000"));
    wait_until("pg1 follows", || patroni.role("pg1").as_deref() == Some("Replica"));
    assert!(is_primary(patroni, "pg2"));
}

#[test]
fn a_recovery_does_not_promote_a_lagging_replica() {
    let cluster = Cluster::up("3.5.35");
    let patroni = Patroni::start(&cluster.urls);
    cluster.run("backup --yes");
    let list: serde_json::Value =
        serde_json::from_str(&cluster.play.run(&["backups", "list", "-o", "json"]).stdout).unwrap();
    let backup = list["backups"][0]["name"].as_str().unwrap();
    // Neither the backup nor etcd-1 learns of the switchover, after which pg1 receives no WAL.
    cluster.run("stop etcd-1 --yes");
    wait_until("pg2 is the primary", || {
        patroni.control(&["switchover", "--master", "pg1", "--candidate", "pg2", "--force"]);
        is_primary(&patroni, "pg2")
    });
    wait_until("pg1 streams", || {
        patroni.sql("pg2", "select count(*) from pg_stat_replication").as_deref() == Some("1")
    });
    for statement in [
        "alter role repl nologin",
        "select pg_terminate_backend(pid, 60000) from pg_stat_replication",
        "create table orders as select g, repeat('x', 200) from generate_series(1, 20000) g",
    ] {
        assert!(patroni.sql("pg2", statement).is_some(), "{statement}");
    }

    // The worst moment: the primary has demoted itself, and does not respond when etcd returns.
    cluster.lose(&[2, 3]);
    wait_until("pg2 demotes itself", || patroni.sql("pg2", IN_RECOVERY).as_deref() == Some("t"));
    patroni.signal("pg2", Signal::STOP);
    let before = patroni.log("pg1").len();
    let said = std::thread::scope(|scope| {
        scope.spawn(|| {
            wait_until("pg1 finds no leader", || {
                let log = patroni.log("pg1");
                ["not the healthiest node", "promoted self"].iter().any(|line| log[before..].contains(line))
            });
            patroni.signal("pg2", Signal::CONT);
        });
        cluster.run("recover --from-survivor etcd-1 --yes")
    });
    assert!(said.contains("/db/demo/leader (pg1)"), "{said}");
    pg2_leads(&patroni);

    let said = cluster.run(&format!("recover --from-backup {backup} --bump-revision --yes"));
    assert!(said.contains("/db/demo/leader (pg1)"), "{said}");
    pg2_leads(&patroni);

    // The same restore loses the rows if the old lock is held again.
    cluster.run(&format!("recover --from-backup {backup} --keep-leases --yes"));
    wait_until("pg1 is promoted", || is_primary(&patroni, "pg1"));
    assert_eq!(patroni.sql("pg1", ROWS), None);
}
