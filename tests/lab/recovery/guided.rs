//! The commands that `recover` offers work, and lose only what they say.

use serde_json::Value;

use crate::support::lab::{Finished, Lab};
use crate::support::wait_until;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const DATA: &str = "/var/lib/etcd/default";

fn urls(hosts: &[&str]) -> String {
    let urls: Vec<String> = hosts.iter().map(|host| format!("http://{host}:2379")).collect();
    urls.join(",")
}

/// The number of keys that the members on these hosts report through a quorum.
fn keys(lab: &Lab, hosts: &[&str]) -> usize {
    let words = ["--endpoints", &urls(hosts), "get", "--prefix", "--keys-only", "key"];
    let listed = lab.etcdctl(&words);
    listed.lines().filter(|line| !line.is_empty()).count()
}

#[track_caller]
fn done(ended: &Finished) {
    assert_eq!(ended.code, Some(0), "{}{}", ended.stdout, ended.stderr);
}

fn document(lab: &Lab, words: &[&str]) -> Value {
    serde_json::from_str(&lab.etcdops(words).stdout).unwrap()
}

/// Everything that was said, in one line: it is wrapped for people.
fn flat(ended: &Finished) -> String {
    let message = format!("{} {}", ended.stdout, ended.stderr);
    message.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The cluster's ID, from a host's member.
fn cluster_id(lab: &Lab) -> String {
    let told = lab.etcdctl(&["--endpoints", &urls(&HOSTS[..1]), "endpoint", "status", "-w", "json"]);
    let told: Value = serde_json::from_str(&told).unwrap();
    told[0]["Status"]["header"]["cluster_id"].to_string()
}

fn lost(lab: &Lab) {
    wait_until("the quorum is lost", || matches!(lab.etcdops(&["health"]).code, Some(11 | 12)));
}

#[test]
fn offered_commands_work_and_lose_only_what_they_announce() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.5"]);
    for number in 0..20 {
        lab.etcdctl(&["put", &format!("key{number}"), "value"]);
    }
    // All are only stopped.
    for host in HOSTS {
        lab.exec(host, "systemctl stop --no-block etcd");
    }
    // The leader waits for a successor while all are stopping.
    wait_until("all are stopped", || {
        let state = |host: &str| lab.try_exec(host, "systemctl is-active etcd").stdout;
        HOSTS.iter().all(|host| state(host).trim() == "inactive")
    });
    lost(&lab);
    done(&lab.etcdops(&["recover", "--yes"]));
    assert_eq!(lab.etcdops(&["health"]).code, Some(0));
    assert_eq!(keys(&lab, &HOSTS), 20);

    // One copy is left: first it alone, then a backup of it, then all members restored from that.
    let before = cluster_id(&lab);
    for host in &HOSTS[1..] {
        lab.exec(host, &format!("systemctl stop etcd; mv {DATA} {DATA}.lost"));
    }
    lost(&lab);
    let shown = lab.etcdops(&["recover", "--force-new-cluster", "--then-restore", "--plan"]);
    assert!(shown.code == Some(0) && flat(&shown).contains("etcdops recover --from-backup --hosts etcd-"), "{shown:?}");
    let went = lab.etcdops(&["recover", "--force-new-cluster", "--then-restore", "--yes"]);
    done(&went);
    let message = flat(&went);
    for left in [
        "etcdops backup && etcdops recover --from-backup --hosts etcd-",
        "If it is interrupted, continue with: etcdops recover --from-backup 20",
    ] {
        assert!(message.contains(left), "no `{left}` in {message}");
    }
    assert_eq!(lab.etcdops(&["health"]).code, Some(0));
    assert_eq!(keys(&lab, &HOSTS), 20);
    assert_ne!(cluster_id(&lab), before, "the cluster is a new one");
    let raised = lab.etcdctl(&["put", "raised", "1", "-w", "json"]);
    let raised: Value = serde_json::from_str(&raised).unwrap();
    assert!(raised["header"]["revision"].as_u64() > Some(1_000_000_000), "{raised}");
    let runs = document(&lab, &["runs", "list", "-o", "json"]);
    let runs: Vec<&str> =
        runs["runs"].as_array().unwrap().iter().map(|run| run["runbook"].as_str().unwrap()).take(3).collect();
    assert_eq!(runs, ["recover-from-backup", "backup", "recover-from-survivor"]);

    // One host is gone for good, and the data of the others: the command that is printed says so for the operator.
    done(&lab.etcdops(&["backup", "--yes"]));
    lab.kill("etcd-3");
    for host in &HOSTS[..2] {
        lab.exec(host, &format!("systemctl stop etcd; find {DATA} -mindepth 1 -delete"));
    }
    lost(&lab);
    let unsaid = lab.etcdops(&["recover", "--from-backup", "--yes"]);
    assert!(unsaid.code == Some(3) && flat(&unsaid).contains("--dead etcd-3"), "{unsaid:?}");
    let offered = document(&lab, &["recover", "-o", "json"]);
    let choices = offered["choices"].as_array().unwrap();
    let backup = choices.iter().find(|choice| choice["way"] == "from-backup").unwrap();
    let command = backup["command"].as_str().unwrap();
    assert!(command.ends_with("--dead etcd-3"), "{command}");
    let words: Vec<&str> = command.split(' ').skip(1).chain(["--yes"]).collect();
    done(&lab.etcdops(&words));
    assert_eq!(keys(&lab, &HOSTS[..2]), 20);
    let message = flat(&lab.etcdops(&["health"]));
    assert!(message.contains("etcd-3 was declared dead in run"), "{message}");
}
