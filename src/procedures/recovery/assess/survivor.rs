//! Which data directory is the survivor, what forcing a new cluster from it loses, and what prevents that.

use super::data_dirs::{Absent, ClusterDataDirs, DataDirs, Unfit, Unread};
use super::loss::{Loss, OtherLoss};
use super::{Assessment, to_strings};
use crate::cluster::model::quorum_size;
use crate::op::CallError;
use crate::op::data_dir::DataDirState;

/// A recovery from one survivor, as the operator asks for it.
#[derive(Clone, Copy, Debug, Default)]
pub struct SurvivorRequest<'a> {
    pub host: &'a str,
    /// The host was named, which settles the choice between several clusters.
    pub named: bool,
    /// The hosts or members that are declared dead.
    pub dead: &'a [String],
    /// Hosts that had no data when the plan was made. Any data there is new, and does not count for a quorum.
    pub empty: &'a [String],
    /// Hosts whose data does not count at all.
    pub discarded: &'a [String],
}

/// Why a new cluster must not be forced from a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SurvivorObstacle {
    /// The survivor's own data directory was not read. `None`: its host was not asked.
    NotRead(Option<CallError>),
    Unfit(Unfit),
    SeveralClusters(Vec<ClusterDataDirs>),
    /// A quorum is intact, but its members dial these peer URLs, which no host has any more.
    PeerUrlsGone(Vec<String>),
    /// These hosts restore quorum by being started.
    QuorumIntact {
        hosts: Vec<String>,
        voters: usize,
    },
    /// These hosts lack the unit that the inventory names, and may complete a quorum.
    UnitMissing(Vec<String>),
    /// The data directory on this host is newer.
    NewerDataDir(String),
    /// The data directories of these voters may be newer. They were neither read nor declared dead.
    VotersUnread {
        voters: Vec<Absent>,
        unread: Vec<Unread>,
    },
    /// The survivor does not list its voters, so this host may be one.
    VotersUnknown(Unread),
}

impl Assessment<'_> {
    /// The newest intact data directory of a voter, with its host. Of equally new ones it is the first in the
    /// inventory.
    pub fn survivor(&self) -> Option<(&str, &DataDirState)> {
        self.candidates().newest()
    }

    /// What is lost if a new cluster is forced from this data directory.
    pub fn survivor_loss(&self, chosen: &DataDirState) -> Loss {
        let data_dirs = self.data_dirs();
        let highest = self.highest_revision_for(chosen.cluster);
        // Requests in the WAL need not be writes. A database that has applied them all shows how many can be.
        let later = data_dirs.read.iter().filter(|(_, data_dir)| {
            data_dir.cluster == chosen.cluster
                && data_dir.consistent_index >= chosen.committed()
                && data_dir.revision > chosen.revision
        });
        let kept =
            chosen.revision_after_start().map(|kept| later.map(|(_, data_dir)| data_dir.revision).fold(kept, u64::min));
        let mut loss = kept.map(|kept| Loss::down_to(kept, highest)).unwrap_or_default();
        loss.entries = chosen.uncommitted();
        let damaged = data_dirs.most_advanced(|_, data_dir| {
            data_dir.has_data && data_dir.cluster == chosen.cluster && !data_dir.is_intact_voter()
        });
        if let Some((host, data_dir)) = damaged.filter(|(_, data_dir)| data_dir.committed() > chosen.committed()) {
            let entries = data_dir.committed() - chosen.committed();
            loss.other.push(OtherLoss::InDamagedDataDir { host: host.to_owned(), entries });
        }
        loss.other.extend(self.lost_with_other_voters(chosen));
        loss.other.extend(self.lost_in_unreadable_wals(chosen));
        loss.other.extend(self.lost_histories(chosen, |_, _| true));
        loss.other.extend(chosen.unread_reason.is_some().then_some(OtherLoss::UnverifiedPages));
        loss
    }

    /// The first reason not to force a new cluster as requested.
    pub fn survivor_obstacle(&self, request: SurvivorRequest<'_>) -> Option<SurvivorObstacle> {
        let data_dirs = self.data_dirs();
        let Some(chosen) = data_dirs.on(request.host) else {
            let error = data_dirs.blind.iter().find(|(host, _)| *host == request.host);
            return Some(SurvivorObstacle::NotRead(error.map(|(_, error)| (*error).clone())));
        };
        if let Some(unfit) = Unfit::of(chosen) {
            return Some(SurvivorObstacle::Unfit(unfit));
        }
        let mut clusters = data_dirs.clusters();
        clusters.retain(|cluster| cluster.hosts.iter().any(|host| !request.discarded.contains(host)));
        if !request.named && clusters.len() > 1 {
            return Some(SurvivorObstacle::SeveralClusters(clusters));
        }
        if let Some(urls) = data_dirs.unreachable_peer_urls(chosen) {
            return Some(SurvivorObstacle::PeerUrlsGone(to_strings(&urls)));
        }
        let is_discarded = |host: &str| request.discarded.iter().any(|discarded| discarded == host);
        let was_empty = |host: &&str| request.empty.iter().any(|empty| empty == host) || is_discarded(host);
        if let Some(hosts) = data_dirs.quorum_without(chosen, was_empty) {
            return Some(SurvivorObstacle::QuorumIntact { hosts: to_strings(&hosts), voters: chosen.voters.len() });
        }
        if let Some(hosts) = data_dirs.without_unit(chosen, self.cluster, was_empty) {
            return Some(SurvivorObstacle::UnitMissing(to_strings(&hosts)));
        }
        let newest = data_dirs.most_advanced(|host, data_dir| {
            data_dir.is_intact_voter() && data_dir.cluster == chosen.cluster && !is_discarded(host)
        });
        if let Some((host, _)) = newest.filter(|(_, data_dir)| data_dir.rank() > chosen.rank()) {
            return Some(SurvivorObstacle::NewerDataDir(host.to_owned()));
        }
        self.unread_voters(&data_dirs, chosen, &[request.dead, request.discarded].concat())
    }

    /// The voters of this data directory whose own data directories were not read.
    pub fn absent_voters(&self, chosen: &DataDirState) -> Vec<Absent> {
        self.data_dirs().absent(chosen, self.cluster)
    }

    /// What may be lost with voters whose data directory was not read, and with hosts on which no data was found.
    pub(super) fn lost_with_other_voters(&self, chosen: &DataDirState) -> Vec<OtherLoss> {
        let absent: Vec<String> = self.absent_voters(chosen).iter().map(|voter| voter.word().to_owned()).collect();
        let empty = to_strings(&self.data_dirs().hosts_without_data(chosen, self.cluster));
        let absent = (!absent.is_empty()).then_some(OtherLoss::OnlyOnVoters(absent));
        let empty = (!empty.is_empty()).then_some(OtherLoss::OnEmptyHosts(empty));
        absent.into_iter().chain(empty).collect()
    }

    /// A database can lag behind its WAL, so equal databases do not show that nothing is lost. An acknowledged write is in
    /// the WALs of a quorum, and is found only if one of them is readable.
    pub(super) fn lost_in_unreadable_wals(&self, chosen: &DataDirState) -> Option<OtherLoss> {
        let data_dirs = self.data_dirs();
        let readable = data_dirs.hosts(|_, data_dir| {
            let is_voter = data_dir.member.is_some_and(|id| chosen.voters.contains(&id));
            is_voter && data_dir.cluster == chosen.cluster && data_dir.has_readable_wal()
        });
        let voters = chosen.voters.len().max(1);
        if readable.len() + quorum_size(voters) > voters {
            return None;
        }

        // Data without a readable database is reported by the comparison of histories.
        let unreadable = data_dirs.hosts(|_, data_dir| {
            data_dir.store_revision().is_some() && !data_dir.has_readable_wal() && !data_dir.is_separate_from(chosen)
        });
        (!unreadable.is_empty()).then(|| OtherLoss::InUnreadableWals(to_strings(&unreadable)))
    }

    fn unread_voters(
        &self,
        data_dirs: &DataDirs<'_>,
        chosen: &DataDirState,
        dead: &[String],
    ) -> Option<SurvivorObstacle> {
        let mut unread = data_dirs.unread();
        unread.retain(|unread| !dead.contains(&unread.host));
        let mut voters = self.absent_voters(chosen);
        voters.retain(|voter| !dead.iter().any(|word| voter.is_called(word)));
        if voters.is_empty() {
            return unread.into_iter().next().filter(|_| chosen.voters.is_empty()).map(SurvivorObstacle::VotersUnknown);
        }
        unread.retain(|unread| voters.iter().any(|voter| voter.host.as_ref() == Some(&unread.host)));
        Some(SurvivorObstacle::VotersUnread { voters, unread })
    }
}
