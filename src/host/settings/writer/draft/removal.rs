//! Removes a setting from the files of a draft.

use super::SettingsDraft;
use crate::base::yaml;
use crate::host::settings::container::Container;
use crate::host::settings::{ConfigKind, SettingFrom, container, env_var_name, unsupported_syntax_error};
use crate::host::systemd::{env_file, flags, unit_file};

impl SettingsDraft<'_> {
    /// Removes a setting everywhere; it becomes a comment if possible.
    pub(in crate::host::settings::writer) fn remove(&mut self, key: &str) -> Result<(), String> {
        let message = format!("{key} made a comment");
        if let Some(path) = self.config_file() {
            return self
                .change(&path, &message, |text| yaml::edit::comment_out(text, &yaml::edit::pointer(key.split('.'))));
        }

        let name = env_var_name(key);
        let from = self.config.settings.get(key).map(|setting| setting.from.clone());
        let container = self.config.container.as_ref();
        if let Some(wrapper) = container.and_then(Container::wrapper) {
            wrapper.refuse_fixed(key)?;
        }
        if let Some(container) = container.filter(|container| container.decides(key, from.as_ref())) {
            return match from {
                Some(SettingFrom::EnvFile(path)) => {
                    self.change(&path, &message, |text| Some(container::comment_out(text, &name)))
                }
                _ => self.edit_command(&message, |command| {
                    let places = container.places(command, key)?.into_iter();
                    Some(places.map(|place| (place, String::new())).collect())
                }),
            };
        }

        match from {
            Some(SettingFrom::ArgsVariable { variable, file: Some(path) }) => {
                let path = self.unshared(&path, &variable, &message)?;
                self.change(&path, &message, |text| remove_flag_from_env_file(text, &variable, key))?;
            }
            Some(SettingFrom::ArgsVariable { variable, file: None }) => {
                self.remove_flag_from_unit(&variable, key, &message)?;
            }
            Some(SettingFrom::Flag) => self.edit_command(&message, |command| {
                let places = flags::places(command, key)?;
                Some(places.into_iter().map(|place| (place, String::new())).collect())
            })?,
            _ => {}
        }

        if self.config.variables.contains_key(&name) {
            self.remove_variable(&message, &name)?;
        }
        Ok(())
    }

    fn remove_variable(&mut self, message: &str, name: &str) -> Result<(), String> {
        let files = self.config.files.iter().filter(|file| file.kind == ConfigKind::EnvFile);
        let (shared, own): (Vec<String>, Vec<String>) =
            files.map(|file| file.path.clone()).partition(|path| self.is_shared(path));
        for path in own {
            self.change(&path, message, |text| env_file::comment_out(text, name))?;
        }

        let is_set_in =
            |path: &&String| self.config.text(path).is_some_and(|text| env_file::value(text, name).is_some());
        if let Some(path) = shared.iter().rfind(is_set_in) {
            // etcd ignores empty variables.
            let path = self.unshared(path, name, message)?;
            self.change(&path, message, |text| env_file::set(text, name, ""))?;
        }

        for (path, text) in self.unit_texts() {
            if unit_file::variable(&text, name).is_none() {
                continue;
            }
            if self.is_editable(&path) {
                self.change(&path, message, |text| unit_file::take_variable_out(text, name))?;
            } else {
                // etcd ignores empty variables.
                self.set_in_own_drop_in(message, name, "")?;
            }
        }
        Ok(())
    }

    /// Removes a flag from a variable that the unit sets. If a package sets it, our drop-in gets the variable without the flag.
    fn remove_flag_from_unit(&mut self, variable: &str, key: &str, message: &str) -> Result<(), String> {
        let (path, text) = self.unit_file_of(variable)?;
        let without = |text: &str| {
            let (_, word) = unit_file::variable(text, variable)?;
            let mut now = unit_file::assigned(&word, variable)?.to_owned();
            for place in flags::places(&now, key)? {
                now.replace_range(place, "");
            }
            Some(now)
        };
        if self.is_editable(&path) {
            return self.change(&path, message, |text| {
                let (entry, _) = unit_file::variable(text, variable)?;
                let comment = format!("# Environment={}\n", entry.value.replace('\\', " "));
                let mut changed = unit_file::set_variable(text, variable, &without(text)?)?;
                changed.insert_str(entry.lines.start, &comment);
                Some(changed)
            });
        }
        let now = without(&text).ok_or_else(|| unsupported_syntax_error(format!("{variable} in {path}")))?;
        self.set_in_own_drop_in(message, variable, &now)
    }
}

/// Removes a flag from a variable, and keeps the old text in a comment above it.
fn remove_flag_from_env_file(text: &str, variable: &str, key: &str) -> Option<String> {
    let mut changed = text.to_owned();
    loop {
        let now = env_file::value(&changed, variable)?;
        let Some(place) = flags::places(&now, key)?.into_iter().next() else {
            return Some(changed);
        };
        let was = now.get(place.clone())?.trim().to_owned();
        changed = env_file::replace(&changed, variable, place, "")?;
        changed = env_file::comment_above(&changed, variable, &format!("{variable} had {was}"))?;
    }
}
