//! Finds the aliases that the user's SSH configuration has for an address. `ssh -G` resolves an alias, but cannot list them.

use std::path::{Path, PathBuf};

use super::SshTarget;
use super::effective::SshSettings;
use crate::base::files::{MAX_TEXT_FILE_SIZE, read_limited};

/// OpenSSH has the same limit for nested includes.
const MAX_INCLUDE_DEPTH: usize = 16;

/// The `Host` blocks that have a `HostName`.
pub struct SshAliases {
    config: Option<PathBuf>,
    listed: Vec<Alias>,
}

struct Alias {
    name: String,
    host_name: String,
}

impl SshAliases {
    /// Reads this configuration file, or the default ones.
    pub fn read(config: Option<&Path>) -> Self {
        let user_dir = std::env::home_dir().unwrap_or_default().join(".ssh");
        let mut listed = Vec::new();
        collect_aliases(config.unwrap_or(&user_dir.join("config")), &user_dir, 0, &mut listed);
        if config.is_none() {
            collect_aliases(Path::new("/etc/ssh/ssh_config"), Path::new("/etc/ssh"), 0, &mut listed);
        }
        Self { config: config.map(Path::to_owned), listed }
    }

    /// An alias for one of these addresses. Private addresses repeat across networks, so it must have the same jump host or proxy
    /// command as `known_host`. Without that host it must have none.
    pub async fn find(&self, addresses: &[String], known_host: Option<&str>) -> Option<String> {
        let is_wanted = |name: &str| addresses.iter().any(|address| address.eq_ignore_ascii_case(name));
        for alias in self.listed.iter().filter(|alias| is_wanted(&alias.host_name)) {
            let Some(settings) = self.query_settings(&alias.name).await else { continue };
            let is_same_route = match known_host {
                Some(host) => self.query_settings(host).await.is_some_and(|other| other.proxy() == settings.proxy()),
                None => !settings.is_proxied(),
            };
            // An earlier block may set another host name.
            if is_same_route && settings.get("hostname").is_some_and(is_wanted) {
                return Some(alias.name.clone());
            }
        }
        None
    }

    async fn query_settings(&self, name: &str) -> Option<SshSettings> {
        let target = SshTarget { destination: name.to_owned(), config: self.config.clone(), ..SshTarget::default() };
        target.validate().ok()?;
        SshSettings::query(&target.arguments()).await
    }
}

/// Relative includes start at `base`.
fn collect_aliases(path: &Path, base: &Path, depth: usize, listed: &mut Vec<Alias>) {
    let bytes = read_limited(path, MAX_TEXT_FILE_SIZE).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let mut aliases: Vec<&str> = Vec::new();
    for line in text.lines() {
        let words = line.split(|letter: char| letter.is_whitespace() || letter == '=').filter(|word| !word.is_empty());
        let mut words = words.take_while(|word| !word.starts_with('#')).map(|word| word.trim_matches('"'));
        match words.next().unwrap_or_default().to_ascii_lowercase().as_str() {
            "host" => aliases = words.filter(|word| !word.contains(['*', '?', '!'])).collect(),
            "match" => aliases.clear(),
            "hostname" => {
                let name = words.next().unwrap_or_default();
                for alias in &aliases {
                    listed.push(Alias { name: (*alias).to_owned(), host_name: name.replace("%h", alias) });
                }
            }
            "include" if depth < MAX_INCLUDE_DEPTH => {
                for file in words.flat_map(|pattern| expand_include(pattern, base)) {
                    collect_aliases(&file, base, depth + 1, listed);
                }
            }
            _ => {}
        }
    }
}

/// Only one `*` in the file name is expanded.
fn expand_include(pattern: &str, base: &Path) -> Vec<PathBuf> {
    let path = match pattern.strip_prefix("~/") {
        Some(rest) => std::env::home_dir().unwrap_or_default().join(rest),
        None => base.join(pattern),
    };
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let Some(((start, end), directory)) = name.split_once('*').zip(path.parent()) else { return vec![path.clone()] };

    let matches = |entry: &std::fs::DirEntry| {
        entry.file_name().to_string_lossy().strip_prefix(start).is_some_and(|rest| rest.ends_with(end))
    };
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let mut found: Vec<PathBuf> = entries.filter(matches).map(|entry| entry.path()).collect();
    found.sort();
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::files::write_private;

    #[tokio::test]
    async fn an_alias_is_found_only_behind_the_same_jump_host() {
        let directory = tempfile::tempdir().unwrap();
        let (config, included) = (directory.path().join("config"), directory.path().join("prod.conf"));
        let text = format!(
            "Include {}/*.conf\nHost staging-2\n HostName 10.0.0.2\n ProxyJump staging\n\
             Host near other-* # a comment\n  hostname=\"10.0.0.3\"\nHost prod-4\n HostName 10.0.0.4\n",
            directory.path().display()
        );
        write_private(&config, text.as_bytes()).unwrap();
        let text = "Host prod-2\n HostName 10.0.0.2\nHost prod-4\n HostName 10.9.9.9\nHost prod-*\n ProxyJump prod\n";
        write_private(&included, text.as_bytes()).unwrap();
        let aliases = SshAliases::read(Some(&config));
        for (address, like, expected) in [
            ("10.0.0.2", Some("prod-1"), Some("prod-2")),
            ("10.0.0.2", Some("staging-2"), Some("staging-2")),
            ("10.0.0.2", None, None),
            ("10.0.0.3", None, Some("near")),
            ("10.0.0.3", Some("prod-1"), None),
            ("10.0.0.4", Some("prod-1"), None),
        ] {
            assert_eq!(aliases.find(&[address.to_owned()], like).await.as_deref(), expected, "{address} {like:?}");
        }
    }
}
