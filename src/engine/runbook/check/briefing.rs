//! Checks that `briefing` names a fact with something to show.

use super::Checker;
use crate::base::suggest::closest_match;
use crate::engine::registry::{action_kind, list_outputs};
use crate::step::Output;
use crate::step::briefing::Briefing;

const POINTER: &str = "/briefing";

impl Checker<'_> {
    pub(super) fn check_briefing(&mut self) {
        let runbook = self.runbook;
        if runbook.briefing.is_none() {
            return;
        }
        let Some(name) = runbook.briefing_fact() else {
            return self.report_value_error(POINTER, "expected a fact", "write `briefing: facts.NAME`");
        };
        let Some(fact) = runbook.facts.get(name) else {
            let hint = match closest_match(name, runbook.facts.keys().map(String::as_str)) {
                Some(near) => format!("did you mean `facts.{near}`?"),
                None => "add it under `facts`".to_owned(),
            };
            return self.report_value_error(POINTER, format!("unknown fact `{name}`"), hint);
        };

        // An unknown action has its own error.
        let Some(kind) = fact.action.keys().next().and_then(|action| action_kind(action)) else {
            return;
        };
        if !list_outputs(kind).iter().any(is_briefing_output) {
            let names: Vec<&str> = Briefing::list_outputs().iter().map(|output| output.name).collect();
            self.report_value_error(
                POINTER,
                format!("`{}` has no output for a briefing", kind.name),
                format!("name a fact with one of these outputs: {}", names.join(", ")),
            );
        }
    }
}

fn is_briefing_output(output: &Output) -> bool {
    Briefing::list_outputs().iter().any(|known| known.name == output.name && known.value_type == output.value_type)
}
