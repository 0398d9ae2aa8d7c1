//! etcd in a StatefulSet, through the real kubectl and API server.
#![expect(clippy::disallowed_methods, reason = "the tests edit the operator's files")]

mod commands;
mod manual;
mod shapes;

use serde_json::Value;

use crate::support::lab::{Finished, StatefulSet};
use crate::support::wait_until;

const INIT: &str = "init --statefulset store/db --yes";

fn run_shell(set: &StatefulSet, script: &str) -> Finished {
    set.lab.bastion().command("sh", &["-c", script]).output().unwrap().into()
}

fn wait_for_problem(set: &StatefulSet, code: &str, text: &str) -> Value {
    let mut found = None;
    wait_until(&format!("health reports {code}"), || {
        let problems = set.json("health")["problems"].as_array().unwrap().clone();
        println!("{problems:?}");
        found = problems.into_iter().find(|problem| problem["code"] == code && problem.to_string().contains(text));
        found.is_some()
    });
    found.unwrap()
}
