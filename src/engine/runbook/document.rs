//! A runbook with its source positions, and diagnostics that point into it.

use std::ops::Range;

use super::types::Runbook;
use crate::base::yaml::{Diagnostic, Positions, SourceFile, edit};

/// A runbook with the text that it was read from.
#[derive(Clone, Debug)]
pub struct Document {
    pub runbook: Runbook,
    pub source: SourceFile,
    pub positions: Positions,
}

/// Appends a segment to a JSON pointer.
pub(super) fn child_pointer(pointer: &str, segment: &str) -> String {
    pointer.to_owned() + &edit::pointer([segment])
}

/// Creates diagnostics for the file that is being checked.
pub(super) struct CheckedFile<'a> {
    pub(super) source: &'a SourceFile,
    pub(super) positions: &'a Positions,
}

impl CheckedFile<'_> {
    /// Points to the first line of a value.
    pub(super) fn at_value(&self, pointer: &str, message: impl Into<String>) -> Diagnostic {
        let span = self.first_line(self.positions.nearest(pointer));
        Diagnostic::at(self.source, span, message)
    }

    /// Points to a key, or to the value if it has no key.
    pub(super) fn at_key(&self, pointer: &str, message: impl Into<String>) -> Diagnostic {
        match self.positions.key(pointer) {
            Some(span) => Diagnostic::at(self.source, span, message),
            None => self.at_value(pointer, message),
        }
    }

    /// Points to a range within a string value.
    pub(super) fn at_substring(
        &self,
        pointer: &str,
        text: &str,
        part: Range<usize>,
        message: impl Into<String>,
    ) -> Diagnostic {
        let Some(value) = self.positions.value(pointer) else {
            return self.at_value(pointer, message);
        };

        let written = self.source.slice(value.clone());
        let span = match written.find(text) {
            Some(start) if !text.is_empty() => value.start + start + part.start..value.start + start + part.end,
            // Offsets do not apply to an escaped or folded string, so search for a unique match.
            _ => {
                let fragment = text.get(part).unwrap_or_default();
                match (fragment.is_empty(), written.find(fragment), written.rfind(fragment)) {
                    (false, Some(first), Some(last)) if first == last => {
                        value.start + first..value.start + first + fragment.len()
                    }
                    _ => self.first_line(value),
                }
            }
        };
        Diagnostic::at(self.source, span, message)
    }

    fn first_line(&self, span: Range<usize>) -> Range<usize> {
        let line = self.source.slice(span.clone()).lines().next().unwrap_or_default();
        span.start..span.start + line.trim_end().len()
    }
}
