//! Reads advice that is text: the hints of a runbook, and those of a journal that an earlier release has written.
//!
//! A command is the word `etcdops` followed by a subcommand. Everything else is prose, and is never changed. The first
//! words of a line say how it relates to the lines before it:
//!
//! | The line | Meaning |
//! |---|---|
//! | starts with `or` or `to override` | An alternative |
//! | starts with `if`, `otherwise`, `to` or `for`, and has a second command | An alternative |
//! | starts with `to keep`, or with `if` as the line of the first command does | Another branch of one decision |
//! | follows a line that ends with a colon | A part of that line |
//! | starts with `then` or `once`, or has `, then` | Its command can pass only after a repair or an earlier command. |

use super::line::{Line, Part, THEN_RUN, Timing};
use super::{Command, Hint, SUBCOMMANDS, same_command};

const BINARY: &str = "etcdops ";

/// What ends a command inside a sentence.
const TERMINATORS: [&str; 9] = ["\n", "`", ")", "; ", ", ", ". ", ": ", " #", " && "];

const DECISION: [&str; 4] = ["or ", "or,", "or:", "to override "];
const CONDITION: [&str; 4] = ["if ", "otherwise", "to ", "for "];
const SEQUEL: [&str; 2] = ["then", "once "];

impl Hint {
    /// The hint that a runbook has as text, such as its `if_stuck`.
    pub fn from_runbook(text: &str) -> Self {
        parse(text)
    }

    /// The hint of a journal record that has only its text.
    pub fn from_old_journal(text: &str) -> Self {
        parse(text)
    }
}

/// The hint that displays as this text.
fn parse(text: &str) -> Hint {
    let mut hint = Hint::default();
    let mut first_command: Option<Line> = None;
    let mut is_in_block = false;

    for line in text.split('\n').map(parse_line) {
        let is_decision = starts_with_any(&line, &DECISION);
        let is_competing = !is_in_block && first_command.as_ref().is_some_and(|first| competes_with(&line, first));
        if is_decision || is_competing {
            first_command = None;
            is_in_block = false;
        }

        if first_command.is_none() && has_command(&line) {
            first_command = Some(line.clone());
        }
        is_in_block |= line.command.is_none() && line.format_prose().ends_with(':');

        let line = Hint::from_lines(vec![line]);
        hint = if is_decision || is_competing { hint.add_alternative(line, is_decision) } else { hint.line(line) };
    }
    hint
}

fn competes_with(line: &Line, earlier: &Line) -> bool {
    // To show only one branch would make a decision that only the operator can make.
    let is_other_case = starts_with_any(line, &["if "]) && starts_with_any(earlier, &["if "]);
    let is_other_branch = is_other_case || starts_with_any(line, &["to keep "]);
    has_command(line) && starts_with_any(line, &CONDITION) && !is_other_branch
}

fn starts_with_any(line: &Line, words: &[&str]) -> bool {
    let text = format!("{}:", line.format_prose().to_lowercase());
    words.iter().any(|word| text.starts_with(word))
}

fn has_command(line: &Line) -> bool {
    line.named_command().is_some() || line.mentions().next().is_some()
}

fn is_sequel(line: &Line) -> bool {
    let text = line.format_prose();
    starts_with_any(line, &SEQUEL) || [", then", "; then", ". Then"].iter().any(|word| text.contains(word))
}

/// A command that ends the line is the one to run, if it stands alone or follows a colon.
fn parse_line(text: &str) -> Line {
    if let Some(before) = text.strip_suffix(&format!(" {}", same_command())) {
        return read_timing(Line { command: Some(same_command()), ..Line::text(before) });
    }

    let parts = split_commands(text);
    let line = match parts.as_slice() {
        [Part::Mention(command)] => Line { command: Some(command.clone()), ..Line::default() },
        [earlier @ .., Part::Text(before), Part::Mention(command)] if before.ends_with(": ") => {
            let condition = Part::Text(before[..before.len() - 2].to_owned());
            Line { prose: [earlier, &[condition]].concat(), command: Some(command.clone()), ..Line::default() }
        }
        _ => Line { prose: parts, ..Line::default() },
    };
    read_timing(line)
}

fn read_timing(mut line: Line) -> Line {
    if line.command.is_none() || !is_sequel(&line) {
        return line;
    }

    if let Some(Part::Text(text)) = line.prose.last_mut()
        && let Some(repair) = text.strip_suffix(THEN_RUN)
    {
        *text = repair.to_owned();
        return Line { is_repair: true, timing: Timing::AfterProse, ..line };
    }
    Line { timing: Timing::Later, ..line }
}

fn split_commands(text: &str) -> Vec<Part> {
    let mut parts = Vec::new();
    let mut prose_start = 0;
    for (start, _) in text.match_indices(BINARY) {
        let after = &text[start + BINARY.len()..];
        let Some(name) = find_subcommand(after).filter(|_| !is_in_name(&text[..start])) else { continue };

        let rest = &after[name.len()..];
        let ends = TERMINATORS.iter().chain(&[BINARY]).filter_map(|end| rest.find(end));
        let arguments = &rest[..ends.min().unwrap_or(rest.len())];

        if start > prose_start {
            parts.push(Part::Text(text[prose_start..start].to_owned()));
        }
        parts.push(Part::Mention(Command::from_text(name, arguments)));
        prose_start = start + BINARY.len() + name.len() + arguments.len();
    }

    if prose_start < text.len() {
        parts.push(Part::Text(text[prose_start..].to_owned()));
    }
    parts
}

fn find_subcommand(text: &str) -> Option<&'static str> {
    let word = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-').next()?;
    SUBCOMMANDS.into_iter().find(|name| *name == word)
}

/// Whether an `etcdops` after this text is the end of a path or a name.
fn is_in_name(before: &str) -> bool {
    before.ends_with(|letter: char| letter.is_alphanumeric() || "-_/.".contains(letter))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commands(text: &str) -> Vec<String> {
        let hint = parse(text);
        assert_eq!(hint.to_string(), text);
        hint.commands().map(|command| command.name_and_args().join(" ")).collect()
    }

    #[test]
    fn finds_each_command_and_keeps_the_text() {
        assert_eq!(commands("etcdops start 'a b' | tee x"), ["start 'a b' | tee x"]);
        assert_eq!(
            commands("`etcdops config check`; if it is gone: etcdops replace-member e1\n\nrun etcdops health."),
            ["config check", "replace-member e1", "health"]
        );
        assert_eq!(
            commands("etcdops resume k3f9 or etcdops runs abandon k3f9"),
            ["resume k3f9 or", "runs abandon k3f9"]
        );
        assert_eq!(commands(": etcdops health"), ["health"]);
    }

    #[test]
    fn prose_has_no_commands() {
        for text in ["", "etcdops itself", "cannot read /etc/etcdops health", "etcdops did that. Ü"] {
            assert_eq!(commands(text), [""; 0], "{text}");
        }
    }

    #[test]
    fn only_a_command_at_the_end_of_its_line_is_a_step() {
        let hint = parse("keep these writes: etcdops runs abandon k3f9, then: etcdops recover");
        assert_eq!(hint.steps().map(Command::name).collect::<Vec<_>>(), ["recover"]);
    }

    /// `|` marks where the alternatives begin.
    #[track_caller]
    fn assert_split(marked: &str) {
        let (step, alternatives) = marked.split_once("\n|").unwrap_or((marked, ""));
        let split = parse(&marked.replace('|', "")).split_next_step();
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
        let runs_now = |text: &str| parse(text).command_to_run_now().map(|command| command.name().to_owned());
        assert_eq!(runs_now("etcdops start a").as_deref(), Some("start"));
        assert_eq!(runs_now("recommended now: etcdops recover --full").as_deref(), Some("recover"));
        for text in ["Free space, then run: etcdops start a", "once it is up: etcdops start a", "x\netcdops start a"] {
            assert_eq!(runs_now(text), None, "{text}");
        }
    }

    #[test]
    fn a_repair_is_separated_from_its_command() {
        let repair = |text: &str| parse(text).repair_before_command().map(|repair| repair.to_string());
        assert_eq!(repair("Free space, then run: etcdops start a").as_deref(), Some("Free space"));
        assert_eq!(repair("Then run: etcdops start a").as_deref(), Some(""));
        assert_eq!(repair("If it is gone: etcdops replace-member a"), None);
    }
}
