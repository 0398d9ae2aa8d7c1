//! Recoveries under a real Patroni whose former leader is now a replica that lacks commits.

use super::super::revision_bump::Cluster;
use crate::support::patroni::Patroni;
use crate::support::wait_until;

const ROWS: &str = "select count(*) from orders";

/// Takes a backup, and returns the command that restores it.
fn back_up(cluster: &Cluster) -> String {
    cluster.run("backup --yes");
    let list: serde_json::Value =
        serde_json::from_str(&cluster.play.run(&["backups", "list", "-o", "json"]).stdout).unwrap();
    format!("recover --from-backup {} --yes", list["backups"][0]["name"].as_str().unwrap())
}

/// Makes `pg2` the primary and `pg3` its synchronous standby. `pg1` is down, and lacks the table `orders`. Its lag is
/// below `maximum_lag_on_failover`.
fn leave_pg1_behind(patroni: &mut Patroni<'_>) {
    wait_until("pg2 is the primary", || {
        patroni.control(&["switchover", "--master", "pg1", "--candidate", "pg2", "--force"]);
        patroni.in_recovery("pg2") == Some(false)
    });
    wait_until("both replicas stream", || {
        patroni.sql("pg2", "select count(*) from pg_stat_replication where state = 'streaming'").as_deref() == Some("2")
    });
    patroni.kill(&["pg1"]);
    patroni.await_role("pg3", "Sync Standby");
    patroni.sql("pg2", "create table orders as select generate_series(1, 100)").unwrap();
}

/// Only `pg1` is up afterwards.
fn lose_the_synchronous_nodes(patroni: &mut Patroni<'_>) {
    patroni.kill(&["pg2", "pg3"]);
    patroni.start_node("pg1");
    patroni.await_role("pg1", "Replica");
}

/// Follows the next steps of a recovery that has paused Patroni.
fn fail_over_to_pg3(patroni: &mut Patroni<'_>) {
    assert!(patroni.is_paused());
    patroni.start_node("pg3");
    wait_until("PostgreSQL runs on pg3", || {
        patroni.control(&["restart", "demo", "pg3", "--force"]);
        patroni.in_recovery("pg3").is_some()
    });
    wait_until("pg3 is promoted", || {
        patroni.control(&["failover", "--candidate", "pg3", "--force"]);
        patroni.in_recovery("pg3") == Some(false)
    });
    patroni.control(&["resume"]);
    patroni.await_role("pg1", "Sync Standby");
    assert!(!patroni.is_paused());
    assert_eq!(patroni.sql("pg3", ROWS).as_deref(), Some("100"));
}

#[test]
fn a_recovery_does_not_promote_a_lagging_replica() {
    let cluster = Cluster::up("3.5.35");
    let mut patroni = Patroni::start(&cluster.urls, None);
    let restore = back_up(&cluster);
    leave_pg1_behind(&mut patroni);
    lose_the_synchronous_nodes(&mut patroni);

    let message = cluster.run(&restore);
    patroni.is_not_promoted("pg1");
    assert!(message.contains("only pg2 or pg3") && !message.contains("kube-apiserver"), "{message}");
    assert!(!patroni.is_paused());

    cluster.lose(&[1, 2, 3]);
    let message = cluster.run(&restore);
    patroni.is_not_promoted("pg1");
    assert!(message.contains("PostgreSQL loses") && message.contains("patronictl resume"), "{message}");
    fail_over_to_pg3(&mut patroni);
}

#[test]
fn a_survivor_that_missed_a_switchover_leaves_the_failover_to_the_operator() {
    let cluster = Cluster::up("3.5.35");
    let mut patroni = Patroni::start(&cluster.urls, None);
    cluster.run("stop etcd-1 --yes");
    leave_pg1_behind(&mut patroni);
    lose_the_synchronous_nodes(&mut patroni);
    cluster.lose(&[2, 3]);
    cluster.run("recover --force-new-cluster etcd-1 --yes");
    patroni.is_not_promoted("pg1");
    fail_over_to_pg3(&mut patroni);
}

#[test]
fn a_running_primary_leads_again_unless_old_leases_are_kept() {
    let cluster = Cluster::up("3.5.35");
    let mut patroni = Patroni::start(&cluster.urls, None);
    let restore = back_up(&cluster);
    leave_pg1_behind(&mut patroni);

    // A paused primary does not demote itself. It must replace the `sync` key that admits no node.
    patroni.control(&["pause", "--wait"]);
    cluster.lose(&[1, 2, 3]);
    cluster.run(&restore);
    assert!(patroni.is_paused());
    patroni.await_primary("pg2");
    patroni.await_role("pg3", "Sync Standby");
    patroni.control(&["resume", "--wait"]);

    cluster.run(&format!("{restore} --bump-revision"));
    let leads = |name: &&str| patroni.role(name).as_deref() == Some("Leader");
    wait_until("a node with all rows leads", || {
        ["pg2", "pg3"].into_iter().find(leads).and_then(|name| patroni.sql(name, ROWS)).as_deref() == Some("100")
    });

    lose_the_synchronous_nodes(&mut patroni);
    cluster.run(&format!("{restore} --keep-leases"));
    patroni.await_primary("pg1");
    assert_eq!(patroni.sql("pg1", ROWS), None);
}
