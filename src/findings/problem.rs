//! A finding of a health check: its severity, its stable code, its text and its hint.

use serde::{Serialize, Serializer};

use crate::base::hint::{Hint, Suggestion};
pub use crate::cluster::problem_code::Code;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// Service or data is lost now.
    Critical,
    /// It is worse than it should be, or will be.
    Warning,
    /// Nothing is wrong now, but it matters for a later change. It must not raise an alert.
    #[serde(rename = "warning")]
    Notice,
}

/// Something that is not as it should be, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub severity: Severity,
    pub code: Code,
    /// For humans only. Code branches on `code`.
    pub text: String,
    pub hint: Hint,
}

pub fn critical(code: Code, text: impl Into<String>, hint: impl Into<Hint>) -> Problem {
    Problem { severity: Severity::Critical, code, text: text.into(), hint: hint.into() }
}

pub fn warning(code: Code, text: impl Into<String>, hint: impl Into<Hint>) -> Problem {
    Problem { severity: Severity::Warning, code, text: text.into(), hint: hint.into() }
}

pub fn notice(code: Code, text: impl Into<String>, hint: impl Into<Hint>) -> Problem {
    Problem { severity: Severity::Notice, code, text: text.into(), hint: hint.into() }
}

/// A problem in JSON output.
#[derive(Serialize)]
struct Document<'a> {
    severity: Severity,
    text: &'a str,
    hint: String,
    code: Code,
    commands: Vec<Suggestion>,
}

impl Serialize for Problem {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { severity, code, text, hint } = self;
        Document { severity: *severity, text, hint: hint.to_string(), code: *code, commands: hint.suggestions() }
            .serialize(serializer)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::base::hint::etcdops;

    #[test]
    fn json_has_the_code_and_the_commands_next_to_the_text() {
        let hint = Hint::when("when it has caught up", etcdops("promote-member").arg("e4"));
        assert_eq!(
            json!(notice(Code::LearnerNotPromoted, "e4 is a learner", hint)),
            json!({
                "severity": "warning",
                "code": "learner-not-promoted",
                "text": "e4 is a learner",
                "hint": "when it has caught up: etcdops promote-member e4",
                "commands": [
                    { "argv": ["etcdops", "promote-member", "e4"], "when": "when it has caught up", "runnable": true }
                ],
            })
        );
    }
}
