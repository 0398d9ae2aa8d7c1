//! Separates the first step of a hint from its alternatives.
//!
//! A step is a command or a repair by hand, together with what has to follow it. Runbooks and journals have their hints
//! as text, so the first words of a line say how it relates to the lines before it:
//!
//! | The line | Meaning |
//! |---|---|
//! | starts with `or` or `to override` | An alternative |
//! | starts with `if`, `otherwise`, `to` or `for`, and has a second command | An alternative |
//! | starts with `to keep`, or with `if` as the line of the first command does | Another branch of one decision |
//! | follows a line that ends with a colon | A part of that line |
//! | starts with `then` or `once`, or has `, then` | Its command can pass only after a repair or an earlier command. |

use super::{Command, Hint, Line, Part};

const ALTERNATIVE: [&str; 4] = ["or ", "or,", "or:", "to override "];
const CONDITION: [&str; 4] = ["if ", "otherwise", "to ", "for "];
const SEQUEL: [&str; 2] = ["then", "once "];
const REPETITION: [&str; 3] = [" the command again", " this command again", " the same command again"];

/// A hint in two parts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NextStep {
    pub step: Hint,
    pub alternatives: Hint,
}

impl Hint {
    pub fn split_next_step(&self) -> NextStep {
        let mut step = self.with_parsed_prose().lines;
        let alternatives = step.split_off(count_lines_of_step(&step));
        NextStep { step: Self { lines: step }, alternatives: Self { lines: alternatives } }
    }

    /// The command with which the hint starts, unless it has to wait for a repair.
    pub fn command_to_run_now(&self) -> Option<&Command> {
        self.lines.first().filter(|line| !line.is_sequel())?.step.as_ref()
    }

    /// Whether the first line needs an earlier line to be an alternative to.
    pub fn starts_with_alternative(&self) -> bool {
        self.lines.first().is_some_and(|line| line.starts_with_any(&ALTERNATIVE))
    }

    /// Marks the first line as an alternative to whatever comes before it.
    #[must_use]
    pub fn into_alternative(mut self) -> Self {
        if !self.starts_with_alternative()
            && let Some(line) = self.lines.first_mut()
        {
            let word = if line.prose.is_empty() { "or run" } else { "or " };
            line.prose.insert(0, Part::Text(word.to_owned()));
        }
        self
    }

    /// What the first line has before `then run`. `None`: it is not a repair that leads up to a command.
    pub fn repair_before_command(&self) -> Option<Self> {
        let line = self.lines.first().filter(|line| line.step.is_some())?;
        let text = line.prose_text();
        let repair = ["then run", "Then run", "then"].iter().find_map(|words| text.strip_suffix(words))?;

        let repair = repair.trim_end_matches([',', ';', ' ']);
        Some(if repair.is_empty() { Self::default() } else { Self::parse(repair) })
    }

    /// Spells out "the command again", for the advice of `command` that another command shows.
    #[must_use]
    pub fn spell_out_repetition(&self, command: &Command) -> Self {
        Self { lines: self.lines.iter().map(|line| line.spell_out_repetition(command)).collect() }
    }
}

fn count_lines_of_step(lines: &[Line]) -> usize {
    let mut first_command: Option<&Line> = None;
    let mut is_in_block = false;

    for (index, line) in lines.iter().enumerate() {
        let is_competing = !is_in_block && first_command.is_some_and(|first| line.competes_with(first));
        if index > 0 && line.starts_with_any(&ALTERNATIVE) || is_competing {
            return index;
        }

        if first_command.is_none() && line.has_command() {
            first_command = Some(line);
        }
        is_in_block |= line.step.is_none() && line.prose_text().ends_with(':');
    }
    lines.len()
}

impl Line {
    fn starts_with_any(&self, words: &[&str]) -> bool {
        let text = format!("{}:", self.prose_text().to_lowercase());
        words.iter().any(|word| text.starts_with(word))
    }

    fn has_command(&self) -> bool {
        self.step.is_some() || self.mentions().next().is_some()
    }

    fn is_sequel(&self) -> bool {
        let text = self.prose_text();
        self.starts_with_any(&SEQUEL) || [", then", "; then", ". Then"].iter().any(|word| text.contains(word))
    }

    fn spell_out_repetition(&self, command: &Command) -> Self {
        let Some((Part::Text(text), earlier)) = self.prose.split_last() else { return self.clone() };
        let Some((before, after)) = REPETITION.iter().find_map(|words| text.split_once(words)) else {
            return self.clone();
        };

        // A step that is not a sequel would be run before the repair.
        let is_step = self.step.is_none() && self.is_sequel() && matches!(after, "" | ".");
        if is_step {
            return Self { prose: [earlier, &[Part::Text(before.to_owned())]].concat(), step: Some(command.clone()) };
        }

        let mention =
            [Part::Text(format!("{before} `")), Part::Mention(command.clone()), Part::Text(format!("`{after}"))];
        Self { prose: [earlier, &mention].concat(), step: self.step.clone() }
    }

    fn competes_with(&self, earlier: &Self) -> bool {
        // To show only one branch would make a decision that only the operator can make.
        let is_other_case = self.starts_with_any(&["if "]) && earlier.starts_with_any(&["if "]);
        let is_other_branch = is_other_case || self.starts_with_any(&["to keep "]);
        self.has_command() && self.starts_with_any(&CONDITION) && !is_other_branch
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `|` marks where the alternatives begin.
    #[track_caller]
    fn assert_split(marked: &str) {
        let (step, alternatives) = marked.split_once("\n|").unwrap_or((marked, ""));
        let split = Hint::parse(&marked.replace('|', "")).split_next_step();
        assert_eq!((split.step.to_string().as_str(), split.alternatives.to_string().as_str()), (step, alternatives));
    }

    #[test]
    fn a_second_command_with_a_condition_is_an_alternative() {
        assert_split("etcdops start a\n|If the host is gone for good: etcdops replace-member a");
        assert_split("Check the power of a.\nIf it is gone: etcdops recover\n|To see why: etcdops logs");
        assert_split("etcdops config check\nif a is gone, add: --dead a\n|otherwise: etcdops health");
    }

    #[test]
    fn an_alternative_to_a_repair_is_not_part_of_it() {
        assert_split("free space on a\nfree space on b\n|or abandon a: etcdops recover --full --without a");
        assert_split("install etcd 3.6 on a\n|to override at your own risk, add: --accept version");
        assert_split("to override at your own risk, add: --accept quorum");
    }

    #[test]
    fn a_step_keeps_its_sequel_its_warning_and_its_block() {
        assert_split("take a backup: etcdops backup\nthen export it: etcdops backups copy BACKUP DIR");
        assert_split("etcdops stop a\netcdops backup --offline a");
        assert_split("If it is complete: etcdops health --accept-state\nIf it is not: etcdops recover");
        assert_split("etcdops backup\nDo not restart the member.\n|or: etcdops stop a");
        assert_split("name the cluster:\netcdops recover --put-back a\netcdops recover --put-back b\n|or wait");
    }

    #[test]
    fn a_command_after_a_repair_cannot_run_yet() {
        let runs_now = |text: &str| Hint::parse(text).command_to_run_now().map(Command::name);
        assert_eq!(runs_now("etcdops start a"), Some("start"));
        assert_eq!(runs_now("recommended now: etcdops recover --full"), Some("recover"));
        for text in ["Free space, then run: etcdops start a", "once it is up: etcdops start a", "x\netcdops start a"] {
            assert_eq!(runs_now(text), None, "{text}");
        }
    }

    #[test]
    fn a_repetition_names_the_command_and_still_waits_for_the_repair() {
        let command = super::super::etcdops("defrag");
        for (text, expected) in [
            ("free space\nthen run the command again", "free space\nthen run: etcdops defrag"),
            ("Then run the command again.", "Then run: etcdops defrag"),
            ("set A, then run the same command again", "set A, then run: etcdops defrag"),
            ("wait 5s and run this command again", "wait 5s and run `etcdops defrag`"),
            ("put these, then run the command again:\n/a", "put these, then run `etcdops defrag`:\n/a"),
            ("free space", "free space"),
        ] {
            let hint = Hint::parse(text).spell_out_repetition(&command);
            assert_eq!(hint.to_string(), expected);
            assert_eq!(hint.command_to_run_now(), None, "{text}");
        }
    }

    #[test]
    fn a_repair_is_separated_from_its_command() {
        let repair = |text: &str| Hint::parse(text).repair_before_command().map(|repair| repair.to_string());
        assert_eq!(repair("Free space, then run: etcdops start a").as_deref(), Some("Free space"));
        assert_eq!(repair("Then run: etcdops start a").as_deref(), Some(""));
        assert_eq!(repair("If it is gone: etcdops replace-member a"), None);
    }
}
