//! Validates a host's settings against an etcd binary. Pure: `op::CheckFlags` runs the binary.
//!
//! `etcd --help` is a manually maintained text, which omits real flags and lists removed ones. The flag parser is reliable, and
//! `etcd FLAG --version` runs only the parser. Variables and keys of the configuration file are checked under the name of their flag, because
//! etcd starts without the ones that it does not know.

use std::collections::BTreeMap;

use super::renamed::{FEATURE_GATES, parse_gates};
use super::{ConfigState, reader};
use crate::base::sort::CollectMap;
use crate::cluster::version::Version;

/// The result of passing flags to one binary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlagReport {
    pub version: Version,
    /// etcd's error message for each rejected flag.
    pub rejected: BTreeMap<String, String>,
}

impl FlagReport {
    /// Parses the output of `op::CheckFlags`.
    ///
    /// # Errors
    /// The binary did not report a version. The error is its output.
    pub fn parse(output: &str) -> Result<Self, String> {
        let mut lines = output.lines();
        let first = lines.next().filter(|line| !line.trim().is_empty()).unwrap_or("no output");
        let version = first.strip_prefix("etcd Version:").and_then(|version| version.trim().parse().ok());
        let rejected = lines.filter_map(|line| line.split_once('\t'));
        let rejected = rejected.map(|(flag, reason)| (flag.to_owned(), reason.to_owned())).collect_map();
        Ok(Self { version: version.ok_or(first)?, rejected })
    }
}

/// One flag that a binary must accept.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Required {
    /// The key in `ConfigState::settings`.
    key: String,
    on_command_line: bool,
}

/// A host's settings as flags for `op::CheckFlags`. Only feature gates have their value, since other values can be secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequiredFlags(BTreeMap<String, Required>);

impl RequiredFlags {
    pub fn of(config: &ConfigState) -> Self {
        // etcd parses its command line even if it then reads only a configuration file.
        let given = reader::parse_flags(&config.arguments, |word| word);
        let is_given = |flag: &str| given.iter().any(|given| given.key == flag);
        let mut flags = BTreeMap::new();
        let mut add = |argument: String, key: &str, on_command_line| {
            if !argument.contains(char::is_control) {
                flags.insert(argument, Required { key: key.to_owned(), on_command_line });
            }
        };

        for (key, setting) in &config.settings {
            let Some(flag) = config.flag_for(key) else { continue };
            add(format!("--{flag}"), key, is_given(&flag));
            if flag == FEATURE_GATES {
                for (gate, value) in parse_gates(&setting.value) {
                    add(format!("--{flag}={gate}={value}"), key, is_given(&flag));
                }
            }
        }
        for flag in given.iter().filter(|_| config.uses_config_file()) {
            add(format!("--{}", flag.key), flag.key, true);
        }
        Self(flags)
    }

    /// Leaves out variables and keys that have no effect on the installed binary either, such as `ETCD_UNSUPPORTED_ARCH`.
    #[must_use]
    pub fn without_ignored(mut self, installed: &FlagReport) -> Self {
        self.0.retain(|flag, required| required.on_command_line || !installed.rejected.contains_key(flag));
        self
    }

    pub fn arguments(&self) -> Vec<String> {
        self.0.keys().cloned().collect()
    }

    /// The settings that the binary rejects, each with its location.
    ///
    /// A rejected name stops an upgrade even if etcd would silently ignore it, unless the installed version already
    /// ignores it.
    pub fn list_rejected_by(&self, binary: &FlagReport, config: &ConfigState) -> Vec<String> {
        let rejected = self.0.iter().filter(|(flag, _)| binary.rejected.contains_key(*flag));
        let describe = |(flag, required): (&String, &Required)| match config.locate_setting(&required.key) {
            Some(place) => format!("{flag} ({place})"),
            None => flag.clone(),
        };
        rejected.map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::settings::{Setting, SettingFrom};

    fn config(arguments: &str, settings: &[(&str, &str)]) -> ConfigState {
        let setting = |value: &str| Setting { value: value.to_owned(), from: SettingFrom::Process };
        ConfigState {
            arguments: arguments.split(' ').map(str::to_owned).collect(),
            settings: settings.iter().map(|(key, value)| ((*key).to_owned(), setting(value))).collect(),
            ..ConfigState::default()
        }
    }

    #[test]
    fn settings_that_the_installed_binary_ignores_are_not_required() {
        let settings =
            [("discovery-password", "secret"), ("feature-gates", "A=true, B=false"), ("opts", "x"), ("typo", "1")];
        let config = config("etcd --typo=1", &settings);
        let installed = FlagReport::parse("etcd Version: 3.6.16\n--opts\tnot defined\n--typo\tnot defined\n").unwrap();
        let required = RequiredFlags::of(&config).without_ignored(&installed);
        assert_eq!(
            required.arguments().join(" "),
            "--discovery-password --feature-gates --feature-gates=A=true --feature-gates=B=false --typo"
        );
        assert_eq!(required.list_rejected_by(&installed, &config), ["--typo"]);
    }

    #[test]
    fn a_configuration_file_and_the_command_line_are_both_checked() {
        let settings = [("config-file", "/e.yaml"), ("peer-transport-security.ca-file", "/ca"), ("ca-file", "/ca")];
        let required = RequiredFlags::of(&config("etcd --config-file /e.yaml --debug", &settings));
        assert_eq!(required.arguments(), ["--config-file", "--debug", "--peer-ca-file"]);
    }

    #[test]
    fn a_binary_that_does_not_run_has_no_report() {
        assert_eq!(FlagReport::parse("Exec format error\n"), Err("Exec format error".to_owned()));
        assert_eq!(FlagReport::parse("\n"), Err("no output".to_owned()));
    }
}
