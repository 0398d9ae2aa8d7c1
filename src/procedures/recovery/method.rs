//! The recovery methods, and the flags that each of them accepts.

use serde::{Serialize, Serializer};

use super::source::RestoreSource;
use crate::cluster::member::Id;

/// A recovery method. If no host is named, the assessment chooses one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Method {
    /// List the methods and ask.
    Guided,
    Full,
    Start,
    /// `of_cluster`: the cluster whose data returns, if the operator has chosen between several.
    PutBack {
        hosts: Vec<String>,
        of_cluster: Option<Id>,
    },
    Survivor(Option<String>),
    /// Rebuild from a survivor, back it up, and restore all members from that backup.
    SurvivorThenRestore(Option<String>),
    Backup(RestoreSource),
    DataDir(Option<String>),
    Salvage(Vec<String>),
}

/// A flag that modifies a method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flag {
    Revision,
    At,
    Logical,
    Members,
    Without,
    HostMap,
    OldDataTo,
    Upload,
    BumpRevision,
    NoBumpRevision,
    DisableAuth,
    NewCa,
    ThenRestore,
    RevokeLeases,
    KeepLeases,
}

impl Flag {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Revision => "--revision",
            Self::At => "--at",
            Self::Logical => "--logical",
            Self::Members => "--hosts",
            Self::Without => "--without",
            Self::HostMap => "--host-map",
            Self::OldDataTo => "--old-data-to",
            Self::Upload => "--upload",
            Self::BumpRevision => "--bump-revision",
            Self::NoBumpRevision => "--no-bump-revision",
            Self::DisableAuth => "--disable-auth",
            Self::NewCa => "--new-ca",
            Self::ThenRestore => "--then-restore",
            Self::RevokeLeases => "--revoke-leases",
            Self::KeepLeases => "--keep-leases",
        }
    }

    /// The flags that select the methods which accept this one.
    pub fn needs(self) -> Vec<&'static str> {
        let methods = [
            ("--from-backup", Method::Backup(RestoreSource::Newest)),
            ("--from-copy", Method::DataDir(None)),
            ("--salvage", Method::Salvage(Vec::new())),
            ("--force-new-cluster", Method::Survivor(None)),
            ("--then-restore", Method::SurvivorThenRestore(None)),
            ("--put-back", Method::PutBack { hosts: Vec::new(), of_cluster: None }),
            ("--full", Method::Full),
        ];

        let mut names: Vec<&str> =
            methods.iter().filter(|(_, method)| method.accepts(self)).map(|(name, _)| *name).collect();
        // `--then-restore` requires `--force-new-cluster`, so naming both would add nothing.
        if names.contains(&"--force-new-cluster") {
            names.retain(|name| *name != "--then-restore");
        }
        names
    }
}

impl Method {
    /// The name in JSON.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Guided => "guided",
            Self::Full => "full",
            Self::Start => "start",
            Self::PutBack { .. } => "put-back",
            Self::Survivor(_) | Self::SurvivorThenRestore(_) => "from-survivor",
            Self::Backup(_) => "from-backup",
            Self::DataDir(_) => "from-copy",
            Self::Salvage(_) => "salvage",
        }
    }

    /// The one host or stored backup that the data comes from, if it is named.
    pub fn source(&self) -> Option<&str> {
        match self {
            Self::Survivor(host) | Self::SurvivorThenRestore(host) | Self::DataDir(host) => host.as_deref(),
            Self::Backup(RestoreSource::Named(name)) => Some(name),
            _ => None,
        }
    }

    pub fn accepts(&self, flag: Flag) -> bool {
        let restores =
            matches!(self, Self::Backup(_) | Self::DataDir(_) | Self::Salvage(_) | Self::SurvivorThenRestore(_));
        match flag {
            Flag::Revision | Flag::At => matches!(self, Self::Backup(_)),
            Flag::DisableAuth => matches!(self, Self::Backup(_) | Self::DataDir(_)),
            Flag::NewCa => matches!(self, Self::Backup(_) | Self::Full),
            Flag::ThenRestore => matches!(self, Self::Survivor(_) | Self::SurvivorThenRestore(_)),
            Flag::Logical | Flag::HostMap => restores,
            Flag::OldDataTo => restores || matches!(self, Self::Survivor(_) | Self::Full),
            Flag::Members => restores || matches!(self, Self::Survivor(_)),
            Flag::Without => !matches!(self, Self::Start | Self::PutBack { .. } | Self::SurvivorThenRestore(_)),
            Flag::BumpRevision | Flag::Upload => restores || *self == Self::Full,
            Flag::NoBumpRevision | Flag::RevokeLeases | Flag::KeepLeases => !matches!(self, Self::Guided | Self::Start),
        }
    }
}

impl Serialize for Method {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}
