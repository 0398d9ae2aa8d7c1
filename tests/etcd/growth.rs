//! What commands cost etcd and this machine in a large installation, counted in requests, bytes and files.

use std::fs;
use std::process::Command;

use etcd_client::{Client, Txn, TxnOp};
use etcdops::cluster::metrics::Metrics;
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use serde_json::Value;

use crate::etcd::backups_boot::serving;
use crate::etcd::restore_keys::{backup, cli_for, value};
use crate::support::etcd::{DEFAULT_VERSION, Etcds};

const KINDS: [&str; 3] = ["configmaps", "services/specs", "stable.example.com/crontabs"];
const NAMESPACES: usize = 100;
/// For each kind. That is many pages.
const OBJECTS: usize = 20_000;

fn object_key(kind: &str, number: usize) -> String {
    format!("/registry/{kind}/team-{:02}/object-{number}", number % NAMESPACES)
}

#[tokio::main(flavor = "current_thread")]
async fn fill(etcds: &Etcds) {
    let mut client = Client::connect([etcds.url(0)], None).await.unwrap();
    let keys: Vec<String> = KINDS.iter().flat_map(|kind| (0..OBJECTS).map(|number| object_key(kind, number))).collect();
    for batch in keys.chunks(128) {
        let puts: Vec<TxnOp> = batch.iter().map(|key| TxnOp::put(key.as_str(), "v", None)).collect();
        client.txn(Txn::new().and_then(puts)).await.unwrap();
    }
}

#[tokio::main(flavor = "current_thread")]
async fn put_each(etcds: &Etcds, keys: &[String], value: &str) {
    let mut client = Client::connect([etcds.url(0)], None).await.unwrap();
    for key in keys {
        client.put(key.as_str(), value, None).await.unwrap();
    }
}

#[derive(Debug)]
struct Cost {
    /// Including those in transactions.
    range_requests: f64,
    sent_bytes: f64,
}

fn read_totals(etcds: &Etcds) -> Cost {
    let mut curl = Command::new("curl");
    let text = curl.args(["--silent", "--noproxy", "*", &format!("{}/metrics", etcds.url(0))]).output().unwrap().stdout;
    let metrics = Metrics::parse(&String::from_utf8(text).unwrap());
    Cost {
        range_requests: metrics.value("etcd_mvcc_range_total").unwrap(),
        sent_bytes: metrics.value("etcd_network_client_grpc_sent_bytes_total").unwrap(),
    }
}

#[test]
fn restoring_a_namespace_does_not_read_the_others() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_for(&etcds);
    fill(&etcds);
    backup(&etcds, &cli, "before");

    let deleted = KINDS.map(|kind| object_key(kind, 50));
    for key in &deleted {
        etcds.control(0, &["del", key]);
    }
    // The backup has no object of the second kind.
    let extra = ["/registry/configmaps/team-50/new", "/registry/secrets/team-50/new"];
    for key in extra.iter().chain(&["/registry/secrets/team-51/new"]) {
        etcds.control(0, &["put", key, "new"]);
    }

    let plan = |selection: &[&str], summary: &str| {
        let before = read_totals(&etcds);
        let words = ["restore-keys", "--from", "before", "--plan"];
        let _ = cli.run(words.iter().chain(selection)).code(0).stdout_contains(&[summary]);
        let after = read_totals(&etcds);
        Cost {
            range_requests: after.range_requests - before.range_requests,
            sent_bytes: after.sent_bytes - before.sent_bytes,
        }
    };
    let whole = plan(&["--prefix", "/registry/", "--delete-extra"], "add 3, change 0, delete 3");
    let namespace = plan(&["--namespace", "team-50"], "add 3, change 0, delete 0");
    let with_extra = plan(&["--namespace", "team-50", "--delete-extra"], "add 3, change 0, delete 2");

    // All keys are 30 pages of names, and 470 of values.
    assert!(whole.range_requests < 600.0, "{whole:?}");
    // The namespace has 600 keys. Where one kind ends, they are read one by one.
    assert!(namespace.range_requests < 350.0, "{namespace:?}");
    assert!(namespace.sent_bytes < whole.sent_bytes / 50.0, "{namespace:?} of {whole:?}");
    assert!(with_extra.sent_bytes < whole.sent_bytes / 5.0, "{with_extra:?} of {whole:?}");

    let _ = cli.run(["restore-keys", "--from", "before", "--namespace", "team-50", "--delete-extra", "--yes"]).code(0);
    assert_eq!(deleted.map(|key| value(&etcds, &key)), ["v"; 3]);
    assert_eq!(extra.map(|key| value(&etcds, key)), [""; 2]);
    assert_eq!(value(&etcds, "/registry/secrets/team-51/new"), "new");
}

#[test]
fn changed_values_are_found_among_new_keys_and_large_values() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_for(&etcds);
    let keys =
        |prefix: &str, suffix: &str| (0..40).map(|number| format!("{prefix}{number:02}{suffix}")).collect::<Vec<_>>();
    put_each(&etcds, &[keys("/dense/", ""), keys("/large/", "")].concat(), "old");
    backup(&etcds, &cli, "before");

    // The new keys fill the response before it has reached the changed one.
    put_each(&etcds, &keys("/dense/", "-new"), "new");
    put_each(&etcds, &["/dense/39".to_owned()], "new");
    // Together, these exceed the limit of a response.
    put_each(&etcds, &keys("/large/", "")[1..], &"n".repeat(1 << 20));

    for (prefix, summary) in [("/dense/", " 1 key written"), ("/large/", " 39 keys written")] {
        let words = ["restore-keys", "--from", "before", "--prefix", prefix, "--yes"];
        let _ = cli.run(words).code(0).stdout_contains(&[summary]);
    }
    assert_eq!(["/dense/39", "/dense/39-new", "/large/39"].map(|key| value(&etcds, key)), ["old", "new", "old"]);
}

#[test]
fn a_command_on_one_cluster_opens_no_run_of_another() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_for(&etcds);
    let entry = serde_json::json!({"endpoints": [etcds.url(0)], "backups": {"store": "store"}, "runs": {"keep": 1}});
    cli.write("etcdops.yaml", &serde_json::json!({"clusters": {"own": entry, "other": entry}}).to_string());
    let list = |flags: &[&str]| {
        let listed = cli.run(["runs", "list", "--no-ssh", "-o", "json"].iter().chain(flags)).code(0).stdout;
        serde_json::from_str::<Value>(&listed).unwrap()["runs"].as_array().unwrap().clone()
    };

    let _ = cli.run(["backup", "--all", "--yes", "--no-ssh"]).code(0);
    assert_eq!(list(&[]).len(), 2);
    let _ = cli.run(["runs", "list", "--cluster", "typo"]).code(2).stderr_contains(&["typo"]);
    let [other] = &list(&["--cluster", "other"])[..] else { panic!("not one run") };

    // Whoever opens this journal reports it as unreadable.
    let journal = cli.dir("state").join("etcdops/runs").join(other["id"].as_str().unwrap()).join("journal.jsonl");
    etcdops::base::files::replace(&journal, b"corrupt\n").unwrap();
    let health = |cluster: &str| cli.run(["health", "--no-ssh", "-o", "json", "--cluster", cluster]).stdout;
    assert!(health("other").contains("is unreadable"));
    assert!(!health("own").contains("is unreadable"));

    let _ =
        cli.run(["backup", "--cluster", "own", "--yes", "--no-ssh"]).code(0).stderr_contains(&["Removed 1 old run"]);
    let [own] = &list(&["--cluster", "own"])[..] else { panic!("not one run") };
    let _ = cli
        .run(["runs", "show", "--no-ssh", "--cluster", "own"])
        .code(0)
        .stdout_contains(&[own["id"].as_str().unwrap()]);
    assert_eq!(fs::read(journal).unwrap(), b"corrupt\n");
}

#[test]
fn a_command_on_one_backup_opens_no_other() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_for(&etcds);
    etcds.control(0, &["put", "/a", "1"]);
    backup(&etcds, &cli, "named");

    let other = cli.work().join("library/c/other");
    fs::create_dir(&other).unwrap();
    etcdops::base::files::write_private(&other.join("manifest.json"), b"{}").unwrap();
    let watcher = inotify::init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC).unwrap();
    inotify::add_watch(&watcher, other.join("manifest.json"), WatchFlags::OPEN).unwrap();
    let was_opened = || rustix::io::read(&watcher, &mut [0; 4096]).is_ok();

    etcds.control(0, &["del", "/a"]);
    for words in [
        "backups show named",
        "backups verify named",
        "backups keys named",
        "backups get /a --from named",
        "backups copy named .",
        "restore-keys /a --from named --yes",
        "defrag --min-gain 0 --plan",
        "rehearse named",
    ] {
        let _ = cli.run(words.split(' ')).code(0);
        assert!(!was_opened(), "{words}");
    }
    assert!(cli.work().join("named/manifest.json").is_file());
    assert_eq!(value(&etcds, "/a"), "1");

    let _ = cli.run(["backups", "list"]);
    assert!(was_opened());
}

#[test]
fn let_names_beyond_the_limits_are_refused() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_for(&etcds);
    let plan = |names: usize, repeats: usize| {
        let mut lets = serde_json::Map::from_iter([("n1".to_owned(), Value::from("ten bytes."))]);
        for number in 2..=names {
            lets.insert(format!("n{number}"), format!("${{{{ n{} }}}}", number - 1).repeat(repeats).into());
        }
        let step = serde_json::json!({"id": "say", "do": {"plan.warn": {"text": format!("${{{{ n{names} }}}}")}}});
        cli.write("chain.yaml", &serde_json::json!({"title": "Chain", "let": lets, "steps": [step]}).to_string());
        cli.run(["plan", "./chain.yaml"])
    };

    let _ = plan(16, 1).code(0).stdout_contains(&["ten bytes."]);
    let _ = plan(17, 1).code(2).stderr_contains(&["`n17` begins a chain of more than 16", "chain.yaml:1"]);
    // Every name of a level reads all of the level before it.
    let mut lets = serde_json::Map::new();
    for (level, name) in (1..=16).flat_map(|level| ["a", "b"].map(|name| (level, name))) {
        let inner = ["a", "b"].map(|name| format!("{name}{}", level - 1)).join(" or ");
        let text = if level == 1 { "wide".to_owned() } else { format!("${{{{ {inner} }}}}") };
        lets.insert(format!("{name}{level}"), text.into());
    }
    let step = serde_json::json!({"id": "say", "do": {"plan.warn": {"text": "${{ a16 }}"}}});
    cli.write("wide.yaml", &serde_json::json!({"title": "Wide", "let": lets, "steps": [step]}).to_string());
    let _ = cli.run(["runbooks", "check", "wide.yaml"]).code(0);
    let _ = cli.run(["plan", "./wide.yaml"]).code(0).stdout_contains(&["wide"]);

    let large = plan(12, 10);
    assert!(large.stderr.contains("`let.n8` is larger than") && !large.stdout.contains("ten"), "{}", large.stderr);
}
