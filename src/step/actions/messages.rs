//! The actions `wait`, `confirm` and `note`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::op::Observations;
use crate::step::effects::Message;
use crate::step::{Action, ActionKind, Effects, Invocation, Probe, Risk, StepContext};

/// Waits for the step's `expect` conditions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Wait {}

pub const WAIT: ActionKind = ActionKind::new::<Wait>("wait");

/// A sentence of a longer text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Sentence {
    /// The message.
    pub say: String,
    /// Left out if this is false, 0, empty or none.
    #[serde(default = "always", rename = "if")]
    pub only_if: Value,
}

fn always() -> Value {
    Value::Bool(true)
}

/// The sentences that apply, with spaces between them.
fn join_sentences<'a>(sentences: impl IntoIterator<Item = &'a Sentence>) -> String {
    let applies = |sentence: &&Sentence| match &sentence.only_if {
        Value::Null | Value::Bool(false) => false,
        Value::Bool(true) | Value::Object(_) => true,
        Value::Number(number) => number.as_f64() != Some(0.0),
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
    };
    let texts: Vec<&str> = sentences.into_iter().filter(applies).map(|one| one.say.trim()).collect();
    texts.join(" ")
}

/// Asks an additional question before the run starts, wherever the step is. To wait at a point of the run, use `pause`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Confirm {
    /// Text to show before the question.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub about: Vec<Sentence>,
    /// The question. Any answer other than yes cancels the run.
    pub question: String,
    /// The text that the operator must type instead of yes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub typed: Option<String>,
}

pub const CONFIRM: ActionKind = ActionKind::new::<Confirm>("confirm");

impl Confirm {
    /// The whole question.
    pub fn text(&self) -> String {
        format!("{} {}", join_sentences(&self.about), self.question).trim().to_owned()
    }
}

/// Shows a message to the operator and records it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Note {
    /// The message.
    pub text: String,
    /// Additional sentences.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub more: Vec<Sentence>,
}

pub const NOTE: ActionKind = ActionKind::new::<Note>("note");

impl Note {
    /// The whole text.
    pub fn text(&self) -> String {
        format!("{} {}", self.text, join_sentences(&self.more)).trim().to_owned()
    }
}

/// Merges the conditional sentences of a `confirm` or `note` into one string, so that plans and records store exactly
/// what was shown.
pub fn flatten_sentences(named: &mut Invocation) {
    let folded = match named.name.as_str() {
        "confirm" => serde_json::from_value(named.with.clone()).and_then(|confirm: Confirm| {
            serde_json::to_value(Confirm { question: confirm.text(), about: Vec::new(), typed: confirm.typed })
        }),
        "note" => serde_json::from_value(named.with.clone())
            .and_then(|note: Note| serde_json::to_value(Note { text: note.text(), more: Vec::new() })),
        _ => return,
    };
    // Invalid parameters are reported later, together with those of other actions.
    if let Ok(with) = folded {
        named.with = with;
    }
}

macro_rules! message_action {
    ($kind:ty, $message:expr, $describe:expr) => {
        impl Action for $kind {
            fn effects(&self) -> Effects {
                let message: fn(&$kind) -> Message = $message;
                message(self).into()
            }

            fn risk(&self) -> Risk {
                Risk::ReadOnly
            }

            fn describe(&self, _context: &StepContext<'_>) -> String {
                let describe: fn(&$kind) -> String = $describe;
                describe(self)
            }

            fn probe(
                &self,
                _context: &StepContext<'_>,
                _before: Option<&Value>,
                _observations: &Observations,
            ) -> Probe {
                Ok(json!({}))
            }
        }
    };
}

message_action!(Wait, |_| Message::Waits, |_| "wait".to_owned());
message_action!(
    Confirm,
    |confirm| Message::Question { text: confirm.text(), typed: confirm.typed.clone() },
    |confirm| format!("asked before the start: {}", confirm.text())
);
message_action!(Note, |note| Message::Note(note.text()), Note::text);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sentence_is_left_out_if_its_condition_is_false_or_empty() {
        let question = |value: Value| {
            let about = json!([{ "say": "Always." }, { "say": "Sometimes.", "if": value }]);
            let confirm = json!({ "about": about, "question": "Continue?" });
            serde_json::from_value::<Confirm>(confirm).unwrap().text()
        };
        for no in [json!(false), json!(null), json!(0), json!(""), json!([])] {
            assert_eq!(question(no), "Always. Continue?");
        }
        for yes in [json!(true), json!(3), json!("x"), json!(["x"])] {
            assert_eq!(question(yes), "Always. Sometimes. Continue?");
        }
    }
}
