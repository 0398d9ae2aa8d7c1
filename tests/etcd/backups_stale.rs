//! Snapshots that are older than what was acknowledged before. No etcd gives one: something between us and it does.

use serde_json::Value;

use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::proxy::Proxy;
use crate::support::wait_until;

const INVENTORY: &str = "clusters:\n  c:\n    endpoints: [ENDPOINTS]\n    backups: {store: library}\n";

fn serves(etcds: &Etcds, keys: usize) {
    for key in 0..keys {
        wait_until("a key is put", || etcds.etcdctl(0, &["put", &format!("key{key}"), "value"]).status.success());
    }
}

/// Three members, each behind a proxy; the proxies' snapshots are those of a store with one key.
async fn behind_proxies() -> (Etcds, Etcds, Vec<Proxy>) {
    let old = Etcds::start(DEFAULT_VERSION, 1, false, &[]);
    serves(&old, 1);
    let mut etcds = Etcds::start(DEFAULT_VERSION, 0, false, &[]);
    let mut proxies = Vec::new();
    for name in ["e1", "e2", "e3"] {
        let index = etcds.prepare(name);
        let proxy = Proxy::serve(old.url(0)).await;
        proxy.set_target(etcds.url(index));
        etcds.nodes[index].advertised = Some(proxy.url());
        proxies.push(proxy);
    }
    let members = etcds.initial_cluster();
    (0..3).for_each(|index| etcds.launch(index, &members, "new"));
    serves(&etcds, 5);
    (old, etcds, proxies)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_snapshot_is_rejected_and_another_member_is_tried() {
    let (_old, etcds, proxies) = behind_proxies().await;
    let cli = Cli::new();
    let urls: Vec<String> = proxies.iter().map(Proxy::url).collect();
    cli.write("etcdops.yaml", &INVENTORY.replace("ENDPOINTS", &urls.join(", ")));
    let backup = || {
        let ran = tokio::task::block_in_place(|| cli.run(["backup", "--yes"]));
        let message = format!("{} {}", ran.stdout, ran.stderr);
        (ran.code, message.split_whitespace().collect::<Vec<_>>().join(" "))
    };
    let listed = || -> Value {
        let listed = cli.run(["backups", "list", "-o", "json"]);
        serde_json::from_str::<Value>(&listed.stdout).unwrap()["backups"].clone()
    };

    let (code, message) = backup();
    assert_eq!(code, 1, "{message}");
    assert!(message.contains("its snapshot ends at revision 2, but 6 was acknowledged before"), "{message}");
    assert_eq!(listed(), Value::Array(Vec::new()));
    let asked: Vec<usize> = proxies.iter().map(Proxy::snapshots).collect();
    assert!(asked.iter().all(|count| *count > 0), "each was asked: {asked:?}");

    // The leader is asked last: its own snapshot is the only one that is new enough.
    let leads = |index: &usize| {
        let told = etcds.control(*index, &["endpoint", "status", "-w", "json"]);
        let told: Value = serde_json::from_str(&told).unwrap();
        let status = &told[0]["Status"];
        status["leader"] == status["header"]["member_id"]
    };
    proxies[(0..3).find(leads).unwrap()].stop_diverting();
    let (code, message) = backup();
    assert_eq!(code, 0, "{message}");
    let now: Vec<usize> = proxies.iter().map(Proxy::snapshots).collect();
    assert!(
        asked.iter().zip(&now).filter(|(before, after)| before < after).count() > 1,
        "who had an old one was asked as well: {asked:?} {now:?}"
    );
    let listed = listed();
    assert_eq!((listed[0]["revision"].as_u64(), &listed[1]), (Some(6), &Value::Null), "{listed:#}");
}
