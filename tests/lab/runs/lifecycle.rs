//! Runs on real hosts: killed and resumed, two operators, another bastion, Ctrl-C, a cut, a secret.

use std::fs;
use std::io::Write as _;
use std::process::Child;

use rustix::process::Signal;
use serde_json::Value;

use crate::support::lab::{Finished, Lab};
use crate::support::runs::{
    journal, kill_at_record, kill_points, records, run_id, signal, signal_at_record, spawn_run,
};
use crate::support::{soak, wait_until};

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

fn log_levels(lab: &Lab) -> Vec<String> {
    let level = "tr '\\0' '\\n' </proc/$(systemctl show -P MainPID etcd)/environ | sed -n 's/^ETCD_LOG_LEVEL=//p'";
    HOSTS.iter().map(|host| lab.exec(host, level).trim().to_owned()).collect()
}

fn ours_under_run(lab: &Lab) -> String {
    let find = "find /run/systemd/system /run/etcdops -name '*debug-log*' 2>/dev/null; true";
    HOSTS.iter().map(|host| lab.exec(host, find)).collect()
}

fn markers(lab: &Lab) -> String {
    HOSTS.iter().map(|host| lab.exec(host, "ls /var/lib/etcdops/*.run 2>/dev/null; true")).collect()
}

#[test]
fn debug_log_resumes_after_a_kill_at_any_record() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.5", "--tls", "--client-cert-auth"]);
    lab.etcdctl(&["put", "kept", "yes"]);
    for at in kill_points(60, &[9, 31]) {
        for (words, level) in [(["debug-log", "on"], "debug"), (["debug-log", "off"], "")] {
            wait_until("all are well", || lab.etcdops(&["health"]).code == Some(0));
            let arguments = [words.as_slice(), &["--yes", "--timeout", "30s"]].concat();
            let code = signal_at_record(lab.bastion(), &arguments, at, Signal::KILL);
            // All points are more than the shorter one of the two has.
            let has_fewer = soak() && records(lab.bastion()) < at;
            assert!(code.is_none() || has_fewer, "{words:?} was over before it was killed at {at}");
            let resumed = lab.etcdops(&["resume", &run_id(lab.bastion()), "--yes"]);
            assert_eq!(resumed.code, Some(0), "{words:?} killed at {at}:\n{}{}", resumed.stdout, resumed.stderr);
            assert_eq!(log_levels(&lab), [level; 3], "{words:?} killed at {at}");
            assert_eq!(ours_under_run(&lab).is_empty(), level.is_empty(), "{}", ours_under_run(&lab));
            assert_eq!(markers(&lab), "", "{words:?} killed at {at}");
        }
    }
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "kept"]), "yes\n");
    lab.etcdops(&["health"]).expect_success();
}

#[test]
fn unfinished_run_locks_the_cluster_and_another_bastion_resumes_it() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.5"]);
    let other = lab.other_bastion("other");
    let restart = ["restart", "etcd-1", "etcd-2", "etcd-3", "--yes"];
    kill_at_record(lab.bastion(), &restart, 6);
    let run = run_id(lab.bastion());

    let refused = other.etcdops(&["restart", "etcd-1", "--yes"]);
    assert_eq!(refused.code, Some(3), "{}", refused.stderr);
    assert!(refused.stderr.contains(&run), "the other run is named: {}", refused.stderr);
    let words = refused.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.contains(&format!("etcdops resume {run} --from etcd-1")), "{words}");

    // The host's marker names the run.
    let adopted = other.etcdops(&["resume", "--from", "etcd-2", "--yes"]);
    assert_eq!(adopted.code, Some(0), "{}{}", adopted.stdout, adopted.stderr);
    assert_eq!(markers(&lab), "");
    let none = other.etcdops(&["resume", "--from", "etcd-2", "--yes"]);
    assert!(none.code == Some(2) && none.stderr.contains("no unfinished run has locked"), "{none:#?}");
    // The first bastion learns of its end.
    wait_until("the list has the run as done", || {
        let runs = lab.etcdops(&["runs", "list", "-o", "json"]).expect_success();
        let runs: Value = serde_json::from_str(&runs).unwrap();
        assert_eq!(runs["runs"][0]["id"], run.as_str());
        runs["runs"][0]["state"] == "done"
    });
    let again = lab.etcdops(&["resume", &run]);
    assert!(again.code == Some(0) && again.stderr.contains("is already done"), "{again:#?}");
    let alone = lab.bastion().etcdops(&["restart", "etcd-1", "--yes"]);
    assert_eq!(alone.code, Some(0), "{}", alone.stderr);

    // Killed after a change: its resume comes before every other cure, as typed on this machine.
    wait_until("all are well", || lab.etcdops(&["health"]).code == Some(0));
    kill_at_record(lab.bastion(), &restart, 10);
    let resume = format!("etcdops resume {}", run_id(lab.bastion()));
    let health = lab.etcdops(&["health"]).stdout;
    let first = health.lines().find_map(|line| line.find("etcdops ").map(|at| &line[at..]));
    assert_eq!(first, Some(resume.as_str()), "{health}");
    let blocked = lab.etcdops(&["restart", "etcd-1", "--yes"]);
    let words = blocked.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(blocked.code == Some(3) && words.contains(&format!("hint: {resume} ")), "{words}");
    assert!(words.contains("That run is unfinished"), "{words}");
    lab.etcdops(&["resume", "--yes"]).expect_success();

    let children: Vec<Child> = [lab.bastion(), &other].map(|bastion| spawn_run(bastion, &restart)).into();
    let mut codes: Vec<Option<i32>> = children.into_iter().map(|mut child| child.wait().unwrap().code()).collect();
    codes.sort_unstable();
    assert_eq!(codes, [Some(0), Some(3)], "exactly one of two goes on");
    lab.etcdops(&["health"]).expect_success();
}

#[test]
fn sigint_and_sighup_leave_a_resumable_run() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.4"]);
    let restart = ["restart", "etcd-1", "etcd-2", "etcd-3", "--yes"];
    let mut child = spawn_run(lab.bastion(), &restart);
    wait_until("a change has begun", || {
        journal(lab.bastion())
            .and_then(|path| fs::read_to_string(path).ok())
            .is_some_and(|text| text.contains("call-started"))
    });
    signal(&child, Signal::INT);
    assert_eq!(child.wait().unwrap().code(), Some(5), "once: after this call");
    // If that call moved the leader, others may not know the new one yet.
    wait_until("all members are well", || lab.etcdops(&["health"]).code == Some(0));
    lab.etcdops(&["resume", "--yes"]).expect_success();

    let mut child = spawn_run(lab.bastion(), &restart);
    wait_until("a change has begun", || {
        journal(lab.bastion())
            .and_then(|path| fs::read_to_string(path).ok())
            .is_some_and(|text| text.lines().last().is_some_and(|line| line.contains("call-started")))
    });
    signal(&child, Signal::INT);
    wait_until("the first Ctrl-C is taken", || {
        signal(&child, Signal::INT);
        child.try_wait().unwrap().is_some()
    });
    assert_eq!(child.wait().unwrap().code(), Some(6), "twice: now, in doubt");
    lab.etcdops(&["resume", "--yes"]).expect_success();

    let mut child = spawn_run(lab.bastion(), &restart);
    wait_until("a change has begun", || {
        journal(lab.bastion())
            .and_then(|path| fs::read_to_string(path).ok())
            .is_some_and(|text| text.lines().last().is_some_and(|line| line.contains("call-started")))
    });
    signal(&child, Signal::HUP);
    assert_eq!(child.wait().unwrap().code(), Some(5), "a terminal that goes away: after this call");
    lab.etcdops(&["resume", "--yes"]).expect_success();
    lab.etcdops(&["health"]).expect_success();
    assert_eq!(markers(&lab), "");
}

/// Takes until it is let go, and says how often it was begun.
const SLOW: &str = "\
title: Something slow
steps:
  - id: slow
    hosts: etcd-2
    do: {host.run: {script: 'echo x >>/root/ran; until [ -e /root/go ]; do sleep 0.1; done'}}
    timeout: 20s
    within: 4m
";

#[test]
fn cut_connection_neither_stops_nor_repeats_a_step() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.5"]);
    let home = lab.bastion().home();
    let runbook = home.join("slow.yaml");
    let message = home.join("said");
    fs::File::create(&runbook).and_then(|mut file| file.write_all(SLOW.as_bytes())).unwrap();
    let mut command = lab.bastion().etcdops_command(&["run", runbook.to_str().unwrap(), "--yes", "-o", "json"]);
    let mut child = command.stdout(fs::File::create(&message).unwrap()).spawn().unwrap();
    let ran = || lab.try_exec("etcd-2", "cat /root/ran").stdout;
    wait_until("it has begun", || !ran().is_empty());
    lab.cut("etcd-2", &["--from", "bastion"]);
    let heard = || fs::read_to_string(&message).unwrap();
    let before = heard().len();
    wait_until("the loss is noticed", || heard()[before..].contains("\"waiting\""));
    assert_eq!(child.try_wait().unwrap(), None, "it waits for the host");
    lab.heal("etcd-2");
    lab.exec("etcd-2", "touch /root/go");
    let code = child.wait().unwrap().code();
    assert_eq!(code, Some(0), "{}", heard());
    assert_eq!(ran(), "x\n", "begun once");
    assert_eq!(markers(&lab), "");
}

/// A run whose output holds etcd's password.
const TELLTALE: &str = "\
title: Say what must not be said
steps:
  - {id: look, hosts: etcd-1, do: {host.run: {script: 'cat /root/secret; cat /root/secret >&2', risk: look}}}
  - {id: change, hosts: etcd-1, do: {host.run: {script: 'cat /root/secret; cat /root/secret >&2'}}}
  - {id: fails, hosts: etcd-1, do: {host.run: {script: 'cat /root/secret >&2; exit 3', risk: look}}}
";

#[test]
fn password_in_the_output_of_a_host_is_redacted() {
    let lab = Lab::up(&["--members", "1", "--etcd", "3.5", "--auth"]);
    let password = fs::read_to_string(lab.dir().join("password")).unwrap();
    let password = password.trim();
    lab.exec("etcd-1", &format!("echo 'it is {password}.' >/root/secret"));
    let runbook = lab.bastion().home().join("telltale.yaml");
    fs::File::create(&runbook).and_then(|mut file| file.write_all(TELLTALE.as_bytes())).unwrap();
    let runbook = runbook.to_str().unwrap();
    for format in [&["-v"] as &[&str], &["-o", "json"]] {
        let ran = lab.etcdops(&[&["run", runbook, "--yes"], format].concat());
        assert_eq!(ran.code, Some(1), "{}{}", ran.stdout, ran.stderr);
        let message = ran.stdout + &ran.stderr;
        assert!(message.contains("it is ****.") && !message.contains(password), "{message}");
        lab.etcdops(&["runs", "abandon", &run_id(lab.bastion()), "--yes"]).expect_success();
    }
    lab.etcdops(&["restart", "etcd-1", "--yes"]).expect_success();

    let records = journal(lab.bastion()).expect("a record");
    let recorded = Finished::from(
        lab.bastion().command("grep", &["-rlF", password, lab.bastion().home().to_str().unwrap()]).output().unwrap(),
    );
    assert_eq!(recorded.stdout, "", "on the bastion, where {} is", records.display());
    // The output of the host's own command is in its own files there, readable only by root.
    let kept = format!("grep -rlF '{password}' /var/lib/etcdops --exclude=stdout --exclude=stderr; true");
    assert_eq!(lab.exec("etcd-1", &kept), "");
}
