//! Which data directory is the survivor, what forcing a new cluster from it loses, and what prevents that.

use super::data_dirs::{Absent, ClusterDataDirs, DataDirs, Unfit, Unread, is_voter_of};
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
        let mut loss = match self.revision_after_forced_start(chosen) {
            Some(kept) => Loss::down_to(kept, self.highest_revision_for(chosen.cluster)),
            None => Loss::default(),
        };
        loss.entries = chosen.uncommitted();

        loss.other.extend(self.lost_in_damaged_data_dir(chosen));
        if !has_every_acknowledged_write(chosen) {
            loss.other.extend(self.lost_with_other_voters(chosen));
        }
        loss.other.extend(self.lost_in_unreadable_wals(chosen));
        loss.other.extend(self.lost_histories(chosen, |_, _| true));
        if chosen.unread_reason.is_some() {
            loss.other.push(OtherLoss::UnverifiedPages);
        }

        loss
    }

    /// An upper bound. `None`: the database could not be read.
    fn revision_after_forced_start(&self, chosen: &DataDirState) -> Option<u64> {
        let mut revision = chosen.revision_after_start()?;

        // Requests in the WAL need not be writes. A database that has applied them all shows how many can be.
        for (_, other) in self.data_dirs().read {
            let has_applied_all = other.cluster == chosen.cluster && other.consistent_index >= chosen.committed();
            if has_applied_all && other.revision > chosen.revision {
                revision = revision.min(other.revision);
            }
        }
        Some(revision)
    }

    /// The committed entries that `chosen` lacks, and that are in a data directory which cannot be the survivor.
    fn lost_in_damaged_data_dir(&self, chosen: &DataDirState) -> Option<OtherLoss> {
        let (host, damaged) = self.data_dirs().most_advanced(|_, data_dir| {
            data_dir.has_data && data_dir.cluster == chosen.cluster && !data_dir.is_intact_voter()
        })?;

        let entries = damaged.committed().saturating_sub(chosen.committed());
        (entries > 0).then(|| OtherLoss::InDamagedDataDir { host: host.to_owned(), entries })
    }

    /// The first reason not to force a new cluster as requested.
    pub fn survivor_obstacle(&self, request: SurvivorRequest<'_>) -> Option<SurvivorObstacle> {
        let data_dirs = self.data_dirs();
        let Some(chosen) = data_dirs.on(request.host) else {
            let error = data_dirs.failed.iter().find(|(host, _)| *host == request.host);
            return Some(SurvivorObstacle::NotRead(error.map(|(_, error)| (*error).clone())));
        };
        if let Some(unfit) = Unfit::of(chosen) {
            return Some(SurvivorObstacle::Unfit(unfit));
        }

        // Only the operator can choose between clusters.
        let mut clusters = data_dirs.clusters();
        clusters.retain(|cluster| cluster.hosts.iter().any(|host| !request.discarded.contains(host)));
        if !request.named && clusters.len() > 1 {
            return Some(SurvivorObstacle::SeveralClusters(clusters));
        }

        // A rebuild is not needed while a quorum is intact, or may be.
        if let Some(urls) = data_dirs.unreachable_peer_urls(chosen) {
            return Some(SurvivorObstacle::PeerUrlsGone(to_strings(&urls)));
        }
        let is_discarded = |host: &str| request.discarded.iter().any(|discarded| discarded == host);
        let has_no_vote = |host: &str| request.empty.iter().any(|empty| empty == host) || is_discarded(host);
        if let Some(hosts) = data_dirs.quorum_without(chosen, has_no_vote) {
            return Some(SurvivorObstacle::QuorumIntact { hosts: to_strings(&hosts), voters: chosen.voters.len() });
        }
        if let Some(hosts) = data_dirs.without_unit(chosen, self.cluster, has_no_vote) {
            return Some(SurvivorObstacle::UnitMissing(to_strings(&hosts)));
        }

        // A rebuild loses the writes of every voter that is ahead of the survivor, or may be.
        let newest = data_dirs.most_advanced(|host, data_dir| {
            data_dir.is_intact_voter() && data_dir.cluster == chosen.cluster && !is_discarded(host)
        });
        if let Some((host, newest)) = newest
            && newest.rank() > chosen.rank()
        {
            return Some(SurvivorObstacle::NewerDataDir(host.to_owned()));
        }
        self.check_unread_voters(&data_dirs, chosen, &[request.dead, request.discarded].concat())
    }

    /// The voters of this data directory whose own data directories were not read.
    pub fn absent_voters(&self, chosen: &DataDirState) -> Vec<Absent> {
        self.data_dirs().absent(chosen, self.cluster)
    }

    /// What may be lost with voters whose data directory was not read, and with hosts on which no data was found.
    pub(super) fn lost_with_other_voters(&self, chosen: &DataDirState) -> Vec<OtherLoss> {
        let mut losses = Vec::new();

        let absent: Vec<String> = self.absent_voters(chosen).iter().map(|voter| voter.word().to_owned()).collect();
        if !absent.is_empty() {
            losses.push(OtherLoss::OnlyOnVoters(absent));
        }

        let empty = to_strings(&self.data_dirs().hosts_without_data(chosen, self.cluster));
        if !empty.is_empty() {
            losses.push(OtherLoss::OnEmptyHosts(empty));
        }

        losses
    }

    /// A database can lag behind its WAL, so equal databases do not show that nothing is lost. An acknowledged write is
    /// in the WALs of a quorum, and is found only if one of them is readable.
    pub(super) fn lost_in_unreadable_wals(&self, chosen: &DataDirState) -> Option<OtherLoss> {
        let data_dirs = self.data_dirs();
        let readable = data_dirs.hosts(|_, data_dir| is_voter_of(data_dir, chosen) && data_dir.has_readable_wal());
        let voters = chosen.voters.len().max(1);
        let overlaps_every_quorum = readable.len() + quorum_size(voters) > voters;
        if overlaps_every_quorum {
            return None;
        }

        // Data without a readable database is reported by the comparison of histories.
        let unreadable = data_dirs.hosts(|_, data_dir| {
            data_dir.store_revision().is_some() && !data_dir.has_readable_wal() && !data_dir.is_separate_from(chosen)
        });
        (!unreadable.is_empty()).then(|| OtherLoss::InUnreadableWals(to_strings(&unreadable)))
    }

    /// Refuses a rebuild while a voter that is not declared dead may have newer data.
    fn check_unread_voters(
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
            // Without a list of voters, any unread host may be one.
            if chosen.voters.is_empty() {
                return unread.into_iter().next().map(SurvivorObstacle::VotersUnknown);
            }
            return None;
        }

        unread.retain(|unread| voters.iter().any(|voter| voter.host.as_ref() == Some(&unread.host)));
        Some(SurvivorObstacle::VotersUnread { voters, unread })
    }
}

/// With two voters, a write is acknowledged only once both have it. An uncommitted entry could have added a third one.
fn has_every_acknowledged_write(voter: &DataDirState) -> bool {
    voter.voters.len() == 2 && voter.is_intact_voter() && voter.uncommitted() == 0
}
