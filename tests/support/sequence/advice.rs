//! An operator who does what `recover` says, and nothing else.

use serde_json::Value;

use super::judge::Rule;
use super::{Change, Event, Invocation, Runner, Testbed, Violation, host};
use crate::support::repair::{Repair, read_repairs};

/// The refusals after which only an operator can continue, by choosing a history or a backup, correcting the inventory,
/// or closing a run that is not a recovery.
const DECISIONS: [&str; 10] = [
    "The last run found unexpected data",
    "directories that were moved aside",
    "the majority may be wrong",
    "several histories",
    "several clusters",
    "the earlier state that was restored",
    "cannot confirm that the cluster",
    "which data is correct",
    "is skipped (salvaged or converted)",
    "locked by the unfinished run",
];

/// The number of recommended commands that may follow the last fault or repair.
const MAX_COMMANDS: usize = 2;

enum Advice {
    Run(String),
    Repair(Vec<(usize, Repair)>),
    Decide,
    AtFullStrength,
    /// The output, which names no next step.
    Missing(String),
}

impl<T: Testbed> Runner<T> {
    /// Follows the advice until all members serve, or the operator must decide.
    pub(super) fn follow_advice(&mut self, account: usize) -> Result<(), Violation> {
        let all = self.setup.own_hosts();
        self.play(&[Event::Mistype(None), Event::On(all.clone(), Change::Heal), Event::On(all, Change::PowerOn)])?;

        let mut repaired = Vec::new();
        let mut commands = 0;
        loop {
            match self.read_advice(account) {
                Advice::AtFullStrength => return Ok(()),
                Advice::Decide => {
                    self.transcript += "The operator must decide.\n";
                    return Ok(());
                }
                Advice::Missing(output) => return Err(self.blame_advice(account, Rule::AdviceFails, output)),
                Advice::Run(line) if commands == MAX_COMMANDS => {
                    return Err(self.blame_advice(account, Rule::AdviceLoops, format!("once more: {line}")));
                }
                Advice::Run(line) => {
                    commands += 1;
                    self.run_recommendation(account, line)?;
                }
                Advice::Repair(repairs) if repairs.iter().all(|repair| repaired.contains(repair)) => {
                    return Err(self.blame_advice(account, Rule::AdviceLoops, format!("once more: {repairs:?}")));
                }
                Advice::Repair(repairs) => {
                    commands = 0;
                    for &(number, repair) in &repairs {
                        self.transcript += &format!("The operator repairs {}: {repair:?}\n", host(number));
                        self.testbed.repair(number, repair);
                    }
                    repaired.extend(repairs);
                }
            }
        }
    }

    fn read_advice(&mut self, account: usize) -> Advice {
        self.testbed.settle();
        let listed = self.testbed.run(account, &["recover", "-o", "json"]).output;
        let json = listed.find('{').map_or("", |start| &listed[start..]);
        let document: Value =
            serde_json::Deserializer::from_str(json).into_iter().next().and_then(Result::ok).unwrap_or_default();

        if let Some(line) = document["recommended_command"].as_str().and_then(|line| line.strip_prefix("etcdops ")) {
            return Advice::Run(line.to_owned());
        }
        if self.testbed.truth().serving.len() >= self.setup.members {
            return Advice::AtFullStrength;
        }

        let better = document["better"].as_str().unwrap_or_default();
        self.transcript += &format!("The advice is: {better}\n");
        let repairs = read_repairs(better);
        if !repairs.is_empty() {
            return Advice::Repair(repairs);
        }

        let refusal = self.testbed.run(account, &["recover", "--full", "--plan"]).output;
        let output = join_words(&(refusal + &listed));
        // Without a spare host, the operator must find the unknown fault that the advice reports, or abandon its host.
        let names_change = document["differences"].as_array().is_some_and(|differences| !differences.is_empty());
        let names_broken_host = self.has_hidden_fault && (names_change || output.contains("etcd has failed on"));
        // A suspect backup has the latest writes, and a host has those of another history.
        let has_rival_backup =
            output.contains("is skipped (possibly behind)") && output.contains("of another history on");
        let needs_decision =
            names_broken_host || has_rival_backup || DECISIONS.iter().any(|words| output.contains(words));
        if needs_decision { Advice::Decide } else { Advice::Missing(output) }
    }

    fn run_recommendation(&mut self, account: usize, line: String) -> Result<(), Violation> {
        let serving = self.testbed.truth().serving.len();
        self.run(&Invocation { account, line, ..Invocation::default() })?;

        let code = self.last.code;
        let rule = match code {
            Some(0) => return Ok(()),
            Some(3) if self.is_stopped_by_new_fault(serving) => return Ok(()),
            Some(2..=4) => Rule::RecommendationRefused,
            _ if self.has_hidden_fault || stops_after_fencing(&self.last.output) => return Ok(()),
            _ => Rule::RecommendationFailed,
        };
        let output = &self.last.output;
        let error = join_words(output.find("error: ").map_or(output, |start| &output[start..]));
        Err(self.blame_advice(account, rule, error))
    }

    /// A member on a full disk serves until it needs a new file. If it exits after the plan, the run must stop.
    fn is_stopped_by_new_fault(&mut self, serving_before: usize) -> bool {
        let output = join_words(&self.last.output);
        let is_held_back = output.contains("a safety check failed before") && output.contains("nothing was changed");
        self.setup.has_small_disks && is_held_back && self.testbed.truth().serving.len() < serving_before
    }

    fn blame_advice(&mut self, account: usize, rule: Rule, evidence: String) -> Violation {
        self.transcript += &self.testbed.run(account, &["recover", "--plan"]).output;
        self.violation(rule, "recover", evidence)
    }
}

/// Fencing does not wait for the operator, so a recovery may fence hosts and then ask for a decision or a repair.
pub fn stops_after_fencing(output: &str) -> bool {
    let output = join_words(output);
    let asks_operator = DECISIONS.iter().any(|words| output.contains(words)) || !read_repairs(&output).is_empty();
    asks_operator && output.contains("the previous run is done: etcd is fenced on")
}

fn join_words(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
