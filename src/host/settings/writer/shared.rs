//! Recognizes the files that other units read too. A member's settings must not be written there.

use crate::host::settings::{ConfigKind, ConfigText};

/// Whether the file may also configure other units than `unit`.
pub(super) fn is_shared(unit: &str, file: &ConfigText) -> bool {
    match file.kind {
        ConfigKind::Unit | ConfigKind::DropIn => [&file.path, &file.target].iter().any(|path| is_for_many_units(path)),
        ConfigKind::EnvFile => {
            unit.split_once('@').is_some_and(|(_, instance)| !names_instance(&file.target, unit, instance))
        }
        // Two members cannot have the same config file, because it sets their ports.
        ConfigKind::Script | ConfigKind::EtcdFile | ConfigKind::Manifest => false,
    }
}

/// A template, or a drop-in for a template, for a prefix such as `etcd-`, or for all services.
fn is_for_many_units(path: &str) -> bool {
    let ends = ["@.service", "@.service.d", "-.service.d"];
    path.split('/').any(|name| name == "service.d" || ends.iter().any(|end| name.ends_with(end)))
}

/// Whether the instance's name is in the path as a word of its own, or appended to `etcd`.
fn names_instance(path: &str, unit: &str, instance: &str) -> bool {
    let is_word = |(at, _): (usize, &str)| {
        let before = &path[..at];
        let after = &path[at + instance.len()..];
        (before.ends_with("etcd") || !before.ends_with(char::is_alphanumeric))
            && !after.starts_with(char::is_alphanumeric)
    };
    // These words are also in the paths of common files, such as /etc/default/etcd.
    let is_ambiguous = matches!(instance, "etcd" | "default");
    path.contains(unit) || !is_ambiguous && path.match_indices(instance).any(is_word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_that_names_the_instance_is_its_own() {
        for (unit, kind, path, shared) in [
            ("etcd", ConfigKind::Unit, "/etc/systemd/system/etcd.service", false),
            ("etcd", ConfigKind::EnvFile, "/etc/default/etcd", false),
            ("etcd-a", ConfigKind::DropIn, "/etc/systemd/system/etcd-.service.d/x.conf", true),
            ("etcd@a", ConfigKind::Unit, "/etc/systemd/system/etcd@.service", true),
            ("etcd@a", ConfigKind::DropIn, "/etc/systemd/system/etcd@.service.d/x.conf", true),
            ("etcd@a", ConfigKind::DropIn, "/etc/systemd/system/etcd@a.service.d/x.conf", false),
            ("etcd@a", ConfigKind::EnvFile, "/etc/default/etcd", true),
            ("etcd@a", ConfigKind::EnvFile, "/etc/etcd/a.env", false),
            ("etcd@2", ConfigKind::EnvFile, "/etc/etcd2.env", false),
            ("etcd@default", ConfigKind::EnvFile, "/etc/default/etcd", true),
        ] {
            assert_eq!(is_shared(unit, &ConfigText::new(path, kind, None)), shared, "{unit} {path}");
        }
    }
}
