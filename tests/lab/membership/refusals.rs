//! Membership commands that are refused or declined change nothing.

use std::fs;

use etcdops::base::files::write_private;
use etcdops::engine::plan::types::Plan;

use crate::support::lab::Lab;
use crate::support::membership::{assert_healthy_with, wait_until_serving};
use crate::support::runs::{journal, run_with_answers};
use crate::support::terminal::{ESC, MENU, PROCEED};
use crate::support::wait_until;

/// Refused: exit 3, these words, no member more or less.
#[track_caller]
fn refused(lab: &Lab, arguments: &[&str], words: &str) {
    let before = lab.etcdctl(&["member", "list"]);
    let ended = lab.etcdops(&[arguments, &["--no-backup", "--yes"]].concat());
    assert_eq!(ended.code, Some(3), "{arguments:?}\n{}{}", ended.stdout, ended.stderr);
    let flat = ended.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(flat.contains(words), "{words}\n{}", ended.stderr);
    assert!(flat.contains("nothing was changed"), "{}", ended.stderr);
    assert_eq!(lab.etcdctl(&["member", "list"]), before);
}

/// A command and `run` with its parameters make the same plan.
fn doors_are_their_runbooks(lab: &Lab) {
    let plan = |name: &str, arguments: &[&str]| {
        let file = lab.bastion().home().join(name);
        let path = file.display().to_string();
        lab.etcdops(&[arguments, &["--plan-out", &path]].concat()).expect_success();
        serde_json::from_str::<Plan>(&fs::read_to_string(&file).unwrap()).unwrap()
    };
    let doors: [(&[&str], &[&str]); 5] = [
        (&["add-member", "etcd-4"], &["host=etcd-4"]),
        (&["remove-member", "etcd-3"], &["member=etcd-3"]),
        (&["replace-member", "etcd-3", "--host", "etcd-4"], &["member=etcd-3", "host=etcd-4"]),
        (
            &["update-member", "etcd-2", "--peer-url", "http://etcd-2:2390"],
            &["member=etcd-2", "peer_url=http://etcd-2:2390"],
        ),
        (&["promote-member", "etcd-1"], &["member=etcd-1"]),
    ];
    for (door, parameters) in doors {
        let mut run = vec!["run", door[0], "--set", "take_backup=false"];
        run.extend(parameters.iter().flat_map(|parameter| ["--set", parameter]));
        let by_door = plan("door.json", &[door, &["--no-backup"]].concat());
        let mut by_name = plan("run.json", &run);
        // Observations of the members and their units are momentary.
        by_name.baseline = by_door.baseline.clone();
        assert_eq!(by_door.hash(), by_name.hash(), "{door:?}");
    }
}

/// Each script is answered to its end, which is a "no": declined, and everything is as it was.
fn declined(lab: &Lab, scripts: &[(&str, &[(&str, &str)])]) {
    let before = standing(lab);
    for (arguments, responses) in scripts {
        run_with_answers(lab.bastion(), arguments, responses, 4);
    }
    assert_eq!(standing(lab), before);
}

/// The members, and on every host that answers: etcd's settings, its unit, its data, what etcdops keeps there.
fn standing(lab: &Lab) -> String {
    let script = "cd /; cat /etc/default/etcd; systemctl is-active etcd; systemctl is-enabled etcd; ls -d /var/lib/etcd/* /etc/systemd/system/etcd.service.d/* /run/etcdops; ls -A /var/lib/etcdops";
    let hosts = ["etcd-1", "etcd-2", "etcd-3", "etcd-4"].map(|host| lab.try_exec(host, script).stdout);
    format!("{}{}", lab.etcdctl(&["member", "list"]), hosts.join("\n"))
}

fn declined_while_all_are_well(lab: &Lab) {
    let remove = "remove-member etcd-3 --no-backup";
    let add = "add-member etcd-4 --no-backup";
    let living = "replace-member etcd-2 --host etcd-4 --no-backup";
    declined(
        lab,
        &[
            (add, &[(PROCEED, "n")]),
            (remove, &[(PROCEED, "n")]),
            ("update-member etcd-2 --peer-url http://etcd-2:2390 --no-backup", &[(PROCEED, "n")]),
            (living, &[(PROCEED, "n")]),
        ],
    );
}

/// With nothing named at all: the dead one is proposed.
fn declined_while_one_is_dead(lab: &Lab) {
    let bare = "replace-member";
    declined(
        lab,
        &[
            (bare, &[(MENU, ESC)]),
            (bare, &[(MENU, ""), (PROCEED, "")]),
            ("replace-member --host etcd-4 --no-backup", &[(MENU, ""), (PROCEED, "n")]),
        ],
    );
}

/// Two answers later there are three members again, and a verified backup from before.
fn agreed_to_while_one_is_dead(lab: &Lab) {
    let id = || {
        let list = lab.etcdctl(&["member", "list"]);
        let line = list.lines().find(|line| line.contains(", etcd-3, "));
        line.unwrap().split(',').next().unwrap().to_owned()
    };
    let before = id();
    let responses = [(MENU, ""), (PROCEED, "y")];
    run_with_answers(lab.bastion(), "replace-member", &responses, 0);
    assert_healthy_with(lab, &["etcd-1", "etcd-2", "etcd-3"]);
    assert_ne!(id(), before, "the dead one was replaced");
    let list = lab.etcdops(&["backups", "list", "-o", "json"]).expect_success();
    let list: serde_json::Value = serde_json::from_str(&list).unwrap();
    assert!(list["backups"][0]["verified"]["at"].is_string(), "{list:#}");
    let record = fs::read_to_string(journal(lab.bastion()).unwrap()).unwrap();
    let (_plan, events) = record.split_once('\n').unwrap();
    let backup = events.rfind("\"step\":\"backup");
    let removal = events.find("\"step\":\"out_first/out/remove\"");
    assert!(backup.is_some() && backup < removal, "{events}");
}

/// If the host is lost as well, the new member's host is asked for.
fn elsewhere(lab: &Lab) {
    declined(lab, &[("replace-member", &[(MENU, ""), (MENU, ESC)])]);
    declined(lab, &[("replace-member etcd-3", &[(MENU, "etcd-4"), (PROCEED, "n")])]);
}

/// Two members of one name, and an inventory that gives one name twice.
fn one_name_for_two(lab: &Lab) {
    let twice = || lab.etcdctl(&["member", "list"]).matches(", etcd-1, ").count();
    let called = |name: &str, times: usize| {
        let script = format!("sed -i 's/^ETCD_NAME=.*/ETCD_NAME={name}/' /etc/default/etcd; systemctl restart etcd");
        lab.exec("etcd-2", &script);
        wait_until("the member list says so", || twice() == times);
        wait_until("all are healthy", || lab.etcdops(&["health", "-o", "nagios"]).code == Some(0));
    };
    called("etcd-1", 2);
    refused(lab, &["remove-member", "etcd-1"], "`etcd-1` may mean");
    called("etcd-2", 1);
    let inventory = fs::read_to_string(lab.dir().join("etcdops.yaml")).unwrap();
    let path = lab.bastion().home().join("twice.yaml");
    write_private(&path, inventory.replace("      etcd-3:", "      etcd-2:").as_bytes()).unwrap();
    let config = path.display().to_string();
    let ended = lab.etcdops(&["--config", &config, "add-member", "etcd-4", "--no-backup", "--yes"]);
    assert_eq!(ended.code, Some(2), "{ended:#?}");
    assert!(ended.stderr.contains("the key `etcd-2` appears twice"), "{}", ended.stderr);
}

/// With two ssh lines swapped, a command for one member would hit the other.
fn swapped_ssh_lines(lab: &Lab) {
    let inventory = fs::read_to_string(lab.dir().join("etcdops.yaml")).unwrap();
    let exchange = [("ssh: etcd-2", "ssh: other"), ("ssh: etcd-3", "ssh: etcd-2"), ("ssh: other", "ssh: etcd-3")];
    let swapped = exchange.iter().fold(inventory, |text, (from, to)| text.replace(from, to));
    let path = lab.bastion().home().join("swapped.yaml");
    write_private(&path, swapped.as_bytes()).unwrap();
    let config = path.display().to_string();
    let checked = lab.etcdops(&["--config", &config, "config", "check"]);
    assert_eq!(checked.code, Some(2), "{checked:#?}");
    for line in ["etcd-2: {ssh: etcd-2, peer_url: ", "etcd-3: {ssh: etcd-3, peer_url: "] {
        assert!(checked.stdout.contains(line), "{}", checked.stdout);
    }
    let before = standing(lab);
    refused(lab, &["--config", &config, "remove-member", "etcd-2"], "leads to the etcd of etcd-3");
    let stopped = lab.etcdops(&["--config", &config, "stop", "etcd-2", "--yes"]);
    assert_eq!(stopped.code, Some(3), "{stopped:#?}");
    assert_eq!(standing(lab), before);
}

#[test]
fn unsafe_or_declined_commands_change_nothing() {
    let lab = Lab::up(&["--members", "3", "--spare", "1", "--etcd", "3.5.16"]);
    doors_are_their_runbooks(&lab);
    let unknown = lab.etcdops(&["add-member", "etc-4", "--yes"]);
    assert_eq!(unknown.code, Some(2), "{}", unknown.stderr);
    let message = unknown.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(message.contains("did you mean `etcd-4`"), "{message}");
    declined_while_all_are_well(&lab);
    one_name_for_two(&lab);
    swapped_ssh_lines(&lab);
    let before = standing(&lab);
    lab.use_version("etcd-4", "3.4.23");
    refused(&lab, &["add-member", "etcd-4"], "hint: install etcd 3.5.16 on etcd-4");
    lab.use_version("etcd-4", "3.5.16");
    // The clock of one host: what answers `date` there is two minutes ahead.
    let ahead = "mv /usr/bin/date /usr/bin/date.real && printf '#!/bin/sh\\nexec /usr/bin/date.real -d \"+2 minutes\" \"$@\"\\n' >/usr/bin/date && chmod 755 /usr/bin/date";
    lab.exec("etcd-4", ahead);
    refused(&lab, &["add-member", "etcd-4"], "the clock of etcd-4");
    refused(
        &lab,
        &["update-member", "etcd-2", "--peer-url", "http://etcd-2:2390/etcd"],
        "etcd cannot read the peer URL",
    );
    lab.exec("etcd-4", "mv /usr/bin/date.real /usr/bin/date");
    lab.exec("etcd-4", "systemctl start --no-block etcd");
    wait_until("etcd runs on the spare host", || lab.try_exec("etcd-4", "pidof etcd").code == Some(0));
    refused(&lab, &["add-member", "etcd-4"], "etcd-4 has the unit, is stopped");
    lab.exec("etcd-4", "systemctl stop etcd; find /var/lib/etcd/default -mindepth 1 -delete");
    lab.cut("etcd-4", &["--from", "etcd-2", "--port", "2380", "--one-way"]);
    refused(&lab, &["add-member", "etcd-4"], "etcd-2 does not reach etcd-4 on etcd-4:2380: connection timed out");
    lab.heal("etcd-4");
    assert_eq!(standing(&lab), before);

    lab.exec("etcd-3", "systemctl stop etcd");
    wait_until_serving(&lab);
    declined_while_one_is_dead(&lab);
    agreed_to_while_one_is_dead(&lab);
    lab.exec("etcd-3", "systemctl stop etcd");
    wait_until_serving(&lab);
    lab.kill("etcd-3");
    refused(&lab, &["add-member", "etcd-4"], "etcd refuses to add a member while 2 of 3 voters are healthy");
    elsewhere(&lab);
    refused(&lab, &["remove-member", "etcd-2"], "quorum");
    refused(&lab, &["replace-member", "etcd-3"], "use another host: --host etcd-4");
    lab.kill("etcd-2");
    let lost = lab.etcdops(&["replace-member", "etcd-3", "--host", "etcd-4", "--no-backup", "--yes"]);
    assert_eq!(lost.code, Some(3), "{}", lost.stderr);
    assert!(lost.stderr.contains("etcdops recover"), "{}", lost.stderr);
}
