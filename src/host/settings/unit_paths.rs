//! The directories that a systemd unit names besides etcd's own settings. Pure.

use std::collections::BTreeMap;

use super::{ConfigKind, ConfigState};
use crate::host::systemd;
use crate::host::systemd::specifier::{Expanded, Specifiers};

/// The keys of directories that systemd creates itself, each with its base directory and its variable.
const MANAGED: [(&str, &str, &str); 4] = [
    ("StateDirectory", "/var/lib", "STATE_DIRECTORY"),
    ("RuntimeDirectory", "/run", "RUNTIME_DIRECTORY"),
    ("LogsDirectory", "/var/log", "LOGS_DIRECTORY"),
    ("CacheDirectory", "/var/cache", "CACHE_DIRECTORY"),
];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnitPaths {
    /// `WorkingDirectory=`, or `/` if it is not set. `None`: it cannot be resolved.
    pub working: Option<String>,
    /// The entries of `ReadWritePaths=`.
    pub writable: Vec<WritablePath>,
    /// The directories that systemd creates at each start.
    pub managed: Vec<String>,
    /// The variables in which systemd passes these directories to the unit.
    pub variables: BTreeMap<String, String>,
    pub group: Option<String>,
    /// The unit's user exists only while it runs.
    pub has_dynamic_user: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WritablePath {
    pub path: String,
    /// The unit also starts without it.
    pub is_optional: bool,
}

impl UnitPaths {
    pub fn read(config: &ConfigState, specifiers: Specifiers<'_>) -> Self {
        let parts = config.files.iter().filter(|file| matches!(file.kind, ConfigKind::Unit | ConfigKind::DropIn));
        let texts: Vec<&str> = parts.filter_map(|file| file.text.as_deref()).collect();
        let lines = systemd::read_section(&texts.join("\n"), "Service");

        let expand = |text: &str| {
            let Expanded { text, unknown } = specifiers.expand(text);
            unknown.is_empty().then_some(text)
        };
        let last = |key: &str| systemd::list_values(&lines, key).pop();
        let words = |key: &str| -> Vec<String> {
            let values = systemd::list_values(&lines, key);
            let words = values.iter().flat_map(|value| systemd::split_words(value).unwrap_or_default());
            words.filter_map(|word| expand(&word.text)).collect()
        };

        let writable = [words("ReadWritePaths"), words("ReadWriteDirectories")].concat();
        let writable = writable.iter().filter_map(|word| {
            let path = resolve_path(None, word.trim_start_matches(['-', '+']))?;
            Some(WritablePath { path, is_optional: word.starts_with('-') })
        });

        let mut managed = Vec::new();
        let mut variables = BTreeMap::new();
        for (key, base, variable) in MANAGED {
            // An entry may name a symbolic link after a colon.
            let paths: Vec<String> =
                words(key).iter().filter_map(|word| resolve_path(Some(base), word.split(':').next()?)).collect();
            if !paths.is_empty() {
                variables.insert(variable.to_owned(), paths.join(":"));
            }
            managed.extend(paths);
        }
        let working = last("WorkingDirectory").unwrap_or_else(|| "/".to_owned());

        Self {
            working: expand(working.trim_start_matches('-')).and_then(|path| resolve_path(None, &path)),
            writable: writable.collect(),
            managed,
            variables,
            group: last("Group").and_then(|group| expand(&group)),
            has_dynamic_user: last("DynamicUser").is_some_and(|set| matches!(&*set, "yes" | "true" | "on" | "1")),
        }
    }
}

/// Makes `path` absolute, without `.` and extra slashes. Fails if it is relative to an unknown directory, or has a `..`,
/// whose meaning depends on symbolic links.
pub fn resolve_path(base: Option<&str>, path: &str) -> Option<String> {
    let base = if path.starts_with('/') { "" } else { base? };
    let parts = base.split('/').chain(path.split('/'));
    let parts: Vec<&str> = parts.filter(|part| !matches!(*part, "" | ".")).collect();
    (!parts.contains(&"..")).then(|| format!("/{}", parts.join("/")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::settings::ConfigText;

    fn read(lines: &str) -> UnitPaths {
        let unit = ConfigText::new("/etc/etcd@.service", ConfigKind::Unit, Some(format!("[Service]\n{lines}\n")));
        let config = ConfigState { files: vec![unit], ..ConfigState::default() };
        UnitPaths::read(&config, Specifiers { unit: "etcd@main", machine: "h" })
    }

    #[test]
    fn the_working_directory_is_resolved_as_systemd_does() {
        for (lines, working) in [
            ("", Some("/")),
            ("WorkingDirectory=/var/lib/etcd/", Some("/var/lib/etcd")),
            ("WorkingDirectory=-%S/etcd/%i", Some("/var/lib/etcd/main")),
            ("WorkingDirectory=/a\nWorkingDirectory=", Some("/")),
            ("WorkingDirectory=~", None),
            ("WorkingDirectory=/srv/%m", None),
        ] {
            assert_eq!(read(lines).working.as_deref(), working, "{lines}");
        }
    }

    #[test]
    fn lists_of_paths_are_split_and_expanded() {
        let paths = read("ReadWritePaths=/data/%i \"-/a b\"\nStateDirectory=etcd/%i:link");
        let writable: Vec<_> = paths.writable.iter().map(|one| (one.path.as_str(), one.is_optional)).collect();
        assert_eq!(writable, [("/data/main", false), ("/a b", true)]);
        assert_eq!(paths.managed, ["/var/lib/etcd/main"]);
    }
}
