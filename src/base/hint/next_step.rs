//! Separates the next step of a hint from its alternatives, and its repairs from its commands.

use super::line::{Line, Timing};
use super::{Command, Hint};

/// A hint in two parts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NextStep {
    pub step: Hint,
    pub alternatives: Hint,
}

impl Hint {
    /// If the hint has only alternatives, the first of them is the step.
    pub fn split_next_step(&self) -> NextStep {
        let Self { mut step, mut alternatives } = self.clone();
        if step.is_empty() && !alternatives.is_empty() {
            step = alternatives.remove(0).lines;
        }
        NextStep { step: Self::from_lines(step), alternatives: Self { step: Vec::new(), alternatives } }
    }

    /// The command with which the hint starts, unless it has to wait for a repair.
    pub fn command_to_run_now(&self) -> Option<&Command> {
        self.all_lines().next().filter(|line| line.timing == Timing::Now)?.named_command()
    }

    /// Whether the hint starts with an alternative to whatever comes before it.
    pub fn is_alternative(&self) -> bool {
        self.step.is_empty() && !self.alternatives.is_empty()
    }

    /// Whether the hint starts with an alternative that only the operator can choose.
    pub fn needs_decision(&self) -> bool {
        self.step.is_empty() && self.alternatives.first().is_some_and(|alternative| alternative.needs_decision)
    }

    /// What the first line says to do before its command. `None`: the line has no command that has to wait.
    pub fn repair_before_command(&self) -> Option<Self> {
        let line = self.all_lines().next().filter(|line| line.command.is_some())?;
        match line.timing {
            Timing::Now => None,
            Timing::Later => Some(Self::default()),
            Timing::AfterProse => {
                Some(Self::from_lines(vec![Line { command: None, timing: Timing::Now, ..line.clone() }]))
            }
        }
    }

    /// Spells out "the command again", for the advice of `command` that another command shows.
    #[must_use]
    pub fn spell_out_repetition(&self, command: &Command) -> Self {
        self.map_lines(|line| {
            if !line.repeats_command() {
                return line.clone();
            }
            let timing = if line.timing == Timing::Now { Timing::Later } else { line.timing };
            Line { command: Some(command.clone()), timing, ..line.clone() }
        })
    }
}
