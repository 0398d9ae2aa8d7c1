//! `health` from an empty home directory, compared with that of the operator who has seen the cluster all along.

use std::collections::BTreeSet;

use serde_json::Value;

use super::bastion::Bastion;

/// Changes since the last check, which each account reports once.
const EVENTS: [&str; 2] = ["member-restarted", "frequent-elections"];

fn problems(document: &Value) -> impl Iterator<Item = &Value> {
    document["problems"].as_array().unwrap().iter().filter(|problem| EVENTS.iter().all(|code| problem["code"] != *code))
}

fn codes(document: &Value) -> BTreeSet<String> {
    problems(document).map(|problem| format!("{} {}", problem["severity"], problem["code"])).collect()
}

/// The commands in all hints that remove a member or data, or take a member down.
fn destructive(document: &Value) -> BTreeSet<String> {
    let commands = problems(document).flat_map(|problem| problem["commands"].as_array().unwrap());
    let lines = commands.filter(|command| command["runnable"] == true).filter_map(|command| {
        let words: Vec<&str> = command["argv"].as_array().unwrap().iter().map(|word| word.as_str().unwrap()).collect();
        let destroys = match words[1..] {
            ["replace-member" | "remove-member" | "stop" | "restore-keys", ..] | ["defrag", "--compact"] => true,
            ["recover", method, ..] => method != "--start",
            _ => false,
        };
        destroys.then(|| words.join(" "))
    });
    lines.collect()
}

fn data_loss_is(document: &Value, result: &str) -> bool {
    document["checks"].as_array().unwrap().iter().any(|check| check["name"] == "data-loss" && check["result"] == result)
}

/// Only a loss needs the last known state, and a colleague without one must say that losses were not checked.
pub fn compare(bastion: &Bastion, own: &Value) -> Result<(), String> {
    let ran = bastion.run_from_empty_home(&["etcdops", "health", "-o", "json"]);
    let other: Value = serde_json::from_str(&ran.stdout).map_err(|_| ran.stderr)?;
    let fault = if !data_loss_is(&other, "not-checked") {
        "does not say that it knows less"
    } else if !destructive(&other).is_subset(&destructive(own)) {
        "recommends another destructive command"
    } else if data_loss_is(own, "passed") && codes(&other) != codes(own) {
        "reports other problems"
    } else {
        return Ok(());
    };
    let listed = |document| -> String {
        problems(document)
            .map(|problem| format!("\n  [{}] {}\n    {}", problem["code"], problem["text"], problem["hint"]))
            .collect()
    };
    Err(format!("an empty home {fault}:{}\ninstead of:{}", listed(&other), listed(own)))
}
