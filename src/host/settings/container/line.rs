//! Parses the options of `docker run` and `podman run`.

use super::{Container, Mount, file_name, is_engine, without_end_slash};
use crate::host::settings::understood::COMPUTED;

/// Options of `run` that take no value.
const SWITCHES: [&str; 26] = [
    "detach",
    "disable-content-trust",
    "env-host",
    "help",
    "http-proxy",
    "init",
    "interactive",
    "no-healthcheck",
    "no-hostname",
    "no-hosts",
    "oom-kill-disable",
    "passwd",
    "privileged",
    "publish-all",
    "quiet",
    "read-only",
    "read-only-tmpfs",
    "replace",
    "rm",
    "rmi",
    "rootfs",
    "sig-proxy",
    "tls-verify",
    "tty",
    "unsetenv-all",
    "use-api-socket",
];
/// One-letter options of `run` that take no value.
const LETTERS: &str = "ditPq";

/// The command line of a container.
#[derive(Debug, Default)]
pub(in crate::host::settings) struct ContainerLine {
    pub(in crate::host::settings) container: Container,
    /// `NAME=value` on the command line.
    pub(in crate::host::settings) variables: Vec<(String, String)>,
    /// The position of the first word after the image.
    pub(in crate::host::settings) rest: usize,
    pub(in crate::host::settings) entrypoint: Option<String>,
    /// The container gets the engine's whole environment.
    pub(in crate::host::settings) passes_environment: bool,
    is_named: bool,
    restart_policy: String,
}

/// The name of an option, its value if it takes one, and the number of words that they take.
fn option<'w>(word: &'w str, next: Option<&'w str>) -> (&'w str, Option<&'w str>, usize) {
    if let Some(long) = word.strip_prefix("--") {
        return match long.split_once('=') {
            Some((key, value)) => (key, Some(value), 1),
            None if SWITCHES.contains(&long) => (long, None, 1),
            // An unknown switch must not consume the option after it.
            None if next.is_some_and(|next| next.starts_with("--")) => (long, None, 1),
            None => (long, next, 2),
        };
    }

    let letters = &word[1..];
    let Some(at) = letters.find(|letter| !LETTERS.contains(letter)) else {
        return (letters, None, 1);
    };
    let end = at + letters[at..].chars().next().map_or(1, char::len_utf8);
    let key = match &letters[at..end] {
        "e" => "env",
        "v" => "volume",
        other => other,
    };
    match letters[end..].trim_start_matches('=') {
        "" => (key, next, 2),
        value => (key, Some(value), 1),
    }
}

/// The values of `type=bind,source=/a,target=/b`.
fn bind_mount(value: &str) -> Option<(&str, &str)> {
    let field = |names: &[&str]| {
        let mut pairs = value.split(',').filter_map(|part| part.split_once('='));
        pairs.find_map(|(name, value)| names.contains(&name).then_some(value))
    };
    Some((field(&["source", "src"])?, field(&["target", "destination", "dst"])?))
}

/// Reads `podman run …`. `volume` gives the directory of a named volume on the host. `None`: the command starts no new container.
pub(in crate::host::settings) fn read(line: &[&str], volume: &dyn Fn(&str) -> Option<String>) -> Option<ContainerLine> {
    let program = line.first().filter(|program| is_engine(program))?;
    let run = line.iter().position(|word| *word == "run")?;
    let mut found = ContainerLine::default();
    file_name(program).clone_into(&mut found.container.engine);
    let mut at = run + 1;
    while let Some(word) = line.get(at).filter(|word| word.starts_with('-') && word.len() > 1) {
        let (key, value, used) = option(word, line.get(at + 1).copied());
        at += used;
        found.apply_option(key, value.unwrap_or_default(), volume);
    }
    let container = &mut found.container;
    container.image = (*line.get(at)?).to_owned();
    container.image_word.clone_from(&container.image);
    found.rest = at + 1;
    Some(found)
}

impl ContainerLine {
    /// Whether a stop lasts in spite of a restart policy. `end_container` removes the policy of a container that it finds by name. podman
    /// may be unable to, but does not apply `on-failure` after a stop.
    pub(in crate::host::settings) fn can_be_kept_stopped(&self) -> bool {
        self.is_named && (self.container.engine != "podman" || self.restart_policy.starts_with("on-failure"))
    }

    fn apply_option(&mut self, key: &str, value: &str, volume: &dyn Fn(&str) -> Option<String>) {
        let container = &mut self.container;
        let mount = match key {
            "volume" => value.split_once(':').map(|(source, rest)| {
                let inside = rest.split(':').next().unwrap_or(rest);
                (source, inside)
            }),
            "mount" => bind_mount(value),
            _ => None,
        };
        if let Some((source, inside)) = mount {
            let outside = if source.starts_with('/') || source.contains(COMPUTED) {
                Some(source.to_owned())
            } else {
                volume(source).or_else(|| default_volume(&container.engine, source))
            };
            if let Some(outside) = outside {
                container.mounts.push(Mount {
                    inside: without_end_slash(inside).to_owned(),
                    outside: without_end_slash(&outside).to_owned(),
                });
            }
        }

        match (key, value.split_once('=')) {
            ("restart", _) => {
                container.restarts = value != "no";
                value.clone_into(&mut self.restart_policy);
            }
            ("memory" | "m", _) if value != "0" && !value.contains(COMPUTED) => {
                container.memory_limit = Some(value.to_owned());
            }
            ("name", _) => self.is_named = !value.contains(COMPUTED),
            ("entrypoint", _) => self.entrypoint = Some(value.to_owned()),
            ("env-host", _) => self.passes_environment = value != "false",
            ("env-file", _) => container.env_files.push(value.to_owned()),
            ("env", Some((name, value))) => self.variables.push((name.to_owned(), value.to_owned())),
            ("env", None) => container.passed.push(value.to_owned()),
            _ => {}
        }
    }
}

/// The directory of a named volume, unless the engine is configured to use another one.
fn default_volume(engine: &str, name: &str) -> Option<String> {
    let home = match engine {
        "podman" => "/var/lib/containers/storage/volumes",
        "docker" => "/var/lib/docker/volumes",
        _ => return None,
    };
    Some(format!("{home}/{name}/_data"))
}
