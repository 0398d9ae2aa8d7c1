//! One line of a hint, and how it is printed.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Command;

/// Prose, a command, or prose that leads up to a command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Line {
    pub(super) prose: Vec<Part>,
    /// The prose is a change that the operator makes by hand. Otherwise it is a remark, or the condition of the command.
    pub(super) is_repair: bool,
    pub(super) command: Option<Command>,
    pub(super) timing: Timing,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum Part {
    Text(String),
    Mention(Command),
}

/// When the command of a line can pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Timing {
    #[default]
    Now,
    /// After the operator has done what the prose says.
    AfterProse,
    /// After the earlier lines, or after the event that the prose names.
    Later,
}

impl Line {
    pub(super) fn text(text: &str) -> Self {
        Self { prose: vec![Part::Text(text.to_owned())], ..Self::default() }
    }

    /// The command to run, unless it is only "the command again".
    pub(super) fn named_command(&self) -> Option<&Command> {
        self.command.as_ref().filter(|command| !command.is_repetition())
    }

    pub(super) fn repeats_command(&self) -> bool {
        self.command.as_ref().is_some_and(Command::is_repetition)
    }

    pub(super) fn only_repeats_command(&self) -> bool {
        self.repeats_command() && self.timing == Timing::Later
    }

    pub(super) fn mentions(&self) -> impl Iterator<Item = &Command> {
        self.prose.iter().filter_map(|part| match part {
            Part::Text(_) => None,
            Part::Mention(command) => Some(command),
        })
    }

    pub(super) fn is_capitalized(&self) -> bool {
        matches!(self.prose.first(), Some(Part::Text(text)) if text.starts_with(char::is_uppercase))
    }

    pub(super) fn start_with_or(&mut self) {
        // A capital letter that only starts the sentence becomes a small one.
        if let Some(Part::Text(text)) = self.prose.first_mut()
            && matches!(text.as_bytes(), [b'A'..=b'Z', b'a'..=b'z', ..])
        {
            text[..1].make_ascii_lowercase();
        }

        let word = if self.prose.is_empty() { "or run" } else { "or " };
        self.prose.insert(0, Part::Text(word.to_owned()));
    }

    /// Appends `: rest`. The command of `rest` becomes the command of this line.
    pub(super) fn continue_after_colon(&mut self, rest: Self) {
        if !rest.prose.is_empty() {
            self.prose.push(Part::Text(": ".to_owned()));
        }
        self.prose.extend(rest.prose);
        self.is_repair |= rest.is_repair;
        self.command = rest.command;
        self.timing = rest.timing;
    }

    /// Appends another line as prose.
    pub(super) fn append(&mut self, more: Self) {
        self.is_repair |= more.is_repair;
        self.prose.extend(more.into_prose().prose);
    }

    /// The same text, with the command as a mention.
    pub(super) fn into_prose(mut self) -> Self {
        let Some(command) = self.command.take() else { return self };

        if self.timing == Timing::AfterProse {
            self.prose.push(Part::Text(THEN_RUN.to_owned()));
        }
        if command.is_repetition() {
            self.prose.push(Part::Text(format!(" {command}")));
        } else if self.prose.is_empty() {
            self.prose.push(Part::Mention(command));
        } else {
            self.prose.extend([Part::Text(": ".to_owned()), Part::Mention(command)]);
        }
        Self { timing: Timing::Now, ..self }
    }

    /// What is printed before the command.
    pub(super) fn format_condition(&self) -> String {
        let suffix = if self.timing == Timing::AfterProse { THEN_RUN } else { "" };
        format!("{}{suffix}", self.format_prose())
    }

    pub(super) fn format_prose(&self) -> String {
        let parts = self.prose.iter().map(|part| match part {
            Part::Text(text) => text.clone(),
            Part::Mention(command) => command.to_string(),
        });
        parts.collect()
    }

    pub(super) fn map(&self, text: impl Fn(&str) -> String, command: impl Fn(&Command) -> Command) -> Self {
        let prose = self.prose.iter().map(|part| match part {
            Part::Text(prose) => Part::Text(text(prose)),
            Part::Mention(mentioned) => Part::Mention(command(mentioned)),
        });
        let mapped = self.named_command().map(&command).or_else(|| self.command.clone());
        Self { prose: prose.collect(), command: mapped, ..*self }
    }
}

pub(super) const THEN_RUN: &str = ", then run";

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.clone().into_prose().format_prose())
    }
}
