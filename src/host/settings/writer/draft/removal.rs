//! Removes a setting from the files of a draft.

use super::{SettingsDraft, UnitText};
use crate::base::yaml;
use crate::host::settings::container::Container;
use crate::host::settings::{ConfigKind, SettingFrom, container, env_var_name, unsupported_syntax_error};
use crate::host::systemd::{TextEdit, env_file, flags, unit_file};

impl SettingsDraft<'_> {
    /// Removes a setting everywhere; it becomes a comment if possible.
    pub(in crate::host::settings::writer) fn remove(&mut self, key: &str) -> Result<(), String> {
        let message = format!("{key} made a comment");
        if let Some(path) = self.config_file() {
            return self.edit_file(&path, &message, |text| {
                yaml::edit::comment_out(text, &yaml::edit::pointer(key.split('.')))
            });
        }

        let name = env_var_name(key);
        let from = self.config.settings.get(key).map(|setting| setting.from.clone());
        let container = self.config.container.as_ref();
        if let Some(wrapper) = container.and_then(Container::wrapper) {
            wrapper.refuse_fixed(key)?;
        }
        if let Some(container) = container.filter(|container| container.is_set_through_engine(key, from.as_ref())) {
            return match from {
                Some(SettingFrom::EnvFile(path)) => {
                    self.edit_file(&path, &message, |text| Some(container::comment_out(text, &name)))
                }
                _ => self.edit_command(&message, |command| {
                    Some(container.find_setting_ranges(command, key)?.into_iter().map(TextEdit::delete).collect())
                }),
            };
        }

        match from {
            Some(SettingFrom::ArgsVariable { variable, file: Some(path) }) => {
                let path = self.prepare_unshared_env_file(&path, &variable, &message)?;
                self.edit_file(&path, &message, |text| remove_flag_from_env_file(text, &variable, key))?;
            }
            Some(SettingFrom::ArgsVariable { variable, file: None }) => {
                self.remove_flag_from_unit(&variable, key, &message)?;
            }
            Some(SettingFrom::Flag) => self.edit_command(&message, |command| {
                Some(flags::find_ranges(command, key)?.into_iter().map(TextEdit::delete).collect())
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
            self.edit_file(&path, message, |text| env_file::comment_out(text, name))?;
        }

        let is_set_in =
            |path: &&String| self.config.text(path).is_some_and(|text| env_file::find_value(text, name).is_some());
        if let Some(path) = shared.iter().rfind(is_set_in) {
            // etcd ignores empty variables.
            let path = self.prepare_unshared_env_file(path, name, message)?;
            self.edit_file(&path, message, |text| env_file::set(text, name, ""))?;
        }

        for UnitText { path, text } in self.list_unit_texts() {
            if unit_file::find_variable(&text, name).is_none() {
                continue;
            }
            if self.is_editable(&path) {
                self.edit_file(&path, message, |text| unit_file::remove_variable(text, name))?;
            } else {
                // etcd ignores empty variables.
                self.set_in_own_drop_in(message, name, "")?;
            }
        }
        Ok(())
    }

    /// Removes a flag from a variable that the unit sets. If a package sets it, our drop-in gets the variable without the flag.
    fn remove_flag_from_unit(&mut self, variable: &str, key: &str, message: &str) -> Result<(), String> {
        let UnitText { path, text } = self.find_unit_text_with(variable)?;
        let value_without_flag = |text: &str| {
            let mut value = unit_file::find_variable(text, variable)?.value;
            for range in flags::find_ranges(&value, key)? {
                value.replace_range(range, "");
            }
            Some(value)
        };

        if self.is_editable(&path) {
            return self.edit_file(&path, message, |text| {
                let directive = unit_file::find_variable(text, variable)?.directive;
                let comment = format!("# Environment={}\n", directive.value.replace('\\', " "));
                let mut changed = unit_file::set_variable(text, variable, &value_without_flag(text)?)?;
                changed.insert_str(directive.lines.start, &comment);
                Some(changed)
            });
        }

        let value =
            value_without_flag(&text).ok_or_else(|| unsupported_syntax_error(format!("{variable} in {path}")))?;
        self.set_in_own_drop_in(message, variable, &value)
    }
}

/// Removes a flag from a variable, and keeps the old text in a comment above it.
fn remove_flag_from_env_file(text: &str, variable: &str, key: &str) -> Option<String> {
    let mut changed = text.to_owned();
    loop {
        let now = env_file::find_value(&changed, variable)?;
        let Some(range) = flags::find_ranges(&now, key)?.into_iter().next() else {
            return Some(changed);
        };
        let was = now.get(range.clone())?.trim().to_owned();
        changed = env_file::replace(&changed, variable, range, "")?;
        changed = env_file::comment_above(&changed, variable, &format!("{variable} had {was}"))?;
    }
}
