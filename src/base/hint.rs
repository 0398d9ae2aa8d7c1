//! What the operator can do next. A hint is data until it is printed, so that code can choose its step, add flags to its
//! commands and plan them. Its wording decides nothing.

mod command;
mod line;
mod next_step;
mod parse;
#[cfg(test)]
mod tests;

use std::fmt;
use std::ops::Add;

use serde::{Deserialize, Serialize};

pub use self::command::{Command, SUBCOMMANDS, etcdops, same_command};
use self::line::{Line, Part, Timing};
pub use self::next_step::NextStep;
use super::quote::quote;
use super::sort::StableSort;

/// One next step, and its alternatives from the best to the worst. Each consists of lines to follow in their order:
/// remarks, repairs by hand, and commands with their conditions.
///
/// | Method | Result |
/// |---|---|
/// | `Hint::when("if it is stopped", start)` | `if it is stopped: etcdops start` |
/// | `Hint::repair("Free space").and_run(start)` | `Free space, then run: etcdops start` |
/// | `.then(start)` | `Then run: etcdops start` on the next line |
/// | `.or(recover)` | `or run: etcdops recover`, an alternative |
/// | `+ start` | The command in the prose of the last line. It is never offered on its own. |
#[derive(Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Hint {
    /// Empty if the hint is only an alternative to whatever it is appended to.
    step: Vec<Line>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    alternatives: Vec<Alternative>,
}

#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Alternative {
    /// It gives something up, so it does not become the step just because the step is refused.
    needs_decision: bool,
    lines: Vec<Line>,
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
    /// A fact or a remark.
    pub fn text(text: impl Into<String>) -> Self {
        Self::from_lines(text.into().split('\n').map(Line::text).collect())
    }

    /// A concrete change that removes a cause, usually by hand. To check or to compare something is no repair.
    pub fn repair(repair: impl Into<Self>) -> Self {
        let mut hint = repair.into();
        hint.step.iter_mut().for_each(|line| line.is_repair = true);
        hint
    }

    /// `condition: advice`.
    pub fn when(condition: impl Into<Self>, advice: impl Into<Self>) -> Self {
        let mut hint = condition.into();
        let mut advice = advice.into();

        if !advice.step.is_empty() {
            hint.open_line().continue_after_colon(advice.step.remove(0));
        }
        hint.line(advice)
    }

    /// `event: command`, for a command that can pass only after that event, or after the lines before it.
    pub fn after(event: impl Into<Self>, command: Command) -> Self {
        event.into().end_with(command, Timing::Later)
    }

    /// Ends the last line with a command that can pass only after what that line says.
    #[must_use]
    pub fn and_run(self, command: Command) -> Self {
        self.end_with(command, Timing::AfterProse)
    }

    /// Appends a line with a command that can pass only after the lines before it.
    #[must_use]
    pub fn then(self, command: Command) -> Self {
        let is_capitalized = self.step.first().is_some_and(Line::is_capitalized);
        self.line(Self::after(if is_capitalized { "Then run" } else { "then run" }, command))
    }

    /// Appends the step of `next` to the last step or alternative, and keeps its alternatives.
    #[must_use]
    pub fn line(mut self, next: impl Into<Self>) -> Self {
        let next = next.into();
        self.last_lines().extend(next.step);
        self.alternatives.extend(next.alternatives);
        self
    }

    /// Appends an alternative that only the operator can choose. It is printed behind `or`.
    #[must_use]
    pub fn or(self, alternative: impl Into<Self>) -> Self {
        let mut alternative = alternative.into();
        if let Some(first) = alternative.step.first_mut() {
            first.start_with_or();
        }
        self.or_at_own_risk(alternative)
    }

    /// Like [`Self::or`], for an alternative whose own words set it apart.
    #[must_use]
    pub fn or_at_own_risk(self, alternative: impl Into<Self>) -> Self {
        self.add_alternative(alternative.into(), true)
    }

    /// Appends an alternative that starts with its own condition. It becomes the step if the step is refused.
    #[must_use]
    pub fn otherwise(self, alternative: impl Into<Self>) -> Self {
        self.add_alternative(alternative.into(), false)
    }

    /// The advice for several faults at once: all their steps, and then all their alternatives, each only once.
    pub fn merge(hints: impl IntoIterator<Item = Self>) -> Self {
        let mut merged = Self::default();
        for hint in hints {
            extend_with_new(&mut merged.step, hint.step);
            extend_with_new(&mut merged.alternatives, hint.alternatives);
        }

        // The command is repeated after all the repairs.
        merged.step.stable_sort_by_key(Line::only_repeats_command);
        merged
    }

    /// The whole hint on one line. Several lines are joined with semicolons, and their steps become mentions.
    #[must_use]
    pub fn on_one_line(self) -> Self {
        if self.all_lines().count() < 2 { self } else { Self::default() + self }
    }

    pub fn is_empty(&self) -> bool {
        self.step.is_empty() && self.alternatives.is_empty()
    }

    /// Each line as a hint of its own. Collected again, they give the same step and the same alternatives.
    pub fn lines(&self) -> impl Iterator<Item = Self> {
        let step = self.step.iter().map(|line| Self::from_lines(vec![line.clone()]));
        step.chain(self.alternatives.iter().flat_map(Alternative::split_lines))
    }

    /// All commands, both steps and mentions.
    pub fn commands(&self) -> impl Iterator<Item = &Command> {
        self.all_lines().flat_map(|line| line.mentions().chain(line.named_command()))
    }

    /// The commands to run, without those that are only mentioned.
    pub fn steps(&self) -> impl Iterator<Item = &Command> {
        self.all_lines().filter_map(Line::named_command)
    }

    /// The command of the first line, if that line is a command without a condition.
    pub fn first_step(&self) -> Option<&Command> {
        self.all_lines().next().filter(|line| line.prose.is_empty())?.named_command()
    }

    pub fn has_repair(&self) -> bool {
        self.all_lines().any(|line| line.is_repair)
    }

    /// The commands with their conditions. Those of a runbook's text are left out, because their arguments are not exact.
    pub fn suggestions(&self) -> Vec<Suggestion> {
        let mut all = Vec::new();
        for line in self.all_lines() {
            let mentions = line.mentions().filter(|command| command.is_exact());
            all.extend(mentions.map(|command| Suggestion { argv: command.argv(), when: None, runnable: false }));

            if let Some(command) = line.named_command().filter(|command| command.is_exact()) {
                let when = (!line.prose.is_empty()).then(|| line.format_condition());
                all.push(Suggestion { argv: command.argv(), when, runnable: command.is_complete() });
            }
        }
        all
    }

    /// The hint with every piece of prose and every command passed through these functions.
    #[must_use]
    pub fn map(&self, text: impl Fn(&str) -> String, command: impl Fn(&Command) -> Command) -> Self {
        self.map_lines(|line| line.map(&text, &command))
    }

    /// The hint with its prose and the arguments of its commands passed through this function.
    #[must_use]
    pub fn map_words(&self, replace: impl Fn(&str) -> String) -> Self {
        self.map(&replace, |command| command.map_arguments(&replace))
    }

    /// Whether the hint has a template variable such as `{host}`.
    pub fn has_variable(&self, variable: &str) -> bool {
        let mut parts = self.all_lines().flat_map(|line| &line.prose);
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

    fn from_lines(step: Vec<Line>) -> Self {
        Self { step, alternatives: Vec::new() }
    }

    fn all_lines(&self) -> impl Iterator<Item = &Line> {
        self.step.iter().chain(self.alternatives.iter().flat_map(|alternative| &alternative.lines))
    }

    fn map_lines(&self, change: impl Fn(&Line) -> Line) -> Self {
        let change_all = |lines: &[Line]| lines.iter().map(&change).collect();
        let alternatives = self.alternatives.iter().map(|alternative| Alternative {
            needs_decision: alternative.needs_decision,
            lines: change_all(&alternative.lines),
        });
        Self { step: change_all(&self.step), alternatives: alternatives.collect() }
    }

    fn add_alternative(mut self, alternative: Self, needs_decision: bool) -> Self {
        if !alternative.step.is_empty() {
            self.alternatives.push(Alternative { needs_decision, lines: alternative.step });
        }
        self.alternatives.extend(alternative.alternatives);
        self
    }

    fn last_lines(&mut self) -> &mut Vec<Line> {
        self.alternatives.last_mut().map_or(&mut self.step, |alternative| &mut alternative.lines)
    }

    /// The last line, ready for more prose.
    fn open_line(&mut self) -> &mut Line {
        let lines = self.last_lines();
        let last = lines.pop().unwrap_or_default();
        lines.push_mut(last.into_prose())
    }

    fn end_with(mut self, command: Command, timing: Timing) -> Self {
        let line = self.open_line();
        line.command = Some(command);
        line.timing = timing;
        self
    }
}

impl Alternative {
    fn split_lines(&self) -> impl Iterator<Item = Hint> {
        self.lines.iter().enumerate().map(|(index, line)| {
            let hint = Hint::from_lines(vec![line.clone()]);
            if index == 0 { Hint::default().add_alternative(hint, self.needs_decision) } else { hint }
        })
    }
}

fn extend_with_new<T: PartialEq>(known: &mut Vec<T>, items: Vec<T>) {
    for item in items {
        if !known.contains(&item) {
            known.push(item);
        }
    }
}

impl fmt::Display for Hint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.all_lines().map(Line::to_string).collect::<Vec<_>>().join("\n"))
    }
}

/// Shows the lines as they are printed, because their parts would fill a screen.
impl fmt::Debug for Hint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let NextStep { step, alternatives } = self.split_next_step();
        f.debug_struct("Hint")
            .field("step", &step.to_string())
            .field("alternatives", &alternatives.to_string())
            .finish()
    }
}

impl From<Command> for Hint {
    fn from(command: Command) -> Self {
        Self::default().end_with(command, Timing::Now)
    }
}

impl From<&Self> for Hint {
    fn from(hint: &Self) -> Self {
        hint.clone()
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
        for (index, line) in more.into().all_lines().enumerate() {
            if index > 0 {
                last.prose.push(Part::Text("; ".to_owned()));
            }
            last.append(line.clone());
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
