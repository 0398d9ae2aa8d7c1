//! Assesses a failed cluster: which data directory is newest, how much each recovery method loses, and what blocks it.
//!
//! The menu of `recover`, the facts of a plan and the guards of a run each build an [`Assessment`] from their own
//! observations, so they apply the same rules. Everything here is pure. Decisions are values, and `text` turns them
//! into sentences.

mod backups;
mod data_dirs;
mod history;
mod host_fault;
mod limit;
mod loss;
mod loss_text;
mod replay;
mod restore;
mod rivals;
mod serving;
mod set_aside;
mod start;
mod start_risk;
mod survivor;
#[cfg(test)]
mod tests;
pub mod text;
mod unrelated;

pub use self::backups::{BackupCandidate, BackupRevision, BackupStanding, LaterWrites};
pub use self::data_dirs::{Absent, ClusterDataDirs, DataDirs, Unfit, Unread};
pub use self::history::History;
pub use self::host_fault::{Basis, HostFault, TestedLink};
pub use self::limit::{DataMark, LossLimit, UpTo, is_in_serving_cluster};
pub use self::loss::{BackupGap, Loss, LossSize, OtherLoss};
pub use self::replay::{ReplayBase, Restorable};
pub use self::restore::{RestoreReason, RestoredBackup, RevisionsLost};
pub use self::rivals::{HistoryOption, Rival, choose_history};
pub use self::serving::{list_serving_hosts, read_serving_data};
pub use self::set_aside::OldData;
pub use self::start::{Shortfall, Start, StartObstacle, StartedQuorum};
pub use self::start_risk::{StartHazard, StartRequest, StartRisk};
pub use self::survivor::{SurvivorObstacle, SurvivorRequest};
pub use self::unrelated::Footprint;
pub use crate::op::data_dir::MIN_BUMP;

/// The runbook of a full recovery, whose source etcdops chooses.
pub const FULL_RECOVERY: &str = "recover-full";

use crate::base::sort::StableSort;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::{Id, Member};
use crate::cluster::version::Version;
use crate::op::data_dir::DataDirState;
use crate::op::{self, CallError, Observations, Query, QueryResult};

/// The remaining data of a cluster, from which the outcome of each recovery method is derived.
#[derive(Debug)]
pub struct Assessment<'a> {
    cluster: &'a ClusterConfig,
    /// In inventory order, after `discount_blank` has been applied.
    hosts: Vec<(&'a str, Result<DataDirState, &'a CallError>)>,
    superseded: Vec<(&'a str, DataDirState)>,
    history: History,
    /// The last observed cluster, unless etcd bootstrapped it without any keys.
    last_with_keys: Option<Id>,
    /// The cluster with the newest data, if some data was moved aside and its order is certain.
    newest_cluster: Option<Id>,
    /// The version of the etcd binary on this machine, if a replay may need it.
    local_etcd: Option<Version>,
}

impl<'a> Assessment<'a> {
    /// `data_dirs` has the data directory, or the read error, of each host that is not declared dead.
    pub fn new(
        cluster: &'a ClusterConfig,
        data_dirs: impl IntoIterator<Item = (&'a str, QueryResult<'a, DataDirState>)>,
        history: History,
    ) -> Self {
        let mut hosts: Vec<_> = data_dirs.into_iter().map(|(host, data_dir)| (host, data_dir.cloned())).collect();

        // An unfinished restore leaves directories that have never been in use.
        for data_dir in hosts.iter_mut().filter_map(|(_, data_dir)| data_dir.as_mut().ok()) {
            data_dir.set_aside.retain(|old| !old.is_staged());
        }

        // Ties go to the first host, so the order in which a caller lists them must not matter.
        hosts.stable_sort_by_key(|(name, _)| cluster.hosts.iter().position(|host| host.name == *name));

        let mut assessment = Self {
            cluster,
            hosts,
            history,
            superseded: Vec::new(),
            last_with_keys: None,
            newest_cluster: None,
            local_etcd: None,
        };
        let found = assessment.data_dirs();
        let last_cluster = assessment.history.last_cluster;
        let last_with_keys = found.last_with_keys(last_cluster);
        let newest_cluster = found.newest_cluster(last_cluster);
        assessment.last_with_keys = last_with_keys;
        assessment.newest_cluster = newest_cluster;

        assessment.discount_blank();
        assessment.discount_superseded();
        assessment
    }

    /// Reads the data directories of these hosts from the observations.
    pub fn from_observations(
        cluster: &'a ClusterConfig,
        observations: &'a Observations,
        hosts: &'a [String],
        history: History,
    ) -> Self {
        Self::new(cluster, hosts.iter().map(|host| (host.as_str(), read_data_dir(observations, host))), history)
            .with_lookups(observations)
    }

    /// Adds the samples that make the data directories comparable with each other.
    #[must_use]
    pub fn with_lookups(mut self, observations: &Observations) -> Self {
        for index in 0..self.hosts.len() {
            let (host, Ok(data_dir)) = &self.hosts[index] else { continue };
            let in_place = self.data_dirs().read.into_iter().map(|(_, other)| other);
            let superseded = self.superseded().map(|(_, old)| old);
            let others: Vec<&DataDirState> = in_place.chain(superseded).collect();

            let sampled = add_lookups(observations, host, data_dir, &others);
            self.hosts[index].1 = Ok(sampled);
        }
        self
    }

    /// All data directories. Discounted and superseded ones appear to have no data.
    pub fn data_dirs(&self) -> DataDirs<'_> {
        DataDirs::of(self.hosts.iter().map(|(host, data_dir)| (*host, data_dir.as_ref().map_err(|error| *error))))
    }

    /// The data directories that a recovery may use. If they belong to several clusters, only the last observed cluster
    /// is eligible.
    fn candidates(&self) -> DataDirs<'_> {
        let data_dirs = self.data_dirs();
        let clusters = data_dirs.clusters();
        let is_one_of_several = |last: &Id| clusters.len() > 1 && clusters.iter().any(|found| found.id == *last);
        DataDirs { only: self.history.last_cluster.filter(is_one_of_several), ..data_dirs }
    }

    /// Whether the hosts have data of several clusters, one of which is the last observed cluster.
    pub fn is_cluster_chosen_by_record(&self) -> bool {
        self.candidates().only.is_some()
    }

    /// The most recent member list on disk, even if its data directory is damaged.
    pub fn newest_members(&self) -> &[Member] {
        let found = self.candidates().most_advanced(|_, data_dir| !data_dir.members.is_empty());
        found.map_or(&[], |(_, data_dir)| &data_dir.members)
    }

    /// The highest revision in local records: the last observed state and the newest backup.
    pub fn recorded_revision(&self) -> u64 {
        let history = &self.history;
        let last_recorded = if self.is_superseded(history.last_cluster) { 0 } else { history.last_revision };
        last_recorded.max(history.current_revision())
    }

    /// The revision that the cluster with this ID is known to have reached.
    pub fn expected_revision(&self, cluster: Option<Id>) -> u64 {
        let is_last_observed = cluster.is_some() && cluster == self.history.last_cluster;
        let recorded = if is_last_observed { self.recorded_revision() } else { 0 };
        self.highest_revision_with_id(cluster).max(recorded)
    }

    /// Whether the hosts have data of several clusters, and it is unknown which one is current.
    pub fn has_rival_clusters(&self) -> bool {
        self.data_dirs().clusters().len() > 1 && !self.is_cluster_chosen_by_record()
    }

    /// The highest revision that any source knows of the present cluster.
    pub fn highest_revision(&self) -> u64 {
        let data_dirs = self.data_dirs();
        let in_place = data_dirs.states().filter(|data_dir| !self.is_left_out_by_restore(data_dir));
        let set_aside =
            data_dirs.old_data().filter(|old| !self.is_superseded(old.cluster) && !self.history.has_abandoned(old));

        let revisions = in_place.map(|data_dir| data_dir.revision).chain(set_aside.map(|old| old.revision));
        revisions.fold(self.recorded_revision(), u64::max)
    }

    /// A restore fences the hosts that it leaves out. Their data may have a higher revision than the restored cluster.
    fn is_left_out_by_restore(&self, data_dir: &DataDirState) -> bool {
        data_dir.fenced && data_dir.cluster.zip(self.last_with_keys).is_some_and(|(own, last)| own != last)
    }

    /// The baseline for the data loss of a recovery from `cluster`: its highest revision or that of the current
    /// cluster, whichever is greater.
    pub fn highest_revision_for(&self, cluster: Option<Id>) -> u64 {
        self.highest_revision().max(self.highest_revision_with_id(cluster))
    }

    /// The highest revision of data directories and backups with this cluster ID.
    fn highest_revision_with_id(&self, cluster: Option<Id>) -> u64 {
        let Some(id) = cluster else { return 0 };

        let data_dirs = self.data_dirs();
        let in_place = data_dirs.states().filter(|data_dir| data_dir.cluster == cluster);
        let set_aside = data_dirs.old_data().filter(|old| old.cluster == cluster && !self.history.has_abandoned(old));

        let revisions = in_place.map(|data_dir| data_dir.revision).chain(set_aside.map(|old| old.revision));
        revisions.fold(self.history.backup_revision(id), u64::max)
    }

    /// Whether another cluster certainly has newer data. Its revision may be lower, because it was restored.
    fn is_superseded(&self, cluster: Option<Id>) -> bool {
        self.newest_cluster.zip(cluster).is_some_and(|(newest, cluster)| newest != cluster)
    }

    /// Treats data directories without keys as missing if any source shows that the cluster had keys. etcd bootstraps
    /// such an empty cluster when its disk is not mounted.
    fn discount_blank(&mut self) {
        let cluster_had_keys = self.recorded_revision() > 1 || self.data_dirs().states().any(host_has_keys);
        if !cluster_had_keys {
            return;
        }

        for (_, data_dir) in &mut self.hosts {
            if let Ok(data_dir) = data_dir
                && data_dir.is_blank()
            {
                *data_dir = std::mem::take(data_dir).into_reinitialized();
            }
        }
    }
}

/// Whether this data directory has keys, or one that was moved aside on its host.
fn host_has_keys(data_dir: &DataDirState) -> bool {
    data_dir.revision_after_replay() > 1 || data_dir.set_aside.iter().any(|old| old.revision > 1)
}

/// Returns the state of a host's data directory, preferring the result of `VerifyDataDir` if there is one.
pub fn read_data_dir<'a>(observations: &'a Observations, host: &str) -> QueryResult<'a, DataDirState> {
    match observations.peek(&Query::on_host(host, op::VerifyDataDir)) {
        Some(verified) => Ok(verified),
        None => observations.query_host(host, op::ReadDataDir),
    }
}

/// Returns `data_dir` with the samples that it needs to be compared with older data. After a failed lookup, that
/// comparison gives no proof.
pub fn add_lookups(
    observations: &Observations,
    host: &str,
    data_dir: &DataDirState,
    others: &[&DataDirState],
) -> DataDirState {
    let mut sampled = data_dir.clone();

    if let Some(lookup) = sampled.plan_lookup(others.iter().copied()) {
        // The keys usually decide, and cost less to read than a whole WAL.
        let Ok(keys) = observations.query_host(host, lookup) else { return sampled };
        sampled.samples.extend_from_slice(keys);
    }

    if let Some(lookup) = sampled.plan_entry_lookup(others.iter().copied())
        && let Ok(entries) = observations.query_host(host, lookup)
    {
        sampled.looked_up_entries.extend_from_slice(entries);
    }
    sampled
}

fn to_strings(hosts: &[&str]) -> Vec<String> {
    hosts.iter().map(|host| (*host).to_owned()).collect()
}
