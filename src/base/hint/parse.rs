//! Turns the commands in a text into data. Runbooks, journals and messages have their hints as text.
//!
//! A command is the word `etcdops` followed by a subcommand. Everything else is prose, and is never changed.

use super::{Command, Hint, Line, Part};

/// The subcommands of etcdops. A test compares them with the argument parser.
pub const SUBCOMMANDS: [&str; 44] = [
    "add-member",
    "alarms",
    "apply",
    "backup",
    "backups",
    "certs",
    "clean",
    "completions",
    "config",
    "converge",
    "create-cluster",
    "debug-log",
    "defrag",
    "diagnose",
    "downgrade",
    "generate",
    "health",
    "help",
    "history",
    "init",
    "logs",
    "members",
    "migrate-v2",
    "move-leader",
    "plan",
    "playground",
    "promote-member",
    "reboot",
    "recover",
    "rehearse",
    "remove-member",
    "replace-member",
    "restart",
    "restore-keys",
    "resume",
    "run",
    "runbooks",
    "runs",
    "settings",
    "start",
    "stop",
    "top",
    "update-member",
    "upgrade",
];

const BINARY: &str = "etcdops ";

/// After one of these words, `etcdops` is part of a noun, as in "a known etcdops run".
const DETERMINERS: [&str; 8] = ["a", "an", "another", "any", "known", "no", "the", "this"];

/// What ends a command inside a sentence.
const TERMINATORS: [&str; 9] = ["\n", "`", ")", "; ", ", ", ". ", ": ", " #", " && "];

impl Hint {
    /// The hint that displays as this text.
    pub fn parse(text: &str) -> Self {
        Self { lines: text.split('\n').map(parse_line).collect() }
    }

    /// The same hint, with the commands that its prose quotes as data too.
    #[must_use]
    pub fn with_parsed_prose(&self) -> Self {
        let mut lines = Vec::new();
        for line in &self.lines {
            if let ([Part::Text(text)], None) = (line.prose.as_slice(), &line.step) {
                lines.extend(Self::parse(text).lines);
                continue;
            }

            let prose = line.prose.iter().flat_map(|part| match part {
                Part::Text(text) => split_commands(text),
                Part::Mention(_) => vec![part.clone()],
            });
            lines.push(Line { prose: prose.collect(), step: line.step.clone() });
        }
        Self { lines }
    }
}

/// A command that ends the line is its step, if it stands alone or follows a colon.
fn parse_line(text: &str) -> Line {
    let parts = split_commands(text);
    match parts.as_slice() {
        [Part::Mention(command)] => Line { prose: Vec::new(), step: Some(command.clone()) },
        [earlier @ .., Part::Text(before), Part::Mention(command)] if before.ends_with(": ") => {
            let condition = Part::Text(before[..before.len() - 2].to_owned());
            Line { prose: [earlier, &[condition]].concat(), step: Some(command.clone()) }
        }
        _ => Line { prose: parts, step: None },
    }
}

fn split_commands(text: &str) -> Vec<Part> {
    let mut parts = Vec::new();
    let mut prose_start = 0;
    for (start, _) in text.match_indices(BINARY) {
        let after = &text[start + BINARY.len()..];
        let Some(name) = find_subcommand(after).filter(|_| !is_in_prose(&text[..start])) else { continue };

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

/// Whether an `etcdops` after this text is the end of a path or a name, or part of a noun.
fn is_in_prose(before: &str) -> bool {
    if before.ends_with(|letter: char| letter.is_alphanumeric() || "-_/.".contains(letter)) {
        return true;
    }
    let word = before.strip_suffix(' ').and_then(|before| before.rsplit([' ', '\n']).next());
    word.is_some_and(|word| DETERMINERS.iter().any(|determiner| word.eq_ignore_ascii_case(determiner)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commands(text: &str) -> Vec<String> {
        let hint = Hint::parse(text);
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
        for text in ["", "etcdops itself", "cannot read /etc/etcdops health", "No known etcdops run did that. Ü"] {
            assert_eq!(commands(text), [""; 0], "{text}");
        }
    }

    #[test]
    fn only_a_command_at_the_end_of_its_line_is_a_step() {
        let hint = Hint::parse("keep these writes: etcdops runs abandon k3f9, then: etcdops recover");
        assert_eq!(hint.steps().map(Command::name).collect::<Vec<_>>(), ["recover"]);
    }
}
