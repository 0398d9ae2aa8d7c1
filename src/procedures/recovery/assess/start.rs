//! Whether starting the stopped members restores quorum.

use super::copies::{ClusterCopies, Copies, Unfit, Unread};
use super::loss::{Loss, OtherLoss};
use super::{Assessment, Rival, owned};
use crate::op::copy::DataDirState;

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
    SeveralClusters(Vec<ClusterCopies>),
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
        let copies = self.copies();
        let (freed, held) = (copies.freed(), copies.held());
        let runs = |host: &str, copy: &DataDirState| copy.intact() && copy.unit && !held.contains(&host);
        let unfenced = copies.hosts(|host, copy| runs(host, copy) && !copy.fenced);
        let found = copies.newest().and_then(|(_, newest)| newest.cluster);
        let another = found.zip(self.history.last_cluster).filter(|(found, last)| found != last);
        let other = another.map(|(found, last)| OtherLoss::NotLastCluster { found, last });
        let (outcome, revisions) = self
            .start_outcome(&copies, &held)
            .map_or_else(|obstacle| (Err(obstacle), 0), |(quorum, revisions)| (Ok(quorum), revisions));
        Start {
            running: owned(&[unfenced.as_slice(), &freed].concat()),
            stopped: owned(&copies.hosts(|host, copy| runs(host, copy) && !copy.running)),
            unfenced: owned(&freed),
            loss: Loss { revisions, entries: 0, other: other.into_iter().collect() },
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
        let copies = self.copies();
        let is_stopped = |host: &&str| copies.on(host).is_none_or(|copy| !copy.running);
        copies.newest().is_some_and(|(_, newest)| copies.quorum_without(newest, is_stopped).is_some())
    }

    /// Whether an intact quorum cannot form, because its members dial peer URLs that no host has any more.
    pub fn peer_urls_are_gone(&self) -> bool {
        let copies = self.copies();
        copies.newest().is_some_and(|(_, newest)| copies.unreachable_peer_urls(newest).is_some())
    }

    /// The quorum, and the number of known revisions that it lacks. `held`: the hosts that stay fenced.
    fn start_outcome(&self, copies: &Copies<'_>, held: &[&str]) -> Result<(StartedQuorum, u64), StartObstacle> {
        let clusters = copies.clusters();
        if clusters.len() > 1 {
            return Err(StartObstacle::SeveralClusters(clusters));
        }
        let Some((newest_host, newest)) = copies.newest() else {
            return Err(self.too_few(copies));
        };
        if let Some(urls) = copies.unreachable_peer_urls(newest) {
            return Err(StartObstacle::PeerUrlsGone(owned(&urls)));
        }
        if let Some(hosts) = copies.voters_lacking_commits(newest) {
            return Err(StartObstacle::StaleMajority(owned(&hosts)));
        }
        let is_held = |host: &&str| held.contains(host);
        if let Some(hosts) = copies.quorum_without(newest, is_held) {
            let quorum = StartedQuorum { hosts: owned(&hosts), voters: newest.voters.len() };
            let rivals = self.rivals_among(newest, |host, copy| {
                copy.intact() && copy.cluster == newest.cluster && !held.contains(&host)
            });
            if !rivals.is_empty() {
                return Err(StartObstacle::SeveralHistories([vec![Rival::on(newest_host, newest)], rivals].concat()));
            }
            return match self.missing_revisions(copies, newest) {
                None => Ok((quorum, 0)),
                // Whoever restored the data has gone back on purpose.
                Some(StartObstacle::RolledBack { seen: observed, reached, .. }) if newest.restored => {
                    Ok((quorum, observed - reached))
                }
                Some(obstacle) => Err(obstacle),
            };
        }
        if copies.quorum_stays_fenced() {
            return Err(StartObstacle::Fenced { fenced: owned(held), unread: copies.unread() });
        }
        match copies.without_unit(newest, self.cluster, is_held) {
            Some(hosts) => Err(StartObstacle::UnitMissing(owned(&hosts))),
            None => Err(self.too_few(copies)),
        }
    }

    /// The obstacle if the cluster was seen at a later revision than its data directories reach. The whole log of a
    /// data directory counts, because a start also keeps entries that are not known to be committed.
    fn missing_revisions(&self, copies: &Copies<'_>, newest: &DataDirState) -> Option<StartObstacle> {
        newest.store_revision()?;
        let observed = self.remembered_revision().max(self.highest_revision_with_id(newest.cluster));
        let same_cluster = copies.read.iter().filter(|(_, copy)| copy.cluster == newest.cluster);
        let reached = same_cluster.map(|(_, copy)| copy.store_revision().unwrap_or_default() + copy.unapplied).max()?;
        if reached >= observed {
            return None;
        }
        if !copies.blind.is_empty() {
            return Some(StartObstacle::RevisionsUnread { seen: observed, reached, unread: copies.unread() });
        }
        let is_last_cluster = newest.cluster.is_some() && newest.cluster == self.history.last_cluster;
        is_last_cluster.then(|| StartObstacle::RolledBack {
            seen: observed,
            reached,
            voters: owned(&copies.voters_of(newest)),
        })
    }

    fn too_few(&self, copies: &Copies<'_>) -> StartObstacle {
        let shortfall = match copies.newest() {
            Some((_, newest)) => Shortfall::Minority {
                intact: copies.hosts(|_, copy| copy.eligible() && copy.cluster == newest.cluster).len(),
                voters: newest.voters.len(),
                empty: owned(&copies.hosts_without_data(newest, self.cluster)),
            },
            None if copies.read.is_empty() => Shortfall::NothingRead,
            None if copies.read.iter().any(|(_, copy)| copy.there) => Shortfall::NoIntactVoter,
            None => Shortfall::NoData { blank: owned(&copies.hosts(|_, copy| copy.began_again)) },
        };
        let unfit = copies.read.iter().filter_map(|(host, copy)| Some(((*host).to_owned(), Unfit::of(copy)?)));
        StartObstacle::TooFew { shortfall, unfit: unfit.collect(), unread: copies.unread() }
    }
}
