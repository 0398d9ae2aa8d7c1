//! Parses the options of `docker run` and `podman run`.

use super::{Container, Mount, file_name, is_engine, trim_trailing_slash};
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
const SHORT_SWITCHES: &str = "ditPq";

/// The command line of a container.
#[derive(Debug, Default)]
pub(in crate::host::settings) struct ContainerLine {
    pub(in crate::host::settings) container: Container,
    /// `NAME=value` on the command line.
    pub(in crate::host::settings) variables: Vec<(String, String)>,
    /// The position of the first word after the image.
    pub(in crate::host::settings) after_image: usize,
    pub(in crate::host::settings) entrypoint: Option<String>,
    /// The container gets the engine's whole environment.
    pub(in crate::host::settings) passes_environment: bool,
    is_named: bool,
    restart_policy: String,
}

/// One option of `run`.
struct RunOption<'w> {
    name: &'w str,
    /// Empty for a switch.
    value: &'w str,
    word_count: usize,
}

impl<'w> RunOption<'w> {
    fn one_word(name: &'w str, value: &'w str) -> Self {
        Self { name, value, word_count: 1 }
    }

    fn two_words(name: &'w str, next: Option<&'w str>) -> Self {
        Self { name, value: next.unwrap_or_default(), word_count: 2 }
    }
}

fn parse_option<'w>(word: &'w str, next: Option<&'w str>) -> RunOption<'w> {
    if let Some(long) = word.strip_prefix("--") {
        return match long.split_once('=') {
            Some((key, value)) => RunOption::one_word(key, value),
            None if SWITCHES.contains(&long) => RunOption::one_word(long, ""),
            // An unknown switch must not consume the option after it.
            None if next.is_some_and(|next| next.starts_with("--")) => RunOption::one_word(long, ""),
            None => RunOption::two_words(long, next),
        };
    }

    let letters = &word[1..];
    let Some(at) = letters.find(|letter| !SHORT_SWITCHES.contains(letter)) else {
        return RunOption::one_word(letters, "");
    };
    let end = at + letters[at..].chars().next().map_or(1, char::len_utf8);
    let key = match &letters[at..end] {
        "e" => "env",
        "v" => "volume",
        other => other,
    };
    match letters[end..].trim_start_matches('=') {
        "" => RunOption::two_words(key, next),
        value => RunOption::one_word(key, value),
    }
}

/// The source and the target in `type=bind,source=/a,target=/b`.
fn parse_bind_mount(value: &str) -> Option<(&str, &str)> {
    let field = |names: &[&str]| {
        let mut pairs = value.split(',').filter_map(|part| part.split_once('='));
        pairs.find_map(|(name, value)| names.contains(&name).then_some(value))
    };
    Some((field(&["source", "src"])?, field(&["target", "destination", "dst"])?))
}

/// Parses `podman run …`. `volume_path` gives the directory of a named volume on the host.
pub(in crate::host::settings) fn parse_run_command(
    line: &[&str],
    volume_path: &dyn Fn(&str) -> Option<String>,
) -> Option<ContainerLine> {
    let program = line.first().filter(|program| is_engine(program))?;
    let run = line.iter().position(|word| *word == "run")?;
    let mut found = ContainerLine::default();
    file_name(program).clone_into(&mut found.container.engine);

    let mut at = run + 1;
    while let Some(word) = line.get(at).filter(|word| word.starts_with('-') && word.len() > 1) {
        let option = parse_option(word, line.get(at + 1).copied());
        at += option.word_count;
        found.apply_option(option.name, option.value, volume_path);
    }

    let container = &mut found.container;
    container.image = (*line.get(at)?).to_owned();
    container.image_word.clone_from(&container.image);
    found.after_image = at + 1;
    Some(found)
}

impl ContainerLine {
    /// Whether a stop lasts in spite of a restart policy. `end_container` removes the policy of a container that it finds by name. podman
    /// may be unable to, but does not apply `on-failure` after a stop.
    pub(in crate::host::settings) fn can_be_kept_stopped(&self) -> bool {
        self.is_named && (self.container.engine != "podman" || self.restart_policy.starts_with("on-failure"))
    }

    fn apply_option(&mut self, key: &str, value: &str, volume_path: &dyn Fn(&str) -> Option<String>) {
        let container = &mut self.container;
        let mount = match key {
            "volume" => value.split_once(':').map(|(source, rest)| {
                let inside = rest.split(':').next().unwrap_or(rest);
                (source, inside)
            }),
            "mount" => parse_bind_mount(value),
            _ => None,
        };
        if let Some((source, inside)) = mount {
            let outside = if source.starts_with('/') || source.contains(COMPUTED) {
                Some(source.to_owned())
            } else {
                volume_path(source).or_else(|| default_volume_path(&container.engine, source))
            };
            if let Some(outside) = outside {
                container.mounts.push(Mount {
                    inside: trim_trailing_slash(inside).to_owned(),
                    outside: trim_trailing_slash(&outside).to_owned(),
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
fn default_volume_path(engine: &str, name: &str) -> Option<String> {
    let home = match engine {
        "podman" => "/var/lib/containers/storage/volumes",
        "docker" => "/var/lib/docker/volumes",
        _ => return None,
    };
    Some(format!("{home}/{name}/_data"))
}
