//! The condition `disk`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::old_data::{HostPaths, query_old_data};
use crate::base::hint::Hint;
use crate::base::humanize::and_list;
use crate::base::size;
use crate::cluster::host::Host;
use crate::cluster::old_data_place::OldDataPlace;
use crate::host::service::DiskState;
use crate::op::host::OldDataState;
use crate::op::host::old_data_dirs::move_command;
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
    /// The hosts of the voters that send a new member its data. Without a Raft snapshot they send their whole WAL,
    /// which raises `free` and `log`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub senders: Vec<String>,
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
    /// The backup store receives the old data instead.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub kept_in_backups: bool,
    /// The command of this plan. It is suggested with `--old-data-to` if that would free enough space.
    pub command: Option<String>,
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

/// A path that needs space, and the state of its disk.
struct PathOnDisk<'a> {
    wanted: SpaceWanted,
    disk: QueryResult<'a, DiskState>,
}

/// The paths that need space on one host.
struct HostDisks<'a> {
    host: &'a str,
    paths: Vec<PathOnDisk<'a>>,
}

/// The space needed on one file system.
struct Need {
    paths: Vec<String>,
    bytes: f64,
    free: f64,
}

/// A file system of a host with too little space.
struct Shortage {
    host: String,
    need: Need,
}

impl Shortage {
    fn describe(&self) -> String {
        let Need { paths, bytes, free } = &self.need;
        let (free, bytes) = (format_size(*free), format_size(*bytes));
        format!("{} has only {free} free for {}, {bytes} needed", self.host, paths.join(" and "))
    }

    /// Whether `clean` can free the missing space. If the host cannot be asked, it is not suggested.
    fn is_caused_by_old_data(&self, observations: &Observations) -> bool {
        let Ok(list) = observations.query_host(&self.host, op::ListOldDataDirs { read_contents: false }) else {
            return false;
        };

        let is_there = |path: &str| self.need.paths.iter().any(|full| path.starts_with(full.trim_end_matches('/')));
        let movable = list.entries.iter().filter(|entry| entry.can_move() && is_there(&entry.path));
        self.need.free + movable.map(|entry| to_float(entry.size)).sum::<f64>() >= self.need.bytes
    }
}

/// The state of all disks that need space.
struct Measurement {
    shortages: Vec<Shortage>,
    store_shortage: Option<String>,
    /// Infinite if no disk was checked.
    least_free: f64,
}

/// The host that keeps the old data of the others, and the directory for it.
struct Keeper<'a> {
    host: &'a str,
    dir: &'a str,
}

/// The old data that leaves each host, by the name of the host.
type Leaving<'a> = BTreeMap<&'a str, &'a OldDataState>;

impl DiskSpace {
    /// All hosts to check. The host that keeps old data comes last, unless it is among the named ones.
    fn hosts<'a>(&'a self, context: &'a StepContext<'_>) -> Vec<&'a str> {
        let mut all = hosts_or_default(&self.of, context);
        if let Some(keeper) = self.keeper()
            && !all.contains(&keeper.host)
        {
            all.push(keeper.host);
        }
        all
    }

    fn keeper(&self) -> Option<Keeper<'_>> {
        if self.leaving.is_empty() {
            return None;
        }
        Some(Keeper { host: self.kept_on.as_deref()?, dir: self.kept_in.as_deref()? })
    }

    /// The paths on a host that need space.
    fn list_wanted_space(&self, context: &StepContext<'_>, host: &str, leaving: &Leaving<'_>) -> Vec<SpaceWanted> {
        let in_inventory = context.cluster.host(host);
        let is_named = self.of.is_empty() || self.of.iter().any(|named| named == host);

        let mut wanted = Vec::new();
        if is_named {
            wanted.extend(self.list_etcd_space(host, in_inventory, leaving));
        }

        if is_named && let Some(in_inventory) = in_inventory {
            wanted.push(SpaceWanted { path: in_inventory.state_root(), bytes: self.own, freed: 0.0 });
        }

        if let Some(keeper) = self.keeper()
            && keeper.host == host
        {
            let archives = leaving.values().map(|old| to_float(old.archive_size)).sum::<f64>();
            // The directory is also checked while the size is unknown.
            wanted.push(SpaceWanted { path: keeper.dir.to_owned(), bytes: archives.max(1.0), freed: 0.0 });
        }

        wanted.retain(|wanted| wanted.bytes > 0.0);
        wanted
    }

    /// The space for etcd's data, WAL and binaries on a host.
    fn list_etcd_space(&self, host: &str, in_inventory: Option<&Host>, leaving: &Leaving<'_>) -> Vec<SpaceWanted> {
        let inspected = self.found.iter().find(|found| found.host == host);
        let absolute = |path: &Option<String>| path.clone().filter(|path| path.starts_with('/'));
        let data_dir = self
            .path
            .clone()
            .or_else(|| absolute(&inspected?.data_dir))
            .or_else(|| in_inventory?.data_dir.clone())
            .unwrap_or_else(|| DEFAULT_PATH.to_owned());
        let wal_dir = inspected.and_then(|paths| absolute(&paths.wal_dir)).or_else(|| in_inventory?.wal_dir.clone());
        let binary_dir =
            inspected.and_then(|paths| absolute(&paths.program_dir)).unwrap_or_else(|| DEFAULT_BINARY_DIR.to_owned());

        let old = leaving.get(host);
        let data_freed = old.map_or(0.0, |old| to_float(old.data_used));
        let wal_freed = old.map_or(0.0, |old| to_float(old.wal_used));

        let mut wanted = Vec::new();
        if let Some(wal_dir) = wal_dir {
            wanted.push(SpaceWanted { path: data_dir, bytes: self.free, freed: data_freed });
            wanted.push(SpaceWanted { path: wal_dir, bytes: self.log, freed: wal_freed });
        } else {
            wanted.push(SpaceWanted { path: data_dir, bytes: self.free + self.log, freed: data_freed });
        }
        wanted.push(SpaceWanted { path: binary_dir, bytes: self.programs, freed: 0.0 });
        wanted
    }

    /// The message if the backup store on this machine has too little space.
    fn find_store_shortage(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        leaving: &Leaving<'_>,
    ) -> Result<Option<String>, String> {
        let mut needed = self.backup_store;
        if self.kept_in_backups {
            let sizes = leaving.values().map(|old| old.archive_size.max(old.data_used + old.wal_used));
            needed += to_float(sizes.sum());
        }
        if needed <= 0.0 {
            return Ok(None);
        }

        let free = to_float(*observations.read::<u64>(&Query::BackupStore(BackupStoreOp::FreeSpace))?);
        if free < needed {
            let dir = context.cluster.backup_store_dir();
            let place = dir.map_or_else(String::new, |dir| format!(" in {}", dir.display()));
            let free = format_size(free);
            let wanted = format_size(needed);
            return Ok(Some(format!("this machine has only {free} free for backups{place}, {wanted} needed")));
        }
        Ok(None)
    }

    fn query_leaving_data<'a>(
        &'a self,
        context: &StepContext<'_>,
        observations: &'a Observations,
    ) -> Result<Leaving<'a>, &'a CallError> {
        // All hosts are queried before the first error is returned, so that one round is enough.
        let mut results = Vec::new();
        for host in &self.leaving {
            if let Some(old) = query_old_data(context, observations, &self.found, host) {
                results.push((host.as_str(), old));
            }
        }

        results.into_iter().map(|(host, old)| Ok((host, old?))).collect()
    }

    /// Queries the disk of each path that needs space.
    fn query_disks<'a>(
        &'a self,
        context: &'a StepContext<'_>,
        observations: &'a Observations,
        leaving: &Leaving<'_>,
    ) -> Vec<HostDisks<'a>> {
        let mut hosts = Vec::new();
        for host in self.hosts(context) {
            let mut paths = Vec::new();
            for wanted in self.list_wanted_space(context, host, leaving) {
                let disk = observations.query_host(host, op::Disk { path: wanted.path.clone() });
                paths.push(PathOnDisk { wanted, disk });
            }
            hosts.push(HostDisks { host, paths });
        }
        hosts
    }

    /// The bytes by which a voter that sends its whole WAL exceeds `free` and `log`.
    fn find_replay_size(&self, observations: &Observations) -> f64 {
        let services = observations.query_hosts(self.senders.iter().map(String::as_str), &op::InspectService);
        let storages = services.into_iter().filter_map(|(_, service)| Some(&service.ok()?.storage));
        let largest = storages.filter(|storage| storage.raft_snapshot.is_none()).filter_map(|one| one.data_size).max();
        (to_float(largest.unwrap_or_default()) - self.free - self.log).max(0.0)
    }

    fn measure(&self, context: &StepContext<'_>, observations: &Observations) -> Result<Measurement, Unmet> {
        // The replayed writes also fill the database, because compaction runs in the background and falls behind.
        let replay = self.find_replay_size(observations);
        let with_replay = Self { free: self.free + replay, log: self.log + replay, ..self.clone() };

        with_replay.measure_as_given(context, observations)
    }

    fn measure_as_given(&self, context: &StepContext<'_>, observations: &Observations) -> Result<Measurement, Unmet> {
        let leaving = self.query_leaving_data(context, observations);
        let none = Leaving::new();
        let disks = self.query_disks(context, observations, leaving.as_ref().unwrap_or(&none));
        let store_shortage = self.find_store_shortage(context, observations, leaving.as_ref().unwrap_or(&none));
        leaving?;

        let mut shortages = Vec::new();
        let mut least_free = f64::INFINITY;
        for HostDisks { host, paths } in disks {
            for need in sum_by_file_system(paths)?.into_values() {
                least_free = least_free.min(need.free);
                if need.free < need.bytes {
                    shortages.push(Shortage { host: host.to_owned(), need });
                }
            }
        }
        Ok(Measurement { shortages, store_shortage: store_shortage?, least_free })
    }

    /// No shortage on a host means that this machine lacks the space.
    fn suggest_freeing_space(&self, shortages: &[Shortage]) -> Hint {
        let mut hosts: Vec<&str> = shortages.iter().map(|shortage| shortage.host.as_str()).collect();
        hosts.dedup();
        let place = if hosts.is_empty() { "this machine".to_owned() } else { and_list(&hosts) };

        let repair = Hint::repair(format!("free disk space on {place}, then try again"));
        match &self.hint {
            Some(other) => repair + "; " + Hint::from_runbook(other),
            None => repair,
        }
    }

    /// The command that frees enough space by moving old data to the backup store, if there is one.
    fn suggest_move(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        mut shortages: Vec<Shortage>,
    ) -> Option<Hint> {
        if shortages.is_empty() {
            return None;
        }

        if let Some(command) = self.command.as_ref().filter(|_| self.leaving.is_empty()) {
            let moving = Self { leaving: self.of.clone(), kept_in_backups: true, ..self.clone() };
            // Without this measurement, the move is not suggested.
            let after_move = moving.measure(context, observations).ok().filter(|after| after.store_shortage.is_none());
            if let Some(after_move) = after_move {
                if after_move.shortages.is_empty() {
                    // The runbook supplies the command as text.
                    let command = Hint::from_runbook(&format!("{command} --old-data-to {}", OldDataPlace::BackupStore));
                    return Some(Hint::when("to move the old data to the backup store first", command));
                }
                shortages = after_move.shortages;
            }
        }

        if !shortages.iter().all(|shortage| shortage.is_caused_by_old_data(observations)) {
            return None;
        }
        let clean = move_command(shortages.iter().map(|shortage| shortage.host.as_str()));
        Some(Hint::when("to move the old data of earlier runs to the backup store", clean))
    }
}

/// Adds up the needs of a host by device, because paths on the same file system share its free space.
fn sum_by_file_system(paths: Vec<PathOnDisk<'_>>) -> Result<BTreeMap<String, Need>, &CallError> {
    let mut needs = BTreeMap::new();
    for PathOnDisk { wanted, disk } in paths {
        let disk = disk?;
        let device = disk.device.clone().unwrap_or_else(|| wanted.path.clone());

        let need = needs.entry(device).or_insert(Need { paths: Vec::new(), bytes: 0.0, free: f64::INFINITY });
        need.paths.push(wanted.path);
        need.bytes += wanted.bytes - wanted.freed;
        need.free = need.free.min(to_float(disk.free));
    }
    Ok(needs)
}

#[expect(clippy::cast_precision_loss, reason = "sizes of disks are far below 2^53")]
fn to_float(bytes: u64) -> f64 {
    bytes as f64
}

/// Formats a size from a runbook expression, which may have fractions of a byte.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "sizes are positive, and far below 2^64")]
fn format_size(bytes: f64) -> String {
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
        let parts: Vec<String> = parts.map(|(bytes, what)| format!("{} {what}", format_size(*bytes))).collect();

        let hosts = hosts_or_default(&self.of, context);
        let have = if hosts.len() == 1 { "has" } else { "have" };
        let mut text = format!("{} {have} {} free", hosts.join(", "), parts.join(", "));

        if !self.senders.is_empty() {
            text.push_str(", or more to replay a long WAL");
        }
        if self.backup_store > 0.0 {
            text.push_str(&format!(", and this machine {} for backups", format_size(self.backup_store)));
        }
        if let Some(Keeper { host: keeper, dir }) = self.keeper() {
            let leaving = self.leaving.join(", ");
            text.push_str(&format!(
                ", once the old data of {leaving} has left them, for which {keeper} has space in {dir}"
            ));
        } else if self.kept_in_backups && !self.leaving.is_empty() {
            text.push_str(", once the old data is in the backup store");
        }
        text
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let Measurement { shortages, store_shortage, least_free } = self.measure(context, observations)?;

        let details: Vec<String> = shortages.iter().map(Shortage::describe).chain(store_shortage).collect();
        if !details.is_empty() {
            let by_hand = self.suggest_freeing_space(&shortages);
            let hint = self.suggest_move(context, observations, shortages).unwrap_or(by_hand);
            return refuse(details.join("; "), hint);
        }
        if least_free.is_infinite() {
            return Err(Unmet::Unknown("no disk was checked".to_owned()));
        }
        Ok(format!("at least {} free", format_size(least_free)))
    }
}

#[cfg(test)]
mod tests;
