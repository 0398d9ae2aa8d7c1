//! Builds suggested commands that select keys.

use crate::base::hint::{Command, etcdops};
use crate::base::printable::{escape_key, unescape_key, unescape_non_ascii};
use crate::etcd_files::keys::Selection;

/// The command with exactly this selection and these flags. The argument parser takes no key for a flag.
pub fn selecting(name: &'static str, keys: &Selection, flags: impl IntoIterator<Item = impl AsRef<str>>) -> Command {
    let is_ambiguous = keys.key.iter().chain(&keys.prefix).any(|text| unescape_non_ascii(text) != unescape_key(text));
    with_arguments(etcdops(name).args(is_ambiguous.then_some("--escaped")), keys, flags)
}

/// Like [`selecting`], but repeats the arguments as the operator gave them.
pub fn with_arguments(
    mut command: Command,
    keys: &Selection,
    flags: impl IntoIterator<Item = impl AsRef<str>>,
) -> Command {
    for (flag, value) in [("--prefix", &keys.prefix), ("--namespace", &keys.namespace)] {
        command = match value {
            Some(value) if value.starts_with('-') => command.arg(format!("{flag}={value}")),
            Some(value) => command.args([flag, value]),
            None => command,
        };
    }
    match &keys.key {
        Some(key) if key.starts_with('-') => command.args(flags).args(["--", key]),
        key => command.args(key).args(flags),
    }
}

/// Like [`selecting`], for one key.
pub fn for_key(name: &'static str, key: &[u8], flags: impl IntoIterator<Item = impl AsRef<str>>) -> Command {
    selecting(name, &Selection { key: Some(escape_key(key)), ..Selection::default() }, flags)
}

/// The flags that name a backup and, optionally, one of its revisions.
pub fn source_flags(backup: &str, revision: Option<u64>) -> Vec<String> {
    let revision = revision.into_iter().flat_map(|revision| ["--revision".to_owned(), revision.to_string()]);
    revision.chain(["--from", backup].map(str::to_owned)).collect()
}

/// The command that reverts the selected keys of the row of `history` that has this revision.
pub fn revert(keys: &Selection, backup: &str, change: u64, flags: RevertFlags) -> Command {
    let change = change.to_string();
    let options = [
        flags.leased.then_some("--leased"),
        flags.overwrite.then_some("--overwrite"),
        flags.single.then_some("--single"),
        flags.partial.then_some("--partial"),
    ];
    selecting("restore-keys", keys, options.into_iter().flatten().chain(["--change", &change, "--from", backup]))
}

/// The optional flags of `restore-keys --change`.
#[derive(Clone, Copy, Default)]
pub struct RevertFlags {
    pub leased: bool,
    pub overwrite: bool,
    pub single: bool,
    pub partial: bool,
}
