//! A procedure that the operator runs by hand, as shell commands with comments.

use std::fmt;

use crate::base::hint::Hint;
use crate::base::printable::escape_line;
use crate::base::text::wrap_text;

/// Comments fit in 80 columns with their prefix.
const COMMENT_WIDTH: usize = 75;

pub(crate) struct Procedure {
    title: String,
    notes: Vec<String>,
    steps: Vec<Step>,
}

/// Its commands are joined with `&&`. A destructive command is in the same step as its safeguards, so it does not run
/// after their failure even if the whole procedure is pasted.
struct Step {
    description: String,
    commands: Vec<String>,
}

/// Why there is no procedure.
#[derive(Debug)]
pub(crate) struct Obstacle {
    pub(crate) reason: String,
    pub(crate) hint: Hint,
}

impl Procedure {
    pub(super) fn new(title: String) -> Self {
        Self { title, notes: Vec::new(), steps: Vec::new() }
    }

    pub(super) fn note(&mut self, text: impl Into<String>) {
        self.notes.push(text.into());
    }

    pub(super) fn step(&mut self, description: impl Into<String>, commands: Vec<String>) {
        self.steps.push(Step { description: description.into(), commands });
    }
}

impl fmt::Display for Procedure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_comment(out, "", &self.title)?;
        write_comment(out, "", "Nothing was changed. Run one step at a time, and stop if one fails.")?;
        write_comment(out, "", "Repeat this command at any time to print the steps that remain.")?;
        writeln!(out, "#")?;
        for note in &self.notes {
            write_comment(out, "- ", note)?;
        }

        for (number, step) in (1..).zip(&self.steps) {
            writeln!(out)?;
            write_comment(out, &format!("{number}. "), &step.description)?;
            if !step.commands.is_empty() {
                writeln!(out, "{}", step.commands.join(" &&\n  "))?;
            }
        }
        Ok(())
    }
}

/// The text may quote the cluster, so every line of it must stay a comment.
fn write_comment(out: &mut fmt::Formatter<'_>, label: &str, text: &str) -> fmt::Result {
    let indent = " ".repeat(label.len());
    for (index, line) in wrap_text(&escape_line(text), COMMENT_WIDTH).iter().enumerate() {
        writeln!(out, "# {}{line}", if index == 0 { label } else { &indent })?;
    }
    Ok(())
}
