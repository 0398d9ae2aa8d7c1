//! Finds settings that are given both as a flag and as a variable. etcd 3.4 and newer do not start with them, and log
//! only the first.

use std::fmt;

use crate::base::humanize::and_list;
use crate::host::settings::{ConfigKind, ConfigState, FileLocation, env_var_name, reader};
use crate::host::systemd::{env_file, unit_file};

/// All such settings of a host, sorted by name. There is at least one.
pub struct DuplicateSettings(Vec<Duplicate>);

struct Duplicate {
    key: String,
    flag: Option<FileLocation>,
    variable: Option<FileLocation>,
}

impl DuplicateSettings {
    /// Older versions of etcd have used the flags, so this keeps the behavior.
    pub const REMEDY: &str = "remove these variables";

    pub fn find(config: &ConfigState) -> Option<Self> {
        // A setting's source does not tell, because `env NAME=VALUE etcd` also puts a variable on the command line.
        let flags = reader::parse_flags(&config.arguments, String::as_str);

        let mut duplicates = Vec::new();
        for key in config.settings.keys().filter(|key| flags.iter().any(|flag| flag.key == key.as_str())) {
            let name = env_var_name(key);
            if config.variables.get(&name).is_some_and(|value| !value.is_empty()) {
                let variable = locate_variable(config, &name);
                duplicates.push(Duplicate { key: key.clone(), flag: config.locate_setting(key), variable });
            }
        }
        (!duplicates.is_empty()).then_some(Self(duplicates))
    }
}

impl fmt::Display for DuplicateSettings {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<String> = self.0.iter().map(|duplicate| env_var_name(&duplicate.key)).collect();
        let variables = describe_places(self.0.iter().map(|duplicate| &duplicate.variable));
        let flags = describe_places(self.0.iter().map(|duplicate| &duplicate.flag));

        let verb = if names.len() == 1 { "is also given as a flag" } else { "are also given as flags" };
        write!(out, "{}{variables} {verb}{flags}, which etcd rejects", and_list(&names))
    }
}

/// Environment files override the unit, and later files override earlier ones.
fn locate_variable(config: &ConfigState, name: &str) -> Option<FileLocation> {
    for file in config.files.iter().rev().filter(|file| file.kind == ConfigKind::EnvFile) {
        if let Some(line) = file.text.as_deref().and_then(|text| env_file::find_line(text, name)) {
            return Some(FileLocation::new(&file.path, Some(line)));
        }
    }
    config.locate_in_unit(|text| Some(unit_file::find_variable(text, name)?.directive.find_line_with(text, name)))
}

/// Names each file once, as in ` (/etc/default/etcd lines 1 and 4)`. Empty if no place is known.
fn describe_places<'a>(places: impl Iterator<Item = &'a Option<FileLocation>>) -> String {
    let mut places: Vec<&FileLocation> = places.flatten().collect();
    places.sort_unstable_by_key(|place| (&place.path, place.line));
    places.dedup();

    let mut files = Vec::new();
    for in_file in places.chunk_by(|one, other| one.path == other.path) {
        let lines: Vec<String> = in_file.iter().filter_map(|place| Some(place.line?.to_string())).collect();
        files.push(match in_file {
            [only] => only.to_string(),
            _ => format!("{} lines {}", in_file[0].path, and_list(&lines)),
        });
    }
    if files.is_empty() { String::new() } else { format!(" ({})", files.join(", ")) }
}
