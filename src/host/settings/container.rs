//! etcd in a container: reads and changes its settings in a command line such as `podman run … IMAGE etcd …`. Pure.

mod env_file;
mod line;
pub mod standalone;
mod wrapper;

use std::collections::BTreeMap;
use std::ops::Range;

pub(super) use self::env_file::{comment_out, set_variable, variables};
pub(super) use self::line::{ContainerLine, read};
use self::standalone::Standalone;
pub(super) use self::wrapper::Channel;
pub use self::wrapper::Wrapper;
use super::{Setting, SettingFrom, env_var_name, escape_for_command};
use crate::cluster::version::Version;
use crate::host::systemd::{Word, flags, split_words, write};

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

fn without_end_slash(path: &str) -> &str {
    match path.trim_end_matches('/') {
        "" => "/",
        without_end_slash => without_end_slash,
    }
}

impl Container {
    /// etcd's version, from the tag of its image.
    pub fn version(&self) -> Option<Version> {
        version_of_image(&self.image)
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

    /// The path on the host of a path in the container; `None`: it is not mounted.
    pub fn outside(&self, path: &str) -> Option<String> {
        self.translate(path, |mount| (&mount.inside, &mount.outside))
    }

    /// The path in the container of a path on the host; `None`: it is not mounted.
    pub fn inside(&self, path: &str) -> Option<String> {
        self.translate(path, |mount| (&mount.outside, &mount.inside))
    }

    fn translate<'m>(&'m self, path: &str, ends: impl Fn(&'m Mount) -> (&'m str, &'m str)) -> Option<String> {
        let found = self.mounts.iter().filter_map(|mount| {
            let (from, to) = ends(mount);
            let rest = path.strip_prefix(from)?;
            (rest.is_empty() || rest.starts_with('/')).then(|| (from.len(), format!("{to}{rest}")))
        });
        found.max_by_key(|(length, _)| *length).map(|(_, path)| path)
    }

    /// The value of a setting with the host's path or ports.
    pub(super) fn value_outside(&self, key: &str, value: &str) -> String {
        if key.starts_with("listen-") {
            let published = |url: &str| {
                let (address, port) = url.trim_end_matches('/').rsplit_once(':')?;
                Some(format!("{address}:{}", self.ports.get(&port.parse::<u16>().ok()?)?))
            };
            let urls: Vec<String> =
                value.split(',').map(|url| published(url).unwrap_or_else(|| url.to_owned())).collect();
            return urls.join(",");
        }
        let found = is_path(key).then(|| self.outside(value)).flatten();
        found.unwrap_or_else(|| value.to_owned())
    }

    /// The value of a setting with the container's path, if it is a path.
    pub(super) fn value_inside(&self, key: &str, value: &str) -> Result<String, String> {
        if !is_path(key) {
            return Ok(value.to_owned());
        }
        let missing = || format!("{value} is not in the container: mount it as a volume before etcd can use it");
        self.inside(value).ok_or_else(missing)
    }

    /// Whether the setting is (or would be) set on the engine's side, not in the unit as without a container.
    pub(super) fn decides(&self, key: &str, from: Option<&SettingFrom>) -> bool {
        match from {
            Some(SettingFrom::EnvFile(path)) => self.env_files.contains(path),
            _ if self.wrapper().is_some() => false,
            Some(SettingFrom::UnitEnvironment) => !self.passed.contains(&env_var_name(key)),
            Some(SettingFrom::ArgsVariable { .. } | SettingFrom::ConfigFile(_)) => false,
            Some(SettingFrom::Flag | SettingFrom::Process) | None => true,
        }
    }

    /// The words of a command line, and the position of the image among them.
    fn parts(&self, command: &str) -> Option<(Vec<Word>, usize)> {
        let all = split_words(command)?;
        let texts: Vec<&str> = all.iter().map(|word| word.text.as_str()).collect();
        let is_image = |at: &usize| texts[*at] == self.image_word;
        let read = read(&texts, &|_| None).map(|line| line.rest - 1).filter(is_image);
        // If the unit has the options in a variable, that variable is read as the image.
        let image = read.or_else(|| (0..all.len()).find(is_image))?;
        Some((all, image))
    }

    /// The edit of the unit's command line that gives etcd this setting. `known`: it already has the setting.
    pub(super) fn set(&self, command: &str, key: &str, value: &str, known: bool) -> Option<(Range<usize>, String)> {
        let (all, image) = self.parts(command)?;
        let after_image = all[image].end;
        let flag_value = escape_for_command(value);
        if !flags::places(&command[after_image..], key)?.is_empty() {
            let (place, shown) = flags::set(&command[after_image..], key, &flag_value)?;
            return Some((place.start + after_image..place.end + after_image, shown));
        }
        let name = env_var_name(key);
        if let Some((word, head)) = all[..image].iter().rev().find_map(|word| assignment(word, &name)) {
            return Some((word.start..word.end, write::argument(&format!("{head}{name}={value}"))?));
        }
        // etcd does not start if a setting has both a flag and a variable. Without a command after the image, a flag would replace the
        // image's own command.
        if known || all.len() == image + 1 {
            return self.add_option(command, &format!("--env={name}={value}"));
        }
        let end = command.len();
        Some((end..end, flags::add(command, key, &flag_value)?))
    }

    /// The edit that adds an option of the engine.
    pub(super) fn add_option(&self, command: &str, option: &str) -> Option<(Range<usize>, String)> {
        let (all, image) = self.parts(command)?;
        let at = all[..image].iter().find(|word| word.text == "run")?.end;
        Some((at..at, format!(" {}", write::argument(option)?)))
    }

    /// The places that set a setting, the last one first.
    pub(super) fn places(&self, command: &str, key: &str) -> Option<Vec<Range<usize>>> {
        let (all, image) = self.parts(command)?;
        let after_image = all[image].end;
        let flags = flags::places(&command[after_image..], key)?.into_iter();
        let mut found: Vec<_> = flags.map(|place| place.start + after_image..place.end + after_image).collect();
        let name = env_var_name(key);
        for (at, word) in all[..image].iter().enumerate().rev() {
            let Some((word, head)) = assignment(word, &name) else {
                continue;
            };
            // In `--env NAME=value` the option is the word before.
            let start = if head.is_empty() { all[at - 1].start } else { word.start };
            found.push(start..all[at + 1].start);
        }
        Some(found)
    }
}

/// The word, if it sets this variable, and the part of the option that precedes the name in it.
fn assignment<'w>(word: &'w Word, name: &str) -> Option<(&'w Word, &'static str)> {
    let heads = ["--env=", "-e=", "-e", ""].into_iter();
    let mut heads = heads.filter(|head| {
        let rest = word.text.strip_prefix(head).and_then(|rest| rest.strip_prefix(name));
        rest.is_some_and(|rest| rest.starts_with('='))
    });
    heads.next().map(|head| (word, head))
}

pub(super) fn version_of_image(image: &str) -> Option<Version> {
    let (_, tag) = image.split('@').next()?.rsplit_once(':')?;
    let number = tag.trim_start_matches('v').split(['-', '_', '+']).next()?;
    number.parse().ok()
}

#[cfg(test)]
mod tests;
