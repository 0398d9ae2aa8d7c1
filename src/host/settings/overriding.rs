//! Temporary settings: the unit's own files stay as they are, and a drop-in under /run overrides them. Pure; hosts, the simulated world and
//! `--manual` write what this decides.

use std::collections::BTreeMap;

use super::container::{Container, Wrapper};
use super::value::Kind;
use super::{ConfigState, SettingFrom, catalog, env_var_name, escape_for_command, file_keys, manifest, writer};
use crate::base::sort::CollectMap;
use crate::base::yaml;
use crate::host::systemd::{ExecStart, TextEdit, env_file, flags};

/// The path of an override with this name on a host.
#[derive(Clone, Copy, Debug)]
pub struct OverridePath<'a> {
    /// The unit's name without `.service`.
    pub unit: &'a str,
    pub name: &'a str,
    /// etcd is a plain process, not a unit of systemd.
    pub is_plain_process: bool,
}

/// The content of an override's files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Override {
    /// Variables for the environment file.
    pub environment: BTreeMap<String, String>,
    /// The new `ExecStart=`.
    pub exec: Option<String>,
    /// Flags to add, if etcd is a plain process.
    pub flags: Vec<String>,
    pub config: Option<ChangedCopy>,
    /// The script around the container.
    pub wrapper: Option<ChangedCopy>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangedCopy {
    /// Empty for a script that is part of the unit.
    pub original_path: String,
    pub text: String,
}

impl OverridePath<'_> {
    pub fn dir(&self) -> String {
        format!("/run/etcdops/{}", self.unit)
    }

    pub fn env_file(&self) -> String {
        format!("{}/{}.env", self.dir(), self.name)
    }

    /// The changed copy of etcd's config file.
    pub fn config_file(&self) -> String {
        format!("{}/{}.yaml", self.dir(), self.name)
    }

    /// The changed copy of the script that starts etcd's container.
    pub fn wrapper_file(&self) -> String {
        format!("{}/{}.wrapper", self.dir(), self.name)
    }

    pub fn drop_in_dir(&self) -> String {
        format!("/run/systemd/system/{}.service.d", self.unit)
    }

    /// Its name makes systemd read it after all others.
    pub fn drop_in(&self) -> String {
        format!("{}/zz-etcdops-{}.conf", self.drop_in_dir(), self.name)
    }
}

impl Override {
    /// The environment file, as the unit's kind reads it.
    pub fn env_text(&self, to: OverridePath<'_>) -> String {
        let lines = self.environment.iter();
        lines
            .map(
                |(name, value)| {
                    if to.is_plain_process { format!("{name}={value}\n") } else { env_file::format_line(name, value) }
                },
            )
            .collect()
    }

    /// The drop-in, or the additional flags of a plain process.
    pub fn drop_in_text(&self, to: OverridePath<'_>) -> String {
        if to.is_plain_process {
            return self.flags.iter().map(|flag| format!("{flag}\n")).collect();
        }
        let exec = self.exec.as_ref();
        let exec = exec.map_or_else(String::new, |exec| format!("ExecStart=\nExecStart={exec}\n"));
        format!(
            "# Set by etcdops until the override {} is taken away.\n[Service]\nEnvironmentFile={}\n{exec}",
            to.name,
            to.env_file()
        )
    }
}

/// Builds the override for these settings. If that would need a guess, the error has the flags to set by hand.
pub fn plan_override(
    config: &ConfigState,
    to: OverridePath<'_>,
    settings: &BTreeMap<String, String>,
) -> Result<Override, String> {
    for (key, value) in settings {
        if value.contains(['\n', '\0']) || !key.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') {
            return Err(format!("`{key}` cannot be set to `{value}`"));
        }
    }
    plan_valid_override(config, to, settings).map_err(|reason| add_manual_steps(&reason, config, settings))
}

/// Builds the override for settings that are known to be valid. The error has only the reason.
pub fn plan_valid_override(
    config: &ConfigState,
    to: OverridePath<'_>,
    settings: &BTreeMap<String, String>,
) -> Result<Override, String> {
    if let Some(standalone) = config.container.as_ref().and_then(Container::standalone) {
        return Err(standalone.immutable_reason());
    }
    if settings.is_empty() {
        return Ok(Override::default());
    }
    if let Some(doubt) = settings.keys().find_map(|key| config.find_doubt_about(key)) {
        return Err(doubt.to_string());
    }

    let mut draft = Override::default();
    if let Some(manifest) = config.manifest()
        && !config.settings.contains_key("config-file")
    {
        let edit = manifest::plan_edits(manifest, &settings.iter().collect_map(), &[], None)?.pop();
        draft.config = edit.map(|edit| ChangedCopy { original_path: manifest.path.clone(), text: edit.after });
        return Ok(draft);
    }

    // With a config file, etcd silently ignores flags and environment.
    let Some(file) = config.value("config-file") else {
        draft.set_all(config, to, settings, None)?;
        return Ok(draft);
    };
    if to.is_plain_process {
        return Err("etcd is started with a config file".to_owned());
    }

    let mut text = config.text(file).ok_or_else(|| format!("{file} cannot be read"))?.to_owned();
    for (key, value) in settings {
        text = set_in_config_file(&text, key, value).ok_or_else(|| format!("{file} is not simple YAML"))?;
    }
    let copy = BTreeMap::from([("config-file".to_owned(), to.config_file())]);
    draft.set_all(config, to, &copy, Some(format!("--volume={0}:{0}:ro,z", to.config_file())))?;
    draft.config = Some(ChangedCopy { original_path: file.to_owned(), text });
    Ok(draft)
}

/// Settings that etcd's config file has as strings, whatever they look like (`configYAML`). For all others, etcd exits if it finds a string
/// such as a quoted `true` in place of a boolean or number.
const STRING_SETTINGS: [&str; 7] = [
    "name",
    "data-dir",
    "wal-dir",
    "initial-cluster-token",
    "auto-compaction-retention",
    "auth-token",
    "discovery-token",
];

/// Sets a value in the text of etcd's config file, in the type that etcd expects.
pub(super) fn set_in_config_file(text: &str, key: &str, value: &str) -> Option<String> {
    let pointer = yaml::edit::pointer(file_keys::key_of(key).split('.'));
    if catalog::kind_of(key) == Kind::List {
        let items: Vec<&str> = value.split(',').map(str::trim).collect();
        return yaml::edit::set_plain(text, &pointer, &serde_json::to_string(&items).ok()?);
    }
    let looks_plain = matches!(value, "true" | "false") || value.parse::<i128>().is_ok();
    let set = if looks_plain && !STRING_SETTINGS.contains(&key) { yaml::edit::set_plain } else { yaml::edit::set };
    set(text, &pointer, value)
}

impl Override {
    fn set_all(
        &mut self,
        config: &ConfigState,
        to: OverridePath<'_>,
        settings: &BTreeMap<String, String>,
        engine_option: Option<String>,
    ) -> Result<(), String> {
        if let Some(wrapper) = config.container.as_ref().and_then(Container::wrapper) {
            let script = wrapper.path.as_deref().unwrap_or("ExecStart=");
            let text = wrapper.render_with_settings(config, settings, engine_option.into_iter().collect());
            return text
                .and_then(|text| self.copy_wrapper(config, to, wrapper, text))
                .ok_or_else(|| super::unsupported_syntax_error(script));
        }

        for (key, value) in settings {
            self.set(config, to, key, value)?;
        }
        if let Some((container, option)) = config.container.as_ref().zip(engine_option) {
            self.edit_command(config, |command| container.add_engine_option(command, &option))
                .ok_or("the unit's command line cannot be edited safely")?;
        }
        Ok(())
    }

    /// Starts a changed copy of the script. Neither a flag nor a variable of the unit could override the engine's environment file.
    fn copy_wrapper(
        &mut self,
        config: &ConfigState,
        to: OverridePath<'_>,
        wrapper: &Wrapper,
        text: String,
    ) -> Option<()> {
        self.exec = Some(wrapper.exec_start_for_copy(config.command.as_ref()?, &to.wrapper_file())?);
        self.wrapper = Some(ChangedCopy { original_path: wrapper.path.clone().unwrap_or_default(), text });
        Some(())
    }

    /// Sets a flag or variable where it is set now. If it is not set yet, it becomes a variable of the environment.
    fn set(&mut self, config: &ConfigState, to: OverridePath<'_>, key: &str, value: &str) -> Result<(), String> {
        let syntax_error = || super::unsupported_syntax_error(format!("--{key}"));
        let from = config.settings.get(key).map(|setting| &setting.from);
        let container = config.container.as_ref();
        if let Some(container) = container.filter(|container| container.is_set_through_engine(key, from)) {
            return self
                .edit_command(config, |command| container.set_in_command(command, key, value, from))
                .ok_or_else(syntax_error);
        }

        match from {
            Some(SettingFrom::Flag) if to.is_plain_process => self.flags.push(format!("--{key}={value}")),
            Some(SettingFrom::Flag) => {
                self.edit_command(config, |command| flags::set_value(command, key, &escape_for_command(value)))
                    .ok_or_else(syntax_error)?;
            }
            Some(SettingFrom::ArgsVariable { variable, .. }) => {
                let now = self.environment.get(variable).or_else(|| config.variables.get(variable));
                let mut arguments = now.ok_or_else(syntax_error)?.clone();
                flags::set_value(&arguments, key, value).ok_or_else(syntax_error)?.apply(&mut arguments);
                self.environment.insert(variable.clone(), arguments);
            }
            _ => {
                self.environment.insert(env_var_name(key), value.to_owned());
            }
        }
        Ok(())
    }

    /// Changes the unit's command line. Fails if `edit` does.
    fn edit_command(&mut self, config: &ConfigState, edit: impl Fn(&str) -> Option<TextEdit>) -> Option<()> {
        let mut exec = self.exec.as_ref().or(config.command.as_ref())?.clone();
        let ExecStart { prefixes, command } = ExecStart::parse(&exec);
        edit(command)?.shift(prefixes.len()).apply(&mut exec);
        self.exec = Some(exec);
        Some(())
    }
}

fn add_manual_steps(reason: &str, config: &ConfigState, settings: &BTreeMap<String, String>) -> String {
    if config.container.is_some() && config.find_doubt_about_all_settings().is_none() {
        let lines = writer::list_manual_edits(config, &settings.iter().collect(), &[]);
        return format!("{reason}. Set by hand, and revert it afterwards:\n{}", lines.join("\n"));
    }
    let wanted: Vec<String> = settings.iter().map(|(key, value)| format!("--{key}={value}")).collect();
    format!("{reason}; change it by hand to {} and restart the member", wanted.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::settings::{ConfigKind, ConfigText, Doubt, Setting};

    const TO: OverridePath<'_> = OverridePath { unit: "etcd", name: "debug-log", is_plain_process: false };

    fn single(key: &str, value: &str) -> BTreeMap<String, String> {
        BTreeMap::from([(key.to_owned(), value.to_owned())])
    }

    fn config_with(key: &str, value: &str, from: SettingFrom, exec: &str) -> ConfigState {
        let value = value.to_owned();
        ConfigState {
            command: Some(exec.to_owned()),
            settings: BTreeMap::from([(key.to_owned(), Setting { value, from })]),
            variables: single("DAEMON_ARGS", "--log-level info --x"),
            ..ConfigState::default()
        }
    }

    fn draft_debug_log(config: &ConfigState) -> Override {
        plan_override(config, TO, &single("log-level", "debug")).unwrap()
    }

    #[test]
    fn an_override_changes_the_setting_where_it_is_set() {
        let nowhere = draft_debug_log(&ConfigState::default());
        assert_eq!(nowhere.environment, single("ETCD_LOG_LEVEL", "debug"));
        let variable = SettingFrom::ArgsVariable { variable: "DAEMON_ARGS".to_owned(), file: None };
        let through = draft_debug_log(&config_with("log-level", "info", variable, "/usr/bin/etcd $DAEMON_ARGS"));
        assert_eq!(through.environment, single("DAEMON_ARGS", "--log-level debug --x"));
        assert_eq!(through.exec, None);
        let exec = "-/usr/bin/etcd --log-level=info $A";
        let flag = draft_debug_log(&config_with("log-level", "info", SettingFrom::Flag, exec));
        assert_eq!(flag.exec.as_deref(), Some("-/usr/bin/etcd --log-level=debug $A"));
        assert!(flag.environment.is_empty(), "a variable besides the flag keeps etcd from starting");
        assert!(flag.drop_in_text(TO).ends_with("ExecStart=\nExecStart=-/usr/bin/etcd --log-level=debug $A\n"));
    }

    #[test]
    fn a_config_file_is_copied_and_changed_there() {
        let path = "/etc/etcd.yaml";
        let mut config =
            config_with("config-file", path, SettingFrom::Flag, "/usr/bin/etcd --config-file /etc/etcd.yaml");
        config.files.push(ConfigText::new(path, ConfigKind::EtcdFile, Some("name: a\n".to_owned())));
        let copied = draft_debug_log(&config);
        let text = "name: a\nlog-level: 'debug'\n".to_owned();
        assert_eq!(copied.config, Some(ChangedCopy { original_path: path.to_owned(), text }));
        let exec = "/usr/bin/etcd --config-file /run/etcdops/etcd/debug-log.yaml";
        assert_eq!(copied.exec.as_deref(), Some(exec));
        assert!(copied.environment.is_empty());
    }

    #[test]
    fn values_in_a_config_file_get_the_type_that_etcd_expects() {
        let text = "name: e1\nforce-new-cluster: 'false' # never\nlog-level: info\n";
        let changed = set_in_config_file(text, "force-new-cluster", "true").unwrap();
        assert_eq!(changed, "name: e1\nforce-new-cluster: true # never\nlog-level: info\n");
        assert_eq!(set_in_config_file(&changed, "force-new-cluster", "true"), Some(changed.clone()));
        assert_eq!(set_in_config_file("", "heartbeat-interval", "200").unwrap(), "heartbeat-interval: 200\n");
        assert_eq!(set_in_config_file("", "name", "7").unwrap(), "name: '7'\n");
        assert_eq!(set_in_config_file("", "log-level", "debug").unwrap(), "log-level: 'debug'\n");
    }

    #[test]
    fn an_unreadable_unit_is_refused_with_the_flags_to_set() {
        let config = ConfigState {
            doubts: vec![Doubt::about_all_settings("the quote after `A=` never ends")],
            ..ConfigState::default()
        };
        let reason = plan_override(&config, TO, &single("log-level", "debug")).unwrap_err();
        assert!(reason.contains("never ends") && reason.contains("--log-level=debug"), "{reason}");
    }

    #[test]
    fn a_manifest_is_copied_and_changed_there() {
        let text = "spec:\n  containers:\n  - command:\n    - etcd\n    - --name=a\n    image: etcd:3.6.4-0\n";
        let file = ConfigText::new("/m/etcd.yaml", ConfigKind::Manifest, Some(text.to_owned()));
        let config = manifest::read(file, None, &|_, _| panic!("it names no file"));
        let changed = text.replace("--name=a\n", "--name=a\n    - --log-level=debug\n");
        assert_eq!(
            draft_debug_log(&config).config,
            Some(ChangedCopy { original_path: "/m/etcd.yaml".to_owned(), text: changed })
        );
    }
}
