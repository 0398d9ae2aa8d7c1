//! The names and types of the variables in expressions. The checker validates references against them, and the planner
//! provides their values.
//!
//! Besides the [`ROOTS`], an expression can read parameters, `let` variables, `facts.NAME.FIELD` and `steps.ID.FIELD`.
//! A `for_each` adds its item, and a step with `hosts` adds `host`.
//!
//! - `facts.NAME.FIELD` is the output on the current host, or else on the only host that was queried.
//! - `facts.NAME.all` lists the outputs of all hosts, each with the additional field `host`.
//! - `steps.ID.FIELD` is the output on the same host, or else the output of the step's only call.
//! - Hosts, members and backups are objects that can also be used as their name ([`make_entity`]): `hosts: ${{ members }}`.

mod tables;
mod values;

use super::types::ParameterType;
use crate::step::OutputType;

use tables::{ANY_LIST, BACKUPS, HOSTS, MEMBERS, TEXTS};

/// The longest chain of `let` names that each read the next.
pub const MAX_LET_DEPTH: u8 = 16;
pub use tables::{BACKUP, HOST, MEMBER, ROOTS};
pub use values::{collapse_entities, make_entity, try_collapse_entities};

/// The type of a value that an expression can see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Type {
    Text,
    Number,
    Bool,
    List(&'static Type),
    Host,
    Member,
    Backup,
    Secret,
    /// An object with these fields.
    Fields(&'static [Field]),
    /// The type is only known during planning.
    Any,
}

/// A built-in variable, or a field of an object.
#[derive(Debug, PartialEq, Eq)]
pub struct Field {
    pub name: &'static str,
    pub ty: Type,
    /// The description in the reference. It must say when the value can be none.
    pub doc: &'static str,
}

/// Names that parameters, `let` variables and loop items cannot use. A parameter may be called `host`, but is shadowed
/// in steps with `hosts`.
pub const RESERVED: &[&str] = &[
    "cluster",
    "inventory",
    "backups",
    "run",
    "facts",
    "steps",
    "true",
    "false",
    "none",
    "not",
    "and",
    "or",
    "in",
    "is",
    "if",
    "else",
];

impl Type {
    /// Returns `None` if the type is unknown.
    pub fn fields(self) -> Option<&'static [Field]> {
        match self {
            Self::Host => Some(HOST),
            Self::Member => Some(MEMBER),
            Self::Backup => Some(BACKUP),
            Self::Fields(fields) => Some(fields),
            Self::Text | Self::Number | Self::Bool | Self::Secret | Self::List(_) => Some(&[]),
            Self::Any => None,
        }
    }

    /// The name under which the reference and `public.yaml` list its fields, such as `cluster` or `host`.
    pub fn reference_name(self) -> Option<&'static str> {
        match self {
            Self::Host => Some("host"),
            Self::Member => Some("member"),
            Self::Backup => Some("backup"),
            _ => ROOTS.iter().find(|root| root.ty == self).map(|root| root.name),
        }
    }

    /// The name in messages, such as `a list of hosts`.
    pub fn description(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Number => "a number",
            Self::Bool => "true or false",
            Self::List(Type::Host) => "a list of hosts",
            Self::List(Type::Member) => "a list of members",
            Self::List(Type::Backup) => "a list of backups",
            Self::List(_) => "a list",
            Self::Host => "a host",
            Self::Member => "a member",
            Self::Backup => "a backup",
            Self::Secret => "a secret",
            Self::Fields(_) => "an object",
            Self::Any => "a value",
        }
    }

    /// The JSON type after [`collapse_entities`], or `None` if it is unknown.
    pub fn json_type(self) -> Option<&'static str> {
        match self {
            Self::Text | Self::Host | Self::Member | Self::Backup => Some("string"),
            Self::Secret => Some("secret"),
            Self::Number => Some("number"),
            Self::Bool => Some("boolean"),
            Self::List(_) => Some("array"),
            Self::Fields(_) => Some("object"),
            Self::Any => None,
        }
    }

    pub fn from_parameter(kind: ParameterType, many: bool) -> Self {
        match (kind, many) {
            (ParameterType::Host, true) => HOSTS,
            (ParameterType::Member, true) => MEMBERS,
            (ParameterType::Backup, true) => BACKUPS,
            (ParameterType::Number | ParameterType::Bool | ParameterType::Object, true) => ANY_LIST,
            (_, true) => TEXTS,
            (ParameterType::Number, false) => Self::Number,
            (ParameterType::Bool, false) => Self::Bool,
            (ParameterType::Host, false) => Self::Host,
            (ParameterType::Member, false) => Self::Member,
            (ParameterType::Backup, false) => Self::Backup,
            (ParameterType::Object, false) => Self::Any,
            (ParameterType::Secret, false) => Self::Secret,
            (
                ParameterType::Text
                | ParameterType::Duration
                | ParameterType::Choice
                | ParameterType::Url
                | ParameterType::Path,
                false,
            ) => Self::Text,
        }
    }

    pub fn from_output(kind: OutputType) -> Self {
        match kind {
            OutputType::Text => Self::Text,
            OutputType::Number => Self::Number,
            OutputType::Bool => Self::Bool,
            OutputType::List => ANY_LIST,
            OutputType::Object => Self::Any,
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
