//! Finding, copying and deleting v2 data on real hosts.

use std::io::Write;

use serde_json::Value;

use crate::lab::upgrade::rolling::programs;
use crate::support::lab::Lab;
use crate::support::runs::{kill_run, run_id, run_with_answers, spawn_until_step, while_paused};
use crate::support::wait_until;
use crate::support::writer::Writer;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const LOGIN: &str = "--user root";

/// Sends a v2 request as root. The path may be followed by options of curl.
#[track_caller]
fn v2(lab: &Lab, method: &str, path: &str) -> String {
    lab.exec("etcd-1", &format!("curl -fsS {LOGIN}:v2-secret -H 'Expect:' -X {method} http://127.0.0.1:2379/v2/{path}"))
}

fn add_user(lab: &Lab, name: &str) {
    v2(lab, "PUT", &format!(r#"auth/users/{name} --json '{{"user":"{name}","password":"v2-secret"}}'"#));
}

/// Also removes guest access.
fn enable_auth(lab: &Lab) {
    add_user(lab, "root");
    v2(lab, "PUT", "auth/enable");
    v2(lab, "PUT", r#"auth/roles/guest --json '{"role":"guest","revoke":{"kv":{"read":["/*"],"write":["/*"]}}}'"#);
}

/// Runs etcdops, checks its exit code and the texts in its output, and returns the output on one line.
#[track_caller]
fn expect(lab: &Lab, arguments: &str, code: i32, texts: &[&str]) -> String {
    let mut words: Vec<&str> = arguments.split(' ').collect();
    let mut password = tempfile::NamedTempFile::new_in(lab.bastion().home()).unwrap();
    if arguments.contains(LOGIN) {
        password.write_all(b"v2-secret").unwrap();
        words.extend(["--password-file", password.path().to_str().unwrap()]);
    }
    let finished = lab.etcdops(&words);
    let output = format!("{} {}", finished.stdout, finished.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        finished.code == Some(code) && texts.iter().all(|text| output.contains(text)),
        "{:?}: {output}",
        finished.code
    );
    output
}

fn upgrade() -> String {
    format!("upgrade --to 3.6 --binaries {} --yes --timeout 30s", programs())
}

fn v3_value(lab: &Lab, key: &str) -> String {
    lab.etcdctl(&["get", "--print-value-only", key]).trim_end().to_owned()
}

fn granted_ttl(lab: &Lab, key: &str) -> Option<u64> {
    let query = |arguments: &[&str]| {
        serde_json::from_str::<Value>(&lab.etcdctl(&[arguments, &["-w", "json"]].concat())).unwrap()
    };
    let lease = query(&["get", key])["kvs"][0]["lease"].as_u64()?;
    query(&["lease", "timetolive", &format!("{lease:x}")])["granted-ttl"].as_u64()
}

fn count_v3_keys(lab: &Lab, prefix: &str) -> usize {
    lab.etcdctl(&["get", "--keys-only", "--prefix", prefix]).split_whitespace().count()
}

#[test]
fn hidden_keys_and_ttls_migrate_from_3_4_to_3_6_with_authentication() {
    let lab = Lab::up(&["--etcd", "3.4.23", "--v2", "--set", "ETCD_SNAPSHOT_COUNT=20", "--inventory", "smallest"]);
    v2(&lab, "PUT", "keys/jobs -d dir=true -d ttl=3600");
    v2(&lab, "PUT", "keys/jobs/long -d value=x -d ttl=9000");
    v2(&lab, "PUT", "keys/jobs/short -d value=x -d ttl=1800");
    v2(&lab, "PUT", "keys/app/empty -d dir=true");
    let permanent = ["/_app/job", "/app/a", "/app/_b/c/_d", "/app/_é +?%"];
    for path in ["_app/job", "app/a", "app/_b/c/_d", "app/_%C3%A9%20%2B%3F%25", "jobs/_hidden"] {
        // etcdops redacts the password in its output, and must not do so in data.
        v2(&lab, "PUT", &format!("keys/{path} -d value=v2-secret"));
    }
    enable_auth(&lab);
    let writer = Writer::start(&lab, "3.5.35", &HOSTS);

    let names = "/_app, /app and /jobs; user root and role guest";
    expect(&lab, "health --timeout 30s", 0, &[names, "denies access"]);
    expect(&lab, "backup", 10, &["has only the v3 data", "denies access"]);
    expect(&lab, &upgrade(), 3, &[names, "`migrate-v2` cannot run yet", "adding: --user root"]);
    expect(&lab, "migrate-v2 --yes", 3, &["denies access", "--user root"]);
    expect(&lab, &format!("migrate-v2 --prefix /app/ --yes {LOGIN}"), 0, &["/app: 3 keys, 2 hidden", "/app/empty"]);
    expect(&lab, &format!("migrate-v2 --drop --plan {LOGIN}"), 0, &["7 keys in v2 (4 without a v3 copy)"]);
    expect(
        &lab,
        &format!("migrate-v2 --yes {LOGIN}"),
        0,
        &["Copy 4 keys", "7 keys verified", "migrate-v2 --drop Details"],
    );
    expect(&lab, &format!("migrate-v2 --yes {LOGIN}"), 0, &["Nothing to copy"]);
    expect(&lab, &format!("migrate-v2 --drop --yes {LOGIN}"), 0, &["(0 without a v3 copy)"]);
    let backup = lab.newest_backup();
    assert!(!lab.problem_codes().contains(&"v2-data".to_owned()));
    expect(&lab, &upgrade(), 0, &["to etcd 3.6.16", "3 of 3 members up"]);

    for key in permanent {
        assert_eq!((v3_value(&lab, key).as_str(), granted_ttl(&lab, key)), ("v2-secret", None), "{key}");
    }
    for (key, ttl) in [("/jobs/long", 3600), ("/jobs/_hidden", 3600), ("/jobs/short", 1800)] {
        assert!((ttl / 2 + 1..=ttl).contains(&granted_ttl(&lab, key).unwrap()), "{key}");
    }
    expect(&lab, "migrate-v2 --drop --yes", 0, &["has no v2 data"]);
    writer.end(&lab);

    expect(&lab, &format!("downgrade --to 3.5 --binaries {} --yes", programs()), 0, &[]);
    expect(&lab, "settings set enable-v2=true --yes", 0, &[]);
    expect(&lab, &format!("recover --from-backup {backup} --yes"), 0, &["3 of 3 members up"]);
    assert!(v2(&lab, "GET", "keys/app/_b/c/_d").contains("v2-secret"));
}

#[test]
fn leftovers_block_an_upgrade_until_they_are_dropped() {
    let lab = Lab::up(&["--members", "1", "--etcd", "3.5.35", "--v2"]);
    v2(&lab, "PUT", "keys/_expired -d value=x -d ttl=1");
    wait_until("the key expires", || {
        lab.exec("etcd-1", "curl -s 127.0.0.1:2379/v2/keys/_expired").contains("not found")
    });
    expect(&lab, &upgrade().replace("--yes", "--plan"), 0, &[]);
    v2(&lab, "PUT", "keys/_job -d value=x");
    expect(&lab, &upgrade(), 3, &["has v2 data (/_job)"]);
    v2(&lab, "DELETE", "keys/_job");
    add_user(&lab, "app");
    for (command, code) in [(upgrade().as_str(), 3), ("health --no-ssh", 0)] {
        expect(&lab, command, code, &["v2 data (user app)"]);
    }
    expect(&lab, "backup", 0, &["lacks v2 users and roles"]);

    expect(&lab, "settings set enable-v2=false --yes", 0, &[]);
    expect(&lab, "health --timeout 30s", 0, &["may have v2 data (/_expired; user app)"]);
    for command in [upgrade().as_str(), "migrate-v2 --drop --yes"] {
        expect(&lab, command, 3, &["user app", "etcdops settings set enable-v2=true"]);
    }
    expect(&lab, "settings set enable-v2=true --yes", 0, &[]);
    expect(&lab, "migrate-v2 --drop --prefix /a --yes", 3, &["cannot be combined"]);
    run_with_answers(lab.bastion(), "migrate-v2 --drop", &[("Type", "lab")], 0);
    expect(&lab, "settings set enable-v2=false --yes", 0, &[]);
    expect(&lab, &upgrade(), 0, &["1 of 1 member"]);
}

#[test]
fn offline_backup_restores_dropped_data() {
    for version in ["3.5.35", "3.4.23", "3.3.25"] {
        let lab = Lab::up(&["--etcd", version, "--v2"]);
        let created: Value = serde_json::from_str(&v2(&lab, "PUT", "keys/_app/job -d value=old")).unwrap();
        // The results of these two requests depend on the index of the v2 store.
        v2(&lab, "PUT", &format!("keys/_app/job -d value=new -d prevIndex={}", created["node"]["modifiedIndex"]));
        v2(&lab, "POST", "keys/_app/queue -d value=first");
        enable_auth(&lab);
        let read_all = || v2(&lab, "GET", "keys/_app'?recursive=true&sorted=true'") + &v2(&lab, "GET", "auth/users");
        let before = read_all();

        let output = expect(&lab, &format!("migrate-v2 --drop --yes {LOGIN}"), 0, &["(2 without a v3 copy)"]);
        assert!(lab.exec("etcd-1", "curl -s 127.0.0.1:2379/v2/keys/_app").contains("Key not found"));
        assert!(!v2(&lab, "GET", "auth/users").contains("root"));
        let restore = format!("recover --from-backup {}", lab.newest_backup());
        assert!(output.contains(&restore), "{output}");
        expect(&lab, &format!("{restore} --yes"), 0, &[]);
        assert_eq!(read_all(), before, "{version}");
        assert!(v2(&lab, "GET", "auth/enable").contains("true"));
    }
}

/// A Raft snapshot stores invalid UTF-8 as U+FFFD, so a restart renames such a key on one member only.
#[test]
fn a_drop_deletes_the_keys_that_only_other_members_have() {
    let lab = Lab::up(&["--etcd", "3.5.35", "--v2", "--set", "ETCD_SNAPSHOT_COUNT=20"]);
    let has_key = |host: &str| lab.exec(host, "curl -fsS 127.0.0.1:2379/v2/keys").contains("caf");
    v2(&lab, "PUT", "keys/caf%E9/k -d value=x");
    v2(&lab, "PUT", "keys/filler/[1-30] -d value=x");
    expect(&lab, "migrate-v2 --drop --host etcd-1 --yes", 3, &["not UTF-8", "etcdops restart etcd-2 etcd-3"]);
    assert!(HOSTS.into_iter().all(has_key));

    // Only etcd-1 still has the original name, and loses the key.
    expect(&lab, "restart etcd-2 etcd-3 --yes", 0, &[]);
    v2(&lab, "DELETE", "keys/caf%E9?recursive=true");
    // Without a new Raft snapshot, the next restart would bring the key back.
    v2(&lab, "PUT", "keys/filler/[1-30] -d value=x");
    v2(&lab, "DELETE", "keys/filler?recursive=true");
    assert_eq!(HOSTS.map(has_key), [false, true, true]);

    expect(&lab, "migrate-v2 --drop --host etcd-1 --yes", 0, &["on etcd-2 and etcd-3", "The backup of etcd-1 lacks"]);
    assert_eq!(HOSTS.map(has_key), [false; 3]);
    expect(&lab, &upgrade().replace("--yes", "--plan"), 0, &[]);
}

#[test]
fn conflicts_and_oversized_values_are_reported_and_skipped_only_on_request() {
    let limits = ["--set", "ETCD_MAX_REQUEST_BYTES=20000", "--set", "ETCD_MAX_TXN_OPS=4"];
    let lab = Lab::up(&[&["--members", "1", "--etcd", "3.3.25"], &limits[..]].concat());
    v2(&lab, "PUT", "keys/a/[1-20] -d value=old");
    v2(&lab, "PUT", "keys/a/binary -d value=%FF");
    v2(&lab, "PUT", "keys/a/10-large -d value=$(printf %030000d 0)");
    lab.etcdctl(&["put", "/a/1", "new"]);
    expect(&lab, "migrate-v2 --prefix a --yes", 3, &["no v2 key starts with a", "(/a)"]);
    expect(&lab, "migrate-v2 --yes", 3, &["conflicting value for /a/1", "--partial"]);
    assert_eq!(count_v3_keys(&lab, "/a/"), 1);
    expect(
        &lab,
        "migrate-v2 --partial --yes",
        0,
        &["/a/1 (different in v3), /a/10-large (larger", "U+FFFD: /a/binary"],
    );
    assert_eq!((count_v3_keys(&lab, "/a/"), v3_value(&lab, "/a/1").as_str()), (21, "new"));
    expect(&lab, "migrate-v2 --drop --plan", 0, &["(1 without a v3 copy, 1 different in v3)"]);
    expect(&lab, "migrate-v2 --prefix /a/10 --yes", 1, &["/a/10-large (larger"]);
}

#[test]
fn a_v2_write_fails_the_run_and_a_killed_run_resumes() {
    let lab = Lab::up(&["--etcd", "3.5.35", "--v2", "--set", "ETCD_MAX_TXN_OPS=2"]);
    v2(&lab, "PUT", "keys/a/[1-4000] -Z -d value=old");
    let abandon = || expect(&lab, &format!("runs abandon {} --yes", run_id(lab.bastion())), 0, &[]);
    let cases: [(&[&str], &str, &str, &str); 3] = [
        (&["migrate-v2", "--yes"], "DELETE", "keys/a/4000", "deleted keys"),
        (&["migrate-v2", "--drop", "--yes"], "PUT", "keys/a/_late -d value=x", "wrote /a/_late"),
        (&["migrate-v2", "--drop", "--yes"], "PUT", r#"auth/roles/late --json '{"role":"late"}'"#, "wrote role late"),
    ];
    for (arguments, method, path, reason) in cases {
        kill_run(spawn_until_step(lab.bastion(), &[arguments, &["--host", "etcd-2"]].concat(), "fetch"));
        v2(&lab, method, path);
        let output = expect(&lab, "resume --yes", 1, &[reason, "etcdops runs abandon"]);
        assert!(!output.contains("etcdops resume"), "{output}");
        assert!(count_v3_keys(&lab, "/a/") == 0 && v2(&lab, "GET", "keys/a/1").contains("old"));
        abandon();
    }

    // The write arrives after its key was copied.
    let mut run = spawn_until_step(lab.bastion(), &["migrate-v2", "--yes"], "copy");
    wait_until("the first key is copied", || v3_value(&lab, "/a/1") == "old");
    while_paused(&run, || drop(v2(&lab, "PUT", "keys/a/1 -d value=new")));
    assert_eq!((run.wait().unwrap().code(), v3_value(&lab, "/a/1").as_str()), (Some(1), ""));
    abandon();

    lab.etcdctl(&["del", "--prefix", "/a/"]);
    let run = spawn_until_step(lab.bastion(), &["migrate-v2", "--yes"], "copy");
    wait_until("the first key is copied", || v3_value(&lab, "/a/1") == "new");
    kill_run(run);
    expect(&lab, "resume --yes", 0, &["4,000 keys verified"]);
    assert_eq!(count_v3_keys(&lab, "/a/"), 4000);
}

#[test]
fn a_v2_write_after_the_plan_stops_an_upgrade_before_3_6() {
    let lab = Lab::up(&["--members", "1", "--etcd", "3.5.35", "--v2"]);
    kill_run(spawn_until_step(lab.bastion(), &upgrade().split(' ').collect::<Vec<_>>(), "programs"));
    v2(&lab, "PUT", "keys/_late -d value=x");
    let output = expect(&lab, "resume --yes", 1, &["v2 data (/_late)"]);
    expect(&lab, "members", 0, &["3.5.35"]);

    let abandon = format!("runs abandon {}", run_id(lab.bastion()));
    for command in [&abandon, "restart etcd-1", "settings set enable-v2=true", "migrate-v2", "migrate-v2 --drop"] {
        assert!(output.contains(&format!("etcdops {command}")), "{output}");
        expect(&lab, &format!("{command} --yes"), 0, &[]);
    }
    expect(&lab, &upgrade(), 0, &[]);
    assert_eq!(v3_value(&lab, "/_late"), "x");
}
