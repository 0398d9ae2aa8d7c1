//! YAML files read with positions: every mistake is reported with file, line, column and a hint.
//!
//! Two readers work together. The event walk ([`Positions`]) knows the position of each key and value and finds mistakes that a typed
//! reader cannot see; the typed reader ([`parse`]) makes the values. The input may be anything: it never panics, and the event walk refuses
//! what aliases would make too large.

use serde::de::DeserializeOwned;

mod diagnostic;
pub mod edit;
pub(crate) mod line;
mod lookalike;
mod positions;
mod typed;

pub use diagnostic::{Diagnostic, MOST_MISTAKES, SourceFile, render};
pub use positions::Positions;
pub use typed::parse;

/// Reads a document without reporting duplicate keys, of which the last counts; for readers that report them from [`Positions`].
pub fn parse_unchecked<T: DeserializeOwned>(source: &SourceFile) -> Option<T> {
    serde_yaml::from_str(&source.text).ok()
}

#[cfg(test)]
mod tests;
