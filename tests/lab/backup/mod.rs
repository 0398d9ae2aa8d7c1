//! Live and offline backups, and their timers.

mod broken_member;
mod follow;
mod live;
mod offline;
mod timer_trials;
mod timers;

use std::path::PathBuf;

use serde_json::Value;

use crate::support::lab::{Finished, Lab};

fn backups(lab: &Lab) -> Vec<Value> {
    let listed: Value =
        serde_json::from_str(&lab.etcdops(&["backups", "list", "-o", "json"]).expect_success()).unwrap();
    assert_eq!(listed["schema"], "etcdops/backups/v1");
    listed["backups"].as_array().unwrap().clone()
}

fn path(backup: &Value) -> PathBuf {
    PathBuf::from(backup["path"].as_str().unwrap())
}

fn done(finished: &Finished) {
    assert_eq!(finished.code, Some(0), "{}\n{}", finished.stdout, finished.stderr);
}
