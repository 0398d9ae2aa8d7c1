//! The script of an operation: an entry point, and the values of its variables.
//!
//! Scripts are assembled from two tables. `fragments` has the shell files and their dependencies, and `entry_points`
//! has the commands that call them. `tests/repo/host_scripts.rs` checks every entry point with every service manager.

mod entry_points;
mod fragments;

use std::fmt::Display;

pub use entry_points::EntryPoint;
pub use fragments::{Fragment, strip_comments};

/// Shell variables with their values.
pub type ScriptVariables = Vec<(&'static str, String)>;

/// One operation on one host, or one step of an operation that takes several.
pub struct Script {
    pub entry_point: EntryPoint,
    pub values: ScriptVariables,
}

impl Script {
    pub fn new(entry_point: EntryPoint) -> Self {
        Self { entry_point, values: ScriptVariables::new() }
    }

    /// A script for an override or a revert timer. `name` is validated because it becomes part of file and unit names.
    pub(super) fn for_override(entry_point: EntryPoint, name: &str) -> Result<Self, String> {
        if name.is_empty() || name.len() > 60 || !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') {
            return Err(format!("`{name}` cannot name an override: only letters, digits and dashes"));
        }
        Ok(Self::new(entry_point).with("name", name))
    }

    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl Display) -> Self {
        self.values.push((name, value.to_string()));
        self
    }

    #[must_use]
    pub fn flag(self, name: &'static str, value: bool) -> Self {
        self.with(name, if value { "yes" } else { "no" })
    }

    /// Sets a variable, using the empty string for `None`.
    pub(crate) fn with_optional(self, name: &'static str, value: Option<impl Display>) -> Self {
        self.with(name, value.map_or_else(String::new, |value| value.to_string()))
    }
}
