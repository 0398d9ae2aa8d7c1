//! Follows the hints of `health` on real hosts.

use serde_json::Value;

use super::Lab;
use crate::support::hints::{Advice, ROUNDS, Step};
use crate::support::wait_until;

impl Lab {
    fn run_json(&self, command: &str) -> Value {
        let output = self.etcdops(&[command, "-o", "json", "--timeout", "20s"]);
        serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{output:#?}"))
    }

    /// The codes of the problems that `health` reports.
    pub fn problem_codes(&self) -> Vec<String> {
        let document = self.run_json("health");
        let problems = document["problems"].as_array().unwrap().iter();
        problems.map(|problem| problem["code"].as_str().unwrap().to_owned()).collect()
    }

    /// The first problem of `health`.
    pub fn advice(&self) -> Option<Advice> {
        Advice::first(&self.run_json("health"))
    }

    /// Runs a command of a hint, which must succeed. For the menu of `recover`, runs the option to choose there.
    pub fn run_step(&self, step: &Step) {
        let option = step.opens_menu().then(|| {
            let menu = self.run_json("recover");
            step.choose(&menu).unwrap_or_else(|| panic!("recover has no option: {menu:#}"))
        });
        let argv = Step::confirmed(&option.as_ref().unwrap_or(step).argv);
        let output = self.etcdops(&[&argv[1..], &["--timeout", "30s"]].concat());
        assert_eq!(output.code, Some(0), "{argv:?} {output:#?}");
    }

    /// Runs the commands of the first hint until no problem is left. Returns the problem that came first.
    pub fn follow_hints(&self) -> Advice {
        let mut followed = Vec::new();
        while let Some(advice) = self.advice_with_command() {
            assert!(followed.len() < ROUNDS, "still: {advice:#?}; before: {followed:#?}");
            for step in advice.steps.iter().filter(|step| step.is_unconditional) {
                self.run_step(step);
            }
            followed.push(advice);
        }
        followed.into_iter().next().expect("health reported a problem")
    }

    /// While members start or elect a leader, a hint may only advise to check again.
    fn advice_with_command(&self) -> Option<Advice> {
        let mut advice = None;
        wait_until("`health` starts its first hint with a command, or has no problem", || {
            advice = self.advice();
            let is_ready = advice.as_ref().is_none_or(|advice| advice.steps.iter().any(|step| step.is_unconditional));
            if !is_ready {
                println!("{advice:?}");
            }
            is_ready
        });
        advice
    }
}
