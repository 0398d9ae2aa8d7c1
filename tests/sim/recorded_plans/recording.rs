//! The text form of a plan, with one `KEY: VALUE` line for each call, requirement and message.
//!
//! A file has the plans of one runbook. A line that is only a key repeats the last value of that key in the file.

use std::collections::{BTreeMap, BTreeSet};

use etcdops::base::hash::sha256_hex;
use etcdops::engine::plan::request::Refusal;
use etcdops::engine::plan::summary::Summary;
use etcdops::engine::plan::types::{Plan, PlannedCall, PlannedStep};
use etcdops::step::Invocation;
use serde::Serialize;
use serde_json::Value;

use crate::world::World;

const HEADING: &str = "## ";
const SEPARATOR: &str = ": ";
/// Starts the key of a step's title.
const STEP_TITLE: &str = "title of ";

/// The plan of one scenario, or its refusals.
pub struct Recording {
    scenario: String,
    entries: Vec<Entry>,
}

struct Entry {
    key: String,
    value: String,
}

impl Recording {
    pub fn new(scenario: &str, planned: &Result<Plan, Vec<Refusal>>) -> Self {
        let mut recording = Self { scenario: scenario.to_owned(), entries: Vec::new() };
        match planned {
            Ok(plan) => recording.add_plan(plan),
            Err(refusals) => refusals.iter().for_each(|refusal| recording.add_refusal(refusal)),
        }
        recording
    }

    /// Covers everything but the titles of steps.
    pub fn digest(&self) -> String {
        let lines = self.format_lines(&BTreeSet::new());
        sha256_hex(lines.join("\n").as_bytes())[..12].to_owned()
    }

    fn add(&mut self, key: &str, value: &str) {
        let value = mask_random_values(&value.replace('\n', "\\n"));
        self.entries.push(Entry { key: key.replace(SEPARATOR, ":"), value });
    }

    fn add_refusal(&mut self, refusal: &Refusal) {
        // Only the author of a runbook sees the name of a fact.
        let location = if refusal.location.starts_with("facts.") { "facts" } else { &refusal.location };
        let fields = [
            format_field("hint", &refusal.hint.as_ref().map(ToString::to_string)),
            format_field("accept", &refusal.accept),
            format_field("usage", &refusal.is_usage_error),
        ];
        self.add(format!("refused {location}").trim_end(), &(refusal.reason.clone() + &fields.concat()));
    }

    fn add_plan(&mut self, plan: &Plan) {
        self.add("plan", &plan.title);
        for (index, checked) in plan.requires.iter().enumerate() {
            self.add(&format!("requires {index}"), &format_invocation(&checked.condition));
        }

        for step in &plan.steps {
            self.add_step(step);
        }

        self.add("targets", &to_json(&plan.targets));
        self.add("loss", &to_json(&plan.loss));
        for (index, note) in plan.notes.iter().enumerate() {
            self.add(&format!("note {index}"), note);
        }
        self.add_summary(&plan.summary);
    }

    fn add_step(&mut self, step: &PlannedStep) {
        if let Some(title) = &step.title {
            self.add(&format!("{STEP_TITLE}{}", step.path), title);
        }

        let options = [
            format_field("risk", &step.risk),
            format_field("at_once", &step.at_once),
            format_field("within", &step.within),
            format_field("timeout", &step.timeout),
            format_field("hold", &step.hold),
            format_field("allow", &step.allow),
            format_field("outage", &step.outage),
            format_field("if_stuck", &step.if_stuck),
        ];
        if step.calls.is_empty() {
            self.add(&step.path, &format!("no calls{}", options.concat()));
        }
        for call in &step.calls {
            let host = call.host.as_ref().map_or_default(|host| format!(" @{host}"));
            self.add(&format!("{}{host}", step.path), &(format_call(call) + &options.concat()));
        }
    }

    /// Goes through the serialized fields, so that a new field is recorded too.
    fn add_summary(&mut self, summary: &Summary) {
        let Value::Object(fields) = serde_json::to_value(summary).unwrap() else { panic!("a summary is an object") };
        for (name, value) in fields {
            match value {
                Value::Null => {}
                Value::Array(items) => {
                    for (index, item) in items.iter().enumerate() {
                        self.add(&format!("{name} {index}"), &item.to_string());
                    }
                }
                other => self.add(&name, &other.to_string()),
            }
        }
    }

    /// Includes the title of a step only if its key is among `titles`.
    fn format_lines(&self, titles: &BTreeSet<&str>) -> Vec<String> {
        let is_wanted = |entry: &&Entry| !entry.key.starts_with(STEP_TITLE) || titles.contains(entry.key.as_str());
        self.entries.iter().filter(is_wanted).map(|entry| format!("{}{SEPARATOR}{}", entry.key, entry.value)).collect()
    }
}

/// Replaces the certificates of the world's CAs and all SHA-256 digests. Each process generates its own keys.
fn mask_random_values(text: &str) -> String {
    let mut text = text.to_owned();
    if text.contains("BEGIN CERTIFICATE") {
        for (name, pem) in [("FIRST_CA", World::first_ca()), ("NEXT_CA", World::next_ca())] {
            text = text.replace(&pem.trim().replace('\n', "\\n"), name);
        }
    }

    let is_digest = |word: &str| word.len() == 64 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    let words: Vec<&str> = text.split('"').map(|word| if is_digest(word) { "SHA256" } else { word }).collect();
    words.join("\"")
}

fn format_call(call: &PlannedCall) -> String {
    let mut text = format_invocation(&call.action);
    for (name, conditions) in [("guard", &call.guard), ("done_when", &call.done_when), ("expect", &call.expect)] {
        for condition in conditions {
            text += &format!(" | {name} {}", format_invocation(condition));
        }
    }
    text + &format_field("takes_member_down", &call.takes_member_down) + &format_field("loses", &call.loses)
}

fn format_invocation(invocation: &Invocation) -> String {
    format!("{} {}", invocation.name, invocation.with)
}

/// Empty if the field is not set.
fn format_field(name: &str, value: &impl Serialize) -> String {
    match to_json(value).as_str() {
        "null" | "false" | "[]" => String::new(),
        json => format!(" | {name} {json}"),
    }
}

fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap()
}

pub fn format_file(recordings: &[Recording]) -> String {
    let mut last_values = BTreeMap::new();
    let mut sections = Vec::new();

    for recording in recordings {
        let mut text = format!("{HEADING}{}\n", recording.scenario);
        for Entry { key, value } in &recording.entries {
            if last_values.insert(key, value) == Some(value) {
                text += &format!("{key}\n");
            } else {
                text += &format!("{key}{SEPARATOR}{value}\n");
            }
        }
        sections.push(text);
    }
    sections.join("\n")
}

pub fn parse_file(text: &str) -> Vec<Recording> {
    let mut last_values = BTreeMap::new();
    let mut recordings: Vec<Recording> = Vec::new();

    for line in text.lines().filter(|line| !line.is_empty()) {
        if let Some(scenario) = line.strip_prefix(HEADING) {
            recordings.push(Recording { scenario: scenario.to_owned(), entries: Vec::new() });
            continue;
        }

        let (key, value) = line.split_once(SEPARATOR).unwrap_or_else(|| (line, last_values[line]));
        last_values.insert(key, value);
        recordings.last_mut().expect("a file starts with a heading").add(key, value);
    }
    recordings
}

/// Describes each scenario whose plan differs from its recording.
pub fn list_differences(recorded: &[Recording], planned: &[Recording]) -> Vec<String> {
    let mut differences = Vec::new();
    for old in recorded {
        if !planned.iter().any(|new| new.scenario == old.scenario) {
            differences.push(format!("{}: the scenario no longer exists\n", old.scenario));
        }
    }

    for new in planned {
        let Some(old) = recorded.iter().find(|old| old.scenario == new.scenario) else {
            differences.push(format!("{}: the scenario is not recorded\n", new.scenario));
            continue;
        };

        let recorded_keys = old.entries.iter().map(|entry| entry.key.as_str()).collect();
        let old_lines = old.format_lines(&recorded_keys);
        let new_lines = new.format_lines(&recorded_keys);
        if old_lines != new_lines {
            differences.push(format!("{}:\n{}", new.scenario, diff_lines(old_lines.iter(), new_lines.iter())));
        }
    }
    differences
}

/// The lines that only one side has. If only their order differs, shows the first place where it does.
pub fn diff_lines<T: PartialEq + std::fmt::Display>(
    old: impl Iterator<Item = T>,
    new: impl Iterator<Item = T>,
) -> String {
    let old: Vec<T> = old.collect();
    let new: Vec<T> = new.collect();

    let removed = old.iter().filter(|line| !new.contains(line)).map(|line| format!("- {line}\n"));
    let added = new.iter().filter(|line| !old.contains(line)).map(|line| format!("+ {line}\n"));
    let changed: String = removed.chain(added).collect();
    if !changed.is_empty() {
        return changed;
    }

    match old.iter().zip(&new).find(|(old, new)| old != new) {
        Some((old, new)) => format!("the order differs:\n- {old}\n+ {new}\n"),
        None => format!("{} lines were recorded, and {} are planned\n", old.len(), new.len()),
    }
}
