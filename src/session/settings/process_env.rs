//! A command's environment variables and directories, held in a struct so that tests can supply their own.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use etcetera::BaseStrategy;

use super::{ClusterEntry, control_plane};
use crate::base::sort::CollectMap;
use crate::observe::record::LastKnown;
use crate::playground::{layout, root_in};
use crate::session::Failure;
use crate::session::bastion::dirs;

/// The environment variables. An empty one counts as not set.
#[derive(Clone, Debug, Default)]
pub struct Environment(BTreeMap<String, String>);

impl Environment {
    pub fn from_process() -> Self {
        Self::from_pairs(
            std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?))),
        )
    }

    pub fn from_pairs(pairs: impl IntoIterator<Item = (String, String)>) -> Self {
        Self(pairs.into_iter().collect_map())
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// The environment for a child process that must not reach the cluster which this one selects.
    pub fn without_cluster_variables(&self) -> Vec<(String, String)> {
        let selects_cluster =
            |name: &str| ["ETCDOPS_", "ETCDCTL_", "ETCD_"].iter().any(|prefix| name.starts_with(prefix));
        let kept = self.pairs().filter(|(name, _)| !selects_cluster(name));
        kept.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    pub(super) fn remove(&mut self, name: &str) {
        self.0.remove(name);
    }

    /// The first of these variables that is set, with its name.
    pub(crate) fn find_first(&self, names: &[&str]) -> Option<(String, &str)> {
        names.iter().find_map(|name| self.get(name).map(|value| ((*name).to_owned(), value)))
    }
}

/// The environment of a command.
#[derive(Clone, Debug)]
pub struct ProcessEnv {
    pub environment: Environment,
    pub home: Option<PathBuf>,
    /// The default inventory paths, in search order.
    pub inventory_paths: Vec<PathBuf>,
    /// The inventory of the playground, if there is one.
    pub playground: Option<PathBuf>,
    /// The directory below which kubelet and kubeadm keep their files.
    pub root: PathBuf,
    /// The last known state of each cluster.
    pub records: PathBuf,
    /// The default place for backups.
    pub backups: PathBuf,
    /// Whether diagnostics use color.
    pub color: bool,
    /// The terminal width for diagnostics.
    pub columns: Option<usize>,
}

impl ProcessEnv {
    /// Reads the environment of this process.
    pub fn detect(color: bool, columns: Option<usize>) -> Self {
        let dirs = etcetera::choose_base_strategy().ok();
        let user = dirs.as_ref().map(|dirs| dirs.config_dir().join("etcdops").join("etcdops.yaml"));
        let places = [Some("./etcdops.yaml".into()), user, Some("/etc/etcdops/etcdops.yaml".into())];
        Self {
            environment: Environment::from_process(),
            home: dirs.as_ref().map(|dirs| dirs.home_dir().to_owned()),
            inventory_paths: places.into_iter().flatten().collect(),
            playground: dirs.map(|dirs| layout::inventory_path(&root_in(&dirs.data_dir()))),
            root: "/".into(),
            records: dirs::records(),
            backups: dirs::backups(),
            color,
            columns,
        }
    }

    /// The cluster of this machine, if it is a control-plane node.
    pub fn find_control_plane(&self) -> Result<Option<ClusterEntry>, Failure> {
        let remembered = LastKnown::read(&self.records, control_plane::NAME).map(|record| record.members);
        control_plane::find(&self.root, &remembered.unwrap_or_default())
    }

    /// `ETCDOPS_RESOLVER=ADDRESS:PORT`: the DNS server to ask instead of the system's, for split DNS and tests.
    pub(crate) fn resolver(&self) -> Result<Option<SocketAddr>, Failure> {
        let Some(text) = self.environment.get("ETCDOPS_RESOLVER") else {
            return Ok(None);
        };
        text.parse().map(Some).map_err(|_| {
            Failure::usage(format!("invalid $ETCDOPS_RESOLVER `{text}`: expected an IP address and a port"))
                .hint("use a value such as 10.0.0.53:53 or [2001:db8::53]:53")
        })
    }
}
