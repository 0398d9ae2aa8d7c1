//! Counts cases, and keeps the first failure of each kind.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::harness::MemoryJournal;
use super::scenarios::Scenario;

/// How many kinds of failures are shown in full. The others are only counted.
const MAX_EXAMPLES: usize = 5;

/// The results of a sweep.
#[derive(Default)]
pub struct Tally {
    pub cases: AtomicUsize,
    /// How many markers needed `runs abandon`, by reason.
    pub abandoned: Mutex<BTreeMap<&'static str, usize>>,
    /// How many runs with returning old members had each outcome.
    pub returned: Mutex<BTreeMap<&'static str, usize>>,
    /// The count and the first example of each kind of failure.
    failures: Mutex<BTreeMap<String, (usize, String)>>,
}

impl Tally {
    pub fn count_case(&self) {
        self.count_cases(1);
    }

    pub fn count_cases(&self, cases: usize) {
        self.cases.fetch_add(cases, Ordering::Relaxed);
    }

    /// Prints the counts, and fails if any case failed.
    pub fn finish(&self, scenarios: usize) {
        let cases = self.cases.load(Ordering::Relaxed);
        let failures = self.failures.lock().unwrap();
        let format_counts = |counts: &BTreeMap<&str, usize>| {
            let parts: Vec<String> = counts.iter().map(|(label, count)| format!("{count} {label}")).collect();
            if parts.is_empty() { "none".to_owned() } else { parts.join(", ") }
        };

        println!(
            "sweep: {scenarios} scenarios, {cases} cases, {} failed; needed `runs abandon`: {}; with returning members: {}",
            failures.values().map(|(count, _)| count).sum::<usize>(),
            format_counts(&self.abandoned.lock().unwrap()),
            format_counts(&self.returned.lock().unwrap()),
        );

        let examples = failures.values().take(MAX_EXAMPLES);
        let examples: Vec<String> = examples.map(|(count, example)| format!("{count} like this: {example}")).collect();
        assert!(failures.is_empty(), "{}", examples.join("\n"));
    }

    pub fn fail(&self, scenario: &Scenario, case: &str, reason: &str, journal: Option<&MemoryJournal>) {
        let kind: String = reason.chars().filter(|character| !character.is_ascii_digit()).take(60).collect();
        let mut failures = self.failures.lock().unwrap();
        let (count, example) = failures.entry(kind).or_default();
        *count += 1;
        if *count == 1 {
            let records = journal.map_or_default(MemoryJournal::text);
            *example = format!("{scenario}, {case}: {reason}\n{records}");
        }
    }
}
