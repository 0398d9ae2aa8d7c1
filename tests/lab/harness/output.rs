//! Runs etcdops, and returns its output on one line.

use crate::support::lab::{Finished, Lab};

pub fn said(done: &Finished) -> String {
    let text = format!("{}{}", done.stdout, done.stderr);
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
pub fn ends(lab: &Lab, command: &[&str], code: i32) -> String {
    let done = lab.etcdops(command);
    assert_eq!(done.code, Some(code), "{command:?}\n{}{}", done.stdout, done.stderr);
    said(&done)
}

/// The output of a command, on one line.
#[track_caller]
pub fn run(lab: &Lab, command: &str, code: i32) -> String {
    ends(lab, &command.split(' ').collect::<Vec<_>>(), code).split_whitespace().collect::<Vec<_>>().join(" ")
}
