//! The output of `--manual` must be valid shell syntax, both on the bastion and in the commands that ssh runs on hosts.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use etcdops::base::duration::Span;
use etcdops::cluster::host::{Become, Shell};
use etcdops::engine::plan::types::{Plan, PlannedCall, PlannedStep};
use etcdops::engine::registry;
use etcdops::engine::runbook::catalogue::Catalogue;
use etcdops::op::manual::format_manual_commands;
use etcdops::step::{Risk, StepContext};

use super::scenarios::{self, Clusters};

/// The lines that `--manual` prints for one call.
fn manual_lines(plan: &Plan, step: &PlannedStep, call: &PlannedCall) -> Vec<String> {
    let action = registry::build_action(&call.action).unwrap();
    let context = StepContext {
        cluster: &plan.cluster,
        host: call.host.as_deref().and_then(|name| plan.cluster.host(name)),
        run: &plan.run,
        step: &step.path,
        dead_hosts: &plan.dead,
        timeout: Span::seconds(5),
        attempts: 0,
        last_attempt: 0,
    };

    let commands = action.manual_calls(&context);
    let commands = commands.iter().map(|call| format_manual_commands(call, &plan.cluster, None));
    commands.flat_map(|text| text.lines().map(str::to_owned).collect::<Vec<_>>()).collect()
}

/// Makes the plan reach all hosts through ssh, as a user other than root.
fn with_ssh_hosts(mut plan: Plan) -> Plan {
    for host in &mut plan.cluster.hosts {
        host.elevate = Become::Sudo;
        host.shell = Shell::Ssh {
            destination: format!("{}.example", host.name),
            user: Some("o'hara".to_owned()),
            port: Some(2222),
            config: Some("/home/o'hara/.ssh/config".into()),
        };
    }
    plan
}

/// Splits a line into words as a shell does, up to its first redirection, pipe or comment.
fn split_words(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut chars = line.chars();
    while let Some(character) = chars.next() {
        match character {
            '\'' => word.get_or_insert_default().extend(chars.by_ref().take_while(|character| *character != '\'')),
            '\\' => word.get_or_insert_default().extend(chars.next()),
            ' ' => words.extend(word.take()),
            '<' | '>' | '|' | '#' if word.is_none() => break,
            other => word.get_or_insert_default().push(other),
        }
    }
    words.extend(word);
    words
}

/// Inserts the line, and recursively the command that it passes to `ssh` or `sudo sh -c`.
fn insert_with_nested_commands(line: String, all: &mut BTreeSet<String>) {
    let words = split_words(&line);
    let inner = match words.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        ["ssh", .., "--", last] | ["sudo", "sh", "-c", last] => Some((*last).to_owned()),
        _ => None,
    };
    if all.insert(line)
        && let Some(inner) = inner
    {
        insert_with_nested_commands(inner, all);
    }
}

/// Parses the text with bash, without running it.
#[expect(clippy::disallowed_methods, reason = "bash checks the syntax")]
fn check_shell_syntax(text: &str) -> Result<(), String> {
    let mut shell = Command::new("bash").args(["-n"]).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    shell.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    let output = shell.wait_with_output().unwrap();
    if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).into_owned()) }
}

#[test]
fn manual_output_is_valid_shell_on_the_bastion_and_on_the_hosts() {
    let catalogue = Catalogue::open(Path::new("/nonexistent")).unwrap();
    let mut all = BTreeSet::new();
    let mut without_commands = BTreeSet::new();

    for scenario in scenarios::build(&catalogue, Clusters::All, |it| !it.refused && it.size <= 3) {
        let plan = scenario.job().plan(&scenario.world, 1).unwrap();
        for plan in [with_ssh_hosts(plan.clone()), plan] {
            for (step, call) in plan.steps.iter().flat_map(|step| step.calls.iter().map(move |call| (step, call))) {
                let lines = manual_lines(&plan, step, call);
                // The target version may need no renamed setting, and only kubelet has a startup timeout to raise.
                let may_be_empty =
                    ["for_version", "ready_within"].iter().any(|key| call.action.with.get(*key).is_some());
                if lines.is_empty() && step.risk != Risk::ReadOnly && !may_be_empty {
                    without_commands.insert(call.action.name.clone());
                }
                for line in lines {
                    insert_with_nested_commands(line, &mut all);
                }
            }
        }
    }

    for part in [
        "ssh -F '/home/o'\\''hara/.ssh/config' -p 2222 -l 'o'\\''hara' etcd-1.example -- ",
        "etcdctl --endpoints=http://",
        "systemctl stop etcd",
        "mv -n -T ",
        "snapshot restore",
        "Skip this if configuration management was frozen before you began",
    ] {
        assert!(all.iter().any(|line| line.contains(part)), "no line contains {part}");
    }

    let script: String = all.iter().map(|line| format!("{line}\n")).collect();
    if let Err(reason) = check_shell_syntax(&script) {
        let invalid: Vec<&String> =
            all.iter().filter(|line| check_shell_syntax(&format!("{line}\n")).is_err()).collect();
        panic!("{reason}{invalid:#?}");
    }

    // These actions depend on an earlier step or a query, so `--manual` prints a comment instead. These scenarios have
    // no configuration management to thaw. `members.expect` and `repair.rearm` make no call.
    let exempt = [
        "authorities.trust",
        "backup.fetch",
        "backup.salvage",
        "etcd.compact",
        "config.thaw",
        "etcd.log_level",
        "etcd.move_old_data",
        "etcd.revoke_leases",
        "file.move_aside",
        "keys.restore",
        "leader.move",
        "member.promote",
        "members.expect",
        "repair.rearm",
        "v2.copy",
        "v2.drop",
        "v2.restore",
    ];
    let exempt = exempt.map(str::to_owned).into();
    assert!(without_commands.is_subset(&exempt), "actions without a manual command: {without_commands:?}");

    // The syntax check does detect errors.
    for invalid in ["echo 'it's'", "echo (the path that step upload gives)"] {
        assert!(check_shell_syntax(invalid).is_err(), "{invalid}");
    }
}
