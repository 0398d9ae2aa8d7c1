//! YAML parsing with diagnostics that have a file, line, column and hint.
//!
//! There are two passes. [`Positions`] records the span of each key and value, finds errors that serde misses, and
//! limits alias expansion. [`parse`] then deserializes the values. Neither panics on any input.

use serde::de::DeserializeOwned;

mod deserialize;
mod diagnostic;
pub mod edit;
pub(crate) mod line;
mod lookalike;
mod positions;

pub use deserialize::parse;
pub use diagnostic::{Diagnostic, InvalidFile, MAX_DIAGNOSTICS, SourceFile, render};
pub use positions::Positions;

/// Deserializes without checking for duplicate keys, so the last one wins. Callers report duplicates through
/// [`Positions`].
pub fn parse_unchecked<T: DeserializeOwned>(source: &SourceFile) -> Option<T> {
    serde_yaml::from_str(&source.text).ok()
}

#[cfg(test)]
mod tests;
