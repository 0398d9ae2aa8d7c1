//! The possible words at the cursor, which the shells' scripts request at each TAB. Quick, silent, and never an error.

use std::ffi::{OsStr, OsString};
use std::sync::Arc;

use clap::{Command, ValueEnum};
use clap_complete::engine::{ArgValueCompleter, CompletionCandidate};

use super::candidates::{CompletionSource, ValueKind};
use crate::base::printable::is_hidden;
use crate::ui::completion_scripts::{CompletedShell, VARIABLE};
use crate::ui::{OutputOptions, Ui};

/// The shell that asks, if this is a question for completions.
pub(super) fn requesting_shell() -> Option<CompletedShell> {
    CompletedShell::from_str(std::env::var_os(VARIABLE)?.to_str()?, false).ok()
}

/// Prints the candidates; nothing if anything fails.
pub(super) fn print_completions(shell: CompletedShell, argv: impl Iterator<Item = OsString>, command: Command) {
    std::panic::set_hook(Box::new(|_| {}));
    let lines = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| match shell {
        CompletedShell::Bash => for_bash(command),
        CompletedShell::Zsh | CompletedShell::Fish => complete_argv(argv, command),
    }));
    match lines {
        Ok(Some(lines)) if !lines.is_empty() => Ui::new(OutputOptions::default()).data(&lines.join("\n")),
        _ => {}
    }
}

/// zsh and fish give the words up to the cursor, behind `--`.
fn complete_argv(argv: impl Iterator<Item = OsString>, command: Command) -> Option<Vec<String>> {
    let argv: Vec<OsString> = argv.skip_while(|word| word != "--").skip(1).collect();
    let found = candidates(argv, command)?;
    let line = |candidate: &CompletionCandidate| {
        let value = candidate.get_value().to_string_lossy().into_owned();
        match candidate.get_help() {
            Some(help) => format!("{value}\t{}", help.to_string().lines().next().unwrap_or_default()),
            None => value,
        }
    };
    Some(found.iter().map(line).collect())
}

/// bash splits words at `=` and `:`; the text before the last of them in the word at the cursor is not repeated.
fn for_bash(command: Command) -> Option<Vec<String>> {
    let line = std::env::var("COMP_LINE").ok()?;
    let point: usize = std::env::var("COMP_POINT").ok()?.parse().ok()?;
    let breaks = std::env::var("COMP_WORDBREAKS").unwrap_or_else(|_| "=:".to_owned());
    let argv = split(line.get(..point)?);
    let current = argv.last()?.clone();
    let found = candidates(argv.into_iter().map(OsString::from).collect(), command)?;
    let kept =
        current.rfind(|letter| matches!(letter, '=' | ':') && breaks.contains(letter)).map_or(0, |place| place + 1);
    let value = |candidate: &CompletionCandidate| {
        let value = candidate.get_value().to_str()?;
        let rest = value.get(kept..).filter(|_| value.starts_with(&current[..kept]))?;
        Some(escaped(rest))
    };
    Some(found.iter().filter_map(value).collect())
}

/// A value quoted for a command line.
fn escaped(value: &str) -> String {
    let mut text = String::new();
    // A shell does not expand a quoted `~`.
    let home = if value.starts_with("~/") { "~/" } else { "" };
    text.push_str(home);
    for letter in value[home.len()..].chars() {
        if !(letter.is_alphanumeric() || "-_./:=,@+%[]".contains(letter)) {
            text.push('\\');
        }
        text.push(letter);
    }
    text
}

/// The words of a line up to the cursor, quotes taken off; the last one is the word at the cursor.
fn split(line: &str) -> Vec<String> {
    let mut argv = vec![String::new()];
    let mut quote = None;
    let mut letters = line.chars();
    let mut between = true;
    while let Some(letter) = letters.next() {
        let word = argv.last_mut().expect("there is always a word");
        match (quote, letter) {
            (None, ' ' | '\t') => {
                if !between {
                    argv.push(String::new());
                }
                between = true;
                continue;
            }
            (None, '\'' | '"') => quote = Some(letter),
            (Some(open), close) if open == close => quote = None,
            (None | Some('"'), '\\') => word.extend(letters.next()),
            _ => word.push(letter),
        }
        between = false;
    }
    argv
}

fn candidates(argv: Vec<OsString>, command: Command) -> Option<Vec<CompletionCandidate>> {
    let index = argv.len().checked_sub(1)?;
    let known = Arc::new(CompletionSource::from_argv(&argv));
    let mut command = with_completers(command, &known);
    let dir = std::env::current_dir().ok();
    let mut found = clap_complete::engine::complete(&mut command, argv, index, dir.as_deref()).ok()?;
    // For an empty path: the current directory is not a candidate for a file.
    found.retain(|candidate| candidate.get_value() != ".");
    // An invisible or untypable character would make it another name on the line.
    found.retain(|candidate| !candidate.get_value().to_string_lossy().contains(is_hidden));
    // Twenty flags would hide the names that fit; they are offered only if there are no names.
    let is_flag = |candidate: &CompletionCandidate| candidate.get_value().to_string_lossy().starts_with('-');
    if !found.iter().all(is_flag) {
        found.retain(|candidate| !is_flag(candidate));
    }
    Some(found)
}

/// Completes each argument according to the name of its value.
fn with_completers(command: Command, known: &Arc<CompletionSource>) -> Command {
    let command = command.mut_args(|argument| {
        let Some(wanted) = ValueKind::of(&argument) else {
            return argument;
        };
        let known = Arc::clone(known);
        let found = move |current: &OsStr| known.candidates(wanted, &current.to_string_lossy());
        argument.add(ArgValueCompleter::new(found))
    });
    command.mut_subcommands(|inner| with_completers(inner, known))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_split_as_a_shell_does() {
        assert_eq!(split("etcdops  run 'my book' --set host=et"), ["etcdops", "run", "my book", "--set", "host=et"]);
        assert_eq!(split("etcdops run "), ["etcdops", "run", ""]);
        assert_eq!(split(r#"etcdops "a\"b" c\ d"#), ["etcdops", "a\"b", "c d"]);
        assert_eq!(split("etcdops 'open "), ["etcdops", "open "]);
    }

    #[test]
    fn values_are_escaped_for_the_command_line() {
        assert_eq!(escaped("my plan"), r"my\ plan");
        assert_eq!(escaped("~/my plan"), r"~/my\ plan");
        assert_eq!(escaped("a~b"), r"a\~b");
    }
}
