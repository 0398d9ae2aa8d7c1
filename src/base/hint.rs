//! What the operator can do next. A hint holds its etcdops commands as data, so that code can add flags to them, check
//! them and run them without parsing text.

mod command;
mod next_step;
mod parse;
#[cfg(test)]
mod tests;

use std::fmt;
use std::ops::Add;

use serde::Serialize;

pub use self::command::{Command, etcdops};
pub use self::next_step::NextStep;
pub use self::parse::SUBCOMMANDS;
use super::quote::quote;

/// Lines of advice, in the order in which to follow them.
///
/// A line may end in a *step*: a command to run, with the prose before it as its condition ([`Hint::when`]). `+`
/// appends to the prose of the last line. A command that is added with `+` is only mentioned, and is never offered
/// on its own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hint {
    lines: Vec<Line>,
}

/// Rendered as `prose: step`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Line {
    prose: Vec<Part>,
    step: Option<Command>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Text(String),
    Mention(Command),
}

/// One command of a hint, as the menu and the JSON output present it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Suggestion {
    /// The binary and its arguments, unquoted.
    pub argv: Vec<String>,
    /// The condition under which to run the command.
    pub when: Option<String>,
    /// False if the command has a placeholder, or makes sense only with the sentence around it.
    pub runnable: bool,
}

impl Hint {
    /// One line of prose.
    pub fn text(text: impl Into<String>) -> Self {
        Self { lines: vec![Line { prose: vec![Part::Text(text.into())], step: None }] }
    }

    /// `condition: advice`.
    pub fn when(condition: impl Into<Self>, advice: impl Into<Self>) -> Self {
        let mut hint = condition.into();
        let mut lines = advice.into().lines.into_iter();
        if let Some(first) = lines.next() {
            let last = hint.open_line();
            if !first.prose.is_empty() {
                last.prose.push(Part::Text(": ".to_owned()));
                last.prose.extend(first.prose);
            }
            last.step = first.step;
        }
        hint.lines.extend(lines);
        hint
    }

    /// Appends the lines of `next`.
    #[must_use]
    pub fn line(mut self, next: impl Into<Self>) -> Self {
        self.lines.extend(next.into().lines);
        self
    }

    /// The whole hint on one line. Several lines are joined with semicolons, and their steps become mentions.
    #[must_use]
    pub fn on_one_line(self) -> Self {
        if self.lines.len() < 2 { self } else { Self::default() + self }
    }

    pub fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    /// Each line as a hint of its own.
    pub fn lines(&self) -> impl Iterator<Item = Self> {
        self.lines.iter().map(|line| Self { lines: vec![line.clone()] })
    }

    /// All commands, both steps and mentions.
    pub fn commands(&self) -> impl Iterator<Item = &Command> {
        self.lines.iter().flat_map(|line| line.mentions().chain(&line.step))
    }

    /// The commands to run, without those that are only mentioned.
    pub fn steps(&self) -> impl Iterator<Item = &Command> {
        self.lines.iter().filter_map(|line| line.step.as_ref())
    }

    /// The command of the first line, if that line is a command without a condition.
    pub fn first_step(&self) -> Option<&Command> {
        self.lines.first().filter(|line| line.prose.is_empty())?.step.as_ref()
    }

    /// The commands with their conditions. Those that were found in text are left out, because their arguments are
    /// not exact.
    pub fn suggestions(&self) -> Vec<Suggestion> {
        let mut all = Vec::new();
        for line in &self.lines {
            let mentions = line.mentions().filter(|command| command.is_exact());
            all.extend(mentions.map(|command| Suggestion { argv: command.argv(), when: None, runnable: false }));
            all.extend(line.step.iter().filter(|command| command.is_exact()).map(|command| Suggestion {
                argv: command.argv(),
                when: (!line.prose.is_empty()).then(|| line.prose_text()),
                runnable: command.is_complete(),
            }));
        }
        all
    }

    /// The hint with every piece of prose and every command passed through these functions.
    #[must_use]
    pub fn map(&self, text: impl Fn(&str) -> String, command: impl Fn(&Command) -> Command) -> Self {
        let part = |part: &Part| match part {
            Part::Text(prose) => Part::Text(text(prose)),
            Part::Mention(mentioned) => Part::Mention(command(mentioned)),
        };
        let line =
            |line: &Line| Line { prose: line.prose.iter().map(part).collect(), step: line.step.as_ref().map(&command) };
        Self { lines: self.lines.iter().map(line).collect() }
    }

    /// Whether the hint has a template variable such as `{host}`.
    pub fn has_variable(&self, variable: &str) -> bool {
        let mut parts = self.lines.iter().flat_map(|line| &line.prose);
        parts.any(|part| matches!(part, Part::Text(text) if text.contains(variable)))
            || self.commands().any(|command| command.arguments().iter().any(|word| word == variable))
    }

    /// Replaces a template variable with names: a list in prose, and one argument for each name in commands.
    #[must_use]
    pub fn fill(&self, variable: &str, names: &[impl AsRef<str>]) -> Self {
        let quoted: Vec<String> = names.iter().map(|name| quote(name.as_ref())).collect();
        let list = quoted.join(", ");
        self.map(|text| text.replace(variable, &list), |command| command.fill(variable, names))
    }

    /// Replaces a template variable in the prose only, without quoting.
    #[must_use]
    pub fn fill_text(&self, variable: &str, value: &str) -> Self {
        self.map(|text| text.replace(variable, value), Command::clone)
    }

    /// The last line, ready for more prose.
    fn open_line(&mut self) -> &mut Line {
        let prose = self.lines.pop().map_or_default(Line::into_prose);
        let last = self.lines.len();
        self.lines.push(Line { prose, step: None });
        &mut self.lines[last]
    }
}

impl Line {
    fn mentions(&self) -> impl Iterator<Item = &Command> {
        self.prose.iter().filter_map(|part| match part {
            Part::Text(_) => None,
            Part::Mention(command) => Some(command),
        })
    }

    fn prose_text(&self) -> String {
        let parts = self.prose.iter().map(|part| match part {
            Part::Text(text) => text.clone(),
            Part::Mention(command) => command.to_string(),
        });
        parts.collect()
    }

    /// The same text, with the step as a mention.
    fn into_prose(mut self) -> Vec<Part> {
        if let Some(step) = self.step {
            if !self.prose.is_empty() {
                self.prose.push(Part::Text(": ".to_owned()));
            }
            self.prose.push(Part::Mention(step));
        }
        self.prose
    }
}

impl fmt::Display for Hint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines = self.lines.iter().map(|line| Line { prose: line.clone().into_prose(), step: None }.prose_text());
        f.write_str(&lines.collect::<Vec<_>>().join("\n"))
    }
}

impl From<Command> for Hint {
    fn from(command: Command) -> Self {
        Self { lines: vec![Line { prose: Vec::new(), step: Some(command) }] }
    }
}

impl From<&str> for Hint {
    fn from(text: &str) -> Self {
        Self::text(text)
    }
}

impl From<&String> for Hint {
    fn from(text: &String) -> Self {
        Self::text(text)
    }
}

impl From<String> for Hint {
    fn from(text: String) -> Self {
        Self::text(text)
    }
}

impl<T: Into<Self>> FromIterator<T> for Hint {
    fn from_iter<I: IntoIterator<Item = T>>(lines: I) -> Self {
        lines.into_iter().fold(Self::default(), Self::line)
    }
}

impl<T: Into<Self>> Add<T> for Hint {
    type Output = Self;

    fn add(mut self, more: T) -> Self {
        let last = self.open_line();
        for (index, line) in more.into().lines.into_iter().enumerate() {
            if index > 0 {
                last.prose.push(Part::Text("; ".to_owned()));
            }
            last.prose.extend(line.into_prose());
        }
        self
    }
}

impl<T: Into<Hint>> Add<T> for Command {
    type Output = Hint;

    fn add(self, more: T) -> Hint {
        Hint::from(self) + more
    }
}
