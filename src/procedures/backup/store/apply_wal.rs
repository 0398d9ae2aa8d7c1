//! Has a temporary etcd apply a WAL to a copy of a database, on this machine or on a host.

use std::fs::File;
use std::io::{self, Seek};
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use tokio::task::block_in_place;

use super::boot::tools::{list_etcd_files, version_of};
use super::local_etcd::{LocalEtcd, check_executable, isolation_settings, last_line, read_log};
use super::{BackupStore, unnamed_file};
use crate::base::directory;
use crate::cluster::version::Version;
use crate::etcd_files::data_dir::DATABASE;
use crate::etcd_files::restore::{WalReplay, write_empty_database};
use crate::etcd_files::source::FileSource;
use crate::etcd_files::wal::Entries;
use crate::op::ProgressSink;
use crate::transport::host::Hosts;
use crate::transport::host::apply_wal::TemporaryEtcd;

/// For one attempt, including its transfers.
const TIMEOUT: Duration = Duration::from_secs(3600);

/// Where to look for an etcd binary, besides this machine.
#[derive(Clone, Copy)]
pub(super) struct EtcdSearch<'a> {
    /// The version that wrote the WAL. If it is unknown, only the hosts' binaries are used.
    pub(super) version: Option<Version>,
    pub(super) hosts: Option<(&'a Hosts, &'a [String])>,
}

enum Binary<'a> {
    Local(String),
    OnHost(&'a Hosts, &'a str),
}

/// What etcd has left when it exited.
struct Attempt {
    database: FileSource,
    log: String,
}

impl BackupStore {
    /// Returns a snapshot in `dir`. Without a `base`, the WAL must begin at the bootstrap of its cluster.
    pub(super) async fn apply_wal(
        &self,
        wal: &Entries<'_, FileSource>,
        base: Option<&FileSource>,
        search: EtcdSearch<'_>,
        dir: &Path,
        watch: &dyn ProgressSink,
    ) -> io::Result<File> {
        let empty = write_empty_database(wal, unnamed_file::create(dir)?)?;
        let base = base.unwrap_or(&empty);
        let replay = WalReplay::new(wal, base)?;
        if !block_in_place(|| replay.has_requests()) {
            return block_in_place(|| replay.write_snapshot(base, unnamed_file::create(dir)?));
        }

        let binaries = self.find_binaries(search).await;
        if binaries.is_empty() {
            return Err(io::Error::other("no etcd binary of the member's version was found"));
        }
        let input = unnamed_file::create(dir)?;
        block_in_place(|| replay.write_data_dir(&input))?;

        let mut failures = Vec::new();
        for binary in binaries {
            watch.line("applying the WAL with a temporary etcd");
            let (place, attempt) = match &binary {
                Binary::Local(path) => (path.as_str(), self.run_locally(path, &input).await),
                Binary::OnHost(hosts, host) => {
                    (*host, run_on_host(hosts, host, &input, search.version, dir, watch).await)
                }
            };
            match attempt {
                Ok(Attempt { database, .. }) if replay.is_applied_in(&database) => {
                    return block_in_place(|| replay.write_snapshot(&database, unnamed_file::create(dir)?));
                }
                Ok(Attempt { log, .. }) => failures.push(format!("{place}: etcd exited early: {}", last_line(&log))),
                Err(error) => failures.push(format!("{place}: {error}")),
            }
        }
        Err(io::Error::other(failures.join("; ")))
    }

    /// A local binary needs no transfer, but one with another patch version may judge some requests differently.
    async fn find_binaries<'a>(&self, search: EtcdSearch<'a>) -> Vec<Binary<'a>> {
        let mut binaries = Vec::new();
        if let Some((hosts, names)) = search.hosts {
            binaries.extend(names.iter().map(|name| Binary::OnHost(hosts, name)));
        }

        let mut local = list_etcd_files(self.tools.as_deref());
        local.retain(|path| check_executable(path).is_ok());
        for path in local.into_iter().map(|path| path.display().to_string()) {
            match version_of(&[&path, "--version"]).await.zip(search.version) {
                Some((found, wanted)) if found == wanted => binaries.insert(0, Binary::Local(path)),
                Some((found, wanted)) if found.series() == wanted.series() => binaries.push(Binary::Local(path)),
                _ => {}
            }
        }
        binaries
    }

    async fn run_locally(&self, binary: &str, mut input: &File) -> io::Result<Attempt> {
        let draft = self.create_etcd_dir().map_err(io::Error::other)?;
        let data_dir = draft.dir().join("data");
        input.rewind()?;
        block_in_place(|| tar::Archive::new(input).unpack(&data_dir))?;

        let mut etcd = LocalEtcd::start(binary, draft.dir(), &replay_settings())?;
        etcd.confirm_data_dir(draft.dir()).await?;
        tokio::time::timeout(TIMEOUT, etcd.child.wait()).await??;
        Ok(Attempt {
            database: FileSource::new(directory::open(data_dir.join(DATABASE))?)?,
            log: read_log(draft.dir()),
        })
    }
}

async fn run_on_host(
    hosts: &Hosts,
    host: &str,
    input: &File,
    version: Option<Version>,
    dir: &Path,
    watch: &dyn ProgressSink,
) -> io::Result<Attempt> {
    let output = unnamed_file::create(dir)?;
    let etcd = TemporaryEtcd { input, output: &output, settings: &replay_settings(), version, timeout: TIMEOUT };
    let log = Box::pin(hosts.run_temporary_etcd(host, &etcd, watch)).await;
    Ok(Attempt { log: log.map_err(|error| io::Error::other(error.message))?, database: FileSource::new(output)? })
}

fn replay_settings() -> Value {
    let mut settings = isolation_settings();
    // The WAL has the alarms that the member's own quota has raised.
    settings["quota-backend-bytes"] = (-1).into();
    settings
}
