//! The variables that a unit's command line can use.

use std::collections::BTreeMap;

use super::{UnitReader, parse_flags, strip_sources};
use crate::host::settings::unit_paths::UnitPaths;

/// The settings that decide where etcd looks for its data.
const PATH_KEYS: [&str; 3] = ["data-dir", "wal-dir", "config-file"];

/// A variable without a known value in the flag `key`.
pub(super) struct UnknownVariable<'a> {
    pub(super) name: &'a str,
    pub(super) key: &'static str,
}

impl UnitReader<'_> {
    /// The variables of systemd itself, overridden by those of the unit.
    pub(super) fn list_known_variables(&self) -> BTreeMap<String, String> {
        let mut variables = BTreeMap::new();
        for (name, value) in self.sources.inherited.lines().filter_map(|line| line.split_once('=')) {
            // systemctl prints a value with special characters as `$'…'`.
            if !value.starts_with("$'") {
                variables.insert(name.to_owned(), value.to_owned());
            }
        }

        variables.extend(UnitPaths::read(&self.config, self.specifiers()).variables);
        variables.extend(strip_sources(&self.environment));
        variables
    }
}

/// Also finds the flags in the quoted command of a shell.
pub(super) fn find_unknown_path_variables<'a>(
    command: &'a str,
    known: &BTreeMap<String, String>,
) -> Vec<UnknownVariable<'a>> {
    let words: Vec<&'a str> = command.split_whitespace().map(|word| word.trim_matches(['"', '\''])).collect();

    let mut unknown = Vec::new();
    for flag in parse_flags(&words, |word| word) {
        let Some(key) = PATH_KEYS.into_iter().find(|key| *key == flag.key) else { continue };

        // Units often pass on etcd's own variables, and leave the optional ones unset.
        let names = flag.words.iter().flat_map(|word| list_variable_names(word));
        let names = names.filter(|name| !known.contains_key(*name) && !name.starts_with("ETCD_"));
        unknown.extend(names.map(|name| UnknownVariable { name, key }));
    }
    unknown
}

/// The variables that systemd replaces in a word: `$NAME` as a whole word, and each `${NAME}`.
fn list_variable_names(word: &str) -> impl Iterator<Item = &str> {
    let braced = word.split("${").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
    let is_name = |name: &&str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    word.strip_prefix('$').into_iter().chain(braced).filter(is_name)
}
