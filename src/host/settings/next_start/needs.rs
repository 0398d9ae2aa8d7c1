//! What the inspection of a host found of the things that a fresh start needs.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::findings::{Check, Gap};

/// The files, accounts and ports that etcd needs to start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Needs {
    /// A data file that etcd has open outside its data directory, because a script or the unit gives it other paths.
    pub open_elsewhere: Option<String>,
    pub unusable: Vec<UnusablePath>,
    /// The contents of the readable certificate and key files, by path.
    pub pem: BTreeMap<String, PemFile>,
    /// The files in the data and WAL directories. `None`: they could not be listed.
    pub stored: Option<DataFiles>,
    pub unit: Option<UnitFault>,
    /// The unit runs commands or creates directories before etcd starts, which may grant access.
    pub prepared: bool,
    /// The host's listening sockets. `None`: it is unknown which of them are etcd's.
    pub sockets: Option<Sockets>,
    /// New flags that the installed binary rejects, each with etcd's message.
    pub rejected_flags: BTreeMap<String, String>,
    /// An etcd binary that does not report its version.
    pub broken_binary: Option<String>,
    /// An etcd that uses the data directory, and that the unit did not start.
    pub outside_unit: Option<OutsideProcess>,
    pub unchecked: Vec<(Check, Gap)>,
}

/// A path that etcd cannot use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnusablePath {
    pub path: String,
    pub purpose: Purpose,
    pub fault: PathFault,
    /// The path that has to be fixed: the path itself, a directory above it, or its mount point.
    pub at: String,
    /// The owner and the octal mode of `at`.
    pub owner: String,
    pub mode: String,
}

/// What a path is needed for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    ConfigFile,
    Tls,
    DataFile,
    DataDirectory,
    /// The working directory, or a symbolic link to the data directory.
    Enter,
    Execute,
    Log,
    /// The file of `StandardOutput=` or `StandardError=`.
    UnitOutput,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathFault {
    Missing,
    /// etcd's user may not enter a directory above the path.
    Closed,
    Denied,
    ReadOnly,
    Immutable,
    NotExecutable,
}

/// A certificate or key file. It holds nothing of a private key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PemFile {
    /// The certificates in PEM format.
    pub certificates: String,
    pub has_key: bool,
    /// The files with a certificate for that key. `None`: the key could not be compared.
    pub key_of: Option<Vec<String>>,
}

/// The files that hold a member's data. An empty file counts as missing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataFiles {
    /// Also true for the data of etcd 2, which is complete without a database.
    pub has_db: bool,
    /// The names of the WAL files, in order.
    pub wal: Vec<String>,
    /// The raft index of the newest raft snapshot.
    pub snapshot: Option<u64>,
    /// `None`: etcd has no WAL open, because it is stopped or still starting.
    pub open: Option<OpenFiles>,
}

/// The files that etcd has open, compared with those on disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenFiles {
    /// The database on disk is open.
    pub db: bool,
    /// A WAL file on disk is open.
    pub wal: bool,
    /// Open files that are not in the data or WAL directory.
    pub stray_db: Option<StrayFile>,
    pub stray_wal: Option<StrayFile>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StrayFile {
    /// The path as the process sees it.
    pub path: String,
    /// Otherwise it was moved, or a mount hides it.
    pub deleted: bool,
}

/// Why systemd could not start the unit again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UnitFault {
    /// The unit's name.
    Masked(String),
    /// The unit's file or name.
    Deleted(String),
    /// `user NAME` or `group NAME`.
    NoAccount(String),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sockets {
    pub own: Vec<SocketAddr>,
    pub foreign: Vec<SocketAddr>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutsideProcess {
    pub pid: u32,
    pub user: String,
}

impl DataFiles {
    /// What a start would not find, as in `has no WAL`.
    pub fn describe_missing(&self) -> Option<&'static str> {
        match (self.has_db, self.wal.is_empty()) {
            (true, false) => None,
            (true, true) => Some("a database but no WAL"),
            (false, false) => Some("a WAL but no database"),
            (false, true) => Some("no data"),
        }
    }
}
