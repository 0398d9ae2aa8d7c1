//! Changing settings: validation, idempotence and rollback.

use super::fault_injection::{At, Told, is_done, told};
use super::*;
use crate::world::Builder;

const ENV_FILE: &str = "/etc/default/etcd";
const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// Three members with these additional lines in their environment file.
fn configured_with(version: &str, lines: &str) -> (World, ClusterConfig) {
    let (world, cluster) = World::of(version.parse().unwrap(), 3).build();
    for host in HOSTS {
        append(&world, host, lines);
    }
    (world, cluster)
}

/// A word without `=` is a setting to remove.
fn plan(world: &World, cluster: &ClusterConfig, words: &str) -> PlanResult {
    let (set, unset): (Vec<&str>, Vec<&str>) = words.split(' ').partition(|word| word.contains('='));
    let parameters = [("set", json!(set)), ("unset", json!(unset)), ("start_timeout", json!("20s"))];
    let parameters = parameters.map(|(name, value)| (name.to_owned(), value)).into();
    planned(world, cluster, "change-settings", &parameters)
}

fn run(world: &World, cluster: &ClusterConfig, words: &str) -> Told {
    told(world, &plan(world, cluster, words).unwrap_or_else(|reason| panic!("{reason:#?}")), At::Begins("none"), |_| {})
}

fn restarted(plan: &Plan) -> Vec<&str> {
    plan.calls().filter(|(_, call)| call.takes_member_down).filter_map(|(_, call)| call.host.as_deref()).collect()
}

fn values(world: &World, name: &str) -> [Option<String>; 3] {
    HOSTS.map(|host| world.running_setting(host, name))
}

#[test]
fn invalid_changes_are_refused_before_the_first_restart() {
    for (version, lines, words, expected) in [
        ("3.5.35", "", "compaction-batch-limit=5", "settings set experimental-compaction-batch-limit=5"),
        ("3.7.3", "", "experimental-compaction-batch-limit=5", "settings set compaction-batch-limit=5"),
        ("3.7.3", "", "experimental-initial-corrupt-check=true", "feature-gates=InitialCorruptCheck=true"),
        ("3.3.25", "", "log-level=warn", "does not support log-level"),
        ("3.6.16", "", "vendor-acl-file=/acl", "unknown setting `vendor-acl-file`"),
        ("3.5.35", "", "snapshot-cuont", "did you mean `snapshot-count`"),
        (
            "3.6.16",
            "ETCD_EXPERIMENTAL_COMPACTION_BATCH_LIMIT=9\n",
            "compaction-batch-limit=5",
            "settings unset experimental-compaction-batch-limit",
        ),
        ("3.5.35", "", "heartbeat-interval=500", "at least 5 times"),
        ("3.5.35", "ETCD_HEARTBEAT_INTERVAL=500\nETCD_ELECTION_TIMEOUT=5000\n", "election-timeout", "at least 5 times"),
        (
            "3.5.35",
            "ETCD_HEARTBEAT_INTERVAL=1000\nETCD_ELECTION_TIMEOUT=5000\n",
            "election-timeout heartbeat-interval",
            "first run: etcdops settings set heartbeat-interval=100",
        ),
        ("3.5.35", "", "election-timeout=1m", "exceeds"),
        ("3.5.35", "", "quota-backend-bytes=4KiB", "would block all writes"),
        ("3.5.35", "", "auto-compaction-mode=revision auto-compaction-retention=1h", "number of revisions"),
        ("3.5.35", "ETCD_AUTO_COMPACTION_RETENTION=1\n", "auto-compaction-mode=revision", "changes the meaning"),
        ("3.5.35", "", "client-cert-auth=true", "needs trusted-ca-file"),
        (
            "3.5.35",
            "ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379\n",
            "listen-metrics-urls=http://0.0.0.0:2379",
            "port 2379",
        ),
        ("3.5.35", "", "force-new-cluster=true", "etcdops recover"),
    ] {
        let (world, cluster) = configured_with(version, lines);
        let changes = world.change_count();
        let refusals = plan(&world, &cluster, words).err().unwrap_or_else(|| panic!("{words} is accepted"));
        assert!(format!("{refusals:?}").contains(expected), "{words}: {refusals:#?}");
        assert_eq!(world.change_count(), changes);
    }
}

#[test]
fn only_members_that_differ_are_restarted_and_the_leader_is_last() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    assert_eq!(restarted(&plan(&world, &cluster, "max-txn-ops=256").unwrap()), ["etcd-2", "etcd-3", "etcd-1"]);
    // etcd-2 already runs with the setting. etcd-3 has it only in its file.
    for host in ["etcd-2", "etcd-3"] {
        world.write_file(host, ENV_FILE, &(world.read_file(host, ENV_FILE).unwrap() + "ETCD_MAX_TXN_OPS=256\n"));
    }
    world.stop_etcd("etcd-2");
    world.start_etcd("etcd-2");
    world.advance(Duration::from_secs(30));
    assert_eq!(restarted(&plan(&world, &cluster, "max-txn-ops=256").unwrap()), ["etcd-3", "etcd-1"]);
    is_done(&run(&world, &cluster, "max-txn-ops=256"));
    assert!(values(&world, "max-txn-ops").iter().all(|value| value.as_deref() == Some("256")));
    assert!(restarted(&plan(&world, &cluster, "max-txn-ops=256").unwrap()).is_empty());
}

#[test]
fn a_setting_is_removed_from_all_members() {
    let (world, cluster) = configured_with("3.4.23", "ETCD_MAX_TXN_OPS=256\n");
    is_done(&run(&world, &cluster, "max-txn-ops"));
    assert_eq!(values(&world, "max-txn-ops"), [None, None, None]);
    assert!(restarted(&plan(&world, &cluster, "max-txn-ops").unwrap()).is_empty());
}

#[test]
fn a_member_that_does_not_come_back_is_rolled_back_and_stops_the_run() {
    let layouts: [fn(Builder) -> Builder; 3] = [|units| units, Builder::containers, Builder::static_pods];
    for layout in layouts {
        for (token, expected) in [("broken", "did not start"), ("hangs", "was not healthy within 20s")] {
            let (world, cluster) = layout(World::of("3.5.35".parse().unwrap(), 3)).build();
            let told = run(&world, &cluster, &format!("auth-token={token} snapshot-count=500"));
            assert_eq!(told.ending.outcome, RunOutcome::Failed);
            let (reason, _) = told.failed.unwrap();
            assert!(reason.contains(expected) && reason.contains("previous configuration was restored"), "{reason}");
            world.advance(Duration::from_secs(30));
            assert_eq!(values(&world, "snapshot-count"), [None, None, None]);
            assert_eq!(values(&world, "name"), HOSTS.map(|host| Some(host.to_owned())), "all members run");
            assert!(world.write());
        }
    }
}

#[test]
fn active_debug_log_override_refuses_a_change() {
    let (world, cluster) = configured_with("3.5.35", "");
    let debug = planned(&world, &cluster, "debug-log-on", &BTreeMap::new()).unwrap();
    is_done(&told(&world, &debug, At::Begins("none"), |_| {}));
    let refusals = plan(&world, &cluster, "max-txn-ops=256").unwrap_err();
    assert_eq!(refusals[0].hint.as_ref().unwrap().to_string(), "etcdops debug-log off");
}

#[test]
fn ambiguous_data_directory_is_neither_moved_nor_backed_up() {
    let unit = "/etc/systemd/system/etcd.service.d/bind.conf";
    for (path, lines, expected) in [
        (ENV_FILE, "ETCD_DATA_DIR=/srv/etcd\n", "its next start uses /srv/etcd"),
        (unit, "[Service]\nBindPaths=/srv/etcd:/var/lib/etcd\n", "mounts /srv/etcd over the data directory"),
    ] {
        let (world, cluster) = configured_with("3.5.35", "");
        world.write_file("etcd-3", path, &(world.read_file("etcd-3", path).unwrap_or_default() + lines));
        let member = [("member".to_owned(), json!("etcd-3"))].into();
        let removal = planned(&world, &cluster, "remove-member", &member).unwrap();
        assert!(removal.calls().all(|(_, call)| call.action.name != "file.move_aside"), "{lines}");
        assert!(removal.summary.warnings.concat().contains(expected), "{:?}", removal.summary);
        for (runbook, name) in [("replace-member", "member"), ("backup-offline", "host")] {
            let refusals = planned(&world, &cluster, runbook, &[(name.to_owned(), json!("etcd-3"))].into()).err();
            assert!(format!("{refusals:?}").contains(expected), "{runbook}, {lines}: {refusals:#?}");
        }
    }
}

/// Members with these lines in their environment file, and two spare hosts. etcd-4 has lines of its own.
fn with_spares(members: &str, spare: &str) -> (World, ClusterConfig) {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).spare(2).build();
    for host in HOSTS {
        append(&world, host, members);
        world.stop_etcd(host);
        world.start_etcd(host);
        world.advance(Duration::from_secs(30));
    }
    append(&world, "etcd-4", spare);
    (world, cluster)
}

fn append(world: &World, host: &str, lines: &str) {
    world.write_file(host, ENV_FILE, &(world.read_file(host, ENV_FILE).unwrap_or_default() + lines));
}

fn assert_inherits(world: &World, plan: PlanResult, hosts: [&str; 2]) {
    is_done(&told(world, &plan.unwrap_or_else(|reason| panic!("{reason:#?}")), At::Begins("none"), |_| {}));
    let names = ["quota-backend-bytes", "auto-compaction-mode", "auto-compaction-retention", "max-txn-ops"];
    for host in hosts {
        let values = names.map(|name| world.running_setting(host, name).unwrap_or_default());
        assert_eq!(values, ["4294967296", "", "1", ""], "{host}");
    }
}

const SHARED: &str = "ETCD_QUOTA_BACKEND_BYTES=4294967296\nETCD_AUTO_COMPACTION_RETENTION=1\n";
const STALE: &str = "ETCD_QUOTA_BACKEND_BYTES=4096\nETCD_AUTO_COMPACTION_MODE=revision\nETCD_MAX_TXN_OPS=5\n";

#[test]
fn joining_members_inherit_from_the_cluster_and_not_from_each_other() {
    let (world, cluster) = with_spares(SHARED, STALE);
    let plan = planned(&world, &cluster, "converge", &[("members".to_owned(), json!(5))].into());
    assert_inherits(&world, plan, ["etcd-4", "etcd-5"]);
}

#[test]
fn rejoining_members_inherit_from_the_survivor() {
    let (world, cluster) = configured_with("3.5.35", "");
    append(&world, "etcd-1", SHARED);
    append(&world, "etcd-2", STALE);
    for host in ["etcd-2", "etcd-3"] {
        world.stop_etcd(host);
        world.wipe_data(host);
    }
    world.advance(Duration::from_secs(30));
    let plan = planned(&world, &cluster, "recover-from-survivor", &[("survivor".to_owned(), json!("etcd-1"))].into());
    assert_inherits(&world, plan, ["etcd-2", "etcd-3"]);
}

#[test]
fn a_quota_below_the_database_size_is_neither_copied_nor_kept() {
    let full = "ETCD_QUOTA_BACKEND_BYTES=4096\n";
    let (world, cluster) = with_spares(full, full);
    let add = |host: &str| planned(&world, &cluster, "add-member", &[("host".to_owned(), json!(host))].into());
    assert_eq!(add("etcd-4").unwrap_err()[0].accept.as_deref(), Some("quota"));
    assert_eq!(add("etcd-5").unwrap().summary.diff, Vec::<String>::new());
}
