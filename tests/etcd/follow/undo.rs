//! `history`, `restore-keys` and `--at` after the cluster has compacted its history.

use etcdops::base::clock;

use super::*;
use crate::etcd::history::undo;
use crate::support::kubernetes::Kubernetes;

fn compact(world: &World) {
    let response: Value = serde_json::from_str(&world.etcds.control(0, &["put", "pad", "v", "-w", "json"])).unwrap();
    world.etcds.control(0, &["compact", &response["header"]["revision"].to_string()]);
}

#[test]
fn a_deletion_is_undone_by_its_row_its_time_or_its_revision() {
    let world = World::new(1);
    let _follower = Follower::start(&world.cli);
    for number in 0..5 {
        world.put_and_wait(&format!("/app/{number}"), &format!("value {number}"));
    }
    let read_all = || world.etcds.control(0, &["get", "--prefix", "/app/"]);
    let wanted = read_all();
    let delete = || {
        world.etcds.control(0, &["del", "--prefix", "/app/"]);
        compact(&world);
    };

    let before = clock::now();
    delete();
    let history = json(&world.cli, &["history"]);
    let row = &history["changes"][0];
    let time: jiff::Timestamp = row["time"].as_str().unwrap().parse().unwrap();
    assert!(
        row["keys"] == 5 && (before.as_millisecond()..=clock::now().as_millisecond()).contains(&time.as_millisecond()),
        "{history:#}"
    );
    assert_eq!(world.count_backups(), 1, "the chain needs no snapshot");
    let _ = world.cli.run(undo(row)).code(0);
    assert_eq!(read_all(), wanted);

    // The deletion is now in the chain of an earlier base.
    delete();
    let _ = world.cli.run(["backup", "--yes"]).code(0);
    let before = (before - jiff::SignedDuration::from_millis(1)).to_string();
    let earlier = json(&world.cli, &["history", "--at", &before, "--all"]);
    assert_eq!(earlier["backup"], history["backup"]);

    let restore = ["restore-keys", "--prefix", "/app/", "--yes"];
    let restored = world.cli.run([&restore[..], &["--at", &before]].concat());
    let _ = restored.code(0).stderr_contains(&["UTC, the cluster was at revision 7"]);
    assert_eq!(read_all(), wanted);

    delete();
    let _ = world.cli.run([&restore[..], &["--revision", "7"]].concat()).code(0);
    assert_eq!(read_all(), wanted);

    let _ = world.cli.run(["backups", "get", "/app/4", "--at", &before]).code(0).stdout("value 4");
    let _ = world.cli.run(["backups", "keys", "--at", "0s ago", "--prefix", "/app/4"]).code(0).stdout("/app/4\n");
}

#[test]
fn a_time_that_no_chain_reaches_is_refused() {
    let world = World::new(1);
    let follower = Follower::start(&world.cli);
    world.put_and_wait("a", "stored");
    assert_eq!(follower.stop(Signal::INT), Some(0));

    world.etcds.control(0, &["put", "a", "missed"]);
    let absent = clock::now().to_string();
    let get = |at: &str| world.cli.run(["backups", "get", "a", "--at", at]);
    let _ = get(&absent).code(3).stderr_contains(&["no stored changes reach that time", "--revision 3"]);
    let _ = get("1d ago").code(3).stderr_contains(&["no backup is that old"]);
    let _ = get("yesterday").code(2).stderr_contains(&["not a time", "10m ago"]);

    // The catch-up has the write, but not its time.
    let _follower = Follower::start(&world.cli);
    let _ = get(&absent).code(0).stdout("stored").stderr_contains(&["was disconnected when revision 4 was written"]);
}

#[test]
fn an_api_server_serves_a_secret_that_only_the_chain_had() {
    let world = World::new(1);
    let kubernetes = Kubernetes::start(&world.etcds, &["key1"]);
    let kubectl = |line: &str| kubernetes.kubectl(&line.split(' ').collect::<Vec<_>>());
    let mut follower = Follower::start(&world.cli);

    kubectl("create namespace shop");
    kubectl("create -n shop secret generic token --from-literal=password=after-the-base");
    // `restore-keys` needs a live value with the same encryption key.
    kubectl("create -n default secret generic other --from-literal=password=stays");
    let read = "get -n shop secret/token -o jsonpath={.metadata.uid}/{.data.password}";
    let wanted = kubectl(read);
    wait_until_stored(&world.store());
    let before = clock::now().to_string();

    kubectl("delete -n shop secret/token");
    wait_until_stored(&world.store());
    compact(&world);
    let _ = world.cli.run(["restore-keys", "--namespace", "shop", "--at", &before, "--yes"]).code(0);
    assert_eq!(kubectl(read), wanted);

    let _ = world.cli.run(["backup", "--yes"]).code(0);
    follower.wait_for("Verified the changes");
}
