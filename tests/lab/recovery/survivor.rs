//! Recovery from a survivor on real hosts: which copy is chosen, what is refused, and that no old member joins or splits the cluster.
//!
//! Scenarios are functions that follow each other on one lab, to save boots.

use serde_json::Value;

use crate::support::lab::{Finished, Lab};
use crate::support::runs::{journal, kill_run, run_id, spawn_until_step};
use crate::support::{soak, wait_until};

const DATA: &str = "/var/lib/etcd/default";
const THREE: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

fn put(lab: &Lab, name: &str, count: usize) {
    for number in 0..count {
        lab.etcdctl(&["put", &format!("{name}{number}"), "value"]);
    }
}

/// The number of keys with this prefix that the members report through a quorum.
fn keys(lab: &Lab, hosts: &[&str], name: &str) -> usize {
    let listed = lab.etcdctl(&["--endpoints", &urls(lab, hosts), "get", "--prefix", "--keys-only", name]);
    listed.lines().filter(|line| !line.is_empty()).count()
}

fn urls(lab: &Lab, hosts: &[&str]) -> String {
    let scheme = if lab.dir().join("pki").exists() { "https" } else { "http" };
    let urls: Vec<String> = hosts.iter().map(|host| format!("{scheme}://{host}:2379")).collect();
    urls.join(",")
}

/// The output in one line: it is wrapped for people.
fn flat(ended: &Finished) -> String {
    let message = format!("{} {}", ended.stdout, ended.stderr);
    message.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn refused(ended: &Finished, words: &[&str]) {
    let message = flat(ended);
    assert_eq!(ended.code, Some(3), "{message}");
    for word in words.iter().chain(&["nothing was changed"]) {
        assert!(message.contains(word), "{word}\n{}{}", ended.stdout, ended.stderr);
    }
}

/// The view of `recover` on a host's copy.
fn copy(lab: &Lab, host: &str) -> Value {
    let looked = lab.etcdops(&["recover", "-o", "json"]);
    let document: Value = serde_json::from_str(&looked.stdout).unwrap();
    let copies = document["copies"].as_array().unwrap();
    copies.iter().find(|copy| copy["host"] == host).unwrap().clone()
}

/// Names of the members that a host's member lists.
fn members(lab: &Lab, through: &str) -> Vec<String> {
    let listed = lab.etcdctl(&["--endpoints", &urls(lab, &[through]), "member", "list", "-w", "simple"]);
    let mut names: Vec<String> = listed.lines().filter_map(|line| Some(line.split(", ").nth(2)?.to_owned())).collect();
    names.sort();
    names
}

/// Recovers from the newest copy, without these hosts.
#[track_caller]
fn recover_without(lab: &Lab, dead: &[&str]) -> String {
    let mut arguments = vec!["recover", "--force-new-cluster", "--yes"];
    arguments.extend(dead.iter().flat_map(|host| ["--dead", host]));
    done(&lab.etcdops(&arguments))
}

/// Switches on a host that was declared dead, and adds it as a new member.
#[track_caller]
fn rejoin(lab: &Lab, host: &str) {
    lab.start(host);
    lab.exec(host, "systemctl stop etcd");
    done(&lab.etcdops(&["add-member", host, "--yes"]));
    assert_ne!(old_data(lab, host), "", "the old data of {host} is kept");
}

#[track_caller]
fn healthy(lab: &Lab, hosts: &[&str]) {
    let verdict = || {
        let health = lab.etcdops(&["health", "-o", "json"]);
        let document: Value = serde_json::from_str(&health.stdout).unwrap();
        document["verdict"].clone()
    };
    // A leader of 3.3 waits 7 s for reads that it asked a member about which had not started.
    if lab.exec(hosts[0], "etcd --version").contains("etcd Version: 3.3.") {
        wait_until("all is healthy", || verdict() == "healthy");
    }
    assert_eq!(verdict(), "healthy");
    for host in hosts {
        assert_eq!(members(lab, host), hosts, "as {host} lists them");
        let left = lab.exec(host, "find /var/lib/etcdops -type f -size +1M");
        assert_eq!(left, "", "copies of the database fill the disk that {host} lives on");
    }
    equal(lab, hosts);
}

/// The same keys and values on every member.
#[track_caller]
fn equal(lab: &Lab, hosts: &[&str]) {
    let hashes: Vec<String> = hosts
        .iter()
        .map(|host| {
            let told = lab.etcdctl(&["--endpoints", &urls(lab, &[host]), "endpoint", "hashkv", "-w", "json"]);
            let told: Value = serde_json::from_str(&told).unwrap();
            told[0]["HashKV"]["hash"].to_string()
        })
        .collect();
    assert!(hashes.windows(2).all(|pair| pair[0] == pair[1]), "{hashes:?}");
}

/// An old member that was switched on: it takes no write, and the cluster stays what it is.
#[track_caller]
fn cannot_join(lab: &Lab, stale: &str, cluster: &[&str]) {
    // It has started with its data and tried to become leader, or was informed of its removal.
    let tried = "starting a new election|member has been permanently removed";
    wait_until("the old member has tried", || {
        let log = format!("journalctl -b -u etcd -o cat | grep -cE '{tried}'; true");
        lab.exec(stale, &log).trim() != "0"
    });
    for _ in 0..3 {
        let put = lab.try_etcdctl(&["--endpoints", &urls(lab, &[stale]), "--command-timeout=2s", "put", "stale", "1"]);
        assert_ne!(put.code, Some(0), "{stale} takes writes");
    }
    for host in cluster {
        assert_eq!(members(lab, host), cluster, "as {host} lists them");
    }
    assert_eq!(lab.etcdctl(&["--endpoints", &urls(lab, cluster), "get", "stale", "--print-value-only"]), "");
}

/// Power cuts; returns when what is left has noticed that it has no leader.
fn cut_power(lab: &Lab, hosts: &[&str]) {
    for host in hosts {
        lab.kill(host);
    }
    wait_until("the quorum is lost", || matches!(lab.etcdops(&["health"]).code, Some(11 | 12)));
}

fn old_data(lab: &Lab, host: &str) -> String {
    lab.exec(host, &format!("ls -d {DATA}.etcdops-*/member {DATA}/*.etcdops-*/member 2>/dev/null; true"))
}

#[track_caller]
fn done(ended: &Finished) -> String {
    assert_eq!(ended.code, Some(0), "{}{}", ended.stdout, ended.stderr);
    flat(ended)
}

/// Two of five are left: one is behind, and was isolated for so long that its term is the highest. The other one is chosen, and old members
/// that are switched on during and after it neither join nor split the cluster.
fn the_newer_of_two_survivors_is_taken_and_old_members_stay_out(lab: &Lab) {
    put(lab, "early", 5);
    lab.exec("etcd-1", "systemctl stop etcd");
    put(lab, "late", 5);
    for host in ["etcd-3", "etcd-4", "etcd-5"] {
        lab.kill(host);
    }
    lab.exec("etcd-2", "systemctl stop etcd");
    lab.exec("etcd-1", "systemctl start --no-block etcd");
    wait_until("etcd-1 stood alone for a while", || {
        copy(lab, "etcd-1")["term"].as_u64() > copy(lab, "etcd-2")["term"].as_u64().map(|term| term + 2)
    });

    let gone = ["--dead", "etcd-3", "--dead", "etcd-4", "--dead", "etcd-5"];
    let from = |host: &'static str, dead: &[&'static str]| {
        let survivor: &[&str] = if host.is_empty() { &[] } else { &[host] };
        [&["recover", "--force-new-cluster"], survivor, &["--yes"], dead].concat()
    };
    // The copy that is behind, whatever its term; without a word on the dead; one of them being alive.
    refused(&lab.etcdops(&from("etcd-1", &gone)), &["the data on etcd-2 is newer"]);
    refused(&lab.etcdops(&from("etcd-2", &gone[..4])), &["etcd-5 cannot be read and may be newer", "--dead etcd-5"]);
    lab.start("etcd-5");
    refused(&lab.etcdops(&from("", &gone)), &["etcd-5 is not dead"]);
    // From here nothing of it answers; another host still reaches it.
    lab.cut("etcd-5", &["--from", "bastion"]);
    refused(&lab.etcdops(&from("", &gone)), &["etcd-5 is not dead", "asked from etcd-"]);
    lab.kill("etcd-5");

    // etcd-4 is switched on while the others already grow: it is none of theirs any more.
    let mut run = spawn_until_step(lab.bastion(), &from("", &gone), "frozen/grow[etcd-1]/join/joined/start");
    lab.start("etcd-4");
    let ended = run.wait().unwrap();
    let shown = lab.etcdops(&["runs", "show", &run_id(lab.bastion())]);
    assert_eq!(ended.code(), Some(0), "{}{}", shown.stdout, shown.stderr);
    healthy(lab, &["etcd-1", "etcd-2"]);
    assert_eq!((keys(lab, &["etcd-1"], "early"), keys(lab, &["etcd-2"], "late")), (5, 5));
    cannot_join(lab, "etcd-4", &["etcd-1", "etcd-2"]);
    assert_ne!(old_data(lab, "etcd-1"), "", "the old data of etcd-1 is kept");

    // One comes back as a new member, with its old data next to the new.
    lab.start("etcd-3");
    cannot_join(lab, "etcd-3", &["etcd-1", "etcd-2"]);
    lab.exec("etcd-3", "systemctl stop etcd");
    done(&lab.etcdops(&["add-member", "etcd-3", "--yes"]));
    healthy(lab, &["etcd-1", "etcd-2", "etcd-3"]);
    assert_ne!(old_data(lab, "etcd-3"), "", "the old data of etcd-3 is kept");
    assert_eq!(keys(lab, &["etcd-3"], "late"), 5);
}

/// A peer URL that only its own host can reach, and a learner that was never started: the remains of an old manual recovery. It needs the
/// members etcd-1 to etcd-3, and etcd-4 as a spare host.
fn a_peer_url_of_localhost_is_corrected_and_learners_are_removed(lab: &Lab) {
    put(lab, "entry", 10);
    let add = ["member", "add", "etcd-4", "--learner", "--peer-urls", "http://etcd-4:2380"];
    // etcd wants its members connected for five seconds first.
    wait_until("a learner is added", || lab.try_etcdctl(&add).code == Some(0));
    let listed = lab.etcdctl(&["member", "list", "-w", "simple"]);
    let id = listed.lines().find(|line| line.contains(", etcd-1, ")).unwrap().split(',').next().unwrap();
    lab.etcdctl(&["member", "update", id, "--peer-urls", "http://localhost:2380"]);
    wait_until("etcd-1 knows it", || {
        let told = lab.etcdctl(&["--endpoints", &urls(lab, &["etcd-1"]), "member", "list"]);
        told.contains("localhost")
    });
    cut_power(lab, &["etcd-2", "etcd-3"]);
    recover_without(lab, &["etcd-2", "etcd-3"]);
    let listed = lab.etcdctl(&["--endpoints", &urls(lab, &["etcd-1"]), "member", "list", "-w", "simple"]);
    assert!(!listed.contains("localhost") && !listed.contains(", true"), "{listed}");
    rejoin(lab, "etcd-2");
    done(&lab.etcdops(&["health"]));
    assert_eq!(keys(lab, &["etcd-2"], "entry"), 10);
}

/// The first three of five hosts are permanently lost. The other two become the cluster, and etcd-1 joins them later.
fn two_of_five_become_three(lab: &Lab) {
    put(lab, "five", 10);
    cut_power(lab, &THREE);
    recover_without(lab, &THREE);
    healthy(lab, &["etcd-4", "etcd-5"]);
    assert_eq!(keys(lab, &["etcd-5"], "five"), 10);
    rejoin(lab, "etcd-1");
}

/// The last two of these three members are permanently lost. Later both come back with old data, and join again.
fn one_of_three_becomes_three(lab: &Lab, members: [&str; 3]) {
    let (survivor, lost) = (members[0], &members[1..]);
    put(lab, "three", 10);
    // Since 3.5 an override, next to which the one of the forced start is needed.
    done(&lab.etcdops(&["debug-log", "on", survivor, "--yes"]));
    cut_power(lab, lost);
    let message = recover_without(lab, lost);
    for words in ["off the network", lost[0], lost[1]] {
        assert!(message.contains(words), "{words}\n{message}");
    }
    healthy(lab, &[survivor]);
    assert_eq!(keys(lab, &[survivor], "three"), 10);
    for size in 2..=3 {
        rejoin(lab, members[size - 1]);
        healthy(lab, &members[..size]);
    }
    assert_eq!(keys(lab, &members[2..], "three"), 10);
}

/// Kills a recovery once the step has started its change. The start of the step would be too early, because its guards
/// run first.
fn kill_recovery_in_step(lab: &Lab, step: &str) {
    let mut run = spawn_until_step(lab.bastion(), &["recover", "--force-new-cluster", "--yes"], step);
    let path = journal(lab.bastion()).unwrap();
    let end_of_step = format!("{step}\"");

    wait_until(&format!("{step} starts its change"), || {
        assert!(run.try_wait().unwrap().is_none(), "the run exited without a change in {step}");
        let records = std::fs::read_to_string(&path).unwrap();
        records.lines().any(|record| record.contains("\"call-started\"") && record.contains(&end_of_step))
    });
    kill_run(run);
}

/// Only etcd-1 keeps its data. The run is killed in each of these steps, is resumed, and reaches three members.
fn a_killed_recovery_is_resumed_to_the_same_end(lab: &Lab, steps: &[&str]) {
    put(lab, "killed", 10);
    for (round, at) in steps.iter().enumerate() {
        for host in ["etcd-2", "etcd-3"] {
            lab.exec(host, &format!("systemctl stop etcd && mv {DATA} {DATA}.lost{round}"));
        }
        // The one that is left notices after an election time-out.
        wait_until("quorum is lost", || {
            let plan = lab.etcdops(&["recover", "--force-new-cluster", "--plan"]);
            plan.code == Some(0)
        });
        kill_recovery_in_step(lab, at);
        let resumed = lab.etcdops(&["resume", &run_id(lab.bastion()), "--yes"]);
        assert_eq!(resumed.code, Some(0), "killed at {at}\n{}{}", resumed.stdout, resumed.stderr);
        healthy(lab, &THREE);
        assert_eq!(keys(lab, &["etcd-3"], "killed"), 10, "killed at {at}");
        let left = lab.exec("etcd-1", "ls /var/lib/etcdops/*.run /var/lib/etcdops/*.fenced 2>/dev/null; true");
        assert_eq!(left, "", "neither a marker nor a fence stays");
    }
}

/// Boots a lab of this size, and prints its options for the report of a failure.
fn lab_of(members: &str, options: &[&str]) -> Lab {
    println!("{members} members, {options:?}");
    Lab::up(&[&["--members", members], options].concat())
}

/// In etcd 3.4 an isolated member raises its term, because pre-vote is off, and a forced start keeps learners.
#[test]
fn stale_members_and_learners_stay_out_on_3_4() {
    let lab = lab_of("5", &["--etcd", "3.4"]);
    the_newer_of_two_survivors_is_taken_and_old_members_stay_out(&lab);
    lab.exec("etcd-4", &format!("systemctl stop etcd && rm -r {DATA}"));
    a_peer_url_of_localhost_is_corrected_and_learners_are_removed(&lab);
}

#[test]
fn survivor_recovers_on_3_3_even_if_the_run_is_killed() {
    let lab = lab_of("3", &["--etcd", "3.3"]);
    a_killed_recovery_is_resumed_to_the_same_end(&lab, &["alone/forced/give-back"]);
    one_of_three_becomes_three(&lab, THREE);
}

/// The raised revision is only in the survivor's database. The second recovery loses nothing, and raises nothing.
#[test]
fn new_members_get_a_revision_that_a_killed_recovery_has_raised() {
    let lab = lab_of("3", &[]);
    put(&lab, "kept", 5);
    for host in ["etcd-2", "etcd-3"] {
        lab.exec(host, &format!("systemctl stop etcd && mv {DATA} /var/away"));
    }
    wait_until("quorum is lost", || lab.etcdops(&["recover", "--force-new-cluster", "--plan"]).code == Some(0));
    kill_recovery_in_step(&lab, "alone/forced/hold");
    for host in ["etcd-2", "etcd-3"] {
        lab.exec(host, &format!("mv -T /var/away {DATA}"));
    }

    let output = done(&lab.etcdops(&["recover", "--full", "--yes"]));

    assert!(output.contains("Data loss none"), "{output}");
    equal(&lab, &THREE);
    assert_eq!(keys(&lab, &["etcd-3"], "kept"), 5);
    assert!(copy(&lab, "etcd-3")["revision"].as_u64().unwrap() > 1_000_000_000);
}

fn five_members_recover_twice(options: &[&str]) {
    let lab = lab_of("5", options);
    two_of_five_become_three(&lab);
    one_of_three_becomes_three(&lab, ["etcd-1", "etcd-4", "etcd-5"]);
}

#[test]
fn five_members_recover_twice_on_3_7() {
    five_members_recover_twice(&["--etcd", "3.7", "--tls", "--auth", "--config", "file"]);
}

#[test]
fn five_members_recover_twice_on_3_5() {
    five_members_recover_twice(&["--etcd", "3.5", "--tls", "--client-cert-auth", "--auth"]);
}

#[test]
fn five_members_recover_twice_on_3_6() {
    five_members_recover_twice(&["--etcd", "3.6", "--unit-in-etc", "--data-mount"]);
}

#[test]
fn single_survivor_grows_back_to_three_on_3_4() {
    one_of_three_becomes_three(&lab_of("3", &["--etcd", "3.4", "--tls"]), THREE);
}

#[test]
fn single_survivor_grows_back_to_three_on_3_6() {
    one_of_three_becomes_three(&lab_of("3", &["--etcd", "3.6", "--auth", "--config", "dropin"]), THREE);
}

/// The simulation kills the run at every record, so two steps are enough outside `make soak`.
#[test]
fn a_recovery_is_resumed_after_a_kill() {
    let mut steps = vec!["alone/forced/start", "grow[etcd-2]/join/joined/add"];
    if soak() {
        steps.extend([
            "old/stop",
            "clients/archive",
            "alone/forced/hold",
            "alone/forced/give-back",
            "alone/unforced/restart",
            "grow[etcd-2]/join/joined/promote",
        ]);
    }

    let lab = lab_of("3", &["--etcd", "3.5", "--tls"]);
    a_killed_recovery_is_resumed_to_the_same_end(&lab, &steps);
}
