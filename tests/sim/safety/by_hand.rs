//! The output of `--manual`: lines that a shell can read, on the bastion and, if they use ssh, on the host.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use etcdops::base::duration::Span;
use etcdops::cluster::host::{Become, Shell};
use etcdops::engine::plan::types::{Plan, PlannedCall, PlannedStep};
use etcdops::engine::registry;
use etcdops::engine::runbook::catalogue::Catalogue;
use etcdops::step::{Risk, StepContext};
use etcdops::transport::host::manual;

use super::scenarios::{self, Clusters};

/// The lines for one call.
fn lines(plan: &Plan, step: &PlannedStep, call: &PlannedCall) -> Vec<String> {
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
    let typed = action.manual_calls(&context);
    let typed = typed.iter().map(|call| manual(call, &plan.cluster, None));
    typed.flat_map(|text| text.lines().map(str::to_owned).collect::<Vec<_>>()).collect()
}

/// All hosts are reached through ssh by a user other than root.
fn through_ssh(mut plan: Plan) -> Plan {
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

/// The words of a line, as a shell takes them apart; up to its first redirection or pipe.
fn words(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut letters = line.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '\'' => word.get_or_insert_default().extend(letters.by_ref().take_while(|letter| *letter != '\'')),
            '\\' => word.get_or_insert_default().extend(letters.next()),
            ' ' => words.extend(word.take()),
            '<' | '>' | '|' | '#' if word.is_none() => break,
            other => word.get_or_insert_default().push(other),
        }
    }
    words.extend(word);
    words
}

/// The command that the line passes to another shell, and that shell's own.
fn with_inner(line: String, all: &mut BTreeSet<String>) {
    let words = words(&line);
    let inner = match words.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        ["ssh", .., "--", last] | ["sudo", "sh", "-c", last] => Some((*last).to_owned()),
        _ => None,
    };
    if all.insert(line)
        && let Some(inner) = inner
    {
        with_inner(inner, all);
    }
}

/// Syntax only: nothing is carried out.
#[expect(clippy::disallowed_methods, reason = "a shell is asked")]
fn shell_reads(text: &str) -> Result<(), String> {
    let mut shell = Command::new("bash").args(["-n"]).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    shell.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    let ended = shell.wait_with_output().unwrap();
    if ended.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&ended.stderr).into_owned()) }
}

#[test]
fn what_manual_prints_is_shell_on_the_bastion_and_on_the_hosts() {
    let catalogue = Catalogue::open(Path::new("/nonexistent")).unwrap();
    let mut all = BTreeSet::new();
    let mut silent = BTreeSet::new();
    for scenario in scenarios::build(&catalogue, Clusters::All, |it| !it.refused && it.size <= 3) {
        let plan = scenario.job().plan(&scenario.world, 1).unwrap();
        for plan in [through_ssh(plan.clone()), plan] {
            for (step, call) in plan.steps.iter().flat_map(|step| step.calls.iter().map(move |call| (step, call))) {
                let lines = lines(&plan, step, call);
                // Another version may know all settings by the same names, and only kubelet has a limit for a start.
                let may_be_none =
                    ["for_version", "ready_within"].iter().any(|key| call.action.with.get(*key).is_some());
                if lines.is_empty() && step.risk != Risk::ReadOnly && !may_be_none {
                    silent.insert(call.action.name.clone());
                }
                for line in lines {
                    with_inner(line, &mut all);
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
        assert!(all.iter().any(|line| line.contains(part)), "nothing says {part}");
    }
    let whole: String = all.iter().map(|line| format!("{line}\n")).collect();
    if let Err(reason) = shell_reads(&whole) {
        let wrong: Vec<&String> = all.iter().filter(|line| shell_reads(&format!("{line}\n")).is_err()).collect();
        panic!("{reason}{wrong:#?}");
    }
    // These depend on an earlier step or a look: `--manual` prints a remark instead. And there is nothing to freeze here.
    // `members.expect` changes only the plan's member list, and makes no call.
    let later = [
        "authorities.trust",
        "backup.fetch",
        "backup.salvage",
        "etcd.compact",
        "config.thaw",
        "etcd.log_level",
        "etcd.revoke_leases",
        "file.move_aside",
        "keys.restore",
        "leader.move",
        "member.promote",
        "members.expect",
        "v2.copy",
        "v2.drop",
    ];
    let later = later.map(str::to_owned).into();
    assert!(silent.is_subset(&later), "changes that no line stands for: {silent:?}");
    // A mistake would be visible.
    for wrong in ["echo 'it's'", "echo (the path that step upload gives)"] {
        assert!(shell_reads(wrong).is_err(), "{wrong}");
    }
}
