//! Whether starting the stopped members restores quorum.

use super::data_dirs::{ClusterDataDirs, DataDirs, Unfit, Unread};
use super::loss::{Loss, OtherLoss};
use super::{Assessment, Rival, to_strings};
use crate::op::data_dir::DataDirState;

/// What a start of the stopped members does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Start {
    /// The hosts on which etcd runs afterwards, those with a fence last.
    pub running: Vec<String>,
    /// Those of them on which etcd is stopped now, in the order of the inventory.
    pub stopped: Vec<String>,
    /// Those of them whose fence is lifted.
    pub unfenced: Vec<String>,
    pub loss: Loss,
    pub outcome: Result<StartedQuorum, StartObstacle>,
}

/// The quorum that a start restores.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartedQuorum {
    pub hosts: Vec<String>,
    /// The number of all voters.
    pub voters: usize,
}

/// Why a start does not restore quorum, or would lose data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StartObstacle {
    SeveralClusters(Vec<ClusterDataDirs>),
    /// The members have one cluster ID, but different histories.
    SeveralHistories(Vec<Rival>),
    /// The members dial these peer URLs, which no host has any more.
    PeerUrlsGone(Vec<String>),
    /// These voters lack committed entries, and are enough to elect a leader.
    StaleMajority(Vec<String>),
    /// The cluster was seen at a later revision than any data directory reaches, and all data directories were read.
    RolledBack {
        seen: u64,
        reached: u64,
        voters: Vec<String>,
    },
    /// The cluster was seen at a later revision, which a data directory that was not read may have.
    RevisionsUnread {
        seen: u64,
        reached: u64,
        unread: Vec<Unread>,
    },
    /// The quorum is fenced, and a data directory that was not read may be newer.
    Fenced {
        fenced: Vec<String>,
        unread: Vec<Unread>,
    },
    /// These hosts lack the unit that the inventory names, and may complete the quorum.
    UnitMissing(Vec<String>),
    /// Too few voters have intact data.
    TooFew {
        shortfall: Shortfall,
        unfit: Vec<(String, Unfit)>,
        unread: Vec<Unread>,
    },
}

/// How much is missing for a quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shortfall {
    /// No host was read.
    NothingRead,
    /// No host has data. `blank`: the hosts on which etcd bootstrapped an empty cluster.
    NoData { blank: Vec<String> },
    /// There is data, but no intact data directory of a voter.
    NoIntactVoter,
    /// `empty`: hosts of voters on which no data was found.
    Minority { intact: usize, voters: usize, empty: Vec<String> },
}

impl Assessment<'_> {
    /// Assesses a start of every stopped member that has intact data.
    pub fn start(&self) -> Start {
        let data_dirs = self.data_dirs();
        let freed = data_dirs.freed();
        let held = data_dirs.held();
        let runs =
            |host: &str, data_dir: &DataDirState| data_dir.is_intact() && data_dir.has_unit && !held.contains(&host);
        let unfenced = data_dirs.hosts(|host, data_dir| runs(host, data_dir) && !data_dir.fenced);
        let found = data_dirs.newest().and_then(|(_, newest)| newest.cluster);
        let another = found.zip(self.history.last_cluster).filter(|(found, last)| found != last);
        let other = another.map(|(found, last)| OtherLoss::NotLastCluster { found, last });
        let (outcome, revisions) = self
            .start_outcome(&data_dirs, &held)
            .map_or_else(|obstacle| (Err(obstacle), 0), |(quorum, revisions)| (Ok(quorum), revisions));
        // The leader overwrites the data of a member that is behind.
        let unverified = data_dirs.newest().and_then(|(_, newest)| {
            self.unverified_loss(newest, |host, data_dir| {
                runs(host, data_dir) && !data_dir.running && data_dir.last_index < newest.committed()
            })
        });
        Start {
            running: to_strings(&[unfenced.as_slice(), &freed].concat()),
            stopped: to_strings(&data_dirs.hosts(|host, data_dir| runs(host, data_dir) && !data_dir.running)),
            unfenced: to_strings(&freed),
            loss: Loss { revisions, entries: 0, other: other.into_iter().chain(unverified).collect() },
            outcome,
        }
    }

    /// Whether an intact quorum exists, but has less data than the cluster had. It is then no reason against a rebuild.
    pub fn is_rolled_back(&self) -> bool {
        matches!(self.start().outcome, Err(StartObstacle::RolledBack { .. }))
    }

    /// Whether a quorum is running with intact data. Nothing need be lost then, whatever keeps the members from
    /// electing a leader.
    pub fn quorum_runs(&self) -> bool {
        let data_dirs = self.data_dirs();
        let is_stopped = |host: &&str| data_dirs.on(host).is_none_or(|data_dir| !data_dir.running);
        data_dirs.newest().is_some_and(|(_, newest)| data_dirs.quorum_without(newest, is_stopped).is_some())
    }

    /// Whether an intact quorum cannot form, because its members dial peer URLs that no host has any more.
    pub fn peer_urls_are_gone(&self) -> bool {
        let data_dirs = self.data_dirs();
        data_dirs.newest().is_some_and(|(_, newest)| data_dirs.unreachable_peer_urls(newest).is_some())
    }

    /// The quorum, and the number of known revisions that it lacks. `held`: the hosts that stay fenced.
    fn start_outcome(&self, data_dirs: &DataDirs<'_>, held: &[&str]) -> Result<(StartedQuorum, u64), StartObstacle> {
        let clusters = data_dirs.clusters();
        if clusters.len() > 1 {
            return Err(StartObstacle::SeveralClusters(clusters));
        }
        let Some((newest_host, newest)) = data_dirs.newest() else {
            return Err(self.too_few(data_dirs));
        };
        if let Some(urls) = data_dirs.unreachable_peer_urls(newest) {
            return Err(StartObstacle::PeerUrlsGone(to_strings(&urls)));
        }
        if let Some(hosts) = data_dirs.voters_lacking_commits(newest) {
            return Err(StartObstacle::StaleMajority(to_strings(&hosts)));
        }
        let is_held = |host: &&str| held.contains(host);
        if let Some(hosts) = data_dirs.quorum_without(newest, is_held) {
            let quorum = StartedQuorum { hosts: to_strings(&hosts), voters: newest.voters.len() };
            let rivals = self.rivals_among(newest, |host, data_dir| {
                data_dir.is_intact() && data_dir.cluster == newest.cluster && !held.contains(&host)
            });
            if !rivals.is_empty() {
                return Err(StartObstacle::SeveralHistories([vec![Rival::on(newest_host, newest)], rivals].concat()));
            }
            return match self.missing_revisions(data_dirs, newest) {
                None => Ok((quorum, 0)),
                // Whoever restored the data has gone back on purpose.
                Some(StartObstacle::RolledBack { seen: observed, reached, .. }) if newest.restored => {
                    Ok((quorum, observed - reached))
                }
                Some(obstacle) => Err(obstacle),
            };
        }
        if data_dirs.quorum_stays_fenced() {
            return Err(StartObstacle::Fenced { fenced: to_strings(held), unread: data_dirs.unread() });
        }
        match data_dirs.without_unit(newest, self.cluster, is_held) {
            Some(hosts) => Err(StartObstacle::UnitMissing(to_strings(&hosts))),
            None => Err(self.too_few(data_dirs)),
        }
    }

    /// The obstacle if the cluster was seen at a later revision than its data directories reach. The whole log of a
    /// data directory counts, because a start also keeps entries that are not known to be committed.
    fn missing_revisions(&self, data_dirs: &DataDirs<'_>, newest: &DataDirState) -> Option<StartObstacle> {
        newest.store_revision()?;
        let observed = self.recorded_revision().max(self.highest_revision_with_id(newest.cluster));
        let same_cluster = data_dirs.read.iter().filter(|(_, data_dir)| data_dir.cluster == newest.cluster);
        let reached = same_cluster
            .map(|(_, data_dir)| data_dir.store_revision().unwrap_or_default() + data_dir.unapplied)
            .max()?;
        if reached >= observed {
            return None;
        }
        if !data_dirs.blind.is_empty() {
            return Some(StartObstacle::RevisionsUnread { seen: observed, reached, unread: data_dirs.unread() });
        }
        let is_last_cluster = newest.cluster.is_some() && newest.cluster == self.history.last_cluster;
        is_last_cluster.then(|| StartObstacle::RolledBack {
            seen: observed,
            reached,
            voters: to_strings(&data_dirs.voters_of(newest)),
        })
    }

    fn too_few(&self, data_dirs: &DataDirs<'_>) -> StartObstacle {
        let shortfall = match data_dirs.newest() {
            Some((_, newest)) => Shortfall::Minority {
                intact: data_dirs
                    .hosts(|_, data_dir| data_dir.is_intact_voter() && data_dir.cluster == newest.cluster)
                    .len(),
                voters: newest.voters.len(),
                empty: to_strings(&data_dirs.hosts_without_data(newest, self.cluster)),
            },
            None if data_dirs.read.is_empty() => Shortfall::NothingRead,
            None if data_dirs.read.iter().any(|(_, data_dir)| data_dir.has_data) => Shortfall::NoIntactVoter,
            None => Shortfall::NoData { blank: to_strings(&data_dirs.hosts(|_, data_dir| data_dir.was_reinitialized)) },
        };
        let unfit =
            data_dirs.read.iter().filter_map(|(host, data_dir)| Some(((*host).to_owned(), Unfit::of(data_dir)?)));
        StartObstacle::TooFew { shortfall, unfit: unfit.collect(), unread: data_dirs.unread() }
    }
}
