//! Members are added, removed, replaced, promoted and updated while a client writes, also during faults.

use std::fs;

use serde_json::Value;

use crate::support::lab::Lab;
use crate::support::membership::{
    assert_healthy_with, assert_retired, assert_start_timeout_restored, change, endpoint, members,
    print_workload_summary, wait_until_serving,
};
use crate::support::runs::{kill_at_record, kill_run, run_id, run_with_answers, spawn_until_step, while_paused};
use crate::support::wait_until;
use crate::support::writer::Writer;

/// The output of `runs show` for the newest run, on one line.
fn shown(lab: &Lab) -> String {
    let shown = lab.etcdops(&["runs", "show", &run_id(lab.bastion())]);
    let hints = shown.stderr.clone();
    let text = shown.expect_success() + &hints;
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Each of these; of those with `|` between them one.
#[track_caller]
fn tells(lab: &Lab, words: &[&str]) {
    let shown = shown(lab);
    for word in words {
        assert!(word.split('|').any(|one| shown.contains(one)), "{word}: {shown}");
    }
}

#[track_caller]
fn removed_first(progress: &str, old: &str, new: &str) {
    let (removed, added) = (progress.find(&format!("Removed {old}")), progress.find(&format!("Added {new}")));
    assert!(removed.is_some() && removed < added, "{progress}");
}

fn scheme(lab: &Lab) -> &'static str {
    if lab.dir().join("pki").exists() { "https" } else { "http" }
}

/// After etcd-3, whose host is silent, was replaced by etcd-4.
fn what_others_must_do_is_told(lab: &Lab, told: &str) {
    let servers = ["etcd-1", "etcd-2", "etcd-4"].map(|host| format!("{}://{host}:2379", scheme(lab)));
    let flat = told.split_whitespace().collect::<Vec<_>>().join(" ");
    let exactly = format!("--etcd-servers={}", servers.join(","));
    let ports = ["- etcd-3:2379 + etcd-4:2379", "- etcd-3:2380 + etcd-4:2380"];
    tells(lab, &[exactly.as_str(), ports[0], ports[1]]);
    for words in ["at etcd-4:2379 instead of etcd-3:2379", "fence it: etcdops remove-member etcd-3"] {
        assert!(flat.contains(words), "{words}: {told}");
    }
}

/// Everything that membership commands do, one after another, on one cluster.
fn all_changes(version: &str, options: &[&str]) {
    let up = [&["--members", "3", "--spare", "1", "--etcd", version], options].concat();
    let lab = Lab::up(&up);
    let learners = !version.starts_with("3.3");
    let inventory = lab.dir().join("etcdops.yaml");
    let text = fs::read_to_string(&inventory).unwrap();
    etcdops::base::files::replace(&inventory, text.replacen("clusters:", "# by hand\nclusters:", 1).as_bytes())
        .unwrap();
    lab.exec("etcd-4", "echo '# kept by hand' >>/etc/default/etcd");
    let writer = Writer::start(&lab, version, &["etcd-1", "etcd-2", "etcd-3", "etcd-4"]);

    // Dead, and its host with it: another host takes its place.
    lab.kill("etcd-3");
    wait_until_serving(&lab);
    let done = lab.etcdops(&["replace-member", "etcd-3", "--host", "etcd-4", "--write-inventory", "--yes"]);
    assert_eq!(done.code, Some(0), "{}{}", done.stdout, done.stderr);
    let backups = lab.etcdops(&["backups", "list", "-o", "json"]).expect_success();
    let backups: Value = serde_json::from_str(&backups).unwrap();
    assert_eq!(backups["backups"].as_array().map(Vec::len), Some(1), "a backup was taken first: {backups}");
    assert_healthy_with(&lab, &["etcd-1", "etcd-2", "etcd-4"]);
    removed_first(&done.stdout, "etcd-3", "etcd-4");
    what_others_must_do_is_told(&lab, &done.stdout);
    let text = fs::read_to_string(&inventory).unwrap();
    let endpoints = text.lines().find(|line| line.contains("endpoints:")).unwrap();
    assert!(text.starts_with("# by hand\n") && endpoints.contains("etcd-4") && !endpoints.contains("etcd-3"), "{text}");
    assert!(lab.exec("etcd-4", "cat /etc/default/etcd").contains("# kept by hand"));

    // The old host comes back: what it holds is put away, and etcd there cannot start.
    lab.start("etcd-3");
    change(&lab, &["remove-member", "etcd-3"]);
    assert_retired(&lab, "etcd-3");
    let again = change(&lab, &["remove-member", "etcd-3"]);
    assert!(again.stdout.contains("nothing to remove"), "{}", again.stdout);

    // Grown, and shrunk by a living member.
    change(&lab, &["add-member", "etcd-3"]);
    assert_healthy_with(&lab, &["etcd-1", "etcd-2", "etcd-3", "etcd-4"]);
    assert_start_timeout_restored(&lab, "etcd-3");
    let again = change(&lab, &["add-member", "etcd-3"]);
    assert!(again.stdout.contains("nothing to add"), "{}", again.stdout);
    change(&lab, &["remove-member", "etcd-4"]);
    assert_healthy_with(&lab, &["etcd-1", "etcd-2", "etcd-3"]);

    // A disk that was lost: replaced on its own host.
    lab.kill("etcd-2");
    lab.start("etcd-2");
    lab.exec(
        "etcd-2",
        "systemctl stop etcd; mkdir /var/lib/etcd/lost; mv /var/lib/etcd/default/member /var/lib/etcd/lost/",
    );
    wait_until_serving(&lab);
    change(&lab, &["replace-member", "etcd-2"]);
    assert_healthy_with(&lab, &["etcd-1", "etcd-2", "etcd-3"]);

    if learners {
        promoted(&lab);
    }
    let url = format!("{}://etcd-1:2390", scheme(&lab));
    change(&lab, &["update-member", "etcd-1", "--peer-url", &url]);
    assert!(members(&lab).iter().any(|(name, _, urls)| name == "etcd-1" && urls.contains(&url)));
    lab.etcdops(&["health"]).expect_success();
    let again = change(&lab, &["update-member", "etcd-1", "--peer-url", &url]);
    assert!(again.stdout.contains("nothing to do"), "{}", again.stdout);
    print_workload_summary(&format!("every change on etcd {version}"), writer.end(&lab));
}

/// A learner that was left behind by a killed run is made a voter, and taken out again.
fn promoted(lab: &Lab) {
    let add = ["add-member", "etcd-4", "--no-backup", "--yes"];
    kill_run(spawn_until_step(lab.bastion(), &add, "new/join/joined/sync"));
    let run = run_id(lab.bastion());
    lab.etcdops(&["runs", "abandon", &run, "--yes"]).expect_success();
    assert!(members(lab).iter().any(|(_, votes, _)| !votes), "{:?}", members(lab));
    // It has only just been started: until it answers, a plan is refused.
    wait_until("the learner answers", || lab.etcdops(&["promote-member", "etcd-4", "--plan"]).code == Some(0));
    let question = crate::support::terminal::PROCEED;
    run_with_answers(lab.bastion(), "promote-member etcd-4", &[(question, "n")], 4);
    assert!(members(lab).iter().any(|(_, votes, _)| !votes), "declined, and promoted");
    let promote = ["promote-member", "etcd-4", "--yes"];
    lab.etcdops(&promote).expect_success();
    assert_healthy_with(lab, &["etcd-1", "etcd-2", "etcd-3", "etcd-4"]);
    assert!(lab.etcdops(&promote).expect_success().contains("already a voter"));
    change(lab, &["remove-member", "etcd-4"]);
}

#[test]
fn every_change_succeeds_on_3_5() {
    all_changes("3.5.35", &["--tls", "--client-cert-auth", "--auth"]);
}

#[test]
fn every_change_succeeds_on_3_3_without_learners() {
    all_changes("3.3.25", &["--config", "dropin"]);
}

#[test]
fn every_change_succeeds_on_3_4() {
    all_changes("3.4.23", &["--tls"]);
}

#[test]
fn every_change_succeeds_on_an_older_3_5() {
    all_changes("3.5.16", &["--unit-in-etc", "--data-mount"]);
}

#[test]
fn every_change_succeeds_on_3_6() {
    all_changes("3.6.16", &["--tls", "--config", "dropin"]);
}

#[test]
fn every_change_succeeds_on_3_7() {
    all_changes("3.7.3", &["--tls", "--client-cert-auth", "--config", "args"]);
}

#[test]
fn member_is_replaced_while_two_of_five_are_down() {
    let lab = Lab::up(&["--members", "5", "--spare", "1", "--etcd", "3.6.16", "--tls"]);
    let hosts = ["etcd-1", "etcd-2", "etcd-3", "etcd-4", "etcd-5", "etcd-6"];
    let writer = Writer::start(&lab, "3.6.16", &hosts);
    for host in ["etcd-4", "etcd-5"] {
        lab.kill(host);
    }
    wait_until_serving(&lab);
    let done = change(&lab, &["replace-member", "etcd-5", "--host", "etcd-6"]);
    removed_first(&done.stdout, "etcd-5", "etcd-6");
    lab.start("etcd-4");
    wait_until("five are healthy", || lab.etcdops(&["health"]).code == Some(0));
    assert_healthy_with(&lab, &["etcd-1", "etcd-2", "etcd-3", "etcd-4", "etcd-6"]);
    change(&lab, &["remove-member", "etcd-1"]);
    assert_healthy_with(&lab, &["etcd-2", "etcd-3", "etcd-4", "etcd-6"]);
    print_workload_summary("five members", writer.end(&lab));
}

#[test]
fn killed_replacement_is_resumed() {
    let options = ["--members", "3", "--spare", "1", "--etcd", "3.5.35", "--tls", "--inventory", "smallest"];
    let lab = Lab::up(&options);
    let writer = Writer::start(&lab, "3.5.35", &["etcd-1", "etcd-2", "etcd-3", "etcd-4"]);
    let (mut old, mut new) = ("etcd-3", "etcd-4");
    let soak = crate::support::soak();
    let chosen: &[usize] = if soak { &[5, 9, 12, 15, 19, 22, 26, 31] } else { &[9, 15, 22, 26] };
    for &at in chosen {
        lab.exec(old, "systemctl stop etcd");
        let replace = ["replace-member", old, "--host", new, "--no-backup", "--yes"];
        kill_at_record(lab.bastion(), &replace, at);
        let resumed = lab.etcdops(&["resume", &run_id(lab.bastion()), "--yes"]);
        assert_eq!(resumed.code, Some(0), "killed at {at}: {}{}", resumed.stdout, resumed.stderr);
        let mut wanted = vec!["etcd-1", "etcd-2", new];
        wanted.sort_unstable();
        assert_healthy_with(&lab, &wanted);
        (old, new) = (new, old);
    }
    print_workload_summary("a replacement killed and resumed", writer.end(&lab));
}

#[test]
fn power_cut_stops_a_replacement_until_it_is_resumed() {
    let lab = Lab::up(&["--members", "3", "--spare", "1", "--etcd", "3.5.35"]);
    let writer = Writer::start(&lab, "3.5.35", &["etcd-1", "etcd-2", "etcd-3", "etcd-4"]);
    lab.kill("etcd-3");
    wait_until_serving(&lab);
    let replace = ["replace-member", "etcd-3", "--host", "etcd-4", "--no-backup", "--yes"];
    let mut child = spawn_until_step(lab.bastion(), &replace, "join/joined/write");
    while_paused(&child, || lab.kill("etcd-4"));
    let code = child.wait().unwrap().code();
    assert!(matches!(code, Some(1 | 6)), "{code:?}");
    lab.etcdctl(&["--endpoints", &endpoint(&lab, "etcd-1"), "put", "still", "served"]);
    lab.start("etcd-4");
    lab.etcdops(&["resume", &run_id(lab.bastion()), "--yes"]).expect_success();
    assert_healthy_with(&lab, &["etcd-1", "etcd-2", "etcd-4"]);

    // Another member falls while one is being replaced: nothing is changed beyond that moment.
    lab.start("etcd-3");
    change(&lab, &["remove-member", "etcd-3"]);
    let replace = ["replace-member", "etcd-4", "--host", "etcd-3", "--no-backup", "--yes"];
    let mut child = spawn_until_step(lab.bastion(), &replace, "join/joined/start");
    while_paused(&child, || lab.kill("etcd-2"));
    let code = child.wait().unwrap().code();
    assert!(matches!(code, Some(1 | 6)), "{code:?}");
    let listed = lab.etcdctl(&["--endpoints", &endpoint(&lab, "etcd-1"), "member", "list"]);
    assert!(listed.contains("etcd-4"), "the old one is not removed while another is down: {listed}");
    tells(
        &lab,
        &[
            // Whichever step it was about to begin.
            "a safety check failed before this step: 2 healthy voters, the plan expects at least 3",
            "etcdops resume",
        ],
    );
    lab.start("etcd-2");
    wait_until("three are healthy again", || {
        let health = lab.etcdops(&["health", "-o", "json"]).stdout;
        serde_json::from_str::<Value>(&health).is_ok_and(|health| health["quorum"]["healthy"].as_u64() >= Some(3))
    });
    lab.etcdops(&["resume", &run_id(lab.bastion()), "--yes"]).expect_success();
    assert_healthy_with(&lab, &["etcd-1", "etcd-2", "etcd-3"]);
    print_workload_summary("power cuts in the middle", writer.end(&lab));
}

/// A change that a test makes to a host.
type Hand = fn(&Lab, &str);

#[test]
fn failure_of_the_new_host_is_reported_and_the_run_resumes() {
    let lab = Lab::up(&["--members", "3", "--spare", "1", "--etcd", "3.5.35", "--disk-mb", "700"]);
    // The first failing call depends on the speed of the machine; each one reports its cause.
    let misfortunes: [(&str, Hand, Hand, &[&str]); 3] = [
        (
            "the disk is full",
            |lab, host| lab.fill(host),
            |lab, host| lab.unfill(host),
            &["hint: free disk space on etcd-4|hint: on etcd-4: free disk space"],
        ),
        (
            "sudo refuses",
            // A shell that is already root continues: it ends with its login.
            |lab, host| drop(lab.exec(host, "mv /etc/sudoers.d /etc/sudoers.gone && pkill -KILL -u ops sshd")),
            |lab, host| drop(lab.exec(host, "mv /etc/sudoers.gone /etc/sudoers.d")),
            &["sudo password", "then run: etcdops resume|continue with: etcdops resume"],
        ),
        (
            "the bastion is cut off",
            |lab, host| lab.cut(host, &["--from", "bastion"]),
            |lab, host| lab.heal(host),
            &[
                "ssh: Connection timed out|ssh: connect to host",
                "hint: fix the cause, then run: etcdops resume|hint: check the power and network of etcd-4",
            ],
        ),
    ];
    let (mut old, mut new) = ("etcd-3", "etcd-4");
    for (what, befalls, is_put_right, words) in misfortunes {
        lab.exec(old, "systemctl stop etcd");
        let replace = ["replace-member", old, "--host", new, "--no-backup", "--yes"];
        let mut child = spawn_until_step(lab.bastion(), &replace, "join/joined/add");
        while_paused(&child, || befalls(&lab, new));
        let code = child.wait().unwrap().code();
        assert!(matches!(code, Some(1 | 6)), "{what}: {code:?}");
        tells(&lab, words);
        is_put_right(&lab, new);
        let resumed = lab.etcdops(&["resume", &run_id(lab.bastion()), "--yes"]);
        assert_eq!(resumed.code, Some(0), "{what}: {}{}", resumed.stdout, resumed.stderr);
        let mut wanted = vec!["etcd-1", "etcd-2", new];
        wanted.sort_unstable();
        assert_healthy_with(&lab, &wanted);
        (old, new) = (new, old);
    }
}
