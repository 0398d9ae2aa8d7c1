//! The fields of an action's output, which expressions read as `facts.NAME.FIELD` or `steps.ID.FIELD`.

/// The output field that is shown to the operator when a step finishes.
pub const SUMMARY_KEY: &str = "says";

/// An output field. `runbooks check` rejects references to undeclared fields.
#[derive(Clone, Copy, Debug)]
pub struct Output {
    pub name: &'static str,
    pub value_type: OutputType,
    /// The description for the runbook reference.
    pub doc: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputType {
    Text,
    Number,
    Bool,
    List,
    Object,
}

impl Output {
    pub const SUMMARY: Self = Self::text(SUMMARY_KEY, "A summary for the operator.");

    pub const fn text(name: &'static str, doc: &'static str) -> Self {
        Self { name, value_type: OutputType::Text, doc }
    }

    pub const fn number(name: &'static str, doc: &'static str) -> Self {
        Self { name, value_type: OutputType::Number, doc }
    }

    pub const fn bool(name: &'static str, doc: &'static str) -> Self {
        Self { name, value_type: OutputType::Bool, doc }
    }

    pub const fn list(name: &'static str, doc: &'static str) -> Self {
        Self { name, value_type: OutputType::List, doc }
    }

    pub const fn object(name: &'static str, doc: &'static str) -> Self {
        Self { name, value_type: OutputType::Object, doc }
    }
}
