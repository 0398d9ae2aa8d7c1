//! The action `backup.salvage_sources`.

use serde::{Deserialize, Serialize};

use super::stopped_member::StartObstacles;
use crate::base::hint::etcdops;
use crate::base::sort::StableSort;
use crate::cluster::member::Id;
use crate::host::service::ServiceState;
use crate::op::{self, DataDirState, Observations};
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// The space in the backup store for the WALs of the hosts, in bytes.
const WAL_SPACE: u64 = 512 << 20;

/// Inspects the hosts of a salvage, and decides where etcd stays stopped. Read-only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupSalvageSources {
    /// The hosts whose data is read.
    #[schemars(extend("x-host" = true))]
    pub hosts: Vec<String>,
    /// Only the WAL of this host is replayed.
    #[serde(default)]
    pub wal_of: String,
    /// Leave etcd stopped on all hosts, because a restore follows.
    #[serde(default)]
    pub keep_stopped: bool,
    /// A warning for the plan.
    #[serde(default)]
    pub notice: String,
}

pub const KIND: ActionKind = ActionKind::fact::<BackupSalvageSources>("backup.salvage_sources");

#[derive(Serialize, schemars::JsonSchema)]
pub struct SalvageSources {
    /// The hosts, beginning with `wal_of`.
    from: Vec<String>,
    /// The cluster ID in hex, or none unless all readable data has the same one.
    cluster_id: Option<String>,
    /// The hosts that have no unit, not even a masked one.
    without_unit: Vec<String>,
    /// The hosts whose data directory is empty or missing.
    without_data: Vec<String>,
    /// The hosts on which etcd is not started again.
    stay_stopped: Vec<String>,
    /// The space that the salvage needs in the backup store, in bytes.
    size: u64,
    #[serde(flatten)]
    briefing: Briefing,
}

struct Source<'a> {
    host: &'a str,
    service: &'a ServiceState,
    /// `None`: it could not be read.
    data_dir: Option<&'a DataDirState>,
}

impl Source<'_> {
    fn lacks_unit(&self) -> bool {
        !self.service.unit.exists && self.service.unit.masked.is_none()
    }

    fn lacks_data(&self) -> bool {
        self.service.storage.data_dir_empty || !self.service.storage.data_dir_exists
    }

    fn is_intact(&self) -> bool {
        self.data_dir.is_some_and(DataDirState::is_intact)
    }

    fn cannot_start(&self) -> bool {
        StartObstacles::find(self.service, self.data_dir).forbids_start()
    }
}

impl Fact for BackupSalvageSources {
    type Output = SalvageSources;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "inspect the hosts whose data is salvaged".to_owned()
    }

    fn evaluate(&self, _context: &StepContext<'_>, observations: &Observations) -> Result<SalvageSources, NotDone> {
        // A salvage exists for data that cannot be read. The plan names the failed queries.
        let data_dirs = observations.query_hosts(&self.hosts, &op::ReadDataDir);
        let services: Vec<_> = self.hosts.iter().map(|host| observations.service(host)).collect();

        let mut sources = Vec::new();
        for ((host, (_, data_dir)), service) in self.hosts.iter().zip(data_dirs).zip(services) {
            sources.push(Source { host, service: service?, data_dir: data_dir.ok() });
        }
        let read: Vec<&DataDirState> = sources.iter().filter_map(|source| source.data_dir).collect();

        let mut from = select_hosts(&sources, |_| true);
        from.stable_sort_by_key(|host| *host != self.wal_of);

        Ok(SalvageSources {
            from,
            cluster_id: find_only_cluster(&read).map(|id| id.to_string()),
            without_unit: select_hosts(&sources, Source::lacks_unit),
            without_data: select_hosts(&sources, Source::lacks_data),
            stay_stopped: select_hosts(&sources, |source| self.keep_stopped || source.cannot_start()),
            size: self.estimate_space(read.iter().map(|data_dir| data_dir.db_size).sum()),
            briefing: self.write_briefing(&select_hosts(&sources, Source::is_intact)),
        })
    }
}

impl BackupSalvageSources {
    fn is_replay(&self) -> bool {
        !self.wal_of.is_empty()
    }

    /// The store holds the data directories and the new database. A temporary etcd needs two more copies.
    fn estimate_space(&self, db_sizes: u64) -> u64 {
        let copies = if self.is_replay() { 4 } else { 2 };
        db_sizes.saturating_mul(copies).saturating_add(WAL_SPACE)
    }

    fn write_briefing(&self, intact: &[String]) -> Briefing {
        let mut briefing = Briefing { result: "Saved the readable data as a backup".to_owned(), ..Briefing::default() };

        if !self.is_replay() {
            "once the salvaged backup is restored, keys on unreadable pages and the latest changes of other keys"
                .clone_into(&mut briefing.data_loss);
            if !intact.is_empty() {
                let hosts = intact.join(", ");
                let recover = etcdops("recover");
                briefing.warn(format!("The data on {hosts} is intact. To recover without salvaging, run: {recover}"));
            }
            briefing.warn("Continue only if no host has intact data and there is no usable backup.");
        }

        briefing.warn(&self.notice);
        briefing
    }
}

fn select_hosts<'a>(sources: &[Source<'a>], is_wanted: impl Fn(&Source<'a>) -> bool) -> Vec<String> {
    sources.iter().filter(|source| is_wanted(source)).map(|source| source.host.to_owned()).collect()
}

/// A backup from the data of several clusters must not pass for a backup of one of them.
fn find_only_cluster(data_dirs: &[&DataDirState]) -> Option<Id> {
    let mut ids = data_dirs.iter().filter_map(|data_dir| data_dir.cluster);
    let first = ids.next()?;
    ids.all(|id| id == first).then_some(first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_of_several_clusters_gives_no_cluster_id() {
        let build = |cluster: Option<u64>| DataDirState { cluster: cluster.map(Id), ..DataDirState::default() };
        assert_eq!(find_only_cluster(&[&build(Some(7)), &build(None), &build(Some(7))]), Some(Id(7)));
        assert_eq!(find_only_cluster(&[&build(Some(7)), &build(Some(8))]), None);
        assert_eq!(find_only_cluster(&[&build(None)]), None);
    }

    #[test]
    fn salvage_announces_a_loss_but_a_replay_does_not() {
        let salvage = BackupSalvageSources::default();
        assert_ne!(salvage.write_briefing(&[]).data_loss, "");

        let replay = BackupSalvageSources { wal_of: "etcd-1".to_owned(), ..salvage };
        assert_eq!(replay.write_briefing(&["etcd-1".to_owned()]).data_loss, "");
    }
}
