//! Recoveries and migrations of etcd on real hosts, under a real Patroni with synchronous replication.

use serde_json::json;

use crate::lab::certs::enable_tls::issue_client;
use crate::support::lab::Lab;
use crate::support::patroni::Patroni;
use crate::support::runs::{spawn_until_step, while_paused};
use crate::support::wait_until;

const ROWS: &str = "select count(*) from orders";

fn urls(members: usize) -> Vec<String> {
    (1..=members).map(|number| format!("http://etcd-{number}:2379")).collect()
}

#[track_caller]
fn wal_is_preallocated(lab: &Lab, host: &str) {
    let stat = lab.exec(host, "stat -c '%s %b' /var/lib/etcd/default/member/wal/*.wal");
    let numbers: Vec<u64> = stat.split_whitespace().map(|number| number.parse().unwrap()).collect();
    assert!(numbers[0] == 64_000_000 && numbers[1] * 512 >= numbers[0], "{stat}");
}

#[test]
fn a_survivor_recovery_promotes_only_a_synchronous_node() {
    let lab = Lab::up(&["--members", "3"]);
    let mut patroni = Patroni::start(&urls(3), Some(lab.bastion()));
    patroni.sql("pg1", "create table orders as select generate_series(1, 10)").unwrap();
    wait_until("pg3 has the first rows", || patroni.sql("pg3", ROWS).as_deref() == Some("10"));
    patroni.kill(&["pg3"]);
    patroni.sql("pg1", "insert into orders select generate_series(11, 100)").unwrap();
    let sync = || lab.etcdctl(&["--endpoints", &urls(3)[2], "get", "/db/demo/sync"]);
    patroni.kill(&["pg1", "pg2"]);
    let before = sync();
    lab.kill("etcd-1");
    lab.kill("etcd-2");
    wait_until("etcd-3 has no leader", || {
        lab.try_etcdctl(&["--endpoints", &urls(3)[2], "endpoint", "status"]).stdout.contains("no leader")
    });

    lab.etcdops(&["recover", "--force-new-cluster", "etcd-3", "--dead", "etcd-1", "--dead", "etcd-2", "--yes"])
        .expect_success();
    patroni.start_node("pg3");
    patroni.is_not_promoted("pg3");
    assert_eq!(sync(), before);
    wal_is_preallocated(&lab, "etcd-3");

    patroni.start_node("pg1");
    patroni.await_primary("pg1");
    wait_until("pg3 has all rows", || patroni.sql("pg3", ROWS).as_deref() == Some("100"));
}

#[test]
fn restore_keeps_a_pause_that_was_set_after_planning() {
    let lab = Lab::up(&["--members", "1"]);
    let patroni = Patroni::start(&urls(1), Some(lab.bastion()));
    lab.etcdops(&["backup", "--yes"]).expect_success();
    let mut run = spawn_until_step(lab.bastion(), &["recover", "--from-backup", "--yes"], "upload");
    while_paused(&run, || {
        patroni.control(&["pause", "--wait"]);
        assert!(patroni.is_paused());
    });
    assert!(run.wait().unwrap().success());
    assert!(patroni.is_paused());
    patroni.await_primary("pg1");
    patroni.await_role("pg2", "Sync Standby");
    wal_is_preallocated(&lab, "etcd-1");
}

#[test]
fn patroni_moves_from_v2_to_v3_without_a_failover() {
    const NODES: [&str; 3] = ["pg1", "pg2", "pg3"];
    let lab = Lab::up(&["--members", "3", "--etcd", "3.5.35", "--v2"]);
    let mut patroni = Patroni::start_with_api("etcd", &urls(3), Some(lab.bastion()));
    patroni.sql("pg1", "create table orders as select generate_series(1, 10)").unwrap();
    let state = "select pg_postmaster_start_time(), pg_is_in_recovery(), timeline_id from pg_control_checkpoint()";
    let before = NODES.map(|name| patroni.sql(name, state).unwrap());
    let plan = lab.etcdops(&["migrate-v2", "--plan"]).expect_success();
    assert!(plan.contains("/db/demo is not paused"), "{plan}");

    patroni.control(&["pause", "--wait"]);
    for name in NODES {
        patroni.stop_node(name);
    }
    let copied = lab.etcdops(&["migrate-v2", "--yes"]).expect_success();
    assert!(copied.contains("patronictl resume"), "{copied}");
    patroni.sql("pg1", "insert into orders select generate_series(11, 20)").unwrap();
    for name in NODES.into_iter().rev() {
        let logged = patroni.log(name).len();
        patroni.configure(name, "etcd3", &urls(3));
        patroni.start_node(name);
        wait_until("the node has registered", || {
            lab.etcdctl(&["get", &format!("/db/demo/members/{name}")]).contains("running")
                && patroni.log(name)[logged..].contains("PAUSE")
        });
    }
    patroni.await_primary("pg1");
    patroni.await_role("pg2", "Sync Standby");
    assert!(patroni.is_paused());
    patroni.control(&["resume", "--wait"]);
    assert!(!patroni.is_paused());

    patroni.use_default_timeouts();
    lab.etcdops(&["migrate-v2", "--drop", "--yes"]).expect_success();
    lab.etcdops(&["upgrade", "--to", "3.6", "--binaries", &crate::lab::upgrade::rolling::programs(), "--yes"])
        .expect_success();
    patroni.await_primary("pg1");
    patroni.sql("pg1", "insert into orders select generate_series(21, 30)").unwrap();
    wait_until("pg3 has all rows", || patroni.sql("pg3", ROWS).as_deref() == Some("30"));
    assert_eq!(NODES.map(|name| patroni.sql(name, state).unwrap()), before);
}

#[test]
fn the_primary_stays_while_tls_is_enabled_and_required() {
    let lab = Lab::up(&["--members", "3"]);
    let mut patroni = Patroni::start(&urls(3), Some(lab.bastion()));
    patroni.sql("pg1", "create table orders as select generate_series(1, 10)").unwrap();
    patroni.use_default_timeouts();

    lab.etcdops(&["certs", "enable", "--write-inventory", "--yes"]).expect_success();
    patroni.await_primary("pg1");
    for name in ["pg1", "pg2", "pg3"] {
        assert!(!patroni.log(name).contains("https://"), "{name} was sent to a URL whose CA it does not know");
    }

    // While it is paused, Patroni restarts without stopping PostgreSQL.
    let pki = issue_client(&lab, &["--no-common-name"]);
    patroni.control(&["pause", "--wait"]);
    for name in ["pg1", "pg2", "pg3"] {
        patroni.stop_node(name);
        patroni.configure_tls(name, &urls(3), &pki);
        patroni.start_node(name);
    }
    patroni.await_primary("pg1");
    wait_until("Patroni resumes", || {
        patroni.control(&["resume"]);
        !patroni.is_paused()
    });

    lab.etcdops(&["certs", "enable", "--client-certs", "--yes"]).expect_success();
    patroni.await_primary("pg1");
    patroni.sql("pg1", "insert into orders select generate_series(11, 100)").unwrap();
    wait_until("pg3 has all rows", || patroni.sql("pg3", ROWS).as_deref() == Some("100"));
    assert!(!patroni.log("pg1").to_lowercase().contains("demot"), "{}", patroni.log("pg1"));
}

/// Patroni and PostgreSQL come from this machine's `/usr`.
const WITH_MACHINE_USR: &str = "BindReadOnlyPaths=/opt/usr:/usr";

/// Runs Patroni on etcd-1 in a unit with this dependency on etcd.
fn start_patroni_unit(lab: &Lab, dependency: &str) {
    let binaries = lab.exec("etcd-1", "cd /opt; ls -d usr/lib/postgresql/*/bin | tail -n 1");
    let configuration = json!({
        "scope": "demo",
        "name": "pg1",
        "restapi": {"listen": "127.0.0.1:8008", "connect_address": "127.0.0.1:8008"},
        "etcd3": {"hosts": ["etcd-1:2379", "etcd-2:2379", "etcd-3:2379"]},
        "bootstrap": {
            "dcs": {"loop_wait": 1, "postgresql": {"parameters": {"shared_buffers": "16MB"}}},
            "initdb": [{"wal-segsize": "1"}, "no-sync", {"auth": "trust"}],
        },
        "postgresql": {
            "listen": "127.0.0.1:5432",
            "connect_address": "127.0.0.1:5432",
            "data_dir": "/home/ops/pg1",
            "bin_dir": format!("/{}", binaries.trim()),
            "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "repl"}},
            "parameters": {"unix_socket_directories": "/tmp"},
        },
    });

    lab.exec(
        "etcd-1",
        &format!(
            "echo '{configuration}' >/etc/patroni.yml
             printf '%s\\n' [Unit] {dependency}=etcd.service After=etcd.service [Service] User=ops KillMode=process \
               {WITH_MACHINE_USR} 'ExecStart=/bin/sh -c \"exec patroni /etc/patroni.yml\"' >/etc/systemd/system/patroni.service
             systemctl daemon-reload; systemctl start patroni"
        ),
    );
    wait_until("PostgreSQL is the primary", || query_on_host(lab, "select pg_is_in_recovery()") == "f");
}

fn query_on_host(lab: &Lab, statement: &str) -> String {
    let psql = format!("set -- /usr/lib/postgresql/*/bin/psql; $1 -h 127.0.0.1 -U postgres -Atc \"{statement}\"");
    let script = format!("unshare -m sh -c 'mount --bind /opt/usr /usr; {psql}'");
    lab.try_exec("etcd-1", &script).stdout.trim().to_owned()
}

#[test]
fn a_unit_of_patroni_that_depends_on_etcd_survives_a_backup_and_a_restart() {
    const STARTED: &str = "select pg_postmaster_start_time()";
    let lab = Lab::up(&["--layout", "rpm", "--condition", "machine-usr", "--disk-mb", "1000"]);
    let backup = ["backup", "--offline", "10.77.0.11", "--yes"];
    start_patroni_unit(&lab, "Requires");
    query_on_host(&lab, "create table orders as select generate_series(1, 10)");
    let started = query_on_host(&lab, STARTED);

    lab.etcdops(&backup).assert_output(0, &["Downtime none"]);
    lab.etcdops(&["restart", "10.77.0.11", "--yes"]).assert_output(0, &["Downtime none"]);
    assert_eq!(query_on_host(&lab, STARTED), started);

    start_patroni_unit(&lab, "BindsTo");
    lab.etcdops(&backup).assert_output(0, &["Downtime only patroni.service on 10.77.0.11"]);
    wait_until("PostgreSQL has started again", || query_on_host(&lab, "select pg_is_in_recovery()") == "f");
    assert_ne!(query_on_host(&lab, STARTED), started);
    assert_eq!(query_on_host(&lab, ROWS), "10");
}
