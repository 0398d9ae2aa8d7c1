//! Reads the journals on a bastion, and signals or kills runs at chosen points.

use std::fs;
use std::path::PathBuf;
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use super::lab::Bastion;
use super::terminal::{Terminal, keys};
use super::wait_until;

/// The newest journal on a bastion.
pub fn journal(bastion: &Bastion) -> Option<PathBuf> {
    let runs = fs::read_dir(bastion.home().join(".local/state/etcdops/runs")).ok()?;
    let mut found: Vec<PathBuf> = runs.flatten().map(|entry| entry.path().join("journal.jsonl")).collect();
    found.retain(|path| path.exists());
    found.sort_by_key(|path| fs::metadata(path).and_then(|meta| meta.modified()).ok());
    found.pop()
}

/// The number of records in the newest journal. `baseline` and `verified` records are not counted, so that a number
/// identifies a step.
pub fn records(bastion: &Bastion) -> usize {
    let counts = |line: &&str| !line.contains(r#""kind":{"baseline""#) && !line.contains(r#""kind":{"verified""#);
    journal(bastion)
        .and_then(|path| fs::read_to_string(path).ok())
        .map_or(0, |text| text.lines().filter(counts).count())
}

pub fn run_id(bastion: &Bastion) -> String {
    let path = journal(bastion).expect("a journal");
    path.parent().and_then(|run| run.file_name()).expect("a run").to_string_lossy().into_owned()
}

pub fn spawn_run(bastion: &Bastion, arguments: &[&str]) -> Child {
    let mut command = bastion.etcdops_command(arguments);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.spawn().expect("etcdops starts")
}

pub fn signal(child: &Child, signal: Signal) {
    let pid = Pid::from_raw(i32::try_from(child.id()).unwrap()).unwrap();
    // It may already have exited.
    let _gone = kill_process(pid, signal);
}

/// Pauses the run during `meanwhile`, so that a fault is in place before the run continues.
pub fn while_paused(run: &Child, meanwhile: impl FnOnce()) {
    signal(run, Signal::STOP);
    meanwhile();
    signal(run, Signal::CONT);
}

/// Starts etcdops, and signals it once the new run's journal has this many records. Returns its exit code, if any.
pub fn signal_at_record(bastion: &Bastion, arguments: &[&str], record: usize, kind: Signal) -> Option<i32> {
    let before = journal(bastion);
    let mut child = spawn_run(bastion, arguments);
    wait_until("the record is written, or the run has finished", || {
        let has_started = journal(bastion).is_some_and(|path| Some(&path) != before.as_ref());
        (has_started && records(bastion) >= record) || child.try_wait().unwrap().is_some()
    });

    signal(&child, kind);
    let code = child.wait().unwrap().code();
    assert_ne!(journal(bastion), before, "no run started: {arguments:?} exited with {code:?}");
    code
}

/// Starts etcdops, and kills it once the new run's journal has this many records. It must still be running then.
#[track_caller]
pub fn kill_at_record(bastion: &Bastion, arguments: &[&str], record: usize) {
    let code = signal_at_record(bastion, arguments, record, Signal::KILL);
    assert_eq!(code, None, "{arguments:?} exited before record {record}");
}

/// Kills a run, which must still be running.
#[track_caller]
pub fn kill_run(mut run: Child) {
    signal(&run, Signal::KILL);
    let code = run.wait().unwrap().code();
    assert_eq!(code, None, "the run exited before it was killed");
}

/// Starts etcdops, and waits until the new run's journal names a step whose path ends with `step`.
pub fn spawn_until_step(bastion: &Bastion, arguments: &[&str], step: &str) -> Child {
    let before = journal(bastion);
    let mut child = spawn_run(bastion, arguments);
    let names_step = |text: String| {
        let mut steps = text.split("\"step\":\"").skip(1).filter_map(|rest| rest.split('"').next());
        steps.any(|path| path.ends_with(step))
    };

    wait_until(&format!("{step} begins"), || {
        assert!(child.try_wait().unwrap().is_none(), "the run exited before {step}");
        journal(bastion)
            .filter(|path| Some(path) != before.as_ref())
            .and_then(|path| fs::read_to_string(path).ok())
            .is_some_and(names_step)
    });
    child
}

/// Runs a command in a terminal, answers its prompts in order, and asserts its exit code.
#[track_caller]
pub fn run_with_answers(bastion: &Bastion, arguments: &str, answers: &[(&str, &str)], code: u8) {
    let line = format!("{} {arguments}; echo \"code=$?.\"", env!("CARGO_BIN_EXE_etcdops"));
    let mut terminal = Terminal::with_columns(bastion.command("bash", &["--norc", "-c", &line]), 120);
    for (question, answer) in answers {
        terminal.wait_for_text(question);
        terminal.send(&keys(answer));
    }
    terminal.wait_for_exit(code);
}

/// The records at which to kill a run: `sample`, or all of them in `make soak`.
pub fn kill_points(all: usize, sample: &[usize]) -> Vec<usize> {
    if crate::support::soak() { (1..all).collect() } else { sample.to_vec() }
}
