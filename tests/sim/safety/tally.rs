//! Counts cases, and keeps the first failure of each sort.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::harness::Record;
use super::scenarios::Scenario;

/// The number of kinds of failures that are shown in full; the rest is only counted.
const TOLD: usize = 5;

/// The attempts, and their results.
#[derive(Default)]
pub struct Tally {
    pub cases: AtomicUsize,
    /// The markers that only `runs abandon` removes: the reason, and their number.
    pub abandoned: Mutex<BTreeMap<&'static str, usize>>,
    /// The outcomes of runs during which old members came back.
    pub returned: Mutex<BTreeMap<&'static str, usize>>,
    /// By sort of failure: how many, and the first.
    failures: Mutex<BTreeMap<String, (usize, String)>>,
}

impl Tally {
    pub fn case(&self) {
        self.more(1);
    }

    pub fn more(&self, cases: usize) {
        self.cases.fetch_add(cases, Ordering::Relaxed);
    }

    /// Prints the counts, and fails if any case failed.
    pub fn close(&self, scenarios: usize) {
        let cases = self.cases.load(Ordering::Relaxed);
        let failures = self.failures.lock().unwrap();
        let told = |counts: &BTreeMap<&str, usize>| {
            let told: Vec<String> = counts.iter().map(|(what, count)| format!("{count} {what}")).collect();
            if told.is_empty() { "none".to_owned() } else { told.join(", ") }
        };
        println!(
            "sweep: {scenarios} scenarios, {cases} cases, {} failed; needed `runs abandon`: {}; old members back: {}",
            failures.values().map(|(count, _)| count).sum::<usize>(),
            told(&self.abandoned.lock().unwrap()),
            told(&self.returned.lock().unwrap()),
        );
        let examples = failures.values().take(TOLD);
        let examples: Vec<String> = examples.map(|(count, example)| format!("{count} like this: {example}")).collect();
        assert!(failures.is_empty(), "{}", examples.join("\n"));
    }

    pub fn fail(&self, scenario: &Scenario, what: &str, reason: &str, record: Option<&Record>) {
        let sort: String = reason.chars().filter(|letter| !letter.is_ascii_digit()).take(60).collect();
        let mut failures = self.failures.lock().unwrap();
        let (count, example) = failures.entry(sort).or_default();
        *count += 1;
        if *count == 1 {
            let journal = record.map(Record::text).unwrap_or_default();
            *example = format!("{scenario}, {what}: {reason}\n{journal}");
        }
    }
}
