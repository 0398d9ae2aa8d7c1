//! Usage errors. The hint for a typo is a help command, and no suggestion names a command or flag that deletes something.

use std::error::Error;

use clap::Command;
use clap::builder::StyledStr;
use clap::error::{ContextKind, ErrorKind};

use super::scan::{Scan, find_flag};
use crate::base::hint::{Hint, etcdops};
use crate::base::printable::escape_line;
use crate::base::suggest::{closest_match, describes_deletion};
use crate::session::Failure;

/// `what` is "command" or "flag".
pub(super) fn unknown(what: &str, typed: &str) -> Failure {
    Failure::usage(format!("unknown {what} `{}`", escape_line(typed)))
}

pub(super) fn unexpected_argument(typed: &str) -> Failure {
    Failure::usage(format!("unexpected argument `{}`", escape_line(typed)))
}

fn help_command(path: &[&str]) -> Hint {
    etcdops("help").args(path.iter().flat_map(|words| words.split(' '))).into()
}

fn deletes(help: Option<&StyledStr>) -> bool {
    help.is_some_and(|help| describes_deletion(&help.to_string()))
}

/// The subcommand or topic that `typed` resembles most, unless it deletes something.
fn suggest_command<'a>(command: &'a Command, typed: &str, topics: &[&'a str]) -> Option<&'a str> {
    let visible = command.get_subcommands().filter(|inner| !inner.is_hide_set());
    let near = closest_match(typed, visible.map(Command::get_name).chain(topics.iter().copied()))?;

    // A command with subcommands does nothing by itself, although its help may list a deletion.
    let is_deletion = |inner: &Command| !inner.has_subcommands() && deletes(inner.get_about());
    if command.find_subcommand(near).is_some_and(is_deletion) { None } else { Some(near) }
}

/// The flag that `typed` resembles most, unless it deletes something.
fn suggest_flag(command: &Command, typed: &str) -> Option<String> {
    let visible = command.get_arguments().filter(|arg| !arg.is_hide_set());
    let names = visible.flat_map(|arg| arg.get_long_and_visible_aliases().unwrap_or_default());
    let near = format!("--{}", closest_match(typed.strip_prefix("--")?, names)?);

    if deletes(find_flag(command, &near)?.get_help()) { None } else { Some(near) }
}

/// The error for a word that is not a subcommand of the scanned command. `topics` are other valid words.
pub(super) fn unknown_command(scan: &Scan<'_>, typed: &str, topics: &[&str]) -> Failure {
    let below = |name: &str| [&scan.path[..], &[name]].concat().join(" ");
    let failure = unknown("command", &below(typed));
    match suggest_command(scan.command, typed, topics).map(below) {
        Some(near) => failure.cause(format!("Did you mean `{near}`?")).hint(help_command(&[&near])),
        None => failure.hint(help_command(&scan.path)),
    }
}

fn unknown_flag(scan: &Scan<'_>, typed: &str) -> Failure {
    if find_flag(scan.command, typed).is_some() {
        return Failure::usage(format!("{typed} must come after `{}`", scan.path.join(" ")));
    }
    match suggest_flag(scan.command, typed) {
        Some(near) => unknown("flag", typed).cause(format!("Did you mean `{near}`?")),
        None => unknown("flag", typed),
    }
}

/// The parser's error in the format of all other errors.
pub(super) fn explain(scan: &Scan<'_>, error: &clap::Error) -> Failure {
    let context = |kind| error.get(kind).map_or_default(|value| escape_line(&value.to_string()));
    let argument = context(ContextKind::InvalidArg);
    let value = context(ContextKind::InvalidValue);
    let name = argument.split(' ').next().unwrap_or_default();
    let invalid = || Failure::usage(format!("invalid value `{value}` for {name}"));

    let failure = match error.kind() {
        ErrorKind::InvalidSubcommand => return unknown_command(scan, &context(ContextKind::InvalidSubcommand), &[]),
        ErrorKind::UnknownArgument if argument.starts_with('-') => unknown_flag(scan, &argument),
        ErrorKind::UnknownArgument => unexpected_argument(&argument),
        ErrorKind::InvalidValue if value.is_empty() => Failure::usage(format!("missing value for {argument}")),
        ErrorKind::InvalidValue => invalid().cause(format!("Valid values: {}", context(ContextKind::ValidValue))),
        ErrorKind::ValueValidation => match error.source() {
            Some(source) => Failure::usage(format!("invalid value for {name}")).cause(escape_line(&source.to_string())),
            None => invalid(),
        },
        ErrorKind::TooManyValues => Failure::usage(format!("unexpected value `{value}` for {name}")),
        ErrorKind::MissingRequiredArgument => Failure::usage(format!("missing required argument {argument}")),
        ErrorKind::ArgumentConflict => {
            let prior = context(ContextKind::PriorArg);
            let command = context(ContextKind::InvalidSubcommand);
            Failure::usage(match if argument.is_empty() { &command } else { &argument } {
                this if *this == prior => format!("cannot use {name} more than once"),
                this if prior.is_empty() => format!("cannot use {this} with the other arguments"),
                this => format!("cannot use {this} with {prior}"),
            })
        }
        kind => Failure::usage(kind.as_str().unwrap_or("invalid command line")),
    };

    let is_global = find_flag(scan.command, name).is_some_and(clap::Arg::is_global_set);
    failure.hint(if is_global { help_command(&["flags"]) } else { help_command(&scan.path) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_typo_leads_to_a_deletion() {
        let root = crate::cli::build_command();
        let command =
            |path: &str| path.split_whitespace().fold(&root, |outer, name| outer.find_subcommand(name).unwrap());

        for (path, typed) in [
            ("", "remove-membr"),
            ("", "clear"),
            ("backups", "remote"),
            ("backups", "prun"),
            ("runs", "abandn"),
            ("playground", "own"),
            ("playground", "bread"),
            ("settings", "onset"),
        ] {
            assert_eq!(suggest_command(command(path), typed, &[]), None, "{path} {typed}");
        }
        for (path, typed) in [
            ("migrate-v2", "--prop"),
            ("restore-keys", "--delete-xtra"),
            ("recover", "--remove-leases"),
            ("backup", "--remote-timer"),
        ] {
            assert_eq!(suggest_flag(command(path), typed), None, "{path} {typed}");
        }
        assert_eq!(suggest_command(command("backups"), "lst", &[]), Some("list"));
        assert_eq!(suggest_command(&root, "rns", &[]), Some("runs"));
    }

    #[test]
    fn the_hint_for_a_typo_is_a_help_command() {
        let root = crate::cli::build_command();
        for (typed, meant) in
            [("statr", "start"), ("stpo", "stop"), ("recovr", "recover"), ("backu", "backup"), ("helth", "health")]
        {
            let failure = unknown_command(&Scan::new(&root, &[]), typed, &[]);
            assert_eq!(failure.hint_text(), Some(format!("etcdops help {meant}")));
        }
    }
}
