//! Splits a command line into positional arguments and flags, even if the parser rejects it.

use std::ffi::OsString;

use clap::{Arg, Command};

/// A flag on the command line.
pub(super) struct Flag {
    /// Its index in the command line.
    pub index: usize,
    /// With dashes: `--output`, `-o`.
    pub name: String,
    /// Short flags that precede it in the same word: `q` in `-qo`.
    pub bundled: String,
    pub value: Option<String>,
    /// The value is the next word.
    pub is_value_separate: bool,
}

/// The parts of a command line before `--`.
pub(super) struct Scan<'a> {
    /// The innermost command that the leading words name.
    pub command: &'a Command,
    /// The names of the subcommands that lead to it.
    pub path: Vec<&'a str>,
    /// The positional arguments, with their indexes.
    pub positionals: Vec<(usize, String)>,
    pub flags: Vec<Flag>,
}

impl<'a> Scan<'a> {
    /// `root` must be built. `line[0]` is the binary name.
    pub(super) fn new(root: &'a Command, line: &[OsString]) -> Self {
        let mut scan = Self { command: root, path: Vec::new(), positionals: Vec::new(), flags: Vec::new() };
        let texts = line.iter().map(|word| word.to_string_lossy().into_owned());
        let mut rest = texts.enumerate().skip(1).take_while(|(_, word)| word != "--").peekable();

        while let Some((index, word)) = rest.next() {
            let command = scan.command;
            if !is_flag(&word) {
                let expects_subcommand = scan.path.len() == scan.positionals.len();
                if expects_subcommand && let Some(inner) = command.find_subcommand(&word) {
                    scan.command = inner;
                    scan.path.push(inner.get_name());
                }
                scan.positionals.push((index, word));
                continue;
            }

            let mut flag = split_flag(command, index, &word);
            let is_value = |next: &str| match find_flag(command, &flag.name) {
                Some(known) => known.get_action().takes_values(),
                None => command.find_subcommand(next).is_none(),
            };
            if let Some((_, value)) = rest.next_if(|(_, next)| flag.value.is_none() && !is_flag(next) && is_value(next))
            {
                flag.value = Some(value);
                flag.is_value_separate = true;
            }
            scan.flags.push(flag);
        }
        scan
    }
}

fn is_flag(word: &str) -> bool {
    word.len() > 1 && word.starts_with('-')
}

fn split_flag(command: &Command, index: usize, word: &str) -> Flag {
    let flag = |name: String, bundled: &str, value: Option<&str>| Flag {
        index,
        name,
        bundled: bundled.to_owned(),
        value: value.map(str::to_owned),
        is_value_separate: false,
    };
    if word.starts_with("--") {
        let (name, value) = word.split_once('=').map_or((word, None), |(name, value)| (name, Some(value)));
        return flag(name.to_owned(), "", value);
    }
    let letters = &word[1..];
    let is_switch =
        |letter: char| find_flag(command, &format!("-{letter}")).is_some_and(|arg| !arg.get_action().takes_values());
    let last = letters.char_indices().find(|(_, letter)| !is_switch(*letter));
    let (at, letter) = last.or_else(|| letters.char_indices().next_back()).unwrap_or_default();
    let value = Some(&letters[at + letter.len_utf8()..]).filter(|value| !value.is_empty());
    flag(format!("-{letter}"), &letters[..at], value.map(|value| value.strip_prefix('=').unwrap_or(value)))
}

/// The flag of a command with this name, such as `--output` or `-o`.
pub(super) fn find_flag<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    command.get_arguments().find(|arg| match name.strip_prefix("--") {
        Some(long) => arg.get_long() == Some(long) || arg.get_all_aliases().unwrap_or_default().contains(&long),
        None => arg.get_short().is_some_and(|short| name == format!("-{short}")),
    })
}
