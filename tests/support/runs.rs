//! Runs as a bastion records them, and runs that are killed on the way.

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

/// The number of records in the newest journal. Those about promises are not counted, so that a number names a step.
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

pub fn spawned(bastion: &Bastion, arguments: &[&str]) -> Child {
    let mut command = bastion.etcdops_command(arguments);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.spawn().expect("etcdops starts")
}

pub fn signal(child: &Child, signal: Signal) {
    let pid = Pid::from_raw(i32::try_from(child.id()).unwrap()).unwrap();
    // It may have ended meanwhile.
    let _gone = kill_process(pid, signal);
}

/// The run is paused meanwhile: the fault is in place before it continues, however fast it is.
pub fn stilled(run: &Child, meanwhile: impl FnOnce()) {
    signal(run, Signal::STOP);
    meanwhile();
    signal(run, Signal::CONT);
}

/// Starts etcdops and signals it when the new run's journal has this many records. Its exit code, if it had one.
pub fn signalled_at(bastion: &Bastion, arguments: &[&str], record: usize, with: Signal) -> Option<i32> {
    let before = journal(bastion);
    let mut child = spawned(bastion, arguments);
    wait_until("the record is written, or the run is over", || {
        let begun = journal(bastion).is_some_and(|path| Some(&path) != before.as_ref());
        (begun && records(bastion) >= record) || child.try_wait().unwrap().is_some()
    });
    signal(&child, with);
    let code = child.wait().unwrap().code();
    assert_ne!(journal(bastion), before, "no run began: {arguments:?} ended with {code:?}");
    code
}

/// Starts etcdops and kills it when the new run's journal has this many records; it must not have been over before.
#[track_caller]
pub fn killed_at(bastion: &Bastion, arguments: &[&str], record: usize) {
    let code = signalled_at(bastion, arguments, record, Signal::KILL);
    assert_eq!(code, None, "{arguments:?} was over before it was killed at {record}");
}

/// Kills a run; it must not have been over before.
#[track_caller]
pub fn killed(mut run: Child) {
    signal(&run, Signal::KILL);
    let code = run.wait().unwrap().code();
    assert_eq!(code, None, "the run was over before it was killed");
}

/// Starts etcdops; returns when the new run's journal names this step: its path, or the end of it.
pub fn begun(bastion: &Bastion, arguments: &[&str], step: &str) -> Child {
    let before = journal(bastion);
    let mut child = spawned(bastion, arguments);
    let names_it = |text: String| {
        let mut steps = text.split("\"step\":\"").skip(1).filter_map(|rest| rest.split('"').next());
        steps.any(|path| path.ends_with(step))
    };
    wait_until(&format!("{step} begins"), || {
        assert!(child.try_wait().unwrap().is_none(), "the run ended before {step}");
        journal(bastion)
            .filter(|path| Some(path) != before.as_ref())
            .and_then(|path| fs::read_to_string(path).ok())
            .is_some_and(names_it)
    });
    child
}

/// Answers the questions of a command on a terminal of its own, one after another; its exit code must be this one.
#[track_caller]
pub fn run_with_answers(bastion: &Bastion, arguments: &str, answers: &[(&str, &str)], code: u8) {
    let line = format!("{} {arguments}; echo \"code=$?.\"", env!("CARGO_BIN_EXE_etcdops"));
    let mut terminal = Terminal::with_columns(bastion.command("bash", &["--norc", "-c", &line]), 120);
    for (question, answer) in answers {
        terminal.sees(question);
        terminal.types(&keys(answer));
    }
    terminal.ends(code);
}

/// Which records to be killed at: a fixed sample, all of them in `make soak`.
pub fn points(all: usize, sample: &[usize]) -> Vec<usize> {
    if crate::support::soak() { (1..all).collect() } else { sample.to_vec() }
}
