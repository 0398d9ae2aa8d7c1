//! The condition `disk`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::old_data;
use super::old_data::HostPaths;
use crate::base::size;
use crate::cluster::host::Host;
use crate::host::service::DiskState;
use crate::op::host::OldDataState;
use crate::op::{self, BackupStoreOp, CallError, Observations, Query, QueryResult};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, HostParameter, Unmet, Verdict, hosts_or_default, refuse};

const DEFAULT_PATH: &str = "/var/lib/etcd";
const DEFAULT_BINARY_DIR: &str = "/usr/bin";

/// The hosts have enough free disk space.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DiskSpace {
    /// The hosts; default: the step's.
    #[schemars(extend("x-host" = true))]
    pub of: Vec<String>,
    /// The space needed on the file system of the data directory.
    #[schemars(extend("x-bytes" = true))]
    pub free: f64,
    /// The space needed on the file system of the WAL. It is added to `free` if both share a file system.
    #[schemars(extend("x-bytes" = true))]
    pub log: f64,
    /// The space needed in etcdops' directory on the host, for uploads and copies.
    #[schemars(extend("x-bytes" = true))]
    pub own: f64,
    /// The space needed on the file system of etcd's binaries.
    #[schemars(extend("x-bytes" = true))]
    pub programs: f64,
    /// The space needed in the backup store on this machine.
    #[serde(rename = "library")]
    #[schemars(extend("x-bytes" = true))]
    pub backup_store: f64,
    /// The path to check for `free`. Default: the host's data directory.
    pub path: Option<String>,
    /// The `all` output of a `service.inspect` fact, which supplies the data and WAL paths. Default: the inventory's
    /// paths.
    pub found: Vec<HostPaths>,
    /// The hosts whose old data is moved away first. Its size counts as free space.
    pub leaving: Vec<String>,
    /// The host that receives the old data.
    pub kept_on: Option<String>,
    /// The destination directory on that host.
    pub kept_in: Option<String>,
    /// The host that builds data directories for other hosts, one at a time.
    pub helper: Option<String>,
    /// The additional space that the helper needs for one data directory.
    #[schemars(extend("x-bytes" = true))]
    pub helping: f64,
    /// Advice if there is too little space.
    pub hint: Option<String>,
}

pub const KIND: ConditionKind =
    ConditionKind::new::<DiskSpace>("disk").overridable().defaults_to_step_host(HostParameter::List("of"));

/// A path that needs space.
struct SpaceWanted {
    path: String,
    bytes: f64,
    /// The space that becomes free there first.
    freed: f64,
}

/// The space needed on one file system.
struct Need {
    paths: Vec<String>,
    bytes: f64,
    free: f64,
}

/// The data that leaves a host, by its name.
type Leaving<'a> = BTreeMap<&'a str, &'a OldDataState>;

/// The paths of one host, each with its disk.
type Disks<'a> = Vec<(SpaceWanted, QueryResult<'a, DiskState>)>;

impl DiskSpace {
    /// All hosts to check. The host that keeps old data and the helper come last, unless they are among the named ones.
    fn hosts<'a>(&'a self, context: &'a StepContext<'_>) -> Vec<&'a str> {
        let mut all = hosts_or_default(&self.of, context);
        let keeper = self.keeper().map(|(host, _)| host);
        for other in keeper.into_iter().chain(self.helper.as_deref()) {
            if !all.contains(&other) {
                all.push(other);
            }
        }
        all
    }

    /// The host that keeps the old data of the others, and the directory for it.
    fn keeper(&self) -> Option<(&str, &str)> {
        let keeper = self.kept_on.as_deref().zip(self.kept_in.as_deref());
        keeper.filter(|_| !self.leaving.is_empty())
    }

    /// The paths on a host that need space.
    #[expect(clippy::cast_precision_loss, reason = "sizes of disks are far below 2^53")]
    fn paths(&self, context: &StepContext<'_>, host: &str, leaving: &Leaving<'_>) -> Vec<SpaceWanted> {
        let known = context.cluster.host(host);
        let found = self.found.iter().find(|found| found.host == host);
        let absolute = |path: &Option<String>| path.clone().filter(|path| path.starts_with('/'));
        let data = self.path.clone().or_else(|| found.and_then(|found| absolute(&found.data_dir)));
        let data = data.or_else(|| known.and_then(|host| host.data_dir.clone()));
        let log = found.and_then(|found| absolute(&found.wal_dir));
        let log = log.or_else(|| known.and_then(|host| host.wal_dir.clone()));
        let log_with_data = if log.is_none() { self.log } else { 0.0 };
        let old = leaving.get(host);
        let (data_freed, log_freed) = old.map_or((0.0, 0.0), |old| (old.data_used as f64, old.wal_used as f64));
        let mut all = Vec::new();
        let helps = self.helper.as_deref() == Some(host);
        let takes_part = self.of.is_empty() || self.of.iter().any(|named| named == host);
        if takes_part {
            all.extend([
                (data.or_else(|| Some(DEFAULT_PATH.to_owned())), self.free + log_with_data, data_freed),
                (log, self.log - log_with_data, log_freed),
            ]);
            let binary_dir = found.and_then(|found| absolute(&found.program_dir));
            all.push((binary_dir.or_else(|| Some(DEFAULT_BINARY_DIR.to_owned())), self.programs, 0.0));
        }
        if takes_part || helps {
            let more = if helps { self.helping } else { 0.0 };
            all.push((known.map(Host::state_root), self.own + more, 0.0));
        }
        if let Some((_, dir)) = self.keeper().filter(|(keeper, _)| *keeper == host) {
            let packed = leaving.values().map(|old| old.archive_size as f64).sum::<f64>();
            // The directory is also checked while the size is unknown.
            all.push((Some(dir.to_owned()), packed.max(1.0), 0.0));
        }
        let wanted = all.into_iter().filter_map(|(path, bytes, freed)| Some(SpaceWanted { path: path?, bytes, freed }));
        wanted.filter(|wanted| wanted.bytes > 0.0).collect()
    }

    /// The missing space for backups on this machine.
    #[expect(clippy::cast_precision_loss, reason = "sizes of disks are far below 2^53")]
    fn here(&self, context: &StepContext<'_>, observations: &Observations) -> Result<Option<String>, String> {
        if self.backup_store <= 0.0 {
            return Ok(None);
        }
        let free = *observations.read::<u64>(&Query::BackupStore(BackupStoreOp::FreeSpace))? as f64;
        let dir = context.cluster.backup_store_dir();
        let place = dir.map_or_else(String::new, |dir| format!(" in {}", dir.display()));
        Ok((free < self.backup_store).then(|| {
            let free = readable(free);
            let wanted = readable(self.backup_store);
            format!("this machine has only {free} free for backups{place}, {wanted} needed")
        }))
    }

    /// The old data that leaves each host.
    fn leaving<'a>(
        &'a self,
        context: &StepContext<'_>,
        observations: &'a Observations,
    ) -> Result<Leaving<'a>, &'a CallError> {
        let asked = self
            .leaving
            .iter()
            .filter_map(|host| Some((host, old_data::ask(context, observations, &self.found, host)?)));
        let asked: Vec<_> = asked.collect();
        asked.into_iter().map(|(host, old)| Ok((host.as_str(), old?))).collect()
    }

    /// The disk of each path that needs space, by host.
    fn disks<'a>(
        &'a self,
        context: &'a StepContext<'_>,
        observations: &'a Observations,
        leaving: &Leaving<'_>,
    ) -> Vec<(&'a str, Disks<'a>)> {
        let of_host = |host| {
            let with_disk = |wanted: SpaceWanted| {
                let disk = observations.query_host(host, op::Disk { path: wanted.path.clone() });
                (wanted, disk)
            };
            (host, self.paths(context, host, leaving).into_iter().map(with_disk).collect())
        };
        self.hosts(context).into_iter().map(of_host).collect()
    }
}

/// Bytes for people. Expressions may give fractions of a byte.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "sizes are positive, and far below 2^64")]
fn readable(bytes: f64) -> String {
    size::format_bytes(bytes as u64)
}

impl Condition for DiskSpace {
    fn describe(&self, context: &StepContext<'_>) -> String {
        let parts = [
            (self.free, "for data"),
            (self.log, "for its log"),
            (self.own, "for uploads and copies"),
            (self.programs, "for binaries"),
        ];
        let parts = parts.iter().filter(|(bytes, _)| *bytes > 0.0);
        let parts: Vec<String> = parts.map(|(bytes, what)| format!("{} {what}", readable(*bytes))).collect();
        let of = hosts_or_default(&self.of, context);
        let have = if of.len() == 1 { "has" } else { "have" };
        let mut text = format!("{} {have} {} free", of.join(", "), parts.join(", "));
        if let Some(helper) = &self.helper {
            text.push_str(&format!(", and {helper} {} more to restore for others", readable(self.helping)));
        }
        if self.backup_store > 0.0 {
            text.push_str(&format!(", and this machine {} for backups", readable(self.backup_store)));
        }
        if let Some((keeper, dir)) = self.keeper() {
            let leaving = self.leaving.join(", ");
            text.push_str(&format!(
                ", once the old data of {leaving} has left them, for which {keeper} has space in {dir}"
            ));
        }
        text
    }

    #[expect(clippy::cast_precision_loss, reason = "sizes of disks are far below 2^53")]
    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let leaving = self.leaving(context, observations);
        let disks = self.disks(context, observations, leaving.as_ref().unwrap_or(&Leaving::new()));
        let here = self.here(context, observations);
        leaving?;
        let mut short = Vec::new();
        let mut least = f64::INFINITY;
        for (host, disks) in disks {
            let mut needs: BTreeMap<String, Need> = BTreeMap::new();
            for (wanted, disk) in disks {
                let disk = disk?;
                // Paths on the same file system share its free space.
                let need = needs.entry(disk.device.clone().unwrap_or_else(|| wanted.path.clone())).or_insert(Need {
                    paths: Vec::new(),
                    bytes: 0.0,
                    free: f64::INFINITY,
                });
                need.paths.push(wanted.path);
                need.bytes += wanted.bytes - wanted.freed;
                need.free = need.free.min(disk.free as f64);
            }
            for need in needs.values() {
                least = least.min(need.free);
                if need.free < need.bytes {
                    let free = readable(need.free);
                    let bytes = readable(need.bytes);
                    short.push(format!("{host} has only {free} free for {}, {bytes} needed", need.paths.join(" and ")));
                }
            }
        }
        short.extend(here?);
        if !short.is_empty() {
            return refuse(
                short.join("; "),
                match &self.hint {
                    Some(other) => format!("free up disk space, then try again; {other}"),
                    None => "free up disk space, then try again".to_owned(),
                },
            );
        }
        if least.is_infinite() {
            return Err(Unmet::Unknown("no disk was checked".to_owned()));
        }
        Ok(format!("at least {} free", readable(least)))
    }
}

#[cfg(test)]
mod tests;
