//! The playground's state file: its etcd, and the ports of its hosts.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::layout::{CLUSTER, REHEARSAL};
use super::{PlaygroundError, map_io_error};
use crate::base::files::write_private;
use crate::cluster::member::Member;
use crate::cluster::version::Version;

const SCHEMA: &str = "etcdops/playground/v1";
const FILE: &str = "playground.json";

/// One host: a directory with a process in it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlayHost {
    pub name: String,
    pub client_port: u16,
    pub peer_port: u16,
    /// A host without a member at first, for `add-member`.
    pub spare: bool,
    /// Its ports accept only clients with the playground's own certificates.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tls: bool,
}

impl PlayHost {
    pub fn client_url(&self) -> String {
        self.url(self.client_port)
    }

    pub fn peer_url(&self) -> String {
        self.url(self.peer_port)
    }

    fn url(&self, port: u16) -> String {
        let scheme = if self.tls { "https" } else { "http" };
        format!("{scheme}://127.0.0.1:{port}")
    }
}

/// The playground as it was made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlaygroundState {
    pub schema: String,
    /// The binary, by its absolute path.
    pub etcd: PathBuf,
    pub version: Version,
    pub created: Timestamp,
    /// Distinguishes this cluster from one of an earlier playground on the same ports.
    pub token: String,
    pub hosts: Vec<PlayHost>,
    /// The members serve the v2 API, even if their version does not by default.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub enables_v2: bool,
    /// The hosts in the last member list that a command has seen. Empty if there is none.
    #[serde(skip)]
    last_members: Vec<String>,
}

impl PlaygroundState {
    /// `ports` holds two for each host.
    pub fn new(etcd: PathBuf, version: Version, created: Timestamp, ports: &[u16], members: usize) -> Self {
        let hosts = ports
            .as_chunks::<2>()
            .0
            .iter()
            .enumerate()
            .map(|(index, pair)| PlayHost {
                name: format!("etcd-{}", index + 1),
                client_port: pair[0],
                peer_port: pair[1],
                spare: index >= members,
                tls: false,
            })
            .collect();
        Self {
            schema: SCHEMA.to_owned(),
            etcd,
            version,
            token: format!("playground-{}", created.as_nanosecond()),
            created,
            hosts,
            enables_v2: false,
            last_members: Vec::new(),
        }
    }

    /// The same for a rehearsal. It is accessible only with its own certificates, and no name can be mistaken for one in production.
    #[must_use]
    pub fn for_rehearsal(mut self) -> Self {
        for (host, number) in self.hosts.iter_mut().zip(1..) {
            host.name = format!("{REHEARSAL}-{number}");
            host.tls = true;
        }
        self
    }

    /// Adds the last known member list, which tells members from former members while no etcd runs.
    #[must_use]
    pub fn with_last_members(mut self, members: &[Member]) -> Self {
        let has_member = |host: &&PlayHost| members.iter().any(|member| member.peer_urls.contains(&host.peer_url()));
        self.last_members = self.hosts.iter().filter(has_member).map(|host| host.name.clone()).collect();
        self
    }

    /// `None`: no member list is known.
    pub(super) fn was_last_member(&self, host: &PlayHost) -> Option<bool> {
        (!self.last_members.is_empty()).then(|| self.last_members.contains(&host.name))
    }

    /// The cluster's name in the inventory.
    pub fn cluster_name(&self) -> &'static str {
        if self.hosts.iter().any(|host| host.tls) { REHEARSAL } else { CLUSTER }
    }

    pub fn host(&self, name: &str) -> Option<&PlayHost> {
        self.hosts.iter().find(|host| host.name == name)
    }

    /// The hosts that had a member from the start.
    pub fn members(&self) -> impl Iterator<Item = &PlayHost> {
        self.hosts.iter().filter(|host| !host.spare)
    }

    /// `None`: this directory has no playground.
    pub fn load(root: &Path) -> Result<Option<Self>, PlaygroundError> {
        let path = root.join(FILE);
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(map_io_error("read", &path)(error)),
        };
        let broken = |reason: String| PlaygroundError::BrokenState { path: path.clone(), reason };
        let state: Self = serde_json::from_str(&text).map_err(|error| broken(error.to_string()))?;
        if state.schema != SCHEMA {
            return Err(broken(format!("its schema is `{}`, not `{SCHEMA}`", state.schema)));
        }
        if state.hosts.is_empty() {
            return Err(broken("it names no host".to_owned()));
        }
        Ok(Some(state))
    }

    pub fn save(&self, root: &Path) -> Result<(), PlaygroundError> {
        let text = serde_json::to_string_pretty(self).expect("a state has only text keys");
        write_private(&root.join(FILE), text.as_bytes())?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state() -> PlaygroundState {
        let created = "2026-11-20T13:00:00Z".parse().unwrap();
        PlaygroundState::new("/usr/bin/etcd".into(), Version::new(3, 5, 30), created, &[1, 2, 3, 4, 5, 6], 2)
    }

    #[test]
    fn what_is_saved_is_loaded() {
        let root = tempfile::tempdir().unwrap();
        assert_eq!(PlaygroundState::load(root.path()).unwrap(), None);
        state().save(root.path()).unwrap();
        let loaded = PlaygroundState::load(root.path()).unwrap().unwrap();
        assert_eq!(loaded, state());
        assert_eq!(loaded.members().count(), 2);
        assert_eq!(loaded.hosts[2].client_url(), "http://127.0.0.1:5");
        assert!(loaded.hosts[2].spare);
    }

    #[test]
    fn the_error_for_a_broken_state_names_its_path() {
        let root = tempfile::tempdir().unwrap();
        for text in ["", "{}", &serde_json::to_string(&state()).unwrap().replace("/v1", "/v9")] {
            write_private(&root.path().join(FILE), text.as_bytes()).unwrap();
            let error = PlaygroundState::load(root.path()).unwrap_err().to_string();
            assert!(error.contains(FILE), "{error}");
        }
    }
}
