//! etcd in a container: reads and changes its settings in a command line such as `podman run … IMAGE etcd …`. Pure.

mod env_file;
mod line;
pub mod standalone;
mod wrapper;

use std::collections::BTreeMap;
use std::ops::Range;

pub(super) use self::env_file::{comment_out, parse_env_file, set_variable};
pub(super) use self::line::{ContainerLine, parse_run_command};
use self::standalone::Standalone;
pub(super) use self::wrapper::Channel;
pub use self::wrapper::Wrapper;
use super::{Setting, SettingFrom, env_var_name, escape_for_command};
use crate::cluster::version::Version;
use crate::host::systemd::{TextEdit, Word, flags, split_words, write};

/// Programs with the options of `docker run`.
const ENGINES: [&str; 3] = ["podman", "docker", "nerdctl"];

/// The container that a unit starts etcd in.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Container {
    /// `podman` or `docker`.
    pub engine: String,
    pub image: String,
    /// The word for the image as the unit's command line has it, perhaps a variable.
    pub image_word: String,
    pub mounts: Vec<Mount>,
    /// The engine's environment files. Their format differs from systemd's.
    pub env_files: Vec<String>,
    /// Variables that are passed on from the unit's environment.
    pub passed: Vec<String>,
    /// The engine restarts it, independently of systemd.
    pub restarts: bool,
    /// The value of `--memory`.
    pub memory_limit: Option<String>,
    /// The host's port for each published port. Only known for a standalone container.
    pub ports: BTreeMap<u16, u16>,
    /// etcd's working directory, without a trailing slash. Only known for a standalone container.
    pub working_dir: Option<String>,
    pub launcher: Launcher,
}

/// What creates the container, and therefore decides how its settings can be changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Launcher {
    /// The unit's own command line.
    #[default]
    Unit,
    Script(Box<Wrapper>),
    /// Nothing: the engine starts an existing container.
    Engine(Standalone),
}

/// A directory or file of the host, and its path in the container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mount {
    pub inside: String,
    pub outside: String,
}

pub(super) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

pub(super) fn is_engine(program: &str) -> bool {
    ENGINES.contains(&file_name(program))
}

/// Settings that name a file or directory.
fn is_path(key: &str) -> bool {
    matches!(key, "data-dir" | "wal-dir") || key.ends_with("-file")
}

fn trim_trailing_slash(path: &str) -> &str {
    match path.trim_end_matches('/') {
        "" => "/",
        trimmed => trimmed,
    }
}

impl Container {
    /// etcd's version, from the tag of its image.
    pub fn version(&self) -> Option<Version> {
        parse_image_version(&self.image)
    }

    pub fn wrapper(&self) -> Option<&Wrapper> {
        match &self.launcher {
            Launcher::Script(wrapper) => Some(wrapper),
            Launcher::Unit | Launcher::Engine(_) => None,
        }
    }

    pub fn standalone(&self) -> Option<&Standalone> {
        match &self.launcher {
            Launcher::Engine(standalone) => Some(standalone),
            Launcher::Unit | Launcher::Script(_) => None,
        }
    }

    /// Makes the data directory absolute, if the working directory is known. etcd's default is `NAME.etcd`.
    pub(super) fn resolve_data_dir(&self, settings: &mut BTreeMap<String, Setting>) {
        let Some(working_dir) = &self.working_dir else { return };
        let name = settings.get("name").map_or("default", |name| name.value.as_str());
        let default = Setting { value: format!("{name}.etcd"), from: SettingFrom::UnitEnvironment };
        let data = settings.entry("data-dir".to_owned()).or_insert(default);
        if !data.value.starts_with('/') {
            data.value = format!("{working_dir}/{}", data.value.trim_start_matches("./"));
        }
    }

    /// Maps a path in the container to the host, if it is mounted.
    pub fn to_host_path(&self, path: &str) -> Option<String> {
        self.map_path(path, |mount| (&mount.inside, &mount.outside))
    }

    /// Maps a path on the host to the container, if it is mounted.
    pub fn to_container_path(&self, path: &str) -> Option<String> {
        self.map_path(path, |mount| (&mount.outside, &mount.inside))
    }

    fn map_path<'m>(&'m self, path: &str, direction: impl Fn(&'m Mount) -> (&'m str, &'m str)) -> Option<String> {
        let found = self.mounts.iter().filter_map(|mount| {
            let (from, to) = direction(mount);
            let rest = path.strip_prefix(from)?;
            (rest.is_empty() || rest.starts_with('/')).then(|| (from.len(), format!("{to}{rest}")))
        });
        found.max_by_key(|(length, _)| *length).map(|(_, path)| path)
    }

    /// The value of a setting with the host's path or ports.
    pub(super) fn map_value_to_host(&self, key: &str, value: &str) -> String {
        if key.starts_with("listen-") {
            let published = |url: &str| {
                let (address, port) = url.trim_end_matches('/').rsplit_once(':')?;
                Some(format!("{address}:{}", self.ports.get(&port.parse::<u16>().ok()?)?))
            };
            let urls: Vec<String> =
                value.split(',').map(|url| published(url).unwrap_or_else(|| url.to_owned())).collect();
            return urls.join(",");
        }
        let found = is_path(key).then(|| self.to_host_path(value)).flatten();
        found.unwrap_or_else(|| value.to_owned())
    }

    /// The value of a setting with the container's path, if it is a path.
    pub(super) fn map_value_to_container(&self, key: &str, value: &str) -> Result<String, String> {
        if !is_path(key) {
            return Ok(value.to_owned());
        }
        let missing = || format!("{value} is not in the container: mount it as a volume before etcd can use it");
        self.to_container_path(value).ok_or_else(missing)
    }

    /// Whether the setting is (or would be) set on the engine's side, not in the unit as without a container.
    pub(super) fn is_set_through_engine(&self, key: &str, from: Option<&SettingFrom>) -> bool {
        match from {
            Some(SettingFrom::EnvFile(path)) => self.env_files.contains(path),
            _ if self.wrapper().is_some() => false,
            Some(SettingFrom::UnitEnvironment) => !self.passed.contains(&env_var_name(key)),
            Some(SettingFrom::ArgsVariable { .. } | SettingFrom::ConfigFile(_)) => false,
            Some(SettingFrom::Flag | SettingFrom::Process) | None => true,
        }
    }

    fn split_command(&self, command: &str) -> Option<CommandWords> {
        let words = split_words(command)?;
        let texts: Vec<&str> = words.iter().map(|word| word.text.as_str()).collect();
        let is_image = |index: &usize| texts[*index] == self.image_word;
        let parsed_index = parse_run_command(&texts, &|_| None).map(|line| line.after_image - 1).filter(is_image);
        // If the unit has the options in a variable, that variable is read as the image.
        let image_index = parsed_index.or_else(|| (0..words.len()).find(is_image))?;
        Some(CommandWords { words, image_index })
    }

    /// Edits the unit's command line so that etcd gets this setting.
    pub(super) fn set_in_command(
        &self,
        command: &str,
        key: &str,
        value: &str,
        current_source: Option<&SettingFrom>,
    ) -> Option<TextEdit> {
        let CommandWords { words, image_index } = self.split_command(command)?;
        let image_end = words[image_index].end;
        let flag_value = escape_for_command(value);
        if !flags::find_ranges(&command[image_end..], key)?.is_empty() {
            return Some(flags::set_value(&command[image_end..], key, &flag_value)?.shift(image_end));
        }

        let name = env_var_name(key);
        for word in words[..image_index].iter().rev() {
            if let Some(prefix) = find_env_option_prefix(word, &name) {
                let replacement = write::quote_argument(&format!("{prefix}{name}={value}"))?;
                return Some(TextEdit { range: word.start..word.end, replacement });
            }
        }

        // etcd does not start if a setting has both a flag and a variable. Without a command after the image, a flag would replace the
        // image's own command.
        if current_source.is_some() || words.len() == image_index + 1 {
            return self.add_engine_option(command, &format!("--env={name}={value}"));
        }
        flags::append(command, key, &flag_value)
    }

    pub(super) fn add_engine_option(&self, command: &str, option: &str) -> Option<TextEdit> {
        let CommandWords { words, image_index } = self.split_command(command)?;
        let offset = words[..image_index].iter().find(|word| word.text == "run")?.end;
        Some(TextEdit::insert(offset, format!(" {}", write::quote_argument(option)?)))
    }

    /// Finds the flags and engine options that set a setting, the last one first.
    pub(super) fn find_setting_ranges(&self, command: &str, key: &str) -> Option<Vec<Range<usize>>> {
        let CommandWords { words, image_index } = self.split_command(command)?;
        let image_end = words[image_index].end;
        let flags = flags::find_ranges(&command[image_end..], key)?.into_iter();
        let mut ranges: Vec<_> = flags.map(|range| range.start + image_end..range.end + image_end).collect();

        let name = env_var_name(key);
        for (index, word) in words[..image_index].iter().enumerate().rev() {
            let Some(prefix) = find_env_option_prefix(word, &name) else {
                continue;
            };
            // In `--env NAME=value` the option is the word before.
            let start = if prefix.is_empty() { words[index - 1].start } else { word.start };
            ranges.push(start..words[index + 1].start);
        }
        Some(ranges)
    }
}

/// The words of a `run` command in a unit.
struct CommandWords {
    words: Vec<Word>,
    image_index: usize,
}

/// The text in front of `NAME=`, if the word sets this variable.
fn find_env_option_prefix(word: &Word, name: &str) -> Option<&'static str> {
    ["--env=", "-e=", "-e", ""].into_iter().find(|prefix| {
        let rest = word.text.strip_prefix(prefix).and_then(|rest| rest.strip_prefix(name));
        rest.is_some_and(|rest| rest.starts_with('='))
    })
}

pub(super) fn parse_image_version(image: &str) -> Option<Version> {
    let (_, tag) = image.split('@').next()?.rsplit_once(':')?;
    let number = tag.trim_start_matches('v').split(['-', '_', '+']).next()?;
    number.parse().ok()
}

#[cfg(test)]
mod tests;
